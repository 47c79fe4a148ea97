"""The verdict on one directory. test_real_etcd.py compares such verdicts with etcd."""

import os

import pytest
from tests.clients.etcd.raft_files import (
    commit,
    entry,
    identity,
    marker,
    segment,
    snapshot_file,
    writes,
)
from tests.tools.inspect.directories import DB, VALUE, WAL, database, directory, overwrite, snap

from etcdscope.tools.inspect.member import inspect_path


def report(path):
    return inspect_path(str(path))[0].report


def verdict(path):
    found = report(path)
    return found.starts, {problem.part for problem in found.problems}


def wal_end(path):
    return (path / WAL).stat().st_size - 4096


def add_segment(path, sequence, first, last):
    records = [identity(1), *writes(first, last), marker(last)]
    file = path / f"member/wal/{sequence:016x}-{first:016x}.wal"
    file.write_bytes(segment(records, after=sorted(file.parent.iterdir())))
    (path / snap(last)).write_bytes(snapshot_file(last))
    (path / DB).write_bytes(database(last))
    return file


def test_a_database_that_lags_behind_the_wal_is_intact(tmp_path):
    found = report(directory(tmp_path, applied=15, more=[entry(21)]))

    assert (found.status, found.starts, found.name) == ("intact", True, "m1")
    assert (found.revision, found.committed_index, found.last_index) == (15, 20, 21)


def test_an_applied_entry_is_committed_even_if_the_wal_does_not_say_so_yet(tmp_path):
    assert report(directory(tmp_path, applied=21, more=[entry(21)])).committed_index == 21


def test_the_empty_value_of_a_bumped_revision_is_intact(tmp_path):
    found = report(directory(tmp_path, key=[((10**9).to_bytes(8) + b"_" + bytes(8), b"")]))

    assert (found.status, found.revision) == ("intact", 10**9)


DAMAGES = {
    "flipped byte": (lambda p: overwrite(p / WAL, 300, b"w"), False, "wal"),
    "start of the WAL zeroed": (lambda p: overwrite(p / WAL, 0, bytes(4096)), False, "wal"),
    "WAL shorter than the database": (lambda p: os.truncate(p / WAL, 9000), True, "wal"),
    "no WAL": (lambda p: (p / WAL).unlink(), True, "wal"),
    "no database": (lambda p: (p / DB).unlink(), False, "database"),
    "empty database": (lambda p: (p / DB).write_bytes(b""), False, "database"),
    "old database": (lambda p: (p / DB).write_bytes(database(9)), False, "database"),
    "meta pages": (lambda p: overwrite(p / DB, 0, bytes(8192)), False, "database"),
    "page of keys": (lambda p: overwrite(p / DB, 3 * 4096, bytes(4096)), False, "database"),
    "raft snapshot": (lambda p: overwrite(p / snap(10), 10, b"?"), True, "raft_snapshots"),
}


@pytest.mark.parametrize(("damage", "starts", "part"), DAMAGES.values(), ids=DAMAGES)
def test_damage_is_found_in_its_part(tmp_path, damage, starts, part):
    damage(directory(tmp_path))

    assert verdict(tmp_path) == (starts, {part})


@pytest.mark.parametrize(
    "record", [entry(23), commit(21), identity(2), (9, b"x")], ids=["gap", "commit", "id", "type"]
)
def test_a_record_with_a_valid_checksum_must_also_fit_the_log(tmp_path, record):
    assert verdict(directory(tmp_path, more=[record])) == (False, {"wal"})


def test_a_lease_with_a_field_of_the_wrong_type_prevents_the_start(tmp_path):
    assert verdict(directory(tmp_path, lease=[(b"1", b"\x0a\0")])) == (False, {"database"})


def test_a_new_leader_replaces_uncommitted_entries(tmp_path):
    found = report(directory(tmp_path, more=[entry(21), entry(22), entry(21, term=3)]))

    assert (found.status, found.last_term, found.last_index) == ("intact", 3, 21)


