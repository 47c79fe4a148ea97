"""Reads a member's ``/metrics``."""

from collections.abc import Callable

from etcdscope.agent.sources.exposition import IncrementalParser
from etcdscope.agent.sources.own_calls import OwnCallFilter
from etcdscope.agent.sources.pages import PageFetcher, UrlLookup, fetch_page, page_url
from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.samples import MalformedError, SeriesCache, TooLargeError
from etcdscope.agent.sources.series import SeriesNames
from etcdscope.clients.etcd.call_counts import CallCounts
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    IS_LEADER,
    METRICS_SECONDS,
    PROCESS_AT,
    PROCESS_START,
    SCRAPE_INTERVAL,
    TABLE,
    VERSION,
    Signal,
    by_metric,
)
from etcdscope.model.source import DEFAULT_SCRAPE_SECONDS, FLEET_SCRAPE_SECONDS, SourceName
from etcdscope.runtime.budget import CpuBudget

# Sixteen times the largest known response (260 kB with --metrics=extensive).
MAX_BYTES = 4 << 20
# A scrape yields about a hundred observations, plus a few for each peer.
MAX_OBSERVATIONS = 2_000
# The CPU budget for parsing one endpoint's scrapes, as a fraction of a core and a burst. A scrape
# takes 0.3 ms to parse, or 10 ms if it has new series.
CPU_BUDGET_RATIO, CPU_BURST_SECONDS = 0.01, 0.5


def _metric_names(signal: Signal) -> tuple[str, ...]:
    """Return a signal's metrics, including those that replace a denied Status."""
    replaces_status = SourceName.METRICS in signal.fallbacks or signal is IS_LEADER
    return signal.names if replaces_status else signal.metrics


_SIGNALS = [signal for signal in TABLE.values() if SourceName.METRICS in signal.sources]
# Shared by the members of all clusters.
_SERIES_CACHE = SeriesCache(SeriesNames(*by_metric(_SIGNALS, _metric_names)))


class MetricsSource:
    """Scrapes ``/metrics`` of one member, and keeps the series that map to signals.

    ``urls`` has the metrics URLs of members with a separate listener (``--listen-metrics-urls``).
    ``own_calls`` returns etcdscope's calls to an endpoint, which are taken out of its counters.

    Returns: a Reading with counters, gauges and complete histograms.
    Errors: never raised; the reading fails with NOT_ETCD if the response has no etcd metrics.
    """

    name = SourceName.METRICS
    # A scrape costs a member 7 ms of CPU. Scrapes are staggered so that they never slow down a
    # quorum at the same time.
    schedule = Schedule(
        interval=DEFAULT_SCRAPE_SECONDS, timeout=4.0, fast_interval=1.0, stagger=0.04
    )

    def __init__(
        self,
        http: PageFetcher,
        urls: UrlLookup | None = None,
        interval: float | None = None,
        *,
        in_fleet: bool = False,
        own_calls: Callable[[str], CallCounts] | None = None,
    ) -> None:
        if interval:
            self.schedule = replace(self.schedule, interval=interval, covered_interval=0.0)
        elif in_fleet:
            interval = FLEET_SCRAPE_SECONDS
            self.schedule = replace(self.schedule, fleet_interval=interval)
        # The window needs the interval to decide when values are stale, including during a replay.
        # 0 stands for the default. The engine replaces it while a cluster is steady.
        self._interval = Observation(SCRAPE_INTERVAL, interval or 0.0)
        self._http = http
        self._urls: UrlLookup = {} if urls is None else urls
        self._parsers: dict[str, IncrementalParser] = {}
        self._budgets: dict[str, CpuBudget] = {}
        self._own_calls = own_calls
        self._filters: dict[str, OwnCallFilter] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        url = page_url(endpoint, "/metrics", self._urls)
        budget = self._budgets.setdefault(endpoint, CpuBudget(CPU_BUDGET_RATIO, CPU_BURST_SECONDS))
        if budget.rest(at):
            return poll.failure(Failure.TOO_LARGE, f"{url} returns too many new series.")
        try:
            response = await fetch_page(self._http, url, MAX_BYTES)
        except EtcdError as error:
            return poll.failed(error)
        parser = self._parsers.setdefault(endpoint, IncrementalParser(_SERIES_CACHE))
        try:
            with budget.spending(at):
                observations = parser.read(response.body)
            if len(observations) > MAX_OBSERVATIONS:
                raise TooLargeError(f"more than {MAX_OBSERVATIONS} values")
        except TooLargeError as error:
            return poll.failure(Failure.TOO_LARGE, f"{url} returns {error}.")
        except MalformedError as error:
            return poll.failure(Failure.NOT_ETCD, f"{url} returns no metrics: {error}.")
        if not any(is_etcd_metric(observation) for observation in observations):
            return poll.failure(Failure.NOT_ETCD, f"{url} returns metrics, but none of etcd.")
        observations = self._without_own_calls(endpoint, observations)
        if parser.version:
            observations += (Observation(VERSION, parser.version),)
        # The start time is keyed by endpoint, to detect two processes with the same member id.
        start_times = [
            Observation(PROCESS_AT, o.value, endpoint)
            for o in observations
            if o.signal is PROCESS_START
        ]
        duration = Observation(METRICS_SECONDS, response.seconds)
        # Date the reading by the start of the response. On a slow link, the rest of the body may
        # arrive after the member has died.
        return poll.result(
            (*observations, *start_times, duration, self._interval), parser.member, response.begins
        )

    def _without_own_calls(
        self, endpoint: str, observations: tuple[Observation, ...]
    ) -> tuple[Observation, ...]:
        if self._own_calls is None:
            return observations
        if endpoint not in self._filters:
            self._filters[endpoint] = OwnCallFilter(self._own_calls(endpoint))
        return self._filters[endpoint].apply(observations)

    def leave(self, endpoint: str) -> None:
        self._filters.pop(endpoint, None)
        self._parsers.pop(endpoint, None)
        self._budgets.pop(endpoint, None)


def is_etcd_metric(observation: Observation) -> bool:
    """Return whether the series is specific to etcd, unlike ``process_*`` for example."""
    return any(name.startswith("etcd_") for name in observation.signal.metrics)
