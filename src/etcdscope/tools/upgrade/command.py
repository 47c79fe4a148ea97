"""`upgrade`: observes a cluster as `check` does, asks what an upgrade needs beyond that, judges."""

import os
from asyncio import gather
from collections.abc import Callable, Iterable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from etcdscope.agent.sources.hashes import AUTH_FAILURES
from etcdscope.agent.sources.next_start.dry_run import next_options
from etcdscope.agent.sources.next_start.target import start_targets
from etcdscope.agent.sources.pages import PageFetcher, page_url
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.start_options import (
    LocalMember,
    StoredFiles,
    fetch_start_options,
    fetch_v2_keys,
    is_snapshot,
    read_files,
)
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.bolt.file import FileError
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.stored_members import stored_members
from etcdscope.core.detect.facts.member_pods import pod_of
from etcdscope.core.detect.facts.nodes import backup_jobs
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.restart import awaits_next_start, restart_outlook
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.reference import places, step
from etcdscope.core.runbooks.advice import UNKNOWN_CLUSTER, advise
from etcdscope.core.runbooks.connection import NO_CONNECTION, UsedConnection
from etcdscope.model.incident import MemberState
from etcdscope.model.knowledge.place import SYSTEMD
from etcdscope.model.knowledge.version import Version
from etcdscope.model.plan import ClusterState
from etcdscope.model.records import replace
from etcdscope.model.signal import HASHED
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import BackupSnapshot
from etcdscope.model.values.start import StartOptions, StoredMembers
from etcdscope.runtime.clock import SystemClock
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.check.command import check
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.checks.seen import planning_state
from etcdscope.tools.upgrade.local_members import with_config_file
from etcdscope.tools.upgrade.results import Deployment, UpgradeFacts, UpgradeReport

if TYPE_CHECKING:
    from etcdscope.core.diagnose.step import State

# By then the hashes of all members were asked for once, one member after the other.
OBSERVE = 8.0
# A CronJob that saved etcd within this time has made a fresh backup.
RECENT = 24 * 3600.0


async def upgrade(
    settings: Settings,
    release: Version,
    snapshots: Iterable[Path] = (),
    *,
    exact: bool = False,
) -> tuple[UpgradeReport, tuple[str, ...]]:
    """Return whether the cluster is ready for a release, and notices. Nothing is changed."""
    given = tuple(snapshots)
    identities = settings.identities
    files = [await in_thread(partial(read_files, path, identities)) for path in given]
    settings = replace(settings, backups=(*settings.backups, *filter(is_snapshot, given)))
    window = Window()

    def watch(state: "State") -> None:
        nonlocal window
        window = state.window

    checked = await check(settings, observe=OBSERVE, watched=watch, awaits=awaits_next_start)
    facts = UpgradeFacts(
        release,
        checked.verdict,
        checked.at,
        checked.incidents,
        blind_spots=tuple(s for s in checked.blind_spots if s.source != SourceName.HISTORY),
        exact=exact,
    )
    facts, connection = await _of_members(settings, _of_window(facts, window))
    facts, local = await _of_this_machine(facts, window)
    read_members = partial(stored_members, identities=identities)
    facts = await in_thread(partial(with_backup_read, facts, read_members))
    facts = with_deployment(facts, detect_platform(window), cluster_state(window), connection)
    return evaluate_upgrade(_with_files(facts, [*files, *local])), checked.notices


def with_deployment(
    facts: UpgradeFacts,
    platform: str = "",
    observed: ClusterState = UNKNOWN_CLUSTER,
    connection: UsedConnection = NO_CONNECTION,
) -> UpgradeFacts:
    """Add how etcd runs: on that platform, else under systemd."""
    platform = platform or SYSTEMD
    entry = places()[platform]
    # The checks say in a step of their own where flags are set.
    fit = partial(
        advise,
        platform=platform,
        cluster=planning_state(facts, observed),
        explains_flags=False,
        saves_to=connection.backup_directory,  # where the next run looks for a fresh backup
        connection=connection,
    )
    install = tuple(map(step, entry.install))
    return replace(facts, deployment=Deployment(entry.flags, install, entry.rolls, fit, entry.sets))


def _of_window(facts: UpgradeFacts, window: Window) -> UpgradeFacts:
    """Add what the sources of `check` have seen."""
    backup = window.last(BACKUPS, BACKUP)
    jobs = backup_jobs(window)
    return replace(
        facts,
        options={
            member.id: StartOptions(dict(pod.flags), source="static pod")
            for member in window.members
            if (pod := pod_of(window, member))
        },
        restarts={member.id: restart_outlook(window, member) for member in window.members},
        hashed=frozenset(m.id for m in window.members if window.points(m.id, HASHED)),
        backup=backup.value if backup and isinstance(backup.value, BackupSnapshot) else None,
        backup_jobs=tuple(job.name for job in jobs if window.now - job.last <= RECENT),
    )


