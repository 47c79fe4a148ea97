"""The agent's sources, connected to the simulated world.

Sources with logic of their own are the real ones. Those that only parse a page or a file are
replaced, and take their schedule from the real class.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from tests.simulation import responses
from tests.simulation.client import SimClient, SimLivenessConnection, SimVersionPage
from tests.simulation.cluster import SimMember
from tests.simulation.world import World
from tests.virtual_time import T0

from etcdscope.diagnose.polling import without_own_delay
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.settings import Security
from etcdscope.model import signal
from etcdscope.model.protocols import Clock, KeepsConnections, Schedule, Source
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import FLEET_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.sources.certificates import CertificatesSource
from etcdscope.sources.hashes import HashesSource, hash_targets
from etcdscope.sources.host import HostSource
from etcdscope.sources.liveness import LivenessSource
from etcdscope.sources.members import MembersSource
from etcdscope.sources.metrics import MetricsSource
from etcdscope.sources.poll import Poll
from etcdscope.sources.ports import PROBE_TIMEOUT_SECONDS, PortsSource
from etcdscope.sources.probe import ProbeSource
from etcdscope.sources.raft_status import RaftStatusSource
from etcdscope.sources.status import StatusSource, raft_status_works

# The lag of an agent that discards the durations of a poll, but trusts its timeouts.
LATE_POLL_LAG_RATIO = 0.2


def member_sources(
    world: World, clock: Clock, window: Callable[[], Window], *, phase: float, in_fleet: bool
) -> list[Source]:
    """Return the sources that poll every member."""

    def clients(name: SourceName) -> Callable[[str], SimClient]:
        return partial(SimClient, world, name)

    def peer_url(endpoint: str) -> str:
        member = window().member(window().endpoints.get(endpoint, ""))
        return member.peer_urls[0] if member else ""

    sources = [
        StatusSource(clients(SourceName.STATUS), lambda: raft_status_works(window())),
        MembersSource(clients(SourceName.MEMBERS)),
        PageSource(world, RaftStatusSource, signal.RAFT_STATUS_SECONDS, responses.raft_status),
        _metrics(world, in_fleet=in_fleet),
        SimPortsSource(world),
        ProbeSource(clients(SourceName.PROBE), SimVersionPage(world)),
        LivenessSource(
            Security(), peer_url, lambda to, _: SimLivenessConnection.connect(world, to.url)
        ),
        HashesSource(
            clients(SourceName.HASHES),
            clock,
            lambda: hash_targets(window()),
            phase=phase,
            turn=phase / FLEET_SCRAPE_SECONDS,
            in_fleet=in_fleet,
        ),
        *_optional_sources(world),
    ]
    return [WithOverrides(source, world) for source in sources]


def _metrics(world: World, *, in_fleet: bool) -> "PageSource":
    configured = world.scenario.amount("scrape-interval") or None
    real = MetricsSource(None, interval=configured, in_fleet=in_fleet)
    interval = configured or real.schedule.fleet_interval

    def observe(cluster, m):
        yield from responses.metrics(cluster, m)
        if interval:
            yield Observation(signal.SCRAPE_INTERVAL, interval)

    return PageSource(world, real, signal.METRICS_SECONDS, observe)


def _optional_sources(world: World) -> Iterator[Source]:
    """Yield the sources of hosts and certificates, if the scenario describes any."""
    names = {name.partition("[")[0] for event in world.scenario.events for name in event.settings}
    if any(signal.TABLE[name].read_by is SourceName.HOST for name in names & signal.TABLE.keys()):
        yield SimHostSource()
    if "certificate" in names:
        yield PageSource(world, CertificatesSource, None, _certificate)


def _certificate(_: object, m: SimMember) -> Iterator[Observation]:
    if m.conditions.certificate:
        yield Observation(signal.CERTIFICATE_END, T0 + m.conditions.certificate, "client")


class PageSource:
    """Stands in for ``real``, which reads one page. ``duration``: its signal of response time."""

    def __init__(
        self,
        world: World,
        real: Source,
        duration: signal.Signal | None,
        observe: Callable[..., Iterable[Observation]],
    ) -> None:
        self.name, self.schedule = real.name, real.schedule
        self._world, self._duration, self._observe = world, duration, observe

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        try:
            m = await SimClient(self._world, self.name, endpoint).request()
        except EtcdError as error:
            return poll.failed(error)
        duration = [Observation(self._duration, poll.seconds)] if self._duration else []
        return poll.result((*self._observe(self._world.cluster, m), *duration), m.id)


class SimPortsSource:
    """Probes both ports. The kernel responds at once, whatever the process does."""

    name, schedule = PortsSource.name, PortsSource.schedule

    def __init__(self, world: World) -> None:
        self._world = world

    async def read(self, endpoint: str, at: float) -> Reading:
        poll, m = Poll(self.name, endpoint, at), self._world.member_at(endpoint)
        states = {port: self._probe(m, port) for port in ("client", "peer")}
        observations = [
            Observation(signal.PORT_STATE, state, port) for port, state in states.items()
        ]
        seconds = m.conditions.connect + m.distance.round_trip() if m else 0.0
        await asyncio.sleep(PROBE_TIMEOUT_SECONDS if "silent" in states.values() else seconds)
        if states["client"] != "open":
            return poll.result(observations)
        connected = Observation(signal.CONNECT_SECONDS, seconds)
        return poll.result((*observations, connected), took=seconds)

    def _probe(self, m: SimMember | None, port: str) -> str:
        if m is None:
            return "refused"
        return "silent" if m.distance.loses_handshake() else m.port_state(port)


class SimHostSource:
    """Reports only what the scenario sets. A host responds whatever its processes do."""

    name, schedule = HostSource.name, HostSource.schedule

    async def read(self, endpoint: str, at: float) -> Reading:
        return Reading(self.name, endpoint, at)


class WithOverrides:
    """Applies to a source's readings what the scenario has set for their member."""

    def __init__(self, source: Source, world: World) -> None:
        self.name, self._source, self._world = source.name, source, world

    @property
    def schedule(self) -> Schedule:
        return self._source.schedule

    async def read(self, endpoint: str, at: float) -> Reading:
        m = self._world.member_at(endpoint)
        self._world.polls.append((at - T0, self.name, m.name if m else endpoint))
        reading = await self._source.read(endpoint, at)
        m = self._world.member_at(endpoint)  # a poll for hashes can outlast a replacement
        if m is None or reading.failure:
            return reading
        if m.overrides or m.growing:
            now = self._world.cluster.now
            observations = responses.with_overrides(m, self.name, reading.observations, now)
            reading = replace(reading, observations=observations)
        return without_own_delay(reading, LATE_POLL_LAG_RATIO) if m.polled_late else reading

    def leave(self, endpoint: str) -> None:
        if isinstance(self._source, KeepsConnections):
            self._source.leave(endpoint)
