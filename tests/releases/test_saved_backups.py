"""The backups that the releases saved are verified, compared and pruned."""

import tarfile
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest
from tests.releases.record_backups import BACKUPS, KEYS
from tests.tools.backup.test_rotation import ENCRYPTED, Site

from etcdscope.cli import main
from etcdscope.clients.etcd.snapshot_marks import Mark, mark_of

OPEN = [
    "0.2.0/plain",
    "0.3.0/plain",
    "0.3.0/compressed",
    "0.4.0/plain",
    "0.4.0/compressed",
    "0.5.0/plain",
    "0.5.0/compressed",
    "0.6.0/plain",
    "0.6.0/compressed",
    "0.7.0/plain",
    "0.7.0/compressed",
    "0.8.0/plain",
    "0.8.0/compressed",
]
ALL = [
    *OPEN,
    "0.3.0/encrypted",
    "0.4.0/encrypted",
    "0.5.0/encrypted",
    "0.6.0/encrypted",
    "0.7.0/encrypted",
    "0.8.0/encrypted",
]


def site_of(recorded, directory):
    release, packing = recorded.split("/")
    with tarfile.open(BACKUPS / f"{release}.tar.xz") as archive:
        for entry in archive:
            (directory / entry.name).parent.mkdir(exist_ok=True)
            (directory / entry.name).write_bytes(archive.extractfile(entry).read())
    site = Site(directory / packing, KEYS)
    site.times = (datetime(2100, 1, 1, tzinfo=UTC) + timedelta(hours=n) for n in count())
    return site


@pytest.mark.parametrize("recorded", ALL)
def test_they_are_sound_and_show_a_loss(tmp_path, capsys, recorded):
    site = site_of(recorded, tmp_path)
    old = site.files()

    assert main(["backup", "verify", str(site.path), f"--identity={tmp_path}/key.txt"]) == 0
    assert capsys.readouterr().out.count(f"{KEYS} keys") == 2
    site.puts.clear()
    assert (mark_of(site.save()), site.files()[:2]) == (Mark.ROLLBACK, old)


@pytest.mark.parametrize("recorded", OPEN)
@pytest.mark.parametrize("rots", [False, True])
def test_the_newest_sound_one_is_kept(tmp_path, recorded, rots):
    site = site_of(recorded, tmp_path)
    older, newer = site.files()
    if rots:
        site.rot(newer)

    assert [older if rots else newer, site.save(2)] == site.files()


def test_encrypted_ones_stay_until_enough_can_be_verified(tmp_path):
    site = site_of("0.3.0/encrypted", tmp_path)
    old = site.files()

    first = site.save(2, ENCRYPTED)

    assert (site.files(), "has no SHA-256" in site.notes()) == ([*old, first], True)
    assert [first, site.save(2, ENCRYPTED)] == site.files()
    assert len([*site.path.iterdir()]) == 4
