"""The agent's sources, connected to the simulated world.

Sources with logic of their own are the real ones. Those that only parse a page or a file are
replaced, and take their schedule from the real class.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator

from tests.simulation import responses
from tests.simulation.client import SimConnection
from tests.simulation.cluster import SimMember
from tests.simulation.http_client import SimHttpClient
from tests.simulation.world import World
from tests.virtual_time import T0

from etcdscope.agent.monitoring.own_lag import with_ranges
from etcdscope.agent.sources.host import HostSource
from etcdscope.agent.sources.pages import fetch_page
from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.ports import PROBE_TIMEOUT_SECONDS, PortsSource
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model import signal
from etcdscope.model.protocols import KeepsConnections, Schedule, Source
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

# For so long the agent is held up during each poll of a member that is `polled-late`.
LATE_POLL_SECONDS = 0.15


def simulated(sources: Iterable[Source], world: World) -> list[Source]:
    return [WithOverrides(one, world) for real in sources if (one := _stand_in(real, world))]


def _stand_in(real: Source, world: World) -> Source | None:
    """Hosts and certificates are polled only if the scenario describes any."""
    names = {name.partition("[")[0] for event in world.scenario.events for name in event.settings}
    described = {signal.TABLE[name].read_by for name in names & signal.TABLE.keys()}
    source: Source | None = real
    match real.name:
        case SourceName.RAFTVARS:
            duration = signal.RAFT_STATUS_SECONDS
            source = PageSource(world, real, duration, responses.raft_status, "/debug/vars")
        case SourceName.METRICS:
            source = SimMetricsSource(world, real)
        case SourceName.PORTS:
            source = SimPortsSource(world)
        case SourceName.HOST if SourceName.HOST in described or "hosts" in world.scenario.flags:
            source = SimHostSource(world)
        case SourceName.CERTIFICATE if "certificate" in names:
            source = PageSource(world, real, None, _certificate)
        case SourceName.HOST | SourceName.CERTIFICATE | SourceName.ADVERTISED:
            source = None
    return source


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
        path: str = "",
    ) -> None:
        self.name, self.schedule = real.name, real.schedule
        self._world, self._duration, self._observe = world, duration, observe
        self._path = path

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        try:
            m = await SimConnection(self._world, endpoint).request(self.name)
            if self._path in m.lacks:
                await fetch_page(SimHttpClient(self._world), endpoint + self._path, max_bytes=100)
        except EtcdError as error:
            return poll.failed(error)
        duration = [Observation(self._duration, poll.seconds)] if self._duration else []
        return poll.result((*self._observe(self._world.cluster, m), *duration), m.id)


class SimMetricsSource:
    """Lets ``real`` scrape a short page, and adds the other series without parsing them."""

    def __init__(self, world: World, real: Source) -> None:
        self.name, self.schedule = real.name, real.schedule
        self._world, self._real = world, real

    async def read(self, endpoint: str, at: float) -> Reading:
        reading = await self._real.read(endpoint, at)
        if reading.failure:
            return reading
        others = responses.metrics(self._world.cluster, self._world.member_at(endpoint))
        by_series = {(one.signal, one.key): one for one in (*reading.observations, *others)}
        return replace(reading, observations=tuple(by_series.values()))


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
    """Reports the kernel's counters if the scenario has `hosts`, beside what it sets itself.

    A host responds whatever its processes do.
    """

    name, schedule = HostSource.name, HostSource.schedule

    def __init__(self, world: World) -> None:
        self._world = world

    async def read(self, endpoint: str, at: float) -> Reading:
        m = self._world.member_at(endpoint)
        is_read = m and not m.host_lost and "hosts" in self._world.scenario.flags
        return Reading(
            self.name, endpoint, at, observations=(*responses.kernel(m),) if is_read else ()
        )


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
        return with_ranges(reading, LATE_POLL_SECONDS) if m.polled_late else reading

    def leave(self, endpoint: str) -> None:
        if isinstance(self._source, KeepsConnections):
            self._source.leave(endpoint)
