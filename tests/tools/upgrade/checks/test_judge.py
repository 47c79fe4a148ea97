"""Facts in, checks out: every trap of an upgrade, and what does not prevent one."""

from typing import Any

import pytest
from tests.output import states
from tests.tools.upgrade.checks.facts import (
    BACKUP,
    M1,
    M2,
    PLAIN,
    READY,
    running,
    started,
    stored,
)

from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Level
from etcdscope.model.records import replace
from etcdscope.model.restart import RestartOutlook, RestartProblem
from etcdscope.model.values.start import V2Data
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.results import UpgradeReport

OK, WARNING, CRITICAL, UNKNOWN = Level.OK, Level.WARNING, Level.CRITICAL, Level.UNKNOWN
TO_35, TO_37 = (3, 5, 37), (3, 7, 5)
ON_36 = {"verdict": running("3.6.18"), "release": TO_37}
DOWN = states.incident("member-down", Subject.member(M2), Severity.WARNING, "m2 is down")
SLOW = states.incident("wal-fsync-slow", Subject.member(M2), Severity.WARNING, "m2's disk is slow")
STALE = states.incident("backup-stale", CLUSTER, Severity.WARNING, "The backup is old")
MIXED = running("3.6.18", "3.5.37", "3.5.37")
*OTHERS, LAST = running("3.5.37").members
LEARNER = replace(running("3.5.37"), members=(*OTHERS, replace(LAST, is_learner=True)))
SILENT = replace(running("3.5.37"), members=(*OTHERS, states.gone(LAST, "refused")))


def judged(**changes: Any) -> UpgradeReport:
    return evaluate_upgrade(replace(READY, **changes))


