"""Operators' mistakes, made on real clusters: most leave a member that starts and looks healthy."""

import gzip
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer, steps
from tests.tools.explain.paste.test_whole_logs import line

FOLDER = Path(__file__).parents[3] / "recorded" / "mistakes"
# Work that was done correctly, and the trouble that some of its lines resemble.
ORDINARY = {
    "3.4.grown-to-two.tail": "raft-stepped-down",
    "3.4.joined.tail": "peer-unknown",
    "3.4.joined.warnings": "cannot-announce-itself",
    "3.4.replaced-then-another": "own-removal-applied",
    "3.5.five-restarted.warnings": "several-peers-lost",
    "3.5.replaced-correctly.other": "peer-was-removed",
    "3.5.shrunk.warnings": "removed-member-comes-back",
    "3.5.stopped.tail": "listener-ended",
}
FILTERED = "3.5.replaced-correctly.warnings"
PRESENT = {
    "3.3.minor-skipped.status": "versions-skip-a-minor",
    "3.3.minor-skipped.upgraded": "versions-skip-a-minor",
    "3.4.cloned.copy": "data-of-another-member",
    "3.4.cloned.other": "member-runs-twice",
    "3.4.defragmented-slowly": "defragmentation-held-requests",
    "3.4.killed-in-defragmentation": "defragmentation-unfinished",
    "3.4.paused": "peer-disconnected",
    "3.4.restored-without-flags": "alone-with-default-identity",
    "3.5.added-anew-on-old-data.tail": "added-anew-on-old-data",
    "3.5.ca-repaired-then-peer-down": "peer-lost",
    "3.5.ca-repaired-then-peer-down.tail": "peer-lost",
    "3.5.client-urls-on-loopback.members": "client-url-is-loopback",
    "3.5.cloned-under-load.copy": "data-of-another-member",
    "3.5.cloned.copy": "data-of-another-member",
    "3.5.cloned.other": "member-runs-twice",
    "3.5.cloned.status": "member-runs-twice",
    "3.5.corruption-repaired": "corruption-alarm-disarmed",
    "3.5.corruption-repaired-then-peer-down": "peer-lost",
    "3.5.crashed-then-emptied": "founded-again",
    "3.5.defragmented-slowly": "defragmentation-held-requests",
    "3.5.fed-by-snapshots.follower": "disk-slow",
    "3.5.fed-by-snapshots.leader": "snapshots-without-end",
    "3.5.founded-with-another-token.members": "hosts-list-other-members",
    "3.5.forced-beside-the-others.tail": "peer-was-removed",
    "3.5.handed-over": "nothing-wrong",
    "3.5.disk-fills-again": "volume-full",
    "3.5.force-flag-left": "forced-new-cluster",
    "3.5.killed-again-and-again": "restarts-without-reason",
    "3.5.leader-cloned.status": "member-runs-twice",
    "3.5.learner-updated": "voter-without-vote",
    "3.5.listens-on-loopback": "member-listens-on-itself",
    "3.5.majority-set-back": "majority-set-back",
    "3.5.new-address": "member-has-moved",
    "3.5.no-room-for-next-wal": "volume-full",
    "3.5.none-answers.status": "no-endpoint-answers",
    "3.5.other-ca": "certificate-of-another-authority",
    "3.5.out-of-memory.tail": "goroutine-dump-without-its-message",
    "3.5.peer-name-mistyped": "name-unresolved",
    "3.5.proxy-on-another-address": "proxy-dials-its-default-address",
    "3.5.restored-too-deep": "founded-beside-data",
    "3.5.restored-without-flags": "alone-with-default-identity",
    "3.5.wal-deleted": "database-without-wal",
    "3.5.wal-older-than-database": "database-ahead-of-wal",
}
REPAIRED = sorted(
    {one.name.removesuffix(".log.gz") for one in FOLDER.iterdir()} - {*PRESENT, *ORDINARY, FILTERED}
)


def recorded(name: str) -> str:
    return gzip.decompress((FOLDER / f"{name}.log.gz").read_bytes()).decode()


def last_run(log: str) -> str:
    return log[log.rindex("\n", 0, log.rindex('"Running: "')) + 1 :]


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize(("log", "name"), PRESENT.items())
def test_a_mistake_is_named(log: str, name: str) -> None:
    found = answer(recorded(log))

    assert found.name == name
    assert "It is over" not in found.says


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("log", REPAIRED)
def test_what_was_repaired_is_over(log: str) -> None:
    assert answer(recorded(log)).says.startswith("It is over")


def test_the_last_of_many_starts_is_read() -> None:
    log = recorded("3.5.new-address")
    moved = last_run(log)
    later = line("finished scheduled compaction", level="info") * 500

    found = answer(log.removesuffix(moved) * 9 + moved + later)

    assert "member update fe9c64eaf3991d47 --peer-urls=http://10.0.0.13:2380" in steps(found)


def test_an_empty_start_is_a_loss_only_after_one_that_served() -> None:
    log = recorded("3.5.restored-too-deep").replace("default.etcd", "lost+found")

    assert answer(log).name == "founded-again"
    assert answer(last_run(log)).name == "nothing-wrong"


def test_the_only_member_may_be_restored_without_flags() -> None:
    others = "m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,"

    found = answer(last_run(recorded("3.5.restored-without-flags")).replace(others, ""))

    assert found.name == "stored-peer-url-is-default"
    assert "snapshot restore" not in steps(found)


def test_a_witness_of_a_clone_names_the_clone_and_not_itself() -> None:
    assert "one member, ee274cacce804b21." in answer(recorded("3.5.cloned.other")).says


@pytest.mark.parametrize("log", ["3.5.wal-deleted", "3.5.wal-older-than-database"])
def test_k3s_is_not_asked_to_restore_a_database_file_itself(log: str) -> None:
    found = answer(f"--runs-in k3s\n{recorded(log)}")

    assert "etcdutl snapshot restore COPY/member/snap/db" in steps(found)


@pytest.mark.parametrize("name", ["disk-rolled-back", "no-quorum", "election-without-end"])
def test_members_that_were_set_back_are_not_started_for_a_quorum(name: str) -> None:
    """Two of three elected each other, and dropped the writes that only the third still had."""
    assert "would outvote" in steps(answer(name))


@pytest.mark.parametrize(
    "error",
    [
        "failed to create etcd client: context deadline exceeded",
        (
            "F0102 10:00:00.000001 1 instance.go:291] Error creating leases: error creating storage"
            " factory: context deadline exceeded"
        ),
    ],
)
def test_a_clients_error_above_a_healthy_start_is_not_over(error: str) -> None:
    found = answer(f"{error}\n{last_run(recorded('3.5.name-corrected'))}")

    assert found.says == answer(error).says


def test_entries_that_a_deposed_leader_drops_were_never_committed() -> None:
    dropped = line(
        "found conflict at index 91 [existing term: 3, conflicting term: 4]", level="info"
    )

    assert answer(recorded("3.5.majority-set-back") + dropped).name != "majority-set-back"


@pytest.mark.parametrize(("name", "trouble"), ORDINARY.items())
@pytest.mark.exhaustive_sampled
def test_correct_work_is_no_outage(name: str, trouble: str) -> None:
    found = answer(recorded(name))

    assert found.name != trouble or found.says.startswith("It is over")


def test_a_log_of_warnings_cannot_show_that_a_member_has_joined_anew() -> None:
    found = answer(recorded(FILTERED))

    assert "It may be over" in found.says
    assert "joined as a new member: stop here" in found.runbook[0].say
