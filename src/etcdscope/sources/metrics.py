"""Reads a member's ``/metrics``."""

from etcdscope.budget import CpuBudget
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    BESIDE,
    BY_METRIC,
    METRICS_SECONDS,
    PROCESS_AT,
    PROCESS_START,
    SCRAPE_INTERVAL,
)
from etcdscope.model.source import SourceName
from etcdscope.sources.exposition import Layout
from etcdscope.sources.pages import Pages, UrlLookup, page, page_url
from etcdscope.sources.poll import Poll
from etcdscope.sources.samples import KnownSeries, MalformedError, TooLargeError
from etcdscope.sources.series import SeriesNames

# Sixteen times the largest known answer (260 kB with --metrics=extensive).
MAX_BYTES = 4 << 20
# A member has a hundred, some more for each peer.
MOST_OBSERVATIONS = 2_000
# Of a core, and CPU seconds at once. A member's page takes 0.3 ms, with new series 10 ms.
SHARE, BURST = 0.01, 0.5
# For the members of all clusters.
_KNOWN = KnownSeries(SeriesNames(BY_METRIC, BESIDE))


class MetricsSource:
    """Reads ``/metrics`` of one member; keeps only the series that are signals.

    ``urls``: URLs of metrics that are not on the endpoint itself (``--listen-metrics-urls``).
    Returns: a Reading with counters, gauges and whole histograms.
    Errors:  none leave; NOT_ETCD if the answer has no metrics of etcd.
    """

    name = SourceName.METRICS
    # A scrape costs a member 7 ms of CPU: while one answers, the others are a quorum with time.
    schedule = Schedule(interval=5.0, timeout=4.0, fast_interval=1.0, stagger=0.04)

    def __init__(
        self,
        http: Pages,
        urls: UrlLookup | None = None,
        interval: float | None = None,
    ) -> None:
        # The window must know for how long values stay fresh, also in a replay.
        self._interval = (Observation(SCRAPE_INTERVAL, interval),) if interval else ()
        if interval:
            self.schedule = replace(self.schedule, interval=interval)
        self._http = http
        self._urls: UrlLookup = {} if urls is None else urls
        self._layouts: dict[str, Layout] = {}
        self._budgets: dict[str, CpuBudget] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        url = page_url(endpoint, "/metrics", self._urls)
        budget = self._budgets.setdefault(endpoint, CpuBudget(SHARE, BURST))
        if budget.rest(at):
            return poll.failure(Failure.TOO_LARGE, f"{url} returns too many new series.")
        try:
            answer = await page(self._http, url, MAX_BYTES)
        except EtcdError as error:
            return poll.failed(error)
        layout = self._layouts.setdefault(endpoint, Layout(_KNOWN))
        try:
            with budget.spending(at):
                seen = layout.read(answer.body)
            if len(seen) > MOST_OBSERVATIONS:
                raise TooLargeError(f"more than {MOST_OBSERVATIONS} values")
        except TooLargeError as error:
            return poll.failure(Failure.TOO_LARGE, f"{url} returns {error}.")
        except MalformedError as error:
            return poll.failure(Failure.NOT_ETCD, f"{url} returns no metrics: {error}.")
        if not any(is_etcds(observation) for observation in seen):
            return poll.failure(Failure.NOT_ETCD, f"{url} returns metrics, but none of etcd.")
        # By endpoint, to detect two processes with the same member id.
        here = [
            Observation(PROCESS_AT, o.value, endpoint) for o in seen if o.signal is PROCESS_START
        ]
        took = Observation(METRICS_SECONDS, answer.seconds)
        # A long page from far away may still arrive when the member is dead.
        return poll.result((*seen, *here, took, *self._interval), layout.member, answer.begins)

    def leave(self, endpoint: str) -> None:
        self._layouts.pop(endpoint, None)
        self._budgets.pop(endpoint, None)


def is_etcds(observation: Observation) -> bool:
    """Return whether only etcd has such a series; every Go process has ``process_*``."""
    return any(name.startswith("etcd_") for name in observation.signal.metrics)
