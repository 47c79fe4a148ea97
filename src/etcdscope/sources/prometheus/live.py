"""Polls Prometheus for the newest scrapes of all clusters, using a few shared queries.

Each scrape is converted to a reading, which is the input of the detectors. A span holds the
readings of one cluster in a time range. A target is silent if its scrapes have stopped arriving.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final

from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.prometheus.errors import PrometheusError
from etcdscope.sources.prometheus.clusters import (
    ScrapedCluster,
    Target,
    describe_cluster,
    merge_targets,
)
from etcdscope.sources.prometheus.feed import MAX_DELAY_SECONDS, ClusterFeed
from etcdscope.sources.prometheus.history import PrometheusHistory, Span

if TYPE_CHECKING:
    from etcdscope.sources.prometheus.scrapes import Scrapes

log = logging.getLogger(__name__)

# This much history is read for a new cluster, so that rates are available immediately.
WARM_UP_SECONDS: Final = 300.0
# The poll interval is at most half of the usual scrape interval.
POLL_INTERVAL_SECONDS: Final = 7.5
# A small fleet is cheap to query, so its scrapes and new gRPC error codes are fetched more often.
SMALL_FLEET_CLUSTERS, SMALL_FLEET_POLL_SECONDS, SMALL_FLEET_GRPC_REFRESH_SECONDS = 20, 2.5, 10.0
TIMEOUT_SECONDS: Final = 30.0
# After a Prometheus outage, scrapes older than this are skipped.
MAX_CATCH_UP_SECONDS: Final = 3600.0
# How often to discover new targets, clusters and gRPC methods.
DISCOVERY_INTERVAL_SECONDS: Final = 600.0
# All members of a new cluster should have been scraped within this time.
DISCOVERY_RETRY_SECONDS: Final = 75.0
# A target that has just gone silent may have been relabelled. Discovery then runs this often in a
# small fleet, and every DISCOVERY_RETRY_SECONDS in a large one.
SMALL_FLEET_DISCOVERY_SECONDS: Final = 15.0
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
    """Polls Prometheus, and distributes the scrapes to a queue for each cluster.

    ``on_new_cluster``: called with each discovered cluster. If it is None, new clusters are
        ignored.
    ``monitors``: returns whether this process is responsible for a cluster name.
    """

    def __init__(
        self,
        source: PrometheusHistory,
        clusters: Sequence[ScrapedCluster],
        clock: Clock,
        monitors: Callable[[str], bool] = lambda _: True,
        timeout: float = TIMEOUT_SECONDS,
    ) -> None:
        self._monitors = monitors
        self.on_new_cluster: Callable[[ScrapedCluster], object] | None = None
        self._source = source
        self._clock = clock
        self._timeout = timeout
        self._feeds = {cluster.name: ClusterFeed(cluster) for cluster in clusters}
        self._queues: dict[str, asyncio.Queue[Span]] = {c.name: asyncio.Queue() for c in clusters}
        # Maps a cluster's name in discovery to the name under which it was first found.
        self._original_names: dict[str, str] = {}
        self._changed: set[str] = set()  # clusters with target changes still to deliver
        self._pending: set[str] = set()  # new clusters with members that are not scraped yet
        self._grpc_matchers, self._grpc_matchers_at = "", 0.0
        # The end of the backoff and the error that caused it, by cluster.
        self._backoffs: dict[str, tuple[float, PrometheusError]] = {}
        self._discovered_at = float("-inf")
        self._incomplete = False  # whether the last discovery may have missed targets
        self._failing = False

    async def spans(self, cluster: ScrapedCluster) -> AsyncIterator[Span]:
        """Yield a cluster's new scrapes as they arrive."""
        while True:
            yield await self._queues[cluster.name].get()

    def cluster(self, name: str) -> ScrapedCluster:
        """Return the cluster with its current targets."""
        return self._feeds[name].cluster

    def drop(self, name: str) -> None:
        """Discard the cluster's queued scrapes."""
        self._queues[name] = asyncio.Queue()

    async def run(self) -> None:
        """Poll until cancelled."""
        start = poll_started = self._clock.now()
        while True:
            try:
                await self._poll(start, poll_started)
            except PrometheusError as error:
                self._fail(error, poll_started)
            except TimeoutError:
                detail = f"Prometheus did not answer within {self._timeout:.0f} s."
                self._fail(PrometheusError(Failure.TIMEOUT, detail), poll_started)
            else:
                start = poll_started - MAX_DELAY_SECONDS
            start = max(start, poll_started - MAX_CATCH_UP_SECONDS)
            pause = (
                POLL_INTERVAL_SECONDS
                if len(self._feeds) > SMALL_FLEET_CLUSTERS
                else SMALL_FLEET_POLL_SECONDS
            )
            await self._clock.sleep(poll_started + pause - self._clock.now())
            poll_started = self._clock.now()

    async def _poll(self, start: float, end: float) -> None:
        if end - self._discovered_at > self._discovery_interval():
            async with asyncio.timeout(self._timeout):
                await self._discover(end)
        elif (
            len(self._feeds) <= SMALL_FLEET_CLUSTERS
            and end - self._grpc_matchers_at > SMALL_FLEET_GRPC_REFRESH_SECONDS
        ):
            async with asyncio.timeout(self._timeout):
                await self._refresh_grpc_matchers(end)
        for name, (until, error) in [*self._backoffs.items()]:
            if until > end:
                self._queues[name].put_nowait(_failed_span(error, end, self._feeds[name]))
            else:
                del self._backoffs[name]
        clusters = (item for item in [*self._feeds.items()] if item[0] not in self._backoffs)
        while batch := dict(islice(clusters, CLUSTERS_PER_QUERY)):
            for name, span in (await self._spans(batch, start, end)).items():
                if batch[name].started:
                    targets = batch[name].cluster if name in self._changed else None
                    self._changed.discard(name)
                    self._queues[name].put_nowait(replace(span, cluster=targets))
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
            self._queues[failed_name].put_nowait(
                _failed_span(failure, end, self._feeds[failed_name])
            )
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
        # Silent targets need minutes of history, so they are queried separately from the others.
        groups: dict[bool, list[tuple[ClusterFeed, Target]]] = {}
        for feed in feeds.values():
            for target in feed.cluster.targets:
                if feed.next_scrape(target) < end:
                    groups.setdefault(feed.silent_for(target, end) > 0, []).append((feed, target))
        by_cluster: dict[str, dict[str, Sequence[Scrapes]]] = {name: {} for name in feeds}
        for due in groups.values():
            first = max(start, min(feed.next_scrape(target) for feed, target in due))
            wanted = [feed.target_to_query(target, end) for feed, target in due]
            results = await self._source.scrapes(
                wanted, first, end, self._grpc_matchers, MAX_BYTES_PER_TARGET
            )
            for (feed, target), (_, scrapes) in zip(due, results, strict=True):
                by_cluster[feed.cluster.name][target.instance] = scrapes
        return by_cluster

    def _discovery_interval(self) -> float:
        silent = (
            feed.silent_for(target, feed.polled_at)
            for feed in self._feeds.values()
            for target in feed.cluster.targets
        )
        if any(0 < seconds < MAX_DELAY_SECONDS for seconds in silent):
            return (
                SMALL_FLEET_DISCOVERY_SECONDS
                if len(self._feeds) <= SMALL_FLEET_CLUSTERS
                else DISCOVERY_RETRY_SECONDS
            )
        return (
            DISCOVERY_RETRY_SECONDS
            if self._incomplete or self._pending
            else DISCOVERY_INTERVAL_SECONDS
        )

    async def _discover(self, now: float) -> None:
        """Look for new clusters, targets, labels and gRPC methods."""
        discovered = await self._source.clusters(now - DISCOVERY_INTERVAL_SECONDS, now)
        self._incomplete = bool(self._source.take_warning())
        pending, self._pending = self._pending, set()
        first_discovery = not self._original_names
        renamed = self._feeds.keys() - {cluster.name for cluster in discovered}
        for cluster in discovered:
            if cluster.name not in self._original_names:
                if cluster.name in self._feeds or (first_discovery and not renamed):
                    self._original_names[cluster.name] = cluster.name
                elif name := self._identify(cluster, discovered, waited=cluster.name in pending):
                    self._original_names[cluster.name] = name
                else:
                    self._pending.add(cluster.name)
                    continue
            if feed := self._feeds.get(self._original_names[cluster.name]):
                self._update(feed, cluster, now)
            elif self.on_new_cluster and self._monitors(cluster.name):
                log.warning("New cluster: %s", describe_cluster(cluster))
                self._feeds[cluster.name], self._queues[cluster.name] = (
                    ClusterFeed(cluster),
                    asyncio.Queue(),
                )
                self.on_new_cluster(cluster)
        await self._refresh_grpc_matchers(now)
        self._discovered_at = now

    def _identify(
        self, new: ScrapedCluster, discovered: Sequence[ScrapedCluster], *, waited: bool
    ) -> str:
        """Return the name to monitor a newly named cluster under, or "" if it is undecided.

        Copies of a cluster in other networks have the same member ids. Matching ids therefore mean
        a renamed cluster only if the old name has disappeared or its targets have gone silent.
        """
        overlapping = [feed for feed in self._feeds.values() if feed.cluster.ids & new.ids]
        present = (
            {self._original_names.get(cluster.name, cluster.name) for cluster in discovered}
            if overlapping
            else set()
        )
        for feed in overlapping:
            shared_targets = [target for target in feed.cluster.targets if target.ids & new.ids]
            silent = all(feed.silent_for(target, feed.polled_at) for target in shared_targets)
            if silent or feed.cluster.name not in present:
                return feed.cluster.name
        return new.name if waited or not (overlapping or new.unscraped) else ""

    def _update(self, feed: ClusterFeed, discovered: ScrapedCluster, now: float) -> None:
        """Add new targets and labels, and drop silent targets that are no longer discovered."""
        old = feed.cluster
        kept = (
            target
            for target in old.targets
            if self._incomplete
            or target.ids & discovered.ids
            or feed.silent_for(target, now) < DISCOVERY_INTERVAL_SECONDS
        )
        targets = merge_targets(kept, discovered.targets)
        feed.cluster = replace(old, targets=targets, unscraped=discovered.unscraped)
        if feed.cluster != old:
            self._changed.add(old.name)

    async def _refresh_grpc_matchers(self, now: float) -> None:
        targets = [target for feed in self._feeds.values() for target in feed.cluster.targets]
        self._grpc_matchers, self._grpc_matchers_at = (
            await self._source.grpc_matchers(targets, now - DISCOVERY_INTERVAL_SECONDS, now),
            now,
        )

    def _fail(self, error: PrometheusError, at: float) -> None:
        """Send a failed reading to every cluster, and log the start of the outage."""
        for name, queue in self._queues.items():
            queue.put_nowait(_failed_span(error, at, self._feeds[name]))
        if not self._failing:
            log.warning("%s No cluster is evaluated until it answers.", error.detail)
        self._failing = True


def _failed_span(error: PrometheusError, now: float, feed: ClusterFeed) -> Span:
    at = now - feed.delay
    failed = Reading.failed(SourceName.PROMETHEUS, "", at, error.failure, error.detail)
    return Span(at, 0.0, (failed,), delay=feed.delay)
