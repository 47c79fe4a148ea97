"""`backup verify` on snapshots that are intact and still no good."""

import os

import pytest
from tests.tools.backup.test_rotation import ENCRYPTED, IDENTITY, Site, in_any_packing

from etcdscope.cli import main


@pytest.fixture
def site(tmp_path):
    (tmp_path / "backups").mkdir()
    return Site(tmp_path / "backups")


def in_order(site, *names):
    for at, name in enumerate(names, 1):
        os.utime(site.path / name, (at, at))
    return [str(site.path / name) for name in names]


@in_any_packing
@pytest.mark.parametrize("with_key", [False, True])
def test_a_suspect_snapshot_fails_and_the_last_good_one_is_named(
    site, verify, capsys, packing, with_key
):
    (key := site.path.parent / "key.txt").write_text(str(IDENTITY))
    flags = ["--latest", *[f"--identity={key}"] * with_key]
    saved = [site.save(9, packing) for _ in range(3)]
    site.write(range(10), None)
    _, good, rotted, _, newest = in_order(
        site, *saved, site.save(9, packing), site.save(9, packing)
    )
    site.rot(saved[2])

    code, (report,) = verify(site.path, *flags)

    assert (code, report["status"], report["path"]) == (2, "suspect", newest)
    assert report["last_good"] == good
    assert main(["backup", "verify", str(site.path), *flags]) == 2
    printed = capsys.readouterr().out
    assert f"The last good snapshot is {good}\n" in printed
    assert f"{rotted} is not sound either" in printed
    assert verify(newest)[0] == 2


@pytest.mark.parametrize("old_name", ["prod", "cdf818194e3a8c32", "10e5e39849dab251"])
def test_an_unmarked_snapshot_of_a_wiped_cluster_is_suspect(site, verify, old_name):
    site.name = old_name
    first = site.save_unchecked()
    site.name, site.puts = "10e5e39849dab251", []
    good, _, newest = in_order(site, first, site.save_unchecked(), site.save_unchecked())

    code, (report,) = verify(site.path, "--latest")

    assert (code, report["status"], report["last_good"]) == (2, "suspect", good)
    assert [one["status"] for one in verify(site.path)[1]] == ["suspect", "suspect", "sound"]
    assert "no keys" in verify(newest)[1][0]["notes"][0]


def test_an_empty_cluster_is_sound_if_it_is_new_or_accepted(site, verify):
    puts, site.puts = site.puts, []
    saved = [site.save(9)]
    assert verify(site.path, "--latest")[0] == 0
    site.puts = puts
    saved.append(site.save(9))
    site.puts = []
    in_order(site, *saved, site.save(9, accept=True), site.save(9))

    assert verify(site.path)[0] == 0


def test_another_clusters_backup_is_never_the_last_good_one(site, verify):
    site.name = "staging"
    other = site.save()
    site.name = "prod"
    in_order(site, other, site.save(member="differs"))

    code, (report,) = verify(site.path, "--latest")

    assert (code, "last_good" in report) == (2, False)
    assert report["notes"] == ["No earlier snapshot there is known to be good."]


def test_copies_are_ordered_by_the_time_in_their_names(site, verify):
    good = site.save(9)
    site.write(range(10), None)
    suspect = site.save(9)
    for later, name in enumerate((suspect, good)):
        os.utime(site.path / name, (2e9 + later, 2e9 + later))

    code, (report,) = verify(site.path, "--latest")

    assert (code, report["last_good"]) == (2, str(site.path / good))


def test_a_link_does_not_hide_a_mark(site, verify):
    (link := site.path / "latest.db").symlink_to(site.save(member="differs"))

    assert verify(link)[1][0]["status"] == "suspect"


def test_an_unconfirmed_snapshot_passes_with_a_note(site, verify):
    code, (report,) = verify(site.path / site.save(member="not-compared"))

    assert (code, "no majority" in report["notes"][0]) == (0, True)


def test_rot_in_an_encrypted_snapshot_is_found_without_the_key(site, verify):
    name = site.save(1, ENCRYPTED)
    code, (report,) = verify(site.path)
    assert (code, report["status"], report["unchanged"]) == (3, "unknown", True)
    site.rot(name)

    code, (report,) = verify(site.path / name)

    assert (code, report["status"]) == (2, "damaged")
