"""Backup files: the newest counts, and only if it is whole."""

import gzip
import hashlib
import os
from pathlib import Path

import pytest
from tests.agent.sources.fakes import value
from tests.clients.etcd.bolt.test_file import SMALL
from tests.inputs.packings import PACKINGS, tarred

from etcdscope.agent.sources.backups import MAX_CHECKED_FILES, BackupsSource
from etcdscope.model.reading import Failure
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS
from etcdscope.model.values.kubernetes import BackupSnapshot

PAGES = bytes(16) + bytes.fromhex("edda0ced") + b"\x01" * (2 * 4096 - 20)
WHOLE = PAGES + hashlib.sha256(PAGES).digest()


def put(path: Path, body: bytes, at: float = 1000.0) -> Path:
    path.write_bytes(body)
    os.utime(path, (at, at))
    return path


@pytest.mark.parametrize(
    ("body", "why"),
    [
        pytest.param(SMALL, "", id="as etcdctl writes it"),
        pytest.param(WHOLE[:5000], "no checksum", id="cut off"),
        pytest.param(PAGES, "no checksum", id="copied from a member's directory"),
        pytest.param(WHOLE[:-1] + b"\x00", "a wrong checksum", id="a bit that flipped"),
        pytest.param(b"hello", "not an etcd database", id="something else"),
        pytest.param(b"", "not an etcd database", id="empty"),
    ],
)
async def test_a_file_says_itself_whether_it_is_whole(tmp_path, body, why):
    backup = await newest(put(tmp_path / "a.db", body))

    assert why in backup.why
    assert bool(backup.why) == bool(why)


@pytest.mark.parametrize(
    ("days_ago", "pause_days"),
    [
        pytest.param([0, 1, 2, 3, 4, 7, 8], 3, id="on Friday, of backups on weekdays"),
        pytest.param([0, 1, 2, 3, 6, 7, 8], 0, id="on Thursday"),
        pytest.param(range(9), 0, id="daily"),
        pytest.param(range(5), 0, id="less than a week is kept"),
        pytest.param([0, 1, 2, 7, 14], 0, id="one file of each week is kept"),
    ],
)
async def test_the_files_of_the_last_week_show_a_pause_at_the_weekend(
    tmp_path, days_ago, pause_days
):
    for days in days_ago:
        put(tmp_path / f"{days}.db", SMALL, 1.8e9 - days * 86_400)

    assert (await newest(tmp_path)).weekly_pause == pause_days * 86_400


FRIDAY_AT_8 = 1.8e9  # UTC


@pytest.mark.parametrize(
    ("hours_later", "days_ago", "pause_days"),
    [
        pytest.param(0, range(5), 3, id="the first Friday"),
        pytest.param(0, [0], 3, id="one file that is overwritten"),
        pytest.param(0, [0, 1, 2, 7, 14], 3, id="one file of each week is kept"),
        pytest.param(-14, range(5), 3, id="early on Friday in Tokyo"),
        pytest.param(22, range(5), 3, id="late on Friday in Los Angeles"),
        pytest.param(30, range(6), 2, id="the first Saturday"),
        pytest.param(-48, range(3), 0, id="on Wednesday"),
        pytest.param(0, range(7), 0, id="it ran last Saturday"),
        pytest.param(0, [0, 1, 2, 3, 4, 7], 0, id="the pause is known"),
    ],
)
async def test_a_weekend_may_follow_unless_the_files_show_the_last_one(
    tmp_path, hours_later, days_ago, pause_days
):
    for days in days_ago:
        put(tmp_path / f"{days}.db", SMALL, FRIDAY_AT_8 + hours_later * 3600 - days * 86_400)

    assert (await newest(tmp_path)).possible_pause == pause_days * 86_400


async def test_the_newest_of_all_places_counts(tmp_path: Path) -> None:
    (tmp_path / "daily").mkdir()
    put(tmp_path / "daily" / "old.db", WHOLE, 1000.0)
    put(tmp_path / "daily" / "new.db", WHOLE[:9000], 3000.0)
    put(tmp_path / "daily" / "notes.txt", b"x", 9000.0)
    lone = put(tmp_path / "lone.db", WHOLE, 2000.0)

    reading = await BackupsSource([tmp_path / "daily", lone]).read(BACKUPS, 5000.0)

    reported = value(reading, BACKUP)
    assert isinstance(reported, BackupSnapshot)
    assert (reported.path, reported.at) == (str(tmp_path / "daily" / "new.db"), 3000.0)
    assert reported.bytes == len(WHOLE[:9000])


