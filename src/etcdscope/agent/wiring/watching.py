"""Builds the engine of one cluster from its sources and their clients."""

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from itertools import count, cycle
from typing import TYPE_CHECKING

from etcdscope.agent.monitoring.engine import Deliver, Engine
from etcdscope.agent.monitoring.process_budget import ProcessBudget
from etcdscope.agent.sources.alarms import AlarmsSource
from etcdscope.agent.sources.certificates import CertificatesSource
from etcdscope.agent.sources.deletions import DeletionSource
from etcdscope.agent.sources.discover import urls_to_probe
from etcdscope.agent.sources.hashes import (
    LARGE_HASH_TIMEOUT_SECONDS,
    MAX_SLEEP_SECONDS,
    HashesSource,
    HashTargets,
    LargeHashes,
    hash_targets,
)
from etcdscope.agent.sources.heartbeat import HeartbeatSource
from etcdscope.agent.sources.host import HostSource
from etcdscope.agent.sources.initial_members import MembersOrInitialSource
from etcdscope.agent.sources.liveness import LivenessSource
from etcdscope.agent.sources.members import MembersSource, member_profile
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.next_start.source import NextStartSource
from etcdscope.agent.sources.pages import PageFetcher
from etcdscope.agent.sources.peer_names import PeerNamesSource
from etcdscope.agent.sources.ports import AdvertisedSource, PortsSource
from etcdscope.agent.sources.probe import ProbeSource
from etcdscope.agent.sources.raft_status import RaftStatusSource
from etcdscope.agent.sources.status import StatusSource, raft_status_works
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.auxiliary import (
    apiserver_certificate_of,
    backups_of,
    change_sources,
    quota_changes_source,
    stopped_logs,
)
from etcdscope.agent.wiring.connection import connection_of
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.agent.wiring.kubernetes_sources import KubernetesSources
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.clients import POLL_DEADLINE_SECONDS, Clients
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.settings import Access
from etcdscope.core.detect.facts.distance import fastest_response
from etcdscope.core.detect.facts.liveness import SILENCE_THRESHOLD_SECONDS
from etcdscope.core.detect.facts.silence import seconds_since_response
from etcdscope.core.detect.families.database.deletions import keys_deleted
from etcdscope.core.diagnose.step import State
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.core.scheduling.profile import CHECK, FLEET, FLEET_CHECK, SINGLE, Profile
from etcdscope.inputs.recurring import RecurringTime
from etcdscope.model.protocols import Clock, LoopClock, Source
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import PLACE
from etcdscope.model.source import STEADY_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT

if TYPE_CHECKING:
    from etcdscope.agent.sources.logs.opened import Logs
    from etcdscope.agent.sources.registry.source import RegistrySource
    from etcdscope.agent.store.locations import EtcdLocations

# Of a first call: TCP, TLS, the settings of HTTP/2, and the request.
ROUND_TRIPS = 4
# Steps of the golden ratio spread the polls of any number of clusters evenly between two scrapes.
_PHASES = count(0.0, (5**0.5 - 1) / 2)
# A further shift by whole scrapes spreads rarer polls, such as the handshakes for certificates.
_SHIFTS = cycle(range(9))
# How often the source of hashes looks for work: `check` waits for it, and a fleet saves CPU.
_HASH_LOOK_SECONDS = {CHECK: 0.1, FLEET_CHECK: 0.1, FLEET: STEADY_SCRAPE_SECONDS}
# Builds the source that counts the keys, on the cluster's clients.
Counting = Callable[[Clients], Awaitable["RegistrySource"]]