async def _of_members(
    settings: Settings, facts: UpgradeFacts
) -> tuple[UpgradeFacts, UsedConnection]:
    """Add the status of the reachable members. Also return how they were reached."""
    members = [m for m in facts.verdict.members if m.reachable and m.endpoint]
    if not members:
        return facts, NO_CONNECTION
    async with AsyncExitStack() as stack:
        route = await route_to(settings, SystemClock(), stack)
        connection = connection_of(route, settings, os.environ)
        clients = route.clients(await endpoints_of(route.access), members=[m.id for m in members])
        stack.push_async_callback(clients.aclose)
        answers = await gather(*(_status(clients, m.endpoint) for m in members))
        statuses = {m.id: status for m, status in zip(members, answers, strict=True) if status}
        facts = replace(
            facts,
            storage_versions={m: s.storage_version for m, s in statuses.items()},
            downgrade_to=next((s.downgrade_to for s in statuses.values() if s.downgrade_to), ""),
        )
        if route.through:  # nothing else answers there: the flags are those of the pods
            return facts, connection
        ids = {member.endpoint: member.id for member in members}
        http = route.page_fetcher(stack, lambda endpoint: ids.get(endpoint, ""))
        return await _of_pages(facts, members, http, route), connection


async def _of_pages(
    facts: UpgradeFacts, members: Sequence[MemberState], http: PageFetcher, route: EtcdRoute
) -> UpgradeFacts:
    """Add flags and v2 keys from the members' HTTP pages, and whether auth is on."""

    def url(member: MemberState, path: str) -> str:
        return page_url(member.endpoint, path, route.http_urls)

    options = await gather(*(fetch_start_options(http, url(m, "/debug/vars")) for m in members))
    v2_keys = await gather(*(fetch_v2_keys(http, url(m, "/v2/keys/")) for m in members))
    asked = {m.id: one for m, one in zip(members, options, strict=True) if one}
    return replace(
        facts,
        options={**facts.options, **asked},
        v2_keys={m.id: keys for m, keys in zip(members, v2_keys, strict=True)},
        auth_on=await _auth_on(members[0].endpoint, route.access.security),
    )


async def _status(clients: Clients, endpoint: str) -> Status | None:
    try:
        return await clients(endpoint).status()
    except EtcdError:
        return None


async def _auth_on(endpoint: str, security: Security) -> bool | None:
    """Return whether etcd refuses a read without a user; AuthStatus came with 3.5 only."""
    async with EtcdClient(endpoint, replace(security, user="", password="")) as anonymous:
        try:
            await anonymous.get(b"\0", serializable=True)
        except EtcdError as error:
            return (
                True
                if "user name is empty" in error.code or error.failure in AUTH_FAILURES
                else None
            )
    return False


async def _of_this_machine(
    facts: UpgradeFacts, window: Window
) -> tuple[UpgradeFacts, list[StoredFiles]]:
    """Add the settings that the local members would start with; return what their files hold."""
    options, files = dict(facts.options), []
    for target in start_targets(window):
        member = target.member
        if pid := target.pid:
            local = LocalMember(member.id, pid)
            upcoming = await in_thread(partial(next_options, target))
            if found := upcoming or await in_thread(local.options):
                options[member.id] = await in_thread(partial(with_config_file, found, pid, Files()))
            files.append(await in_thread(local.files))
    return replace(facts, options=options), files


def _with_files(facts: UpgradeFacts, files: Sequence[StoredFiles]) -> UpgradeFacts:
    return replace(
        facts,
        stored=tuple(one for read in files for one in read.members),
        v2_data=tuple(one for read in files for one in read.v2),
        unread=(*facts.unread, *(note for read in files for note in read.notes)),
    )


def with_backup_read(
    facts: UpgradeFacts, read: Callable[[Path], StoredMembers] = stored_members
) -> UpgradeFacts:
    """Mark the newest backup as useless if it lists only members of another cluster. Blocks."""
    if not (facts.backup and facts.backup.whole):
        return facts
    try:
        theirs = read(Path(facts.backup.path)).learners
    except (FileError, OSError):
        note = f"{facts.backup.path} may be from another cluster, or damaged; decrypt or unpack it"
        return replace(facts, unread=(*facts.unread, note))
    if not theirs or any(member.id in theirs for member in facts.verdict.members):
        return facts
    why = "is from another cluster: it has none of these members"
    return replace(facts, backup=replace(facts.backup, whole=False, why=why))
