"""The function behind each name of a procedure."""

from collections.abc import Callable, Mapping

from etcdscope.core.runbooks.hosts import host_actions
from etcdscope.core.runbooks.leadership import move_to_known_leader, plan_easing_move
from etcdscope.core.runbooks.preconditions import with_refusal
from etcdscope.core.runbooks.recover import plan_recovery
from etcdscope.core.runbooks.replace import (
    CLEAR_CORRUPT,
    node_deletion,
    plan_join,
    plan_rejoin,
    plan_removal,
    plan_replacement,
)
from etcdscope.core.runbooks.restore import offer_restore, plan_file_restore, plan_restore
from etcdscope.core.runbooks.returning import plan_return, with_members_back
from etcdscope.core.runbooks.snapshot import (
    plan_all_snapshots,
    plan_endpoint_snapshots,
    plan_member_snapshot,
    plan_snapshot,
)
from etcdscope.core.runbooks.space import (
    RECENT_REVISIONS,
    plan_defragmentation,
    plan_member_defragmentation,
    plan_reclaim,
)
from etcdscope.model.plan import (
    AddLearner,
    ClusterState,
    Compact,
    Defragment,
    Disarm,
    MemberFacts,
    Plan,
    Precondition,
    Promote,
    SpacePolicy,
)
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, Remedy

_Planners = Mapping[Procedure, Callable[[], Plan]]
_NO_FREE_PAGES = Plan(notes=("No member has enough free pages for a defragmentation to help.",))
_AS_BY_DEFAULT = SpacePolicy()
_WITH_DOWNTIME = SpacePolicy(waived=frozenset({Precondition.QUORUM_KEEPS_SERVING}))


def planned(
    step: Remedy, cluster: ClusterState, member: MemberFacts, platform: str
) -> tuple[ClusterState, Plan]:
    """Return the cluster as the earlier steps of a runbook leave it, and the plan of this one."""
    if step.procedure is Procedure.BRING_BACK:
        return cluster, plan_return(cluster, step.returned)
    cluster = with_members_back(cluster, step.returned)
    if member.id in step.returned:
        member = cluster.member(member.id) or member
    plan = plan_of(step.procedure, cluster, member, platform, step.argument)
    defragments = any(isinstance(action, Defragment) for action in plan.actions)
    if defragments and (move := move_to_known_leader(cluster)):
        # The order of the members depends on who leads.
        moved = replace(cluster, leader_id=move.member.id)
        plan = plan_of(step.procedure, moved, member, platform, step.argument)
        plan = replace(plan, actions=(move, *plan.actions))
    return cluster, plan


def plan_of(
    procedure: Procedure,
    cluster: ClusterState,
    member: MemberFacts,
    platform: str = "",
    argument: str = "",
) -> Plan:
    """Return the plan. ``member`` is the one that the advice is about, if ``argument`` is no ID."""
    named = member
    if argument:
        named = cluster.member(argument) or MemberFacts(id=argument, node=argument)
    learner = named if named in cluster.members else _as_learner(named)
    survivor = named if argument else None
    where = (cluster, member, platform)
    plans: _Planners = {
        Procedure.RECLAIM_SPACE: lambda: _reclaim(cluster),
        Procedure.RECLAIM_WITH_DOWNTIME: lambda: _reclaim(cluster, _WITH_DOWNTIME),
        Procedure.SHRINK: lambda: _reclaim(replace(cluster, alarms=cluster.alarms or ())),
        Procedure.COMPACT: lambda: _compaction(cluster),
        Procedure.DEFRAGMENT: lambda: _unless_empty(plan_defragmentation(cluster)),
        Procedure.DEFRAGMENT_MEMBER: lambda: plan_member_defragmentation(cluster, member),
        Procedure.DISARM: lambda: with_refusal(Plan((Disarm(),)), cluster),
        Procedure.DISARM_CORRUPT: lambda: Plan((CLEAR_CORRUPT,)),
        Procedure.SAVE_SNAPSHOT: lambda: plan_snapshot(cluster, platform, argument, besides=member),
        Procedure.SAVE_MEMBER: lambda: plan_member_snapshot(member, argument),
        Procedure.SAVE_ALL_MEMBERS: lambda: plan_all_snapshots(cluster, member),
        Procedure.SAVE_ENDPOINTS: lambda: plan_endpoint_snapshots(argument),
        Procedure.MOVE_LEADER: lambda: _leader_move(cluster, MemberFacts()),
        Procedure.MOVE_LEADER_AWAY: lambda: _leader_move(cluster, member),
        Procedure.REPLACE_MEMBER: lambda: plan_replacement(*where),
        Procedure.REPLACE_MACHINE: lambda: plan_replacement(*where, machine_lost=True),
        Procedure.REPLACE_DIVERGED: lambda: plan_replacement(*where, diverged=True),
        Procedure.REJOIN_MEMBER: lambda: plan_rejoin(member, platform),
        Procedure.BRING_BACK: lambda: plan_return(cluster),
        Procedure.RESTORE: lambda: plan_restore(cluster, platform, argument),
        Procedure.FIND_BACKUP: lambda: Plan((offer_restore(platform, argument),)),
        Procedure.RESTORE_FILE: lambda: plan_file_restore(*where),
        Procedure.RECOVER_QUORUM: lambda: plan_recovery(cluster, platform, survivor),
        Procedure.OTHERS_HEALTHY: lambda: Plan(host_actions("check-others", *where)),
        Procedure.KEEP_DATA: lambda: Plan(host_actions("set-aside", *where)),
        Procedure.REMOVE_NODE: lambda: plan_removal(cluster, named, platform),
        Procedure.REMOVE_MEMBER: lambda: plan_removal(cluster, named),
        Procedure.REMOVE_LEARNER: lambda: plan_removal(cluster, learner),
        Procedure.JOIN_MEMBER: lambda: plan_join(*where),
        Procedure.DELETE_NODE: lambda: Plan(node_deletion(cluster, named, platform)),
        Procedure.ADD_NODE: lambda: Plan(host_actions("add-node", *where)),
        Procedure.ADD_LEARNER: lambda: Plan((AddLearner(),)),
        Procedure.PROMOTE: lambda: with_refusal(Plan((Promote(learner),)), cluster),
    }
    return plans[procedure]()


def _as_learner(member: MemberFacts) -> MemberFacts:
    return replace(member, id=member.id or "LEARNER_ID", is_learner=True)


def _unless_empty(plan: Plan) -> Plan:
    return plan if plan.actions else _NO_FREE_PAGES


def _reclaim(cluster: ClusterState, policy: SpacePolicy = _AS_BY_DEFAULT) -> Plan:
    """Return the plan that ``fix`` runs, after a snapshot of the history that it discards."""
    plan = _unless_empty(plan_reclaim(cluster, policy))
    if not any(action.destroys_data for action in plan.actions):
        return plan
    return replace(plan, actions=(*plan_snapshot(cluster).actions, *plan.actions))


def _compaction(cluster: ClusterState) -> Plan:
    return with_refusal(Plan((Compact(cluster.old_revision, RECENT_REVISIONS),)), cluster)


def _leader_move(cluster: ClusterState, away_from: MemberFacts) -> Plan:
    """Return the transfer, or nothing if it cannot help: it only eases a fault."""
    follows = away_from.id and cluster.leader_id and away_from.id != cluster.leader_id
    return Plan() if follows else plan_easing_move(cluster)