@asynccontextmanager
async def open_engine(
    settings: Settings,
    clock: LoopClock,
    deliver: Deliver,
    *,
    profile: Callable[[], Profile] = lambda: SINGLE,
    liveness: bool = True,
    hashes: Callable[[Window], bool] = lambda _: True,
    changes: bool = False,
    writers: bool = False,
    own: Callable[[], Iterable[Observation]] = tuple,
    logs: "Logs | None" = None,
    start: State | None = None,
    counting: Counting | None = None,
    locations: "EtcdLocations | None" = None,
    members: Iterable[str] = (),
    shown: Callable[[], bool] = lambda: True,
    budget: ProcessBudget | None = None,
    routed: Callable[[EtcdRoute], None] = lambda _: None,
) -> AsyncIterator[Engine]:
    """Open clients and sources, and build the engine on them.

    ``locations``: where etcd was before, and ``members`` the ids of its members.
    ``hashes``: while it is false, only stored hashes are read, unless there is a CORRUPT alarm.
    ``changes``: whether to name writers, and to watch for deleted namespaces.
    ``writers``: without ``changes``, whether to name the writer that has exhausted the quota.
    ``routed``: is told how etcd was found.
    """

    def window() -> Window:
        return engine.state.window

    async with AsyncExitStack() as stack:
        route = await route_to(settings, clock, stack, locations)
        routed(route)
        given = await endpoints_of(route.access)
        clients = route.clients(given, members=members)
        stack.push_async_callback(clients.aclose)
        counted = await counting(clients) if counting else None
        start = start or initial_state(
            settings.limits,
            accepted=settings.accepted,
            runs_in=settings.runs_in,
            has_backup_files=bool(settings.backups),
        )
        connection = connection_of(route, settings, os.environ)
        start = replace(start, fit_to=partial(fit_to, connection=connection))
        in_fleet = profile() is FLEET
        phase = next(_PHASES) % 1.0 * STEADY_SCRAPE_SECONDS
        sources = await open_sources(
            settings, route, clients, window, stack, liveness=liveness, in_fleet=in_fleet
        )
        sources += (
            _hashes(
                route,
                clients,
                clock,
                window,
                phase,
                computes=hashes,
                profile=profile(),
                large_at=settings.compare_data_at,
            ),
        )
        auxiliary = _auxiliary(settings, route, logs, window, stack, liveness=liveness)
        kubernetes = KubernetesSources(
            route, clients, given, window, is_override=bool(settings.override)
        )
        deletions = DeletionSource(
            None if route.through else clients.separate,
            clock,
            window,
            lambda: engine.state.limits.get(keys_deleted.id, keys_deleted.limits),
            lambda: engine.state.incidents,
        )
        direct = None if route.through else clients
        changed = change_sources(settings, direct, clock, lambda: engine.state) if changes else dict
        if writers:
            changed = quota_changes_source(direct, clock, lambda: engine.state)
        neighbours = _neighbours(route, lambda: engine.state, keeps_baseline=liveness)
        alarms = _alarms(route, clients, window, stack)
        names = PeerNamesSource(window, route.resolver).when_needed if route.resolver else dict
        next_start = NextStartSource(
            window, route.access.security, lambda: engine.unread, settles=liveness
        )

        def count_when_needed() -> Mapping[str, Source]:
            if counted is None:
                return {}
            counted.observe(engine.state.judged.findings)
            return {REGISTRY_ENDPOINT: counted}

        engine: Engine = Engine(
            phase=phase + next(_SHIFTS) * STEADY_SCRAPE_SECONDS,
            clock=clock,
            state=start,
            sources=sources,
            given=given,
            deliver=deliver,
            profile=profile,
            agent_observations=own,
            close_endpoint=clients.leave,
            shown=shown,
            budget=budget,
            heartbeat=HeartbeatSource(clients),
            auxiliary=lambda: {
                **auxiliary(),
                **kubernetes.current(),
                **count_when_needed(),
                **deletions.when_needed(),
                **changed(),
                **alarms(),
                **neighbours(),
                **names(),
                **(next_start.when_needed() if route.resolver else {}),
            },
            extra_time=_extra_time(route.access),
        )
        clients.use_profiles(lambda endpoint: member_profile(window(), endpoint))
        if route.place:
            engine.receive(Observation(PLACE, route.place))
        engine.restore(await kubernetes.first_readings(clock.now()))
        if counted:
            counted.use_window(window)
            engine.restore(counted.restored())
        yield engine


async def open_sources(
    settings: Settings,
    route: EtcdRoute,
    clients: Clients,
    window: Callable[[], Window],
    stack: AsyncExitStack,
    *,
    liveness: bool,
    in_fleet: bool = False,
) -> tuple[Source, ...]:
    """Return the sources of every endpoint; the stack closes what they hold."""
    security = route.access.security
    # A node_exporter must not get etcd's client certificate.
    plain = await stack.enter_async_context(HttpClient())
    beside = (
        HostSource(plain, settings.node_exporters, partial(_names, window)),
        AdvertisedSource(security, lambda e: urls_to_probe(window(), e)),
    )
    if route.through:
        return (*route.through.sources(clients, plain), *beside)
    http = route.page_fetcher(stack, lambda endpoint: window().endpoints.get(endpoint, ""))
    members = _of_members(route, clients, http, window, in_fleet=in_fleet, is_brief=not liveness)
    if not liveness:
        return (*members, *beside)
    held = LivenessSource(security, partial(_peer_url, window))
    stack.push_async_callback(held.aclose)
    return (*members, held, *beside)


def _auxiliary(
    settings: Settings,
    route: EtcdRoute,
    logs: "Logs | None",
    window: Callable[[], Window],
    stack: AsyncExitStack,
    *,
    liveness: bool,
) -> Callable[[], Mapping[str, Source]]:
    """Return what gives the sources without a member URL; the stack closes the logs."""
    # Through pods there is no liveness connection: the members' logs stand in for it.
    follow = liveness and bool(route.through)
    stopped = stopped_logs(route.logs, window, always=follow) if route.logs else None
    for read in (logs, stopped):
        if read:
            stack.push_async_callback(read.aclose)
    files = {**backups_of(settings), **apiserver_certificate_of(route)}
    return lambda: {
        **(stopped.sources if stopped else {}),
        **(logs.sources if logs else {}),
        **files,
    }


