"""Who the members are, and which directories must not start."""

import json

import pytest
from tests.clients.etcd.raft_files import built, snapshot_file
from tests.tools.inspect.directories import DB, WAL, directory, inspect, overwrite, snap
from tests.tools.inspect.histories import FOUNDED, GROWN, STATIC, joins, lived, peer_url, puts

from etcdscope.cli import main

FORCED = [*GROWN, ("remove", 1), ("remove", 3)]


def cluster(tmp_path, *histories):
    """Each history is a list of events, or that list and options."""
    pairs = [one if isinstance(one, tuple) else (one, {}) for one in histories]
    return [
        lived(tmp_path / f"m{number}", options.pop("member", number), events, **options)
        for number, (events, options) in enumerate(pairs, 1)
    ]


def procedures(report):
    return [option["procedure"] for option in report["recovery"]]


def statuses(report):
    return [member["status"] for member in report["members"]]


def test_promoted_members_are_voters_although_the_database_calls_them_learners(tmp_path, capsys):
    paths = cluster(tmp_path, GROWN, GROWN, GROWN)
    overwrite(paths[0] / WAL, 100, b"damage")

    _, report = inspect(capsys, *paths)

    assert [(one["name"], one["learner"]) for one in report["members"][1:]] == [
        ("m2", False),
        ("m3", False),
    ]
    assert procedures(report) == ["start", "replace-member"]
    assert report["recovery"][0]["loses"] == "Nothing, unless these are older copies."
    assert [note.split()[1] for note in report["notes"]] == ["commands", "members"]


def test_from_36_on_the_database_has_the_member_list(tmp_path, capsys):
    path = lived(tmp_path, 2, [*FOUNDED, *joins(2)], version="3.6.0")

    assert inspect(capsys, path)[1]["members"][0]["learner"] is True


def test_the_raft_snapshot_overrules_members_that_a_restore_left_in_the_database(tmp_path, capsys):
    def node(**children):
        return {"Children": children}

    own = node(
        raftAttributes={"Value": json.dumps({"peerURLs": [peer_url(1)]})},
        attributes={"Value": json.dumps({"name": "restored"})},
    )
    store = {"Root": node(**{"0": node(members=node(**{"1": own}))})}
    directory(tmp_path, members=3)
    (tmp_path / snap(10)).write_bytes(snapshot_file(10, json.dumps(store).encode()))

    _, report = inspect(capsys, tmp_path)

    assert (report["members"][0]["name"], report["notes"]) == ("restored", [])
    assert procedures(report) == ["start"]


def test_a_change_that_etcd_rejected_adds_no_member(tmp_path, capsys):
    same_address = [*FOUNDED, ("learner", 11), ("promote", 11)]

    _, report = inspect(capsys, lived(tmp_path, 1, same_address))

    assert (procedures(report), report["notes"]) == (["start"], [])


@pytest.mark.parametrize(
    ("first", "second"),
    [
        pytest.param(FOUNDED, GROWN, id="alone and empty"),
        pytest.param([*FOUNDED, *puts(3, "x")], GROWN, id="alone and written to"),
        pytest.param(GROWN[:4], GROWN, id="a copy from when it was alone"),
        pytest.param(STATIC[:3], [*STATIC, *puts(5)], id="waiting for its peers"),
    ],
)
def test_a_wiped_member_is_not_part_of_a_quorum(tmp_path, capsys, first, second):
    code, report = inspect(capsys, *cluster(tmp_path, first, second))

    assert (code, statuses(report)) == (2, ["damaged", "intact"])
    assert f"Do not start {tmp_path}/m1." in report["recovery"][0]["summary"]
    assert procedures(report) == ["start", "replace-member", "recover-quorum"]
    written = any(kind == "put" for kind, _ in first)
    assert (f"only {tmp_path}/m1 took" in report["recovery"][1]["loses"]) == written


def test_two_wiped_members_do_not_outvote_the_one_with_the_data(tmp_path, capsys):
    again = [*STATIC[:3], *STATIC[:2:-1]]

    _, report = inspect(capsys, *cluster(tmp_path, again, again, [*STATIC, *puts(5)]))

    assert (report["best"], procedures(report)) == (f"{tmp_path}/m3", ["recover-quorum"])


def test_the_members_that_a_forced_cluster_left_behind_are_a_second_quorum(tmp_path, capsys):
    code, report = inspect(capsys, *cluster(tmp_path, GROWN, FORCED, GROWN))

    assert (code, statuses(report)) == (2, ["damaged", "intact", "damaged"])
    assert "would form a second quorum" in report["members"][0]["problems"][0]["message"]
    assert procedures(report) == ["start", "rejoin-member"]


@pytest.mark.parametrize(
    ("kept", "expected"),
    [("m1", ["start", "replace-member"]), ("m2", ["start", "rejoin-member"])],
)
def test_the_operator_chooses_between_two_histories(tmp_path, capsys, kept, expected):
    went_on = [*GROWN, *puts(3)]
    paths = cluster(tmp_path, went_on, [*FORCED, *puts(2, "x")], went_on)

    code, undecided = inspect(capsys, *paths)
    _, report = inspect(capsys, *paths, "--keep", tmp_path / kept)

    assert (code, undecided["best"], undecided["recovery"]) == (3, None, [])
    assert f"{paths[0]} and {paths[2]} would be a quorum" in undecided["notes"][1]
    assert any(f"--keep {tmp_path / kept}" in note for note in undecided["notes"])
    assert procedures(report) == expected
    assert report["recovery"][0]["loses"].startswith("Any write that only")


