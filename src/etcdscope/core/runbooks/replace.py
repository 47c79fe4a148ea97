"""Replacing a member, and the membership changes that a replacement consists of.

The member's files are always kept, and it always returns as a learner.
"""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.runbooks.commands import CHECK_HEALTH, COMPARE_HASHES, DISARM_ALL
from etcdscope.core.runbooks.hosts import host_actions
from etcdscope.core.runbooks.platforms import DEFAULT
from etcdscope.core.runbooks.preconditions import evaluate
from etcdscope.core.runbooks.restore import offer_restore
from etcdscope.core.runbooks.snapshot import plan_snapshot
from etcdscope.core.runbooks.stop_check import can_ask, stop_check
from etcdscope.core.runbooks.timeouts import until_success
from etcdscope.model.plan import (
    CORRUPT,
    Action,
    AddLearner,
    ClusterState,
    HostEffect,
    Manual,
    MemberFacts,
    Plan,
    Precondition,
    Promote,
    RemoveMember,
)
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and

_SPARE: Final = Precondition.QUORUM_WITHOUT_MEMBER
_OTHERWISE: Final = (
    "Without such a majority, stop here. Never replace a cluster's only member. Send the next"
    " etcdctl commands to a healthy member."
)
_RESTORE_INSTEAD: Final = "If its data is lost or damaged, restore a backup instead."
_QUORUM_FIRST: Final = Manual(
    "Bring the missing members back first. If they are lost for good, recover the quorum.",
    "etcdscope explain no-quorum",
)
_NEW_MACHINE: Final = Manual(
    "Make sure that the old machine stays off, and keep its disk if you can. Set up a new one with"
    " the same name, address, configuration and certificates, and an empty data directory. Do not"
    " start etcd on it yet.",
    effects=(HostEffect.STOPS, HostEffect.KEEPS_COPY, HostEffect.EMPTIES),
    requires=(_SPARE,),
)
CLEAR_CORRUPT: Final = Manual(
    "Only when all members that remain have the same hash, disarm the CORRUPT alarm. No member can"
    " join while it is active.",
    DISARM_ALL,
    ensures="no alarm is active",
)


def _restore_instead(platform: str) -> Manual:
    offer = offer_restore(platform)
    return replace(offer, say=f"{_RESTORE_INSTEAD} {offer.say}")


def plan_replacement(
    cluster: ClusterState,
    member: MemberFacts,
    platform: str = "",
    *,
    diverged: bool = False,
    machine_lost: bool = False,
) -> Plan:
    """Replace a listed member by an empty one at the same address.

    ``diverged``: its data differs, so that a CORRUPT alarm is assumed unless the alarms are known.
    Such a member is named only if a majority of the hashes confirms it. etcd's alarm proves
    nothing: if the leader is damaged, it names a healthy follower.
    ``machine_lost``: a new node takes its place, if the platform joins whole nodes.
    """
    if diverged and not member.hash_differs:
        member = MemberFacts()
    # If the reader has yet to find out which member it is, at least one must be dispensable.
    candidates = cluster.voters if member not in cluster.members and cluster.voters else (member,)
    reasons = [_objection(_SPARE, cluster, one) for one in candidates]
    if all(reasons):
        others_fail = any(one.healthy is False for one in cluster.voters if one != member)
        lost = others_fail or (member.up is False and not cluster.single)
        advice = _QUORUM_FIRST if lost else _restore_instead(platform)
        return Plan((advice,), f"Do not replace {member.label}. {reasons[0]}")
    corrupt = diverged if cluster.alarms is None else bool(cluster.has_alarm(CORRUPT))
    set_aside = host_actions("set-aside", cluster, member, platform, (_SPARE,))
    join = plan_join(cluster, member, platform).actions
    if machine_lost and (new_node := host_actions("add-node", cluster, member, platform)):
        set_aside, join = (), (*node_deletion(cluster, member, platform), *new_node)
    elif machine_lost and platform in ("", DEFAULT):
        set_aside = (replace(_NEW_MACHINE, member=member),)
    actions = (
        *_check_others(cluster, member, platform, by_hash=diverged or corrupt),
        *plan_snapshot(cluster, platform, besides=member).actions * (not diverged),
        *set_aside,
        # A platform's own way to remove a member needs writes, which the alarm forbids.
        *plan_removal(cluster, member, "" if corrupt else platform).actions,
        *([replace(CLEAR_CORRUPT, member=member)] if corrupt else []),
        *join,
    )
    return Plan(actions, warnings=tuple(_obstacles(cluster, member)))