CASES: dict[str, tuple[dict[str, Any], dict[str, Level]]] = {
    "ready": ({}, {}),
    "old patch: learners and zombies may be stored": (
        {"verdict": running("3.5.19")}, {"version-first": CRITICAL},
    ),
    "one member has an old patch": (
        {"verdict": running("3.5.37", "3.5.37", "3.5.25")}, {"version-first": CRITICAL},
    ),
    "older than the guide asks for": (
        {"verdict": running("3.5.30")}, {"version-first": WARNING},
    ),
    "two minor versions": ({"verdict": running("3.4.23")}, {"version-first": CRITICAL}),
    "3.7 wants 3.6.11": (
        {**ON_36, "verdict": running("3.6.10")}, {"version-first": CRITICAL},
    ),
    "a voter is stored as a learner": ({"stored": stored(m2=True)}, {"members-stored": CRITICAL}),
    "a removed member is still stored": (
        {"stored": stored(removed=False)}, {"members-stored": CRITICAL},
    ),
    "a snapshot of another cluster": (
        {"stored": (replace(stored()[0], learners={"abc": False}),)}, {"members-stored": UNKNOWN},
    ),
    "members are not read from the file before 3.6": (
        {"stored": stored(m2=True), "verdict": running("3.4.23"), "release": TO_35}, {},
    ),
    "v2 keys are served": ({"v2_keys": {M1: ("/old",)}}, {"v2-data": CRITICAL}),
    "v2 keys before 3.5": (
        {"v2_keys": {M1: ("/old",)}, "verdict": running("3.4.23"), "release": TO_35},
        {"v2-data": WARNING},
    ),
    "v2 keys on the disk": (
        {"v2_data": (V2Data("/data", ("/old",)),)}, {"v2-data": CRITICAL, "v2-wal": CRITICAL},
    ),
    "v2 requests in the WAL": (
        {"v2_data": (V2Data("/data", requests={"QGET": 7}),)}, {"v2-wal": CRITICAL},
    ),
    "requests of 3.5 itself, before 3.6": ({"v2_data": (V2Data("/data", published=4),)}, {}),
    "requests of 3.5 itself, before 3.7.3": (
        {**ON_36, "release": (3, 7, 3), "v2_data": (V2Data("/data", published=4),)},
        {"v2-wal": CRITICAL, "target-known-bad": WARNING},
    ),
    "requests of 3.5 itself, which 3.7.5 skips": (
        {**ON_36, "v2_data": (V2Data("/data", published=4),)}, {},
    ),
    "requests of v2 clients, before 3.7.5": (
        {**ON_36, "v2_data": (V2Data("/data", requests={"PUT": 1}),)}, {"v2-wal": CRITICAL},
    ),
    "data directories are not read before 3.7.3": (
        {**ON_36, "release": (3, 7, 3), "v2_data": ()},
        {"v2-wal": UNKNOWN, "target-known-bad": WARNING},
    ),
    "data directories need not be read before 3.7.5": ({**ON_36, "v2_data": ()}, {}),
    "data directories are not read": ({"v2_data": ()}, {"v2-wal": UNKNOWN}),
    "a flag is refused": ({"options": started({"enable-v2": "true"})}, {"flags-refused": CRITICAL}),
    "a value is refused": (
        {"options": started({"v2-deprecation": "not-yet"})}, {"flags-refused": CRITICAL},
    ),
    "a variable's value is refused": (
        {"options": started({}, variables={"discovery-fallback": "proxy"})},
        {"flags-refused": CRITICAL},
    ),
    "a revocation list may be PEM": (
        {"options": started({"peer-crl-file": "/pki/crl"})}, {"crl-format": WARNING},
    ),
    "a variable is ignored": (
        {"options": started({}, variables={"proxy": "on"})}, {"variables-ignored": WARNING},
    ),
    "a variable enables v2": (
        {"options": started({}, variables={"enable-v2": "true"})}, {"v2-enabled": CRITICAL},
    ),
    "flags are not known": ({"options": {M1: PLAIN}}, {"flags-refused": UNKNOWN}),
    "3.6 still takes experimental flags": (
        {"options": started({"experimental-initial-corrupt-check": "true"})}, {},
    ),
    "3.7 takes none": (
        {**ON_36, "options": started({"experimental-initial-corrupt-check": "true"})},
        {"flags-refused": CRITICAL},
    ),
    "a member is down": ({"incidents": (DOWN,)}, {"member-down": CRITICAL}),
    "a member does not answer": ({"verdict": SILENT}, {"member-unreachable": CRITICAL}),
    "a member does not report its version": (
        {"verdict": running("3.5.37", "3.5.37", "")}, {"version-unknown": UNKNOWN},
    ),
    "a slow disk": ({"incidents": (SLOW,)}, {"wal-fsync-slow": WARNING}),
    "a learner": ({"verdict": LEARNER}, {"learners": WARNING}),
    "an upgrade to it is under way": ({"verdict": MIXED}, {"versions-mixed": WARNING}),
    "another upgrade is under way": (
        {"verdict": MIXED, "release": TO_37},
        {"versions-mixed": CRITICAL, "version-first": CRITICAL},
    ),
    "a downgrade is under way": (
        {**ON_36, "downgrade_to": "3.5.0"}, {"downgrade-under-way": CRITICAL},
    ),
    "the data are older than the members": (
        {**ON_36, "storage_versions": {M1: "3.5.0", M2: "3.6.0"}}, {"storage-version": CRITICAL},
    ),
    "members were not compared": ({"hashed": frozenset({M1})}, {"data-compared": UNKNOWN}),
    "an old backup, told once": (
        {"backup": replace(BACKUP, at=states.AT - 90_000.0), "incidents": (STALE,)},
        {"backup": CRITICAL},
    ),
    "a broken backup": (
        {"backup": replace(BACKUP, whole=False, why="is cut off")}, {"backup": CRITICAL},
    ),
    "no backup is known": ({"backup": None}, {"backup": UNKNOWN}),
    "a CronJob saves etcd": ({"backup": None, "backup_jobs": ("etcd-backup",)}, {}),
    "auth between 3.4 and 3.5": (
        {"auth_on": True, "verdict": running("3.4.23"), "release": TO_35}, {"auth": CRITICAL},
    ),
    "auth is not known": (
        {"auth_on": None, "verdict": running("3.4.23"), "release": TO_35}, {"auth": UNKNOWN},
    ),
    "auth of a single member": (
        {
            "auth_on": True,
            "verdict": replace(running("3.4.23"), members=running("3.4.23").members[:1]),
            "release": TO_35,
        },
        {},
    ),
    "auth after 3.4": ({"auth_on": True}, {}),
    "a target with known defects": ({"release": (3, 6, 2)}, {"target-known-bad": WARNING}),
    "a target with the defect of defragmentation": (
        {"release": (3, 6, 17)}, {"target-known-bad": WARNING},
    ),
    "a target that is newer than the list": (
        {"release": (3, 6, 19)}, {"target-known-bad": UNKNOWN},
    ),
    "a target that loses data": (
        {"verdict": running("3.4.23"), "release": (3, 5, 1)}, {"target-known-bad": CRITICAL},
    ),
    "a downgrade": ({"release": (3, 4, 45)}, {"downgrade": CRITICAL}),
    "back, half-way through an upgrade": (
        {"verdict": MIXED, "release": (3, 5, 37)}, {"downgrade": WARNING},
    ),
    "one member's file says nothing of the others": (
        {"stored": stored()}, {"members-stored": UNKNOWN},
    ),
    "a patch is checked too": (
        {"verdict": running("3.5.1"), "release": TO_35, "exact": True, "incidents": (DOWN,)},
        {"member-down": CRITICAL},
    ),
    "it is there already": ({"release": (3, 5, 37)}, {}),
}  # fmt: skip


@pytest.mark.parametrize("case", CASES)
def test_each_trap_is_named_and_nothing_else(case: str) -> None:
    changes, wanted = CASES[case]
    report = judged(**changes)

    assert {check.id: check.level for check in report.checks} == wanted
    worst = CRITICAL if CRITICAL in wanted.values() else WARNING if wanted else OK
    assert report.level is worst
    assert bool(report.steps) == (worst is not CRITICAL and bool(report.path))


