"""Polls Prometheus for the newest scrapes of all clusters, using a few shared queries.

Each scrape is converted to a reading, which is the input of the detectors. A span holds the
readings of one cluster in a time range. A target is silent if its scrapes have stopped arriving.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.feed import ClusterFeed
from etcdscope.agent.sources.prometheus.history import MAX_DELAY_SECONDS, PrometheusHistory, Span
from etcdscope.agent.sources.prometheus.neighbours import ScrapedNeighbours
from etcdscope.agent.sources.prometheus.roster import ClusterRoster
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

if TYPE_CHECKING:
    from etcdscope.agent.sources.prometheus.scrapes import Scrapes
    from etcdscope.agent.sources.prometheus.targets import Target

log = logging.getLogger(__name__)

# This much history is read for a new cluster, so that rates are available immediately.
WARM_UP_SECONDS: Final = 300.0
# The poll interval is at most half of the usual scrape interval.
POLL_INTERVAL_SECONDS: Final = 7.5
# A small fleet is cheap to query, so its scrapes and new gRPC error codes are fetched more often.
SMALL_FLEET_POLL_SECONDS, SMALL_FLEET_GRPC_REFRESH_SECONDS = 2.5, 10.0
GRPC_REFRESH_SECONDS: Final = 600.0
TIMEOUT_SECONDS: Final = 30.0
# After a Prometheus outage, scrapes older than this are skipped.
MAX_CATCH_UP_SECONDS: Final = 3600.0
CLUSTERS_PER_QUERY: Final = 100
# Enough for half an hour of scrapes at a 15 s interval. One member with too many series must not
# exhaust memory or keep the other members from being read.
MAX_BYTES_PER_TARGET: Final = 512 << 10
# A cluster with too many series is not queried for this long.
BACKOFF_SECONDS: Final = 60.0
# Event loop iterations that let the engines evaluate a batch of clusters. At startup this takes
# seconds, which must not count towards the timeout of the next query.
EVALUATION_LOOP_ITERATIONS: Final = 3


class Poller:
    """Polls Prometheus, and distributes the scrapes to a queue for each cluster of the roster."""

    def __init__(
        self,
        source: PrometheusHistory,
        roster: ClusterRoster,
        clock: Clock,
        timeout: float = TIMEOUT_SECONDS,
    ) -> None:
        self.roster = roster
        self._source = source
        self._clock = clock
        self._timeout = timeout
        self._feeds = roster.feeds
        self._grpc_matchers, self._grpc_matchers_at = "", 0.0
        # The end of the backoff and the error that caused it, by cluster.
        self._backoffs: dict[str, tuple[float, PrometheusError]] = {}
        self._discovery_error: PrometheusError | None = None
        self._failing = False

    async def spans(self, cluster: ScrapedCluster) -> AsyncIterator[Span]:
        """Yield a cluster's new scrapes as they arrive."""
        feed = self._feeds[cluster.name]
        while True:
            yield await feed.queue.get()

    def cluster(self, name: str) -> ScrapedCluster:
        """Return the cluster with its current targets."""
        return self._feeds[name].cluster

    def neighbours(self) -> ScrapedNeighbours:
        """Return a reader of the nodes of one cluster."""
        return ScrapedNeighbours(self._source.client)

    def drop(self, name: str) -> None:
        """Discard the cluster's queued scrapes."""
        self._feeds[name].queue = asyncio.Queue()

    async def run(self) -> None:
        """Poll until cancelled."""
        start = poll_started = self._clock.now()
        while True:
            try:
                await self._poll(start, poll_started)
            except PrometheusError as error:
                self._fail(error, poll_started)
            except TimeoutError:
                self._fail(self._timed_out(), poll_started)
            else:
                start = poll_started - MAX_DELAY_SECONDS
            start = max(start, poll_started - MAX_CATCH_UP_SECONDS)
            pause = SMALL_FLEET_POLL_SECONDS if self.roster.is_small else POLL_INTERVAL_SECONDS
            await self._clock.sleep(poll_started + pause - self._clock.now())
            poll_started = self._clock.now()

    async def _poll(self, start: float, end: float) -> None:
        await self._discover(end)
        refresh = SMALL_FLEET_GRPC_REFRESH_SECONDS if self.roster.is_small else GRPC_REFRESH_SECONDS
        if end - self._grpc_matchers_at > refresh:
            async with asyncio.timeout(self._timeout):
                await self._refresh_grpc_matchers(end)
        for name, (until, error) in [*self._backoffs.items()]:
            if until > end and name in self._feeds:
                _report(error, end, self._feeds[name])
            else:
                del self._backoffs[name]
        clusters = (item for item in [*self._feeds.items()] if item[0] not in self._backoffs)
        while batch := dict(islice(clusters, CLUSTERS_PER_QUERY)):
            for name, span in (await self._spans(batch, start, end)).items():
                batch[name].deliver(span)
            for _ in range(EVALUATION_LOOP_ITERATIONS):
                await asyncio.sleep(0)
        if self._failing:
            log.warning("Prometheus answers again.")
        self._failing = False

    async def _spans(
        self, clusters: Mapping[str, ClusterFeed], start: float, end: float
    ) -> Mapping[str, Span]:
        """Return the new scrapes of each cluster.

        If the response is too large, the clusters are bisected to isolate the one that is
        responsible.
        """
        try:
            async with asyncio.timeout(self._timeout):
                by_cluster = await self._scrapes(clusters, start, end)
            warning = self._source.take_warning()
            return {
                name: replace(feed.take(by_cluster[name], end), warning=warning)
                for name, feed in clusters.items()
            }
        except PrometheusError as error:
            if not error.too_much:
                raise
            failure = error
        except (
            ValueError,
            LookupError,
            ArithmeticError,
        ):  # bad data must not affect other clusters
            log.exception("Prometheus returned what etcdscope cannot read")
            failure = PrometheusError(Failure.BUG, "a bug in etcdscope")
        if len(clusters) == 1:
            (failed_name,) = clusters
            self._backoffs[failed_name] = end + BACKOFF_SECONDS, failure
            _report(failure, end, self._feeds[failed_name])
            log.warning("%s is not evaluated: %s", failed_name, failure.detail)
            return {}
        names, half = [*clusters], len(clusters) // 2
        spans: dict[str, Span] = {}
        for part in (names[:half], names[half:]):
            spans |= await self._spans({name: clusters[name] for name in part}, start, end)
        return spans

    async def _scrapes(
        self, feeds: Mapping[str, ClusterFeed], start: float, end: float
    ) -> Mapping[str, Mapping[str, Sequence["Scrapes"]]]:
        """Return the newest scrapes of the targets that are due, by cluster and instance."""
        if not all(feed.polled_at for feed in feeds.values()):
            start = end - WARM_UP_SECONDS
        # Silent and failing targets need more history, so they are queried separately.
        groups: dict[tuple[bool, bool], list[tuple[str, str, Target, float]]] = {}
        for name, feed in feeds.items():
            for target in feed.cluster.targets:
                if feed.next_scrape(target) < end:
                    wanted, since = feed.to_query(target, end)
                    kind = feed.silent_for(target, end) > 0, bool(wanted.aliases)
                    groups.setdefault(kind, []).append((name, target.instance, wanted, since))
        by_cluster: dict[str, dict[str, Sequence[Scrapes]]] = {name: {} for name in feeds}
        for due in groups.values():
            names, instances, targets, times = zip(*due, strict=True)
            results = await self._source.scrapes(
                targets, max(start, min(times)), end, self._grpc_matchers, MAX_BYTES_PER_TARGET
            )
            for name, instance, (_, scrapes) in zip(names, instances, results, strict=True):
                by_cluster[name][instance] = scrapes
        return by_cluster

    async def _discover(self, now: float) -> None:
        """Refresh the roster. If that fails, the known clusters are read all the same."""
        try:
            async with asyncio.timeout(None if self.roster.is_waiting else self._timeout):
                await self.roster.refresh(now)
        except (PrometheusError, TimeoutError) as error:
            failure = error if isinstance(error, PrometheusError) else self._timed_out()
            self._discovery_error = failure
            if not (self._failing or self.roster.is_waiting):
                log.warning("New targets cannot be discovered: %s", failure.detail)
        if self.roster.is_waiting and self._discovery_error:
            raise self._discovery_error.with_traceback(None)

    def _timed_out(self) -> PrometheusError:
        detail = f"Prometheus did not answer within {self._timeout:.0f} s."
        return PrometheusError(Failure.TIMEOUT, detail)

    async def _refresh_grpc_matchers(self, now: float) -> None:
        targets = [target for feed in self._feeds.values() for target in feed.cluster.targets]
        self._grpc_matchers, self._grpc_matchers_at = (
            await self._source.grpc_matchers(targets, now - GRPC_REFRESH_SECONDS, now),
            now,
        )

    def _fail(self, error: PrometheusError, at: float) -> None:
        """Send a failed reading to every cluster, and log the start of the outage."""
        for feed in self._feeds.values():
            _report(error, at, feed)
        if not self._failing:
            log.warning("%s No cluster is evaluated until it answers.", error.detail)
        self._failing = True


def _report(error: PrometheusError, now: float, feed: ClusterFeed) -> None:
    at = now - feed.delay
    failed = Reading.failed(SourceName.PROMETHEUS, "", at, error.failure, error.detail)
    # A cluster without targets has no scrape interval to set the pace of its evaluations.
    interval = 0.0 if feed.cluster.targets else POLL_INTERVAL_SECONDS
    feed.queue.put_nowait(Span(at, interval, (failed,), delay=feed.delay))
