"""Which copy and which procedures are named."""

import pytest
from tests.clients.etcd.raft_files import built, entry, writes
from tests.tools.inspect.directories import DB, WAL, directory, inspect, overwrite

NO_WAL, NO_DB = {"zeroed": WAL}, {"zeroed": DB}
ALARM = {"alarm": [(built("Alarm", member_id=1, type=2), b"")]}
REMOVED = {"members_removed": [(b"1", b"removed")]}
# Members in the cluster, the directories, the best of them, and the procedures.
CASES = {
    "all intact": (3, [{}, {"last": 25}, {}], 2, "start"),
    "the WAL counts": (3, [{"last": 22}, {"last": 25, "applied": 15}], 2, "start"),
    "one damaged": (3, [NO_WAL, {}, {}], 2, "start replace-member"),
    "two damaged": (3, [NO_WAL, NO_DB, {}], 3, "recover-quorum"),
    "newest has only its database": (3, [{}, NO_WAL | {"last": 25}, NO_DB], 2, "restore-file"),
    "newer by an election": (
        3,
        [NO_WAL | {"last": 21, "revision": 20}, {}, NO_DB],
        2,
        "recover-quorum",
    ),
    "others unseen": (3, [{}], 1, "start recover-quorum"),
    "damaged, others unseen": (3, [NO_WAL], 1, "replace-member restore-file"),
    "two copies are no quorum": (3, [{}, {"member": 1}], 1, "start recover-quorum"),
    "quorum of old copies": (
        3,
        [{}, {}, NO_WAL | {"last": 25}],
        3,
        "start replace-member restore-file",
    ),
    "only member": (1, [NO_WAL], 1, "restore-file"),
    "no database": (1, [NO_DB], None, "replace-member restore"),
    "whole WAL": (3, [NO_DB | {"snapshot": 0}, {}], 2, "rebuild-database start"),
    "learner": (2, [{"learner": 1}, {"learner": 1}], 2, "start"),
    "corrupt": (3, [ALARM, {}, {}], 2, "start replace-diverged"),
    "removed": (3, [REMOVED, {}, {}], 2, "start rejoin-member"),
}


@pytest.mark.parametrize(("members", "given", "best", "procedures"), CASES.values(), ids=CASES)
def test_the_least_harmful_recovery_comes_first(tmp_path, capsys, members, given, best, procedures):
    paths = []
    for number, own in enumerate(given, 1):
        options = {"member": number, "members": members} | own
        zeroed = options.pop("zeroed", None)
        paths.append(str(directory(tmp_path / str(number), **options)))
        if zeroed:
            overwrite(tmp_path / str(number) / zeroed, 0, bytes(8192))

    _, report = inspect(capsys, *paths)

    assert [member["path"] for member in report["members"]] == paths
    assert report["best"] == (best and paths[best - 1])
    assert [option["procedure"] for option in report["recovery"]] == procedures.split()


def test_the_loss_counts_entries_that_only_a_damaged_member_has(tmp_path, capsys):
    newer = directory(tmp_path / "1", 1, members=2, last=27)
    (newer / DB).unlink()

    code, report = inspect(capsys, newer, directory(tmp_path / "2", 2, members=2))

    assert (code, report["members"][0]["database"]) == (2, "missing")
    assert "after entry 20. These directories show 7 later" in report["recovery"][0]["loses"]


def test_members_of_different_clusters_are_not_compared(tmp_path, capsys):
    code, report = inspect(capsys, directory(tmp_path / "a"), directory(tmp_path / "b", cluster=7))

    assert (code, report["best"], report["recovery"]) == (3, None, [])


HISTORIES = {
    "forced new cluster": ({"more": writes(21, 22, b"other")}, {"last": 25}, False),
    "uncommitted entry": ({"more": [entry(21, b"other")]}, {"last": 25}, True),
    "restored": ({"revision": 35}, {"snapshot": 40, "last": 50}, False),
    "bumped again": ({"revision": 2000}, {"snapshot": 40, "last": 50, "revision": 1000}, False),
    "lagging": ({}, {"snapshot": 40, "last": 50}, True),
    "both restored": ({"revision": 1000}, {"snapshot": 40, "last": 50, "revision": 1025}, True),
}


@pytest.mark.parametrize(("first", "second", "same"), HISTORIES.values(), ids=HISTORIES)
def test_only_directories_of_one_history_are_compared(tmp_path, capsys, first, second, same):
    one = directory(tmp_path / "1", 1, members=3, **first)
    other = directory(tmp_path / "2", 2, members=3, **second)

    code, report = inspect(capsys, one, other)

    assert (code, report["best"]) == ((0, str(other)) if same else (3, None))
    assert bool(report["recovery"]) == same


def test_a_copy_is_not_called_lossless_beside_a_directory_that_was_not_read(tmp_path, capsys):
    _, report = inspect(capsys, tmp_path / "unread", directory(tmp_path / "copy"))

    assert str(tmp_path / "unread") in report["recovery"][0]["loses"]
