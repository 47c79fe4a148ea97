"""Moves leadership to another voter."""

from math import inf
from typing import Final

from etcdscope.core.runbooks.preconditions import evaluate, with_refusal
from etcdscope.model.plan import ClusterState, MemberFacts, MoveLeader, Plan, Precondition
from etcdscope.model.text.formatting import duration, join_with_and

_EASED_BY_A_MOVE: Final = frozenset(
    {"backend-commit-slow", "cpu-starved", "member-slow", "wal-fsync-slow"}
)


def plan_leader_move(cluster: ClusterState, to: MemberFacts | None = None) -> Plan:
    """Transfer leadership to a member; without one, to the healthiest voter."""
    if to is not None and to.id == cluster.leader_id and to.healthy is not False:
        return Plan(notes=(f"{to.label} is already the leader.",))
    if to is None and cluster.single:
        return Plan(refusal="The cluster has only one voter, so no other member can lead.")
    move = MoveLeader(to, cluster.leader or MemberFacts()) if to else move_to_successor(cluster)
    target = move.member
    concern = f"{target.label} has an open incident: {join_with_and(target.incidents)}."
    return with_refusal(Plan((move,), warnings=(concern,) if target.incidents else ()), cluster)


def plan_easing_move(cluster: ClusterState) -> Plan:
    """Return the transfer that eases a fault, or nothing if every successor is slow as well."""
    plan = plan_leader_move(cluster)
    is_slow_too = not _EASED_BY_A_MOVE.isdisjoint(move_to_successor(cluster).member.faults)
    return Plan() if plan.refusal or is_slow_too else plan


def move_to_known_leader(cluster: ClusterState) -> MoveLeader | None:
    """Return a transfer after which the leader is known, whatever other steps have done before."""
    leader = cluster.leader
    if leader is None or not cluster.leader_may_move or plan_leader_move(cluster).refusal:
        return None
    if not _EASED_BY_A_MOVE.isdisjoint(leader.faults) and plan_easing_move(cluster).actions:
        return move_to_successor(cluster)  # as its own incident advises
    return MoveLeader(
        leader, leader, "It leads now, but the steps for another fault may change that."
    )


def move_to_successor(cluster: ClusterState) -> MoveLeader:
    """Return the transfer to the best follower; its preconditions fail if none is healthy."""
    leader = cluster.leader
    followers = sorted((voter for voter in cluster.voters if voter is not leader), key=_rank)
    followers.sort(key=lambda voter: not (voter.healthy and _can_lead(cluster, voter)))
    if leader is None or not followers:
        return MoveLeader(MemberFacts(), leader or MemberFacts())
    best, *others = followers
    if any(voter.healthy and not _can_lead(cluster, voter) for voter in others):
        why = f"{best.label} is the healthiest follower with sound data, fsync and no cut link."
        return MoveLeader(best, leader, why if _can_lead(cluster, best) else "")
    return MoveLeader(best, leader, _why(best, others) if best.healthy else "")


def _can_lead(cluster: ClusterState, voter: MemberFacts) -> bool:
    return bool(evaluate(Precondition.MEMBER_CAN_LEAD, cluster, voter).holds)


def _rank(voter: MemberFacts) -> tuple[int, bool, bool, float, str]:
    health = (True, None, False).index(voter.healthy)
    is_slow = bool(voter.slow_disk) or not _EASED_BY_A_MOVE.isdisjoint(voter.faults)
    fsync = inf if voter.fsync_seconds is None else voter.fsync_seconds
    return health, is_slow, bool(voter.incidents), fsync, voter.label


def _why(best: MemberFacts, others: list[MemberFacts]) -> str:
    healthy = [voter for voter in others if voter.healthy]
    if not healthy:
        return f"{best.label} is the only follower that is caught up."
    if affected := [voter.label for voter in healthy if _rank(voter)[:3] > _rank(best)[:3]]:
        return f"{best.label} is caught up, and healthier than {join_with_and(affected)}."
    if best.fsync_seconds is None:
        return f"{best.label} is caught up, and no follower is known to be healthier."
    fsync = duration(best.fsync_seconds)
    return f"{best.label} is caught up, and no follower has a faster disk (WAL fsync {fsync})."
