"""`backup restore` and `backup confirm`: observe whatever answers, then plan or evaluate."""

import asyncio
import logging
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING, Final

from etcdscope.agent.sources.procfs.unit_files import UnitFiles
from etcdscope.agent.wiring.access import EtcdRoute, route_to
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.signal import FLAGS, PROCESS_START
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.restoring.confirmation import awaits_apiservers, restore_checks
from etcdscope.tools.backup.restoring.plan import restore_plan
from etcdscope.tools.backup.restoring.results import RestoreCheck, RestorePlan, RestoreRequest
from etcdscope.tools.check.awaited_hashes import awaits_hashes
from etcdscope.tools.check.command import check

if TYPE_CHECKING:
    from etcdscope.core.diagnose.step import State

log = logging.getLogger(__name__)
# `check` compares the members' data only if it is asked to observe, however briefly.
_HASHING_SECONDS: Final = 1.0
_RETRY_SECONDS: Final = 3.0


async def plan_for(
    settings: Settings, snapshot: ChosenSnapshot, request: RestoreRequest, host_platform: str
) -> RestorePlan:
    """Neither etcd nor an API server needs to answer. Errors: SettingsError."""
    clock, route = SystemClock(), EtcdRoute(settings.access)
    live, platform = ClusterState(), ""
    async with AsyncExitStack() as stack:
        try:
            route = await route_to(settings, clock, stack)
            window = await _observe(settings, 0.0, _awaits_flags)
            live, platform = cluster_state(window), detect_platform(window)
        except (EtcdError, KubernetesError) as error:
            log.warning("%s", error)
        connection = connection_of(route, settings, os.environ)
    if not live.members:
        live = ClusterState(members=await in_thread(lambda: tuple(_with_units(snapshot))))
    platform = settings.runs_in or platform or route.place or host_platform
    return restore_plan(snapshot, live, request, platform, connection, now=clock.now())


def _awaits_flags(window: Window) -> bool:
    """They have the data directories."""
    running = (one for one in cluster_state(window).members if one.up)
    return not all(window.fresh(one.id, FLAGS) for one in running)


def _with_units(snapshot: ChosenSnapshot) -> Iterator[MemberFacts]:
    """Yield the stopped members whose systemd units are on this machine."""
    units = UnitFiles()
    units.scan(0.0)
    for member in snapshot.members:
        if member.endpoint and (setup := units.at(member.endpoint)):
            yield replace(member, unit=setup.unit, data_dir=setup.data_dir, wal_dir=setup.wal_dir)


async def confirm_restore(
    settings: Settings,
    revision: int,
    peer_urls: Mapping[str, str],
    seconds: float,
    waiting: Callable[[str], None],
) -> tuple[RestoreCheck, ...]:
    """Observe the cluster until every condition holds, or for so many seconds."""
    clock, kubernetes = SystemClock(), settings.kubernetes is not None
    deadline, said = clock.now() + seconds, ""
    if settings.kubernetes:
        with_servers = replace(settings.kubernetes, each_apiserver=True)
        settings = replace(settings, kubernetes=with_servers)

    def awaits(window: Window) -> bool:
        starts = (window.number(one.id, PROCESS_START) for one in window.voters)
        return awaits_hashes(window) or (
            kubernetes and (None in starts or awaits_apiservers(window))
        )

    while True:
        try:
            window = await _observe(settings, _HASHING_SECONDS, awaits)
            checks = restore_checks(window, revision, peer_urls, kubernetes=kubernetes)
        except (EtcdError, KubernetesError) as error:
            checks = (RestoreCheck(None, str(error)),)
        missing = next((one.say for one in checks if not one.holds), "")
        if not missing or clock.now() >= deadline:
            return checks
        if missing != said:
            waiting(said := missing)
        await asyncio.sleep(_RETRY_SECONDS)


async def _observe(settings: Settings, seconds: float, awaits: Callable[[Window], bool]) -> Window:
    latest: list[State] = []

    def keep(state: "State") -> None:
        latest[:] = [state]

    await check(settings, observe=seconds, watched=keep, awaits=awaits)
    return latest[0].window