def test_the_steps_stand_in_the_order_in_which_they_can_be_done() -> None:
    report = judged(
        verdict=running("3.4.23"),
        release=TO_37,
        incidents=(DOWN,),
        options=started(
            {"debug": "true", "enable-v2": "true", "experimental-memory-mlock": "true"}
        ),
        v2_data=(V2Data("/data", ("/old",), {"PUT": 1}),),
        backup=None,
    )

    assert report.path == ("3.5.37", "3.6.18", "3.7.5")
    assert [(check.before, check.id) for check in report.checks] == [
        ("", "member-down"),
        ("", "backup"),
        ("3.5", "flags-refused"),
        ("3.5", "version-first"),
        ("3.6", "v2-data"),
        ("3.6", "flags-refused"),
        ("3.6", "v2-wal"),
        ("3.6", "version-first"),
        ("3.7", "flags-refused"),
    ]


def test_a_stored_learner_is_neither_promoted_nor_removed() -> None:
    (check,) = judged(stored=stored(m2=True)).checks

    assert check.why == ("/db: m2 is a learner, but a voter in the cluster",)
    assert not any("member promote" in s.run or "member remove" in s.run for s in check.steps)


def test_the_verdict_does_not_vouch_for_what_was_not_checked() -> None:
    assert "only as far as it could be checked: 1 unknown" in judged(options={}).summary


def test_nobody_answers() -> None:
    report = judged(verdict=states.unknown())

    assert report.level is UNKNOWN
    assert report.summary.startswith("Readiness for etcd 3.6 unknown")


def test_a_lost_quorum_is_not_ready() -> None:
    lost = judged(verdict=states.quorum_lost(), incidents=(states.QUORUM_LOST,))

    assert lost.level is CRITICAL
    assert lost.checks[0].steps


def test_feature_gates_keep_their_values_and_share_a_flag() -> None:
    flags = {
        "experimental-initial-corrupt-check": "true",
        "experimental-txn-mode-write-with-shared-buffer": "false",
    }
    (check,) = judged(**ON_36, options=started(flags)).checks

    assert any(
        "--feature-gates=InitialCorruptCheck=true,TxnModeWriteWithSharedBuffer=false" in step.say
        for step in check.steps
    )


def test_the_leader_is_upgraded_last() -> None:
    assert any("m1, then m3, then m2" in step.say for step in judged().steps)


@pytest.mark.parametrize("enabled", ["", "3.5.0"])
def test_a_downgrade_that_etcd_supports_is_prepared_first(enabled: str) -> None:
    (check,) = judged(**ON_36 | {"release": (3, 5, 37)}, downgrade_to=enabled).checks

    runs = [step.run for step in check.steps]
    assert any("downgrade enable 3.5" in run for run in runs) == (not enabled)
    assert "storage version of every member is 3.5" in " ".join(step.say for step in check.steps)


def test_a_missing_member_comes_back_before_another_is_defragmented() -> None:
    full = states.incident("alarm-nospace", CLUSTER, Severity.CRITICAL, "Over its quota")
    down = replace(DOWN, subject=Subject.member(LAST.id))

    assert judged(verdict=SILENT, incidents=(full, down)).checks[0].id == "member-down"
    assert judged(verdict=SILENT, incidents=(full,)).checks[0].id == "member-unreachable"


@pytest.mark.parametrize(("converted", "verdict"), [(3, "Ready"), (2, "Not ready")])
def test_a_downgrade_is_ready_once_every_member_has_converted_its_storage(converted, verdict):
    stored = {member.id: "3.5.0" for member in ON_36["verdict"].members[:converted]}
    facts = {"release": (3, 5, 37), "downgrade_to": "3.5.0", "storage_versions": stored}

    assert judged(**ON_36 | facts).summary == f"{verdict} for etcd 3.5: that is a downgrade."


def test_the_running_version_is_not_fine_while_a_downgrade_is_enabled():
    report = judged(**ON_36 | {"release": (3, 6, 0), "downgrade_to": "3.5.0"})

    assert report.level is WARNING
    assert report.summary.endswith("already, but a downgrade is enabled.")


@pytest.mark.parametrize(("certain", "level"), [(True, CRITICAL), (False, UNKNOWN)])
def test_every_member_must_be_able_to_come_back(certain, level):
    problem = RestartProblem(M1, "certificate", "m1 has lost its key.", "Put it back.", certain)
    restarts = dict.fromkeys((M1, M2), RestartOutlook((problem,)))

    (check,) = evaluate_upgrade(replace(READY, restarts=restarts)).checks

    assert (check.id, check.level) == ("restart-would-fail", level)
    assert (check.summary, check.steps[0].say) == ("m1 has lost its key", "Put it back.")
