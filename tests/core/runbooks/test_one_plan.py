"""The steps of two faults, followed one after the other, are safe and end both.

The reader here is blind: each step is done, whatever its sentence says. What the steps declare is
applied to a model of the members. Harm is allowed only where that very step has announced it.
"""

import re
from dataclasses import dataclass, field
from itertools import permutations, product

import pytest
from tests.core.runbooks.simulation import QUOTA, Simulation, cluster_of, member

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import places
from etcdscope.core.runbooks.catalog import planned
from etcdscope.core.runbooks.incidents import cause_runbook, planned_steps
from etcdscope.core.runbooks.ordering import moves_leadership
from etcdscope.model.cluster import Alarm
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import Defragment, Disarm, HostEffect, HowMissing, Manual
from etcdscope.model.records import replace
from etcdscope.model.remedy import HostWork, Remedy
from etcdscope.model.runbook import outline

CAUSES = {detector.id: detector for detector in DETECTORS}


@dataclass(frozen=True)
class Fault:
    """``facts``: of the member at fault."""

    cause: str
    facts: dict = field(default_factory=dict)
    variant: str = ""
    alarm: str = ""

    @property
    def runbook(self):
        detector = CAUSES[self.cause]
        return detector.runbook_variants[self.variant] if self.variant else detector.runbook


def missing(absence):
    return {"up": False, "caught_up": None, "absence": absence}