def test_a_hole_in_the_last_write_is_a_torn_tail(tmp_path):
    directory(tmp_path, more=[entry(21, VALUE * 4), entry(22), entry(23), commit(20)])
    overwrite(tmp_path / WAL, (wal_end(tmp_path) // 512 - 2) * 512, bytes(512))
    found = report(tmp_path)

    assert (found.status, found.last_index) == ("intact", 20)
    assert "etcd removes it" in found.notes[0]


def test_a_hole_before_synced_writes_is_damage_although_etcd_starts(tmp_path):
    overwrite(directory(tmp_path, applied=10) / WAL, 16 * 512, bytes(512))

    assert verdict(tmp_path) == (True, {"wal"})


@pytest.mark.parametrize(("version", "starts"), [("3.4.0", False), ("3.5.0", True)])
def test_only_34_refuses_a_huge_length_at_the_end(tmp_path, version, starts):
    overwrite(directory(tmp_path, version=version) / WAL, wal_end(tmp_path), b"\x7f" * 8)

    assert report(tmp_path).starts is starts


@pytest.mark.parametrize(("field", "starts"), [(b"\x1a\x7f", True), (b"\x1f\x7f", False)])
def test_etcd_mistakes_a_field_that_is_too_long_for_a_torn_tail(tmp_path, field, starts):
    frame = (8).to_bytes(8, "little") + b"\x08\x02" + field + b"data"
    overwrite(directory(tmp_path) / WAL, wal_end(tmp_path), frame)

    assert verdict(tmp_path) == (starts, {"wal"})


def test_old_segments_may_be_purged_but_none_in_between(tmp_path):
    middle = add_segment(directory(tmp_path), 1, 21, 30)
    add_segment(tmp_path, 2, 31, 40)
    assert verdict(tmp_path) == (True, set())

    middle.unlink()
    assert verdict(tmp_path) == (False, {"wal"})

    (tmp_path / WAL).unlink()
    assert verdict(tmp_path) == (True, set())

    (tmp_path / snap(40)).unlink()
    assert verdict(tmp_path) == (False, {"raft_snapshots"})


@pytest.mark.parametrize(("more", "revision"), [([marker(50)], 20), ([marker(50), commit(50)], 50)])
def test_a_crash_while_a_snapshot_arrives_from_the_leader_is_no_damage(tmp_path, more, revision):
    directory(tmp_path, more=more)
    (tmp_path / snap(50)).write_bytes(snapshot_file(50))
    (tmp_path / f"member/snap/{50:016x}.snap.db").write_bytes(database(50))
    found = report(tmp_path)

    assert (found.status, found.revision) == ("intact", revision)


@pytest.mark.parametrize(("version", "starts"), [("3.6.0", True), ("3.7.0", False)])
def test_only_37_refuses_a_field_that_is_too_long(tmp_path, version, starts):
    frame = (8).to_bytes(8, "little") + b"\x08\x02\x1a\x7fdata"
    overwrite(directory(tmp_path, version=version) / WAL, wal_end(tmp_path), frame)

    assert verdict(tmp_path) == (starts, {"wal"})


@pytest.mark.parametrize(("version", "starts"), [("3.5.0", True), ("3.6.0", False)])
def test_from_36_on_a_member_record_that_cannot_be_decoded_prevents_the_start(
    tmp_path, version, starts
):
    path = directory(tmp_path, version=version) / DB
    path.write_bytes(path.read_bytes().replace(b'{"name"', b'?"name"'))

    assert verdict(tmp_path) == (starts, {"database"})


def test_a_huge_raft_snapshot_is_reported_as_unreadable(tmp_path):
    os.truncate(directory(tmp_path) / snap(10), 3 * 2**30)
    found = report(tmp_path)

    assert found.status == "unknown"
    assert ".snap: it is too large" in found.notes[0]


@pytest.mark.parametrize(("version", "is_known"), [("3.7.0", True), ("3.8.0", False)])
def test_the_files_of_a_newer_series_are_read_with_a_warning(tmp_path, version, is_known):
    notes = report(directory(tmp_path, version=version)).notes

    assert any("does not know etcd 3.8" in note for note in notes) is not is_known
