"""Recovering a cluster whose majority is lost for good, from its most advanced survivor."""

from etcdscope.core.runbooks.hosts import host_actions
from etcdscope.core.runbooks.preconditions import evaluate
from etcdscope.core.runbooks.replace import node_deletion
from etcdscope.core.runbooks.restore import plan_restore
from etcdscope.model.plan import ClusterState, MemberFacts, Plan, Precondition


def plan_recovery(
    cluster: ClusterState, platform: str = "", chosen: MemberFacts | None = None
) -> Plan:
    """Make a new cluster from one survivor's data. Writes that only the others had are lost.

    ``chosen``: the survivor, if the data directories have been compared already.
    """
    needed = (Precondition.QUORUM_LOST,)
    if (lost := evaluate(*needed, cluster)).holds is False:
        return Plan(refusal=f"Do not force a new cluster. {lost.reason}")
    survivor = chosen or best_survivor(cluster)
    where = (cluster, survivor, platform)
    # Where all members share one configuration, none can be started with a flag of its own.
    if rescue := host_actions("rescue", *where, needed):
        restore = plan_restore(cluster, platform, "snapshot.db")
        return Plan((*rescue, *restore.actions), warnings=restore.warnings)
    actions = (
        *host_actions("prepare-recovery", *where, needed),
        *(() if chosen else host_actions("choose-survivor", *where, needed)),
        *host_actions("recover", *where, needed),
        # Clients act on lost writes until then, so this does not wait for the other members.
        *host_actions("restart-clients", *where),
        *host_actions("regrow", *where),
        *(
            step
            for one in _lost(cluster, survivor)
            for step in node_deletion(cluster, one, platform)
        ),
        *host_actions("add-node", *where),
    )
    return Plan(actions)


def _lost(cluster: ClusterState, survivor: MemberFacts) -> list[MemberFacts]:
    """Return the members that do not respond; an unknown one if any of them may be the survivor."""
    if survivor not in cluster.members:
        return [MemberFacts()]
    return [one for one in cluster.members if one != survivor and one.name and not one.up]


def best_survivor(cluster: ClusterState) -> MemberFacts:
    """Return the running voter that has committed the most, if that is known.

    Its current term says nothing: without a quorum, every failed election may raise it.
    """
    running = [voter for voter in cluster.voters if voter.up]
    if len(running) > 1 and any(voter.raft_index is None for voter in running):
        return MemberFacts()
    return max(running, key=lambda voter: voter.raft_index or 0, default=MemberFacts())