def test_only_an_inspected_directory_can_be_kept(tmp_path, capsys):
    assert main(["inspect", str(directory(tmp_path)), "--keep", "another"]) == 3
    assert "--keep another" in capsys.readouterr().err


@pytest.mark.parametrize("alarm_names", [None, 1, 2])
def test_a_majority_shows_whose_keys_have_changed_whoever_the_alarm_names(
    tmp_path, capsys, alarm_names
):
    alarm = {"alarm": [(built("Alarm", member_id=alarm_names, type=2), b"")] if alarm_names else []}
    changed = (GROWN, alarm | {"changed": {4: "w"}})

    _, report = inspect(capsys, *cluster(tmp_path, changed, (GROWN, alarm), (GROWN, alarm)))

    assert statuses(report) == ["damaged", "intact", "intact"]
    assert "first at revision 4" in report["members"][0]["problems"][-1]["message"]
    assert procedures(report) == ["start", "replace-diverged"]
    commands = [step["run"] for step in report["recovery"][1]["steps"]]
    assert any("alarm disarm" in one for one in commands) == bool(alarm_names)


def test_of_two_databases_that_differ_neither_is_trusted(tmp_path, capsys):
    code, report = inspect(capsys, *cluster(tmp_path, (GROWN, {"changed": {4: "w"}}), GROWN))

    assert (code, report["recovery"]) == (3, [])
    assert "hold different keys at revision 4" in report["notes"][0]


def test_an_old_copy_of_a_replaced_member_is_left_alone(tmp_path, capsys):
    replaced = [*GROWN, ("remove", 3), *joins(13)]
    paths = cluster(
        tmp_path, replaced, replaced, (replaced, {"member": 13}), (GROWN, {"member": 3})
    )

    assert procedures(inspect(capsys, *paths)[1]) == ["start"]


def test_no_best_copy_is_named_beside_a_quorum_that_has_everything(tmp_path, capsys):
    longer = [*GROWN, *puts(1)]
    paths = cluster(tmp_path, longer, longer, longer)
    for path in paths[:2]:  # the crash came before they had applied the last entry
        (path / DB).write_bytes((lived(tmp_path / "behind", 1, GROWN) / DB).read_bytes())
        wal = lived(tmp_path / "log", int(path.name[1]), longer, committed=len(GROWN)) / WAL
        (path / WAL).write_bytes(wal.read_bytes())
    (paths[2] / WAL).write_bytes((paths[2] / WAL).read_bytes()[:2000])

    _, report = inspect(capsys, *paths)
    main(["inspect", *map(str, paths)])

    assert (report["best"], procedures(report)) == (None, ["start", "replace-member"])
    assert "Best copy" not in capsys.readouterr().out


def test_a_cluster_is_not_forced_on_a_database_that_is_ahead_of_the_logged_commit(tmp_path, capsys):
    paths = cluster(tmp_path, (GROWN, {"committed": len(GROWN) - 1}))
    for name in ("m2", "m3"):
        (tmp_path / name).mkdir()

    _, report = inspect(capsys, *paths, tmp_path / "m2", tmp_path / "m3")

    assert procedures(report) == ["restore-file"]
    assert report["recovery"][0]["loses"] == "Any write after revision 8."


def test_the_empty_database_of_a_failed_start_is_never_restored(tmp_path, capsys):
    paths = cluster(tmp_path, [], GROWN, GROWN)
    (paths[0] / WAL).unlink()
    for path in paths[1:]:
        (path / DB).unlink()
        overwrite(path / WAL, 4000, b"damage")

    _, report = inspect(capsys, *paths)

    assert (report["best"], procedures(report)[-1]) == (None, "restore")


def test_a_directory_of_an_unrelated_cluster_is_never_made_a_member(tmp_path, capsys):
    ours, theirs = lived(tmp_path / "a", 1, FOUNDED), tmp_path / "b"
    directory(theirs, 2, members=2, cluster=7)

    assert procedures(inspect(capsys, ours, theirs, "--keep", ours)[1]) == ["start"]


def test_a_separate_wal_outlives_an_emptied_data_directory(tmp_path, capsys):
    wal = lived(tmp_path / "old", 1, [*FOUNDED, *puts(2)]) / "member/wal"
    (tmp_path / "data").mkdir()

    _, report = inspect(capsys, tmp_path / "data", "--wal-dir", wal)

    assert procedures(report) == ["rebuild-database", "start"]


def test_a_nospace_alarm_is_announced(tmp_path, capsys):
    path = lived(tmp_path, 1, FOUNDED, alarm=[(built("Alarm", member_id=1, type=1), b"")])

    assert "NOSPACE" in inspect(capsys, path)[1]["notes"][0]


def test_a_member_that_a_forced_cluster_dropped_returns_even_without_its_files(tmp_path, capsys):
    paths = [tmp_path / "m1", lived(tmp_path / "m2", 2, FORCED), tmp_path / "unknown"]
    paths[0].mkdir()
    paths[2].mkdir()

    _, report = inspect(capsys, *paths)

    assert report["recovery"][1]["summary"] == "When the quorum is back, add m1 again."
    assert f"No listed member fits {paths[2]}" in report["notes"][0]


def test_intact_files_are_no_promise_that_etcd_starts(tmp_path, capsys):
    main(["inspect", "--runs-in", "systemd", str(directory(tmp_path))])

    assert "No damage was found that stops a start." in capsys.readouterr().out
