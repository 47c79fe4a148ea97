"""A Prometheus that scrapes each simulated member at its own moment of the interval."""

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

from tests.simulation import responses
from tests.simulation.cluster import STEP_SECONDS, SimCluster, SimMember
from tests.virtual_time import T0

from etcdscope.agent.sources.prometheus import live
from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.history import Span
from etcdscope.agent.sources.prometheus.roster import SMALL_FLEET_CLUSTERS
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.model import signal
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.source import SourceName

SCRAPE_TIMEOUT_SECONDS = 10.0


class SimPrometheus:
    """Stores the scrapes of the members that the cluster has at its start."""

    def __init__(self, cluster: SimCluster, interval: float) -> None:
        self.interval = interval
        self.scrapes: list[Reading] = []
        self._members = cluster.listed
        self._cluster = cluster

    def targets(self, name: str) -> ScrapedCluster:
        labelled = (({"instance": m.url, "pod": m.name}, frozenset({m.id})) for m in self._members)
        return ScrapedCluster(name, "job", tuple(Target(*one) for one in labelled))

    def advance(self, now: float) -> None:
        for number, m in enumerate(self._members):
            steps = round((now - self.interval * number / 4) / STEP_SECONDS)
            if steps % round(self.interval / STEP_SECONDS) == 0:
                self.scrapes.append(self.scrape(m, now))

    def span(self, start: float, end: float) -> Span:
        """Return the scrapes that ended between two Unix times."""
        found = (scrape for scrape in self.scrapes if start < scrape.ended <= end)
        return Span(end, self.interval, sorted(found, key=lambda scrape: scrape.ended))

    def scrape(self, m: SimMember, now: float) -> Reading:
        if failure := self._failure(m, now):
            took = 0.001 if failure is Failure.REFUSED else SCRAPE_TIMEOUT_SECONDS
            return Reading.failed(SourceName.METRICS, m.url, T0 + now, failure, "no scrape", took)
        index = float(int(m.index_committed))
        observations = (
            *(one for one in responses.metrics(self._cluster, m) if one.signal is not signal.PUTS),
            Observation(signal.PUTS, index),
            Observation(signal.METRICS_SECONDS, m.conditions.responds_in),
            Observation(signal.COMMITTED_INDEX, index),
            Observation(signal.APPLIED_INDEX, index),
            Observation(signal.REVISION, index),
            Observation(signal.IS_LEADER, float(m.lead == m.id)),
            Observation(signal.DB_BYTES, float(m.conditions.db)),
            Observation(signal.DB_IN_USE_BYTES, float(m.conditions.in_use)),
            Observation(signal.VERSION, m.version),
        )
        observations = responses.with_overrides(m, SourceName.METRICS, observations, now)
        return Reading(
            SourceName.METRICS, m.url, T0 + now, m.conditions.responds_in, m.id, observations
        )

    def _failure(self, m: SimMember, now: float) -> Failure | None:
        if m.port_state() == "refused":
            return Failure.REFUSED
        if m.port_state() == "silent" or not (m.serving(now) or m.disk_hangs):
            return Failure.TIMEOUT
        return Failure(m.blind["metrics"]) if "metrics" in m.blind else None


class SimPoller:
    """Stands in for the agent's ``Poller``. Only the cluster called ``name`` has scrapes."""

    def __init__(self, prometheus: SimPrometheus, name: str, clock: Clock, clusters: int) -> None:
        self._prometheus, self._name, self._clock = prometheus, name, clock
        self.roster = SimpleNamespace()  # no cluster comes or goes
        small = clusters <= SMALL_FLEET_CLUSTERS
        self._pause = live.SMALL_FLEET_POLL_SECONDS if small else live.POLL_INTERVAL_SECONDS

    def cluster(self, name: str) -> ScrapedCluster:
        return self._prometheus.targets(name)

    def neighbours(self) -> None:
        """The simulated Prometheus has no series of cAdvisor."""

    async def run(self) -> None:
        """Each cluster reads its own spans."""

    async def spans(self, cluster: ScrapedCluster) -> AsyncIterator[Span]:
        if cluster.name != self._name:
            await asyncio.Event().wait()
        start = self._clock.now() - live.WARM_UP_SECONDS
        while True:
            span = self._prometheus.span(start, self._clock.now())
            yield span
            start = span.until
            await self._clock.sleep(self._pause)
