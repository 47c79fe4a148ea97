"""Bringing back the voters that are missing, each in the way that its condition asks for."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from etcdscope.core.runbooks.preconditions import fills_quota
from etcdscope.core.runbooks.timeouts import until_success
from etcdscope.model.plan import (
    ClusterState,
    HostEffect,
    HowMissing,
    Manual,
    MemberFacts,
    Plan,
    Promote,
)
from etcdscope.model.records import replace
from etcdscope.model.text.printable import shell_word

# With these faults a start fails again, or lets a member vote with data that it must not use.
_NEEDS_REPAIR: Final = frozenset(
    {
        "backend-corrupt",
        "cluster-id-mixed",
        "data-dir-empty",
        "disk-full",
        "member-restarting",
        "raft-state-rolled-back",
        "start-failed",
        "wal-corrupt",
    }
)
_FULL_LEARNER: Final = (
    "Its database is full too, and etcd cannot defragment a learner. If it is not meant to vote,"
    " remove it instead."
)
_START: Final = "systemctl start etcd"
_STARTS: Final = (HostEffect.STARTS,)
_BY_ABSENCE: Final = {
    HowMissing.STOPPED: Manual(
        "Start etcd where it has stopped. If the disks are intact, this is enough.",
        _START,
        effects=_STARTS,
    ),
    HowMissing.FROZEN: Manual(
        "Restart etcd where it is frozen. A start would do nothing there.",
        "systemctl restart etcd",
        effects=(HostEffect.STOPS, HostEffect.STARTS),
    ),
    HowMissing.HOST_SILENT: Manual(
        "Restore the power or the network of each host that does not answer, and start etcd there.",
        _START,
        effects=_STARTS,
    ),
    HowMissing.UNKNOWN: Manual(
        "Start the missing members. If their disks are intact, this is enough. Where etcd still"
        " runs, it is frozen and a start does nothing: restart it instead. If a host does not"
        " answer, restore its power or network.",
        _START,
        effects=_STARTS,
    ),
}
# Unlike a restart, this keeps a deleted database, and does nothing to a member that is back.
_RESUME: Final = Manual(
    "Resume etcd where it is frozen.", "kill -CONT $(pidof etcd)", effects=_STARTS
)


def missing_voters(cluster: ClusterState) -> tuple[MemberFacts, ...]:
    return tuple(voter for voter in cluster.voters if voter.down)


def full_learners(cluster: ClusterState) -> tuple[MemberFacts, ...]:
    """Return the learners that would raise NOSPACE again. etcd defragments only voters."""
    learners = (member for member in cluster.members if member.is_learner and member.healthy)
    return tuple(learner for learner in learners if fills_quota(learner.db_bytes, learner))


def returns_by_command(member: MemberFacts) -> bool:
    """Return whether one command on its host is likely to bring a missing member back."""
    is_at_hand = member.is_learner or member.absence in (HowMissing.STOPPED, HowMissing.FROZEN)
    return is_at_hand and may_start(member)


def may_start(member: MemberFacts) -> bool:
    """Return whether a missing member can return with the data that it has."""
    return not (_repair_needed(member) or member.hash_differs)


def with_members_back(cluster: ClusterState, member_ids: Collection[str]) -> ClusterState:
    """Return the cluster as it will be once these members are healthy voters."""
    if not member_ids:
        return cluster
    members = (
        replace(member, started=True, up=True, caught_up=True, problem="", is_learner=False)
        if member.id in member_ids
        else member
        for member in cluster.members
    )
    return replace(cluster, members=tuple(members), leader_id=cluster.leader_id or None)


def plan_return(cluster: ClusterState, member_ids: Collection[str] = ()) -> Plan:
    """Bring these members back and wait for them. Without ids: all missing voters, and no wait."""
    if member_ids:
        members = [member for member in cluster.members if member.id in member_ids]
        voters = [member for member in members if not member.is_learner]
        waits = (_wait_for(voter, cluster) for voter in voters)
        promotions = (Promote(member, _FULL_LEARNER) for member in members if member.is_learner)
        return Plan((*_bring_back(voters, may_be_back=True), *waits, *promotions))
    if missing := missing_voters(cluster):
        return Plan(tuple(_bring_back(missing, may_be_back=False)))
    return Plan((_BY_ABSENCE[HowMissing.UNKNOWN],))


def _bring_back(members: Iterable[MemberFacts], *, may_be_back: bool) -> Iterator[Manual]:
    """Begin with those that return soonest. One with wrong data stays away.

    ``may_be_back``: the steps of an earlier incident may have done this already.
    """
    sound = [member for member in members if not member.hash_differs]
    for absence, action in _BY_ABSENCE.items():
        for member in sound:
            if member.absence is absence and not _repair_needed(member):
                is_gentle = absence is HowMissing.FROZEN and (may_be_back or member.db_deleted)
                yield replace(_RESUME if is_gentle else action, member=member)
    for member in sound:
        if cause := _repair_needed(member):
            name = shell_word(member.label, member.id)
            say = f"A start is not enough for {name}. Repair its fault, {cause}."
            yield Manual(say, f"etcdscope explain {cause}", member)


def _repair_needed(member: MemberFacts) -> str:
    return min(_NEEDS_REPAIR.intersection(member.faults), default="")


def _wait_for(member: MemberFacts, cluster: ClusterState) -> Manual:
    """Under an alarm, every member fails the health check."""
    state, call = ("answers", "status -w table") if cluster.alarms else ("is healthy", "health")
    say = f"Wait until {shell_word(member.label, member.id)} {state}. Go on only then."
    return Manual(
        say, until_success(f"etcdctl --endpoints {{one_endpoint}} endpoint {call}"), member
    )