def _of_members(
    route: EtcdRoute,
    clients: Clients,
    http: PageFetcher,
    window: Callable[[], Window],
    *,
    in_fleet: bool,
    is_brief: bool,
) -> tuple[Source, ...]:
    """Return the sources of every member, in the order in which their first polls start.

    ``is_brief``: they serve one command, which stores nothing.
    """
    access, pages, metrics = route.access, route.http_urls, route.metrics_urls
    peer = partial(_peer_url, window)
    extra = partial(_extra_time_of_probes, _extra_time(access), window)
    lists = MembersSource(clients, extra)
    return (
        StatusSource(clients, lambda: raft_status_works(window())),
        MembersOrInitialSource(lists, http, pages, window) if is_brief else lists,
        RaftStatusSource(http, pages),
        MetricsSource(
            http, metrics, access.scrape_interval, in_fleet=in_fleet, own_calls=clients.counts
        ),
        PortsSource(access.security, peer, extra, lambda e: in_fleet and _is_silent(window, e)),
        ProbeSource(
            clients, http, pages, extra, lambda e: member_profile(window(), e).has_linearizable_list
        ),
        CertificatesSource(access.security, peer, is_new=partial(_is_new, window)),
    )


def _neighbours(
    route: EtcdRoute, state: Callable[[], State], *, keeps_baseline: bool
) -> Callable[[], Mapping[str, Source]]:
    if route.kubernetes is None:
        return dict
    from etcdscope.agent.wiring.neighbour_sources import NeighbourSources

    return NeighbourSources(route.kubernetes, state, keeps_baseline=keeps_baseline).when_needed


def _alarms(
    route: EtcdRoute, clients: Clients, window: Callable[[], Window], stack: AsyncExitStack
) -> Callable[[], Mapping[str, Source]]:
    """Return what gives the sources of alarms, for the members that deny Status."""
    if route.through:
        return dict
    http = route.page_fetcher(stack, lambda endpoint: window().endpoints.get(endpoint, ""))
    source = AlarmsSource(clients, http, route.metrics_urls)
    return lambda: source.when_needed(window())


def _extra_time(access: Access) -> float:
    """Return by how many seconds the user has raised the timeout of polls."""
    return max(access.deadline(POLL_DEADLINE_SECONDS) - POLL_DEADLINE_SECONDS, 0.0)


def _extra_time_of_probes(most: float, window: Callable[[], Window], endpoint: str) -> float:
    """Return only what the distance requires: a probe that times out is how a fault shows."""
    if not most:
        return 0.0
    fastest = fastest_response(window(), window().endpoints.get(endpoint, ""))
    return most if fastest is None else min(ROUND_TRIPS * fastest, most)


def _hashes(
    route: EtcdRoute,
    clients: Clients,
    clock: Clock,
    window: Callable[[], Window],
    phase: float,
    *,
    computes: Callable[[Window], bool],
    profile: Profile,
    large_at: RecurringTime | None,
) -> HashesSource:
    seen, found = Window(), hash_targets(Window())

    def targets() -> HashTargets:
        nonlocal seen, found
        if window() is not seen:  # a steady cluster has a new window only once a round
            seen, found = window(), hash_targets(window())
            if not (found.corrupt or computes(seen)):
                found = replace(found, revision=0)
        return found

    security = route.access.security
    anonymous = not (
        security.user or security.token or security.cert or route.through
    )  # a pod has a certificate
    turn = phase / STEADY_SCRAPE_SECONDS
    open_client = partial(clients.separate, deadline_seconds=LARGE_HASH_TIMEOUT_SECONDS)
    large = LargeHashes(large_at, open_client) if large_at and not route.through else None
    return HashesSource(
        clients,
        clock,
        targets,
        anonymous=anonymous,
        phase=phase,
        turn=turn,
        max_sleep=_HASH_LOOK_SECONDS.get(profile, MAX_SLEEP_SECONDS),
        reads_keys=not route.through,
        large=large,
    )


def _peer_url(window: Callable[[], Window], endpoint: str) -> str:
    """Return the peer URL of the member behind an endpoint, empty while it is not known."""
    member = window().member(window().endpoints.get(endpoint, ""))
    return member.peer_urls[0] if member and member.peer_urls else ""


def _is_new(window: Callable[[], Window], endpoint: str) -> bool:
    identifying = (SourceName.STATUS, SourceName.MEMBERS)
    return any((source, endpoint) not in window().targets for source in identifying)


def _is_silent(window: Callable[[], Window], endpoint: str) -> bool:
    seconds = seconds_since_response(window(), window().endpoints.get(endpoint, ""))
    return seconds is not None and seconds > SILENCE_THRESHOLD_SECONDS


def _names(window: Callable[[], Window], endpoint: str) -> tuple[str, ...]:
    """Return what the member behind an endpoint is called, nothing while it is not known."""
    member = window().endpoints.get(endpoint, "")
    return (window().label(member), member) if member else ()
