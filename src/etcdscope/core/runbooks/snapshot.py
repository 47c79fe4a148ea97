"""Taking snapshots. Every file name has the time in it, so that none overwrites an earlier one."""

from etcdscope.core.runbooks.platforms import platform_entry
from etcdscope.core.runbooks.values import healthy_voter
from etcdscope.model.plan import ClusterState, Manual, MemberFacts, Plan, SaveSnapshot
from etcdscope.model.text.printable import shell_word


def plan_snapshot(
    cluster: ClusterState, platform: str = "", name: str = "", *, besides: MemberFacts | None = None
) -> Plan:
    """Back up the cluster from a healthy voter, with the platform's own tool if it has one."""
    path = _path(name) if name and not platform_entry(platform).save else ""
    source = healthy_voter(cluster, besides)
    return Plan((SaveSnapshot(source, path, of_cluster=True, name=shell_word(name)),))


def plan_member_snapshot(member: MemberFacts, name: str) -> Plan:
    """Save the data of one particular member. This needs no quorum."""
    return Plan((SaveSnapshot(member, _path(name)),))


def plan_all_snapshots(cluster: ClusterState, suspect: MemberFacts | None = None) -> Plan:
    """Save the data of every running voter, for when it is not known which of them is right."""
    running = [one for one in cluster.voters if one.up]
    if not running:
        return plan_member_snapshot(MemberFacts(), "MEMBER")
    # The first action decides in whose pod etcdctl runs, and the suspect's is about to stop.
    running.sort(key=lambda one: one == suspect)
    return Plan(tuple(SaveSnapshot(one, _path(f"member-{one.id}")) for one in running))


def plan_endpoint_snapshots(urls: str) -> Plan:
    """Save the data behind each URL, for processes that the member list cannot tell apart."""
    save = 'etcdctl --endpoints "$url" snapshot save "$(basename "$url")-$(date +%Y%m%d-%H%M%S).db"'
    run = f"for url in {urls or 'URLS'}; do {save}; done"
    return Plan((Manual("Save a snapshot of each endpoint.", run),))


def _path(name: str) -> str:
    return f"{shell_word(name, 'backup')}-{{time}}.db"