def plan_rejoin(member: MemberFacts, platform: str = "") -> Plan:
    """Bring back a member that was removed. What it knows about the cluster is out of date."""
    cluster = ClusterState()
    actions = (
        *_check_others(cluster, member, platform, by_hash=False),
        *plan_snapshot(cluster, platform).actions,
        *host_actions("set-aside", cluster, member, platform, (_SPARE,)),
        *plan_join(cluster, member, platform).actions,
    )
    return Plan(actions)


def plan_removal(cluster: ClusterState, member: MemberFacts, platform: str = "") -> Plan:
    """Remove a member from the list, in the platform's own way if it has one."""
    needed = Precondition.QUORUM_AFTER_REMOVAL
    if reason := _objection(needed, cluster, member):
        return Plan(refusal=f"Remove no member now. {reason}")
    own = host_actions("remove", cluster, member, platform, (needed,))
    return Plan(own or (RemoveMember(member),))


def plan_join(cluster: ClusterState, member: MemberFacts, platform: str = "") -> Plan:
    """Add a member that is not listed any more and whose files were set aside."""
    start = host_actions("join", cluster, member, platform, (Precondition.QUORUM,))
    actions: list[Action] = [*host_actions("prepare-join", cluster, member, platform)]
    if any(HostEffect.JOINS in action.effects for action in start):
        actions += start
    else:
        new = replace(member, id="", is_learner=True)
        actions += (AddLearner(new), *start, *([] if member.is_learner else [Promote(new)]))
    if not member.is_learner:  # a learner fails every health check
        say = "Wait until all members are healthy before you touch another one."
        actions.append(Manual(say, until_success(CHECK_HEALTH), member))
    return Plan(tuple(actions))


def node_deletion(cluster: ClusterState, member: MemberFacts, platform: str) -> tuple[Manual, ...]:
    """Delete the node of a removed member. kubeadm gives each member the name of its node."""
    named = replace(member, node=member.node or member.name)
    return host_actions("delete-node", cluster, named, platform)


def _objection(needed: Precondition, cluster: ClusterState, member: MemberFacts) -> str:
    """Return the known fact that rules the change out. An election in progress does not."""
    found = evaluate(needed, replace(cluster, leader_id=cluster.leader_id or None), member)
    return found.reason if found.holds is False else ""


def _check_others(
    cluster: ClusterState, member: MemberFacts, platform: str, *, by_hash: bool
) -> Iterator[Manual]:
    """Yield the check that protects the cluster when the steps are followed later, or blindly."""
    if by_hash:
        say = (
            "Check that the other members are a majority with one hash. Under a CORRUPT alarm all"
            " members report unhealthy, and those with that hash count as healthy."
        )
        if not member.id:
            say += " The leader may be the damaged one, even if the alarm names another."
        yield Manual(f"{say} {_OTHERWISE}", COMPARE_HASHES, member)
        return
    checks = host_actions("check-others", cluster, member, platform)
    if member in cluster.members and can_ask(cluster):
        (usual,) = host_actions("check-others", cluster, member, DEFAULT)
        checks = (replace(usual, run=stop_check(cluster, member)),)
    yield from (replace(check, say=f"{check.say} {_OTHERWISE}") for check in checks)


def _obstacles(cluster: ClusterState, member: MemberFacts) -> Iterator[str]:
    if member not in cluster.members:
        return
    others = [one for one in cluster.members if one != member]
    if down := [one.label for one in others if not one.is_learner and one.up is False]:
        yield (
            f"First start or remove {join_with_and(down)}: etcd adds"
            " no member while a voter is down."
        )
    if learners := [one.label for one in others if one.is_learner]:
        yield (
            f"First promote or remove {join_with_and(learners)}: by"
            " default etcd allows one learner."
        )