async def test_a_file_that_has_not_changed_is_not_read_again(tmp_path: Path) -> None:
    path = put(tmp_path / "a.db", SMALL)
    source = BackupsSource([path])
    first = value(await source.read(BACKUPS, 1.0), BACKUP)
    put(path, SMALL[:-1] + b"\x00")  # as old, as long

    assert value(await source.read(BACKUPS, 2.0), BACKUP) is first


async def test_an_empty_place_is_reported_as_no_backup(tmp_path: Path) -> None:
    reported = value(await BackupsSource([tmp_path]).read(BACKUPS, 1.0), BACKUP)

    assert isinstance(reported, BackupSnapshot)
    assert not reported.path
    assert str(tmp_path) in reported.why


async def test_a_place_that_cannot_be_looked_at_is_a_failure(tmp_path: Path) -> None:
    """A name that no file system takes: root may read all else."""
    reading = await BackupsSource([tmp_path / ("x" * 300)]).read(BACKUPS, 1.0)

    assert reading.failure is Failure.PERMISSION_DENIED
    assert "name too long" in reading.detail


@pytest.mark.parametrize("pages", [PAGES, PAGES * 128, PAGES * 200], ids=len)
async def test_a_backup_in_gzip_is_checked_as_well(tmp_path: Path, pages: bytes) -> None:
    packed = gzip.compress(pages + hashlib.sha256(pages).digest())

    assert (await newest(put(tmp_path / "a.db.gz", packed))).why == ""
    assert "cut off" in (await newest(put(tmp_path / "a.db.gz", packed[:-20]))).why


async def newest(place):
    return value(await BackupsSource([place]).read(BACKUPS, 1.0), BACKUP)


@pytest.mark.parametrize(
    ("name", "pack"),
    [
        ("etcd-snapshot-cp1.example.com-1769826600", bytes),
        ("monday.bak", bytes),
        *((f"monday.{ending}", pack) for ending, pack in PACKINGS.items()),
    ],
)
async def test_a_snapshot_is_recognized_among_newer_companion_files(tmp_path, name, pack):
    path = put(tmp_path / name, pack(SMALL))
    for companion in ("SHA256SUMS", "etcd.db.sha256", "backup.log.10", "Thumbs.db", "_SUCCESS"):
        put(tmp_path / companion, b"text", 2000.0)
    put(tmp_path / "static_kuberesources_2026.tar.gz", tarred({"pod.yaml": b"a"}), 2000.0)
    put(tmp_path / "next.db.part", SMALL[:5000], 2000.0)

    revision = 61 if pack is bytes else 0
    expected = BackupSnapshot(str(path), 1000.0, len(SMALL), whole=True, revision=revision)
    assert await newest(tmp_path) == await newest(path) == expected


@pytest.mark.parametrize("name", ["a.db", "a.db.gz", "etcd-snapshot-cp1.example.com-1769826600"])
async def test_an_empty_newest_backup_is_not_hidden_by_an_older_one(tmp_path, name):
    put(tmp_path / "old.db", SMALL)
    put(tmp_path / name, b"", 2000.0)

    assert "is empty" in (await newest(tmp_path)).why


async def test_damaged_pages_are_found_despite_a_correct_checksum(tmp_path):
    pages = SMALL[: 4 * 4096] + bytes(4096) + SMALL[5 * 4096 : -32]

    found = await newest(put(tmp_path / "a.db", pages + hashlib.sha256(pages).digest()))

    assert (found.whole, found.why) == (False, "has damaged pages: page 4 has the number 0")


async def test_of_an_encrypted_backup_only_the_age_is_checked(tmp_path, caplog):
    put(tmp_path / "a.snap.age", b"age-encryption.org/v1\n")

    found = await newest(tmp_path)

    assert (found.whole, found.at) == (True, 1000.0)
    assert "only the age" in caplog.text


@pytest.mark.parametrize(
    ("bodies", "earlier_good_at"),
    [
        pytest.param([SMALL, SMALL, b"", WHOLE[:5000]], 1001.0, id="two failed runs"),
        pytest.param([b"", WHOLE[:5000]], 0.0, id="no run has succeeded"),
        pytest.param([SMALL, *[b""] * MAX_CHECKED_FILES], None, id="too many to check"),
    ],
)
async def test_the_last_good_backup_is_found_behind_damaged_ones(tmp_path, bodies, earlier_good_at):
    for number, body in enumerate(bodies):
        put(tmp_path / f"{number}.db", body, 1000.0 + number)

    backup = await newest(tmp_path)

    assert (backup.whole, backup.earlier_good_at) == (False, earlier_good_at)
