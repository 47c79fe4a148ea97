"""The whole output of ``backup restore``: the restore procedure, filled in for one snapshot."""

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks.advice import advise
from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.core.runbooks.connection import UsedConnection
from etcdscope.core.runbooks.incidents import with_data_dir_explained
from etcdscope.core.runbooks.platforms import platform_entry
from etcdscope.core.runbooks.render import render
from etcdscope.core.runbooks.restore import (
    PinnedRestore,
    has_own_backups,
    plan_restore,
    revision_bump,
)
from etcdscope.core.runbooks.restore_versions import etcd_objection
from etcdscope.core.runbooks.values import member_list
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.plan import ClusterState, HostEffect, Manual, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.backup.restoring.loss import alternatives, loss_of
from etcdscope.tools.backup.restoring.members import former_members, member_notes, restored_members
from etcdscope.tools.backup.restoring.results import RestorePlan, RestoreRequest

_CONFIRM: Final = (
    "Confirm the result: the members agree, the revision is not too low, and every API server has"
    " been restarted."
)
_CONFIRM_ETCD: Final = "Confirm the result: the members agree, and the revision is not too low."
_NO_BUMP: Final = (
    "This restore does not raise the revision, so it falls back to that of the backup. A client"
    " that is not restarted keeps stale data without noticing."
)
_OWN_BACKUPS: Final = (
    "This platform restores only the backups of its own tool, so the steps cannot use this file"
    " unless it is one of them."
)
_NO_DATA_DIR: Final = (
    "The data directory is unknown. To have DATA_DIR filled in, add --host-data-dir PATH if it is"
    " the same on all hosts, or else {each}."
)
_NEW_ENDPOINTS: Final = (
    "Give all clients the new endpoints {endpoints}: the API servers in --etcd-servers, the backup"
    " job, and etcdscope's agent, which you then restart."
)


def restore_plan(
    snapshot: ChosenSnapshot,
    live: ClusterState,
    request: RestoreRequest,
    platform: str,
    connection: UsedConnection,
    *,
    now: float,
) -> RestorePlan:
    """``live``: what answers now. Errors: SettingsError, if the members are unknown."""
    members = restored_members(snapshot, live, request)
    reached = max(snapshot.revision, live.revision or 0, request.last_revision)
    kubernetes = snapshot.kubernetes
    cluster = ClusterState(members=members, complete=True, revision=reached, kubernetes=kubernetes)
    bump = revision_bump(cluster, platform, request.bump)
    plan = plan_restore(cluster, platform, PinnedRestore(snapshot, request.access, bump))
    actions = [action for action in plan.actions if isinstance(action, Manual)]
    former = former_members(snapshot, live)
    if {one.peer_url for one in members} != {one.peer_url for one in former}:
        actions = _with_new_addresses(actions, members, former)
    actions.append(_confirmation(snapshot, cluster, bump, platform, connection))
    steps = render(replace(plan, actions=tuple(actions)), cluster, platform, connection)
    each = " ".join(f"--host-data-dir {one.name}=PATH" for one in cluster.voters if one.name)
    running = sorted({one for member in live.members if (one := _running_version(member))})
    notes = (
        *_too_old(running, snapshot.series),
        *plan.warnings,
        *(() if request.peer_urls else member_notes(snapshot, live, members, connection.endpoints)),
        *[_NO_BUMP] * (not bump),
        *[_OWN_BACKUPS] * has_own_backups(platform),
        *[_NO_DATA_DIR.format(each=each)] * any("DATA_DIR" in step.run for step in steps),
    )
    directories = {one.data_dir for one in members}
    anywhere = MemberFacts(data_dir=directories.pop() if len(directories) == 1 else "")
    instead = alternatives(snapshot, live, request)
    return RestorePlan(
        snapshot=snapshot,
        age_seconds=now - snapshot.saved_at,
        versions=_versions(running, snapshot.series),
        loss=loss_of(snapshot, live, request),
        alternatives=advise(
            instead, platform, member=anywhere, filled=lambda step: step, connection=connection
        ),
        notes=notes,
        steps=with_data_dir_explained(steps),
    )


def _running_version(member: MemberFacts) -> Version | None:
    return version_of(member.version) if member.up else None


def _dotted(version: Version) -> str:
    return ".".join(map(str, version))


def _versions(running: Sequence[Version], series: str) -> str:
    saved = f"It is of etcd {series}." if series else "It does not record its version of etcd."
    if not running:
        return f"{saved} The version that the cluster runs is unknown."
    return f"{saved} The cluster runs {join_with_and([*map(_dotted, running)])}."


def _too_old(running: Sequence[Version], series: str) -> Iterator[str]:
    for version in running:
        if objection := etcd_objection(version, series):
            yield f"The cluster's etcd {_dotted(version)} {objection}"


def _with_new_addresses(
    actions: Sequence[Manual], members: Sequence[MemberFacts], former: Sequence[MemberFacts]
) -> list[Manual]:
    """The clients get the new endpoints before etcd starts."""
    start = next(n for n, one in enumerate(actions) if HostEffect.STARTS in one.effects)
    endpoints = ",".join(one.endpoint for one in members if not one.is_learner)
    redirect = Manual(_NEW_ENDPOINTS.format(endpoints=endpoints))
    return [*_preparations(members, former), *actions[:start], redirect, *actions[start:]]


def _preparations(
    members: Sequence[MemberFacts], former: Sequence[MemberFacts]
) -> Iterator[Manual]:
    old, new = ({one.peer_url for one in some} for some in (former, members))
    if added := [f"{one.name} at {one.peer_url}" for one in members if one.peer_url not in old]:
        yield Manual(
            f"Set up a host for each new address: {join_with_and(added)}. Its configuration of etcd"
            " and its certificates need that address. Do not start etcd there yet. In the next"
            " steps, these names mean the new hosts."
        )
    if left := sorted(old - new):
        yield Manual(
            f"Make sure that etcd stays stopped at {join_with_and(left)}, and keep its files: the"
            " old members could go on as a second cluster."
        )


def _confirmation(
    snapshot: ChosenSnapshot,
    cluster: ClusterState,
    bump: int,
    platform: str,
    connection: UsedConnection,
) -> Manual:
    """A compaction may have removed the last revisions, from which etcdutl counts the bump."""
    revision = max(bump, snapshot.revision)
    voters = member_list(one for one in cluster.voters if one.started is not False)
    run = (
        f"etcdscope backup confirm --revision {revision} --wait 3m --initial-cluster {voters}"
        " --endpoints {endpoints}"
    )
    if not snapshot.kubernetes:
        return Manual(_CONFIRM_ETCD, run)
    kubeconfig = platform_entry(platform).kubeconfig
    if kubeconfig and not connection.kubernetes:
        return Manual(
            f"{_CONFIRM} Run this as root on a control plane node.",
            f"{run} --kubeconfig {shlex.quote(kubeconfig)}",
        )
    return Manual(_CONFIRM, f"{run} --kubernetes")
