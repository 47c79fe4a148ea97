"""Restoring a whole cluster from a snapshot, or from the database file of one member."""

import shlex
from typing import Final

from msgspec import Struct

from etcdscope.core.reference.entries import ProcedurePart
from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.core.runbooks.hosts import host_actions
from etcdscope.core.runbooks.platforms import platform_entry
from etcdscope.core.runbooks.restore_versions import needed_restorer, usual_bump
from etcdscope.core.runbooks.values import healthy_voter, member_list
from etcdscope.model.knowledge.behaviours import BUMPS_REVISION, HAS_ETCDUTL
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.plan import ClusterState, HostEffect, Manual, MemberFacts, Plan
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and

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


_OFFER: Final = (
    "Let etcdscope choose the newest good snapshot, and print the steps of the restore. It changes"
    " nothing, and first says what would be lost."
)
_OWN_TOOL: Final = "Print the steps of the restore with the platform's own tool."
_SOURCE: Final = "SOURCE is the directory of your backups, s3://BUCKET/PREFIX, or one file."
_KEY: Final = "If the backups are encrypted, add --identity with your key file."
_RESTORES: Final = "{etcdutl} snapshot restore "
_BESIDE: Final = "DATA_DIR-restored"
_UNPACK: Final = (
    "On each member's host, fetch and verify the snapshot, and unpack it beside the data directory."
    " This changes no existing data. The host needs etcdscope, and {restorer}"
)
_PREPARE: Final = (
    "Fetch and verify the snapshot, and write it as a plain file, on the machine where the next"
    " steps use it. The file has all secrets of the cluster, so delete it at the end. That machine"
    " needs etcdscope"
)


class PinnedRestore(Struct, frozen=True):
    """What must be the same on all hosts. ``access``: the flags with which the file is read."""

    snapshot: ChosenSnapshot
    access: tuple[str, ...]
    bump: int


def offer_restore(platform: str, arguments: str = "") -> Manual:
    """Return the step that leads to `backup restore`. ``arguments``: as words of a shell."""
    if has_own_backups(platform):
        return Manual(_OWN_TOOL, "etcdscope explain asked-how-to-restore")
    arguments = arguments or "SOURCE"
    if platform_entry(platform).commands:  # stopped members do not show their platform
        arguments += f" --runs-in {platform}"
    unknown = [_SOURCE] * (arguments.partition(" ")[0] == "SOURCE")
    return Manual(" ".join((_OFFER, *unknown, _KEY)), f"etcdscope backup restore {arguments}")


def plan_restore(
    cluster: ClusterState, platform: str = "", snapshot: str | PinnedRestore = ""
) -> Plan:
    """Make a new cluster of the same voters from one snapshot. The old files are kept."""
    actions = _restore_actions("verify", "restore", cluster, healthy_voter(cluster), platform)
    if isinstance(snapshot, str):
        file = shlex.quote(snapshot or "SNAPSHOT")
    elif has_own_backups(platform):
        file = "SNAPSHOT"
    else:
        file = f"$HOME/snapshot-{snapshot.snapshot.sha256[:12]}.db"
        actions = _pinned(actions, cluster, snapshot, file)
    learners = [one.label for one in cluster.members if one.is_learner]
    warning = f"A restore drops the learners. Add {join_with_and(learners)} again afterwards."
    return Plan(
        tuple(_with_options(action, cluster, platform, file) for action in actions),
        warnings=(warning,) if learners else (),
    )


def has_own_backups(platform: str) -> bool:
    """Return whether the platform restores only archives of its own tool."""
    entry = platform_entry(platform)
    return "verify" in entry.procedures and not entry.host_paths


def revision_bump(cluster: ClusterState, platform: str, wanted: int | None) -> int:
    """Return by how much the restore raises the revision; 0 if its program cannot."""
    steps = host_actions("restore", cluster, MemberFacts(), platform)
    if not any(step.run.startswith(_RESTORES) for step in steps):
        return 0
    return usual_bump(cluster.revision or 0) if wanted is None else wanted


def _pinned(
    actions: tuple[Manual, ...], cluster: ClusterState, pinned: PinnedRestore, file: str
) -> tuple[Manual, ...]:
    """Let `backup unpack` verify the snapshot, and run etcdutl if that runs on the hosts."""
    snapshot, (verify, *rest) = pinned.snapshot, actions
    source = f"etcdscope backup unpack {shlex.quote(snapshot.address)}"
    pin = shlex.join(("--sha256", snapshot.sha256, *pinned.access))
    # With this token, no member with other data can join, not even one of an earlier restore.
    token = f"restored-{snapshot.sha256[:12]}-{pinned.bump}"
    flags = f"--initial-cluster {_members(cluster)} --initial-cluster-token {token}"
    flags += f" --bump-revision {pinned.bump}" * bool(pinned.bump)
    needs, restorer = _needs(pinned), needed_restorer(snapshot.series, pinned.bump)
    if not any(_BESIDE in action.run for action in rest):
        flags += " --mark-compacted" * bool(pinned.bump)
        return (
            replace(verify, say=f"{_PREPARE}{needs}", run=f"{source} {file} {pin}"),
            *(_with_restorer(one, restorer, flags) for one in rest),
        )
    run = f"{source} {_BESIDE} --name {{name}} {pin} {flags}"
    say = _UNPACK.format(restorer=restorer) + needs
    return tuple(
        replace(action, say=say, run=run, effects=verify.effects)
        if action.run.startswith(_RESTORES)
        else action
        for action in rest
    )


def _with_restorer(action: Manual, restorer: str, flags: str) -> Manual:
    if " snapshot restore " not in action.run:
        return action
    run = action.run.replace("{restore_flags}", flags)
    return replace(action, say=f"{action.say} This needs {restorer}.", run=run)


def _needs(pinned: PinnedRestore) -> str:
    is_remote = "://" in pinned.snapshot.address
    source = "the same AWS_* variables" if is_remote else "the snapshot at the same path"
    key = ", and the key file at the same path" * ("--identity" in pinned.access)
    return f". It also needs {source}{key}."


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
    if HAS_ETCDUTL.of(version) is False:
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


def _members(cluster: ClusterState) -> str:
    voters = [one for one in cluster.voters if one.started is not False]
    return (cluster.complete and member_list(voters)) or _ANY_LIST


def _flags(cluster: ClusterState, version: Version | None, tool: str) -> str:
    # The token decides the cluster's ID. With the file's checksum in it, neither a member with
    # old data nor one that was restored from another file can join.
    token = "restored-$(cksum < {snapshot} | cut -d' ' -f1)"  # noqa: S105  # no secret
    flags = f"--initial-cluster {_members(cluster)} --initial-cluster-token {token}"
    bump = f"--bump-revision {usual_bump(cluster.revision or 0)} --mark-compacted"
    if not version or BUMPS_REVISION.of(version):
        return f"{flags} {bump}"
    if any(map(_only_series_is_known, cluster.members)):
        return f"{flags} $({tool} snapshot restore --help 2>&1 | grep -q bump-rev && echo {bump})"
    return flags
