"""Restoring a whole cluster from a snapshot, or from the database file of one member."""

import shlex
from typing import Final

from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.plan import ClusterState, HostEffect, Manual, MemberFacts, Plan
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.reference.entries import ProcedurePart
from etcdscope.runbooks.hosts import host_actions
from etcdscope.runbooks.platforms import platform_entry
from etcdscope.runbooks.values import healthy_voter, member_list

# From etcd's recovery guide: more revisions than a week of 1,500 writes a second.
_BUMP: Final = 1_000_000_000
_ANY_LIST: Final = "NAME_1=PEER_URL_1,NAME_2=PEER_URL_2,..."
_FOR_ONE_MEMBER: Final = {
    HostEffect.STOPS: "Only if that has worked, stop all members.",
    HostEffect.NEW_CLUSTER: "Put the new data in place of the old, which is kept. This discards"
    " every later write.",
    HostEffect.STARTS: "Start etcd on this member, and on no other.",
}
_OLDER_RELEASES: Final = (
    "Before 3.5 the program is etcdctl. Before 3.4.27 and 3.5.10, leave out the last two flags."
)


def plan_restore(cluster: ClusterState, platform: str = "", snapshot: str = "") -> Plan:
    """Make a new cluster of the same voters from one snapshot. The old files are kept."""
    actions = _restore_actions("verify", "restore", cluster, healthy_voter(cluster), platform)
    file = shlex.quote(snapshot or "SNAPSHOT")
    learners = [one.label for one in cluster.members if one.is_learner]
    warning = f"A restore drops the learners. Add {join_with_and(learners)} again afterwards."
    return Plan(
        tuple(_with_options(action, cluster, platform, file) for action in actions),
        warnings=(warning,) if learners else (),
    )


def plan_file_restore(cluster: ClusterState, member: MemberFacts, platform: str = "") -> Plan:
    """Make a cluster of one from a copy of a member's database file, for lack of a snapshot."""
    return Plan(_restore_actions("verify-file", "restore-file", cluster, member, platform))


def restore_own_file(
    cluster: ClusterState, member: MemberFacts, platform: str, name: str
) -> tuple[Manual, ...]:
    """Restore a checked file of member/snap on the host of ``member``, the only voter."""
    unpack, *rest = host_actions("restore", cluster, member, platform)
    say = "Make new data from its database file. This changes nothing yet."
    run = unpack.run.replace("{snapshot}", "{snapshot} --skip-hash-check=true")
    actions = (replace(unpack, say=say, run=run), *map(_for_one_member, rest))
    file = f"DATA_DIR/member/snap/{name}"
    return tuple(_with_options(action, cluster, platform, file) for action in actions)


def _for_one_member(action: Manual) -> Manual:
    said = [_FOR_ONE_MEMBER[effect] for effect in action.effects if effect in _FOR_ONE_MEMBER]
    return replace(action, say=" ".join(said) or "Wait until it is healthy.")


def _restore_actions(
    verify: ProcedurePart,
    restore: ProcedurePart,
    cluster: ClusterState,
    member: MemberFacts,
    platform: str,
) -> tuple[Manual, ...]:
    """On every platform, the file is verified first and the clients are restarted last."""
    where = (cluster, member, platform)
    return (
        *host_actions(verify, *where),
        *host_actions(restore, *where),
        *host_actions("restart-clients", *where),
    )


def _with_options(action: Manual, cluster: ClusterState, platform: str, file: str) -> Manual:
    version = min(filter(None, map(_oldest_release, cluster.members)), default=None)
    tool = "etcdutl"
    if version and version < (3, 5, 0):
        # Where etcdctl is an alias for one in a container, that container is stopped by now.
        tool = "command etcdctl" if platform_entry(platform).etcdctl else "etcdctl"
    flags = _flags(cluster, version, tool)
    run = action.run.replace("{etcdutl}", tool).replace("{restore_flags}", flags)
    unsure = version is None and run != action.run
    say = f"{action.say} {_OLDER_RELEASES}" if unsure else action.say
    return replace(action, say=say, run=run.replace("{snapshot}", file))


def _only_series_is_known(member: MemberFacts) -> bool:
    """A data directory records "3.5", but not the patch release."""
    return member.version.count(".") == 1


def _oldest_release(member: MemberFacts) -> Version | None:
    return version_of(member.version + ".0" * _only_series_is_known(member))


def _flags(cluster: ClusterState, version: Version | None, tool: str) -> str:
    voters = [one for one in cluster.voters if one.started is not False]
    members = (cluster.complete and member_list(voters)) or _ANY_LIST
    # The token decides the cluster's ID. With the file's checksum in it, neither a member with
    # old data nor one that was restored from another file can join.
    token = "restored-$(cksum < {snapshot} | cut -d' ' -f1)"  # noqa: S105  # no secret
    flags = f"--initial-cluster {members} --initial-cluster-token {token}"
    # No revision may repeat, not even one that an earlier bump has produced.
    bump = f"--bump-revision {((cluster.revision or 0) // _BUMP + 1) * _BUMP} --mark-compacted"
    if not version or version >= (3, 5, 10) or (3, 4, 27) <= version < (3, 5, 0):
        return f"{flags} {bump}"
    if any(map(_only_series_is_known, cluster.members)):
        return f"{flags} $({tool} snapshot restore --help 2>&1 | grep -q bump-rev && echo {bump})"
    return flags