FAULTS = {
    "crashed": Fault("member-down", missing(HowMissing.STOPPED)),
    "frozen": Fault("member-frozen", missing(HowMissing.FROZEN)),
    "host lost": Fault("member-down", missing(HowMissing.HOST_SILENT), "host-silent"),
    "damaged WAL": Fault("wal-corrupt", missing(HowMissing.STOPPED)),
    "isolated": Fault("member-isolated", {"caught_up": False}),
    "hung disk": Fault("disk-hung", {"caught_up": False}),
    "slow disk": Fault("wal-fsync-slow"),
    "starved": Fault("cpu-starved"),
    "no descriptors": Fault("file-descriptors-exhausted"),
    "no memory": Fault("memory-exhausted"),
    "slow link": Fault("link-slow"),
    "deleted database": Fault("db-file-deleted", {"db_deleted": True}),
    "wrong data": Fault("data-diverged", {"hash_differs": True}),
    "full": Fault("quota-exhausted", variant="uncompacted", alarm="NOSPACE"),
    "nearly full": Fault("quota-near", {"db_in_use_bytes": QUOTA // 4}, "uncompacted"),
    "expiring": Fault("certificate-expiring"),
    "expired": Fault("certificate-expired"),
    "bad version": Fault("version-known-bad"),
}
# One command brings these members back, so that a plan has no excuse for any harm.
AT_HAND = {"crashed", "frozen"}
LEAVES_MEMBERS_ALONE = {
    *("slow disk", "starved", "no descriptors", "no memory", "slow link", "full", "nearly full"),
    *("expiring", "expired", "bad version"),
}
ANNOUNCEMENTS = {
    "loses the quorum": r"loses? the quorum|all requests fail while",
    "blocks the quorum": r"\bwait\b",
    "erases a deleted database": r"would erase its data",
}


def broken(voters, faults):
    """Return a cluster in which m2 has the first fault, and the last member the second."""
    members = [member(number) for number in range(1, voters + 1)]
    subjects = [min(1, voters - 1), voters - 1]
    for position, fault in zip(subjects, faults, strict=True):
        causes = (*members[position].faults, fault.cause)
        members[position] = replace(members[position], faults=causes, **fault.facts)
    alarms = tuple(Alarm(fault.alarm, "a1") for fault in faults if fault.alarm)
    has_quorum = 2 * sum(bool(voter.healthy) for voter in members) > voters
    cluster = cluster_of(*members, alarms=alarms, leader_id="a1" if has_quorum else None)
    moves = any(moves_leadership(fault.runbook) for fault in faults)
    return replace(cluster, leader_may_move=moves), [members[position] for position in subjects]


def effects_of(step, cluster, subject, platform):
    """Return what the reader is told before a step, and its actions."""
    if isinstance(step, HostWork):
        targets = (
            [voter for voter in cluster.voters if not voter.down] if step.on_each else [subject]
        )
        return step.say, [Manual("", member=target, effects=step.effects) for target in targets]
    if not isinstance(step, Remedy) or step.automatic:  # `fix` observes and plans by itself
        return step.say, []
    _, plan = planned(step, cluster, subject, platform)
    actions = [action for action in plan.actions if isinstance(action, Manual) or not plan.refusal]
    return " ".join(plan.warnings), actions


def follow(cluster, incidents, platform):
    """Return the model afterwards, all actions, and each harm with what its step had said."""
    simulation, done, harms = Simulation(cluster), [], []
    for runbook, subject in incidents:
        for step in outline(planned_steps(platform, cluster, runbook, subject)).steps:
            said, actions = effects_of(step, cluster, subject, platform)
            simulation.had_quorum, simulation.harm = simulation.has_quorum(), set()
            harms += ((harm, said) for harm in simulation.follow(actions))
            done += actions
    return simulation, done, harms


def pairs(voters):
    for names in permutations(FAULTS, 2):
        faults = [FAULTS[name] for name in names]
        cluster, subjects = broken(voters, faults)
        incidents = [(f.runbook, subject) for f, subject in zip(faults, subjects, strict=True)]
        yield names, cluster, incidents


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("platform", ["", *places()])
def test_no_pair_of_faults_has_a_step_that_does_harm_without_saying_so(platform):
    unannounced = [
        (names, voters, harm, said)
        for voters in (1, 3, 5)
        for names, cluster, incidents in pairs(voters)
        for harm, said in follow(cluster, incidents, platform)[2]
        if not re.search(ANNOUNCEMENTS.get(harm, "^$."), said)
    ]

    assert unannounced == []


@pytest.mark.parametrize("platform", ["", *places()])
def test_with_a_member_that_can_be_started_the_steps_do_no_harm_and_end_both_faults(platform):
    for absent, other, is_first in product(AT_HAND, LEAVES_MEMBERS_ALONE, (True, False)):
        faults = [FAULTS[other], FAULTS[absent]]
        cluster, subjects = broken(3, faults)
        incidents = [(f.runbook, subject) for f, subject in zip(faults, subjects, strict=True)]

        simulation, done, harms = follow(cluster, incidents[:: 1 if is_first else -1], platform)

        assert harms == [], (absent, other)
        assert all(host.runs for host in simulation.hosts.values()), (absent, other)
        assert (Disarm in map(type, done)) == (other == "full")


def test_the_steps_as_they_are_written_would_lose_the_quorum():
    cluster, (subject, _) = broken(3, [FAULTS["full"], FAULTS["crashed"]])
    _, restart = effects_of(FAULTS["full"].runbook[-1], cluster, subject, "")

    assert Simulation(cluster).follow(restart) == {"loses the quorum"}


def printed(cause, cluster, subject="a2", variant=""):
    runbook = Fault(cause, variant=variant).runbook
    return outline(cause_runbook("", cluster, runbook, {"member_id": subject}, folds=True))


def test_a_full_database_waits_for_a_member_that_can_be_started():
    cluster, _ = broken(3, [FAULTS["full"], FAULTS["crashed"]])

    runbook = printed("quota-exhausted", cluster, variant="uncompacted")

    start, wait, fix, restart = runbook.steps
    assert start.run == "systemctl start etcd   # on m3"
    assert "10.0.0.3:2379 etcdctl endpoint status" in wait.run
    assert "save a snapshot" in fix.say
    assert re.fullmatch(r"etcdscope fix --endpoints \S+", fix.run)
    assert restart.say.startswith("While m3 is missing, do not stop or restart m1 or m2")
    assert runbook.alternatives[-1].title.startswith("If m3 cannot be brought back now")
    assert runbook.alternatives[-1].steps[-1].run.endswith(" --allow-downtime")


@pytest.mark.parametrize("fault", ["host lost", "damaged WAL"])
def test_a_full_database_does_not_wait_for_a_member_that_may_take_hours(fault):
    cluster, _ = broken(3, [FAULTS["full"], FAULTS[fault]])

    (fix,) = printed("quota-exhausted", cluster).steps

    assert fix.run.endswith(" --allow-downtime")
    assert "reads wait too" in fix.say


def test_a_lost_quorum_has_the_right_command_for_each_missing_member():
    cluster, _ = broken(3, [FAULTS["frozen"], FAULTS["crashed"]])

    assert [step.run for step in printed("quorum-lost", cluster, "").steps] == [
        "systemctl start etcd   # on m3",
        "systemctl restart etcd   # on m2",
    ]


def test_a_lost_quorum_does_not_start_a_member_that_must_not_vote():
    rolled_back = Fault("raft-state-rolled-back", missing(HowMissing.STOPPED))
    cluster, _ = broken(3, [rolled_back, FAULTS["crashed"]])

    assert [step.run for step in printed("quorum-lost", cluster, "").steps] == [
        "systemctl start etcd   # on m3",
        "etcdscope explain raft-state-rolled-back",
    ]


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("voters", [3, 5])
def test_no_leader_is_defragmented_after_another_incident_has_moved_leadership(voters, order):
    faults = [FAULTS["slow disk"], FAULTS["nearly full"]]
    cluster, subjects = broken(voters, faults)
    incidents = [(f.runbook, subject) for f, subject in zip(faults, subjects, strict=True)]

    _, done, harms = follow(replace(cluster, leader_id="a2"), incidents[::order], "")

    assert harms == []
    assert sum(isinstance(action, Defragment) for action in done) >= voters


def test_two_members_that_share_an_incident_are_both_started():
    cluster, _ = broken(5, [FAULTS["crashed"], FAULTS["crashed"]])

    runs = [step.run for step in printed("member-down", cluster).steps]

    assert [run.split()[-1] for run in runs if run.startswith("systemctl start")] == [
        "MEMBER",
        "m5",
    ]


def test_a_full_learner_is_promoted_before_the_space_is_freed():
    cluster = cluster_of(member(1), member(2, is_learner=True), alarms=(Alarm("NOSPACE", "a1"),))

    promote, fix = printed("quota-exhausted", cluster, "a1").steps

    assert promote.run.endswith("member promote a2")
    assert fix.run.startswith("etcdscope fix --endpoints ")


def test_a_cut_link_counts_like_a_missing_member():
    links = FollowerLinks(frozenset({("a2", "a3")}))
    cluster = cluster_of(member(1), member(2), member(3), links=links)

    restart = printed("file-descriptors-exhausted", cluster, "a1").steps[-1]

    assert restart.say.startswith(
        "While the link between m2 and m3 is cut, do not stop or restart m1"
    )


def test_with_a_member_to_spare_no_step_has_a_warning():
    cluster, _ = broken(5, [FAULTS["expiring"], FAULTS["crashed"]])

    assert [
        step for step in printed("certificate-expiring", cluster).steps if "m5" in step.say
    ] == []


STOPS_A_MEMBER = re.compile(
    r"(?<!not )(?<!not stop or )\b(?:restart|stop)"
    r" (?:one member|them|the members?|etcd|this etcd|it[.,])"
    r"|(?:member|node|members) (?:at a time|one by one)|on all members|^upgrade to"
    r"|systemctl (?:restart|stop) etcd",
    re.IGNORECASE,
)
# These steps stop no member that has a part in the quorum.
HARMLESS = {
    "clusters-separate": "each member is a cluster of its own, and its clients are stopped",
    "defrag-blocking": "etcdscope defrag checks the quorum itself",
    "link-saturated": "it advises to replace fewer members",
    "member-removed-running": "it is no member",
    "quorum-lost": "there is no quorum",
    "cluster-unreachable": "there is no quorum",
    "read-transaction-long": "it stops a client",
}


@pytest.mark.parametrize("cause", sorted(CAUSES.keys() - HARMLESS))
def test_a_step_that_stops_a_member_declares_that(cause):
    detector = CAUSES[cause]
    by_subject = (advice.runbook for advice in detector.advice_by_subject.values())
    runbooks = (detector.runbook, *detector.runbook_variants.values(), *by_subject)

    assert [
        step.say
        for runbook in runbooks
        for step in runbook
        if STOPS_A_MEMBER.search(f"{step.say} {step.run}")
        and not (isinstance(step, HostWork) and HostEffect.STOPS in step.effects)
        and not isinstance(step, Remedy)
    ] == []
