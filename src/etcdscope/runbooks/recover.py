"""Recovering a cluster whose majority is lost for good, from its most advanced survivor."""

from etcdscope.model.plan import ClusterState, MemberFacts, Plan, Precondition
from etcdscope.runbooks.hosts import host_actions
from etcdscope.runbooks.preconditions import evaluate
from etcdscope.runbooks.restore import plan_restore


def plan_recovery(cluster: ClusterState, platform: str = "") -> Plan:
    """Make a new cluster from one survivor's data. Writes that only the others had are lost."""
    needed = (Precondition.QUORUM_LOST,)
    if (lost := evaluate(*needed, cluster)).holds is False:
        return Plan(refusal=f"Do not force a new cluster. {lost.reason}")
    survivor = _survivor(cluster)
    # Where all members share one configuration, none can be started with a flag of its own.
    if rescue := host_actions("rescue", cluster, survivor, platform, needed):
        restore = plan_restore(cluster, platform, "snapshot.db")
        return Plan((*rescue, *restore.actions), warnings=restore.warnings)
    return Plan(host_actions("recover", cluster, survivor, platform, needed))


def _survivor(cluster: ClusterState) -> MemberFacts:
    """Return the running voter that has committed the most, if that is known.

    Its current term says nothing: without a quorum, every failed election may raise it.
    """
    running = [voter for voter in cluster.voters if voter.up]
    if len(running) > 1 and any(voter.raft_index is None for voter in running):
        return MemberFacts()
    return max(running, key=lambda voter: voter.raft_index or 0, default=MemberFacts())
