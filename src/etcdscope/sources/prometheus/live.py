"""The newest scrapes of all clusters, read with the same few queries."""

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
from etcdscope.sources.prometheus.clusters import ScrapedCluster, Target, described, merged
from etcdscope.sources.prometheus.feed import MAX_DELAY, ClusterFeed
from etcdscope.sources.prometheus.history import PrometheusHistory, Span

if TYPE_CHECKING:
    from etcdscope.sources.prometheus.scrapes import Scrapes

log = logging.getLogger(__name__)

# What is read of a new cluster, so that rates are known at once.
WARM_UP: Final = 300.0
# Seconds between two polls: at most half of the usual interval of scrapes.
POLLS: Final = 7.5
# A few clusters cost so little that their scrapes, and new gRPC error codes, are fetched sooner.
FEW_CLUSTERS, FEW_POLLS, FEW_CALLS = 20, 2.5, 10.0
TIMEOUT: Final = 30.0
# After an outage of Prometheus older scrapes are skipped.
CATCHES_UP: Final = 3600.0
# New targets, clusters and gRPC methods are noticed after this long.
SEARCHES: Final = 600.0
# Until then all members of a new cluster should have been scraped.
SOON: Final = 75.0
# While a target has just fallen silent, its new labels are searched for this often, or every SOON
# seconds in a fleet.
FEW_SEARCHES: Final = 15.0
CLUSTERS_A_QUERY: Final = 100
# Half an hour of a member that is scraped every 15 s has less. Members choose how many series they
# have, and those of one must not fill the memory, or keep Prometheus from reading the others.
BYTES_A_TARGET: Final = 512 << 10
# Seconds for which a cluster is left alone whose series are too many.
RESTS: Final = 60.0
# Rounds of the event loop in which the engines judge these clusters. That takes seconds at the
# start, which must not count as Prometheus' time to answer the next query.
JUDGED_WITHIN: Final = 3


class Poller:
    """Polls a Prometheus, and gives each cluster its own scrapes.

    ``appeared`` gets each cluster that Prometheus has begun to scrape; None: they are ignored.
    ``monitors``: whether a new cluster is for this process, by its name.
    """

    def __init__(
        self,
        source: PrometheusHistory,
        clusters: Sequence[ScrapedCluster],
        clock: Clock,
        monitors: Callable[[str], bool] = lambda _: True,
        timeout: float = TIMEOUT,
    ) -> None:
        self._monitors = monitors
        self.appeared: Callable[[ScrapedCluster], object] | None = None
        self._source = source
        self._clock = clock
        self._timeout = timeout
        self._feeds = {cluster.name: ClusterFeed(cluster) for cluster in clusters}
        self._queues: dict[str, asyncio.Queue[Span]] = {c.name: asyncio.Queue() for c in clusters}
        self._found_as: dict[str, str] = {}  # name in a search → name when it was first found
        self._changed: set[str] = set()  # clusters whose engines do not know their new targets yet
        self._awaited: set[str] = set()  # new clusters of which not all members were scraped yet
        self._calls, self._calls_at = "", 0.0
        self._resting: dict[str, tuple[float, PrometheusError]] = {}  # cluster → until when, why
        self._searched = float("-inf")
        self._incomplete = False  # whether the last search may have missed targets
        self._failing = False

    async def spans(self, cluster: ScrapedCluster) -> AsyncIterator[Span]:
        """Yield the newest scrapes of a cluster, again and again."""
        while True:
            yield await self._queues[cluster.name].get()

    def cluster(self, name: str) -> ScrapedCluster:
        """Return the cluster as it is scraped now."""
        return self._feeds[name].cluster

    def drop(self, name: str) -> None:
        """Drop the scrapes that nobody has taken."""
        self._queues[name] = asyncio.Queue()

    async def run(self) -> None:
        """Poll until cancelled."""
        start = began = self._clock.now()
        while True:
            try:
                await self._poll(start, began)
            except PrometheusError as error:
                self._fail(error, began)
            except TimeoutError:
                detail = f"Prometheus did not answer within {self._timeout:.0f} s."
                self._fail(PrometheusError(Failure.TIMEOUT, detail), began)
            else:
                start = began - MAX_DELAY
            start = max(start, began - CATCHES_UP)
            pause = POLLS if len(self._feeds) > FEW_CLUSTERS else FEW_POLLS
            await self._clock.sleep(began + pause - self._clock.now())
            began = self._clock.now()

    async def _poll(self, start: float, end: float) -> None:
        if end - self._searched > self._search_interval():
            async with asyncio.timeout(self._timeout):
                await self._search(end)
        elif len(self._feeds) <= FEW_CLUSTERS and end - self._calls_at > FEW_CALLS:
            async with asyncio.timeout(self._timeout):
                await self._find_calls(end)
        for name, (until, error) in [*self._resting.items()]:
            if until > end:
                self._queues[name].put_nowait(_failed(error, end, self._feeds[name]))
            else:
                del self._resting[name]
        clusters = (one for one in [*self._feeds.items()] if one[0] not in self._resting)
        while some := dict(islice(clusters, CLUSTERS_A_QUERY)):
            for name, span in (await self._spans(some, start, end)).items():
                if some[name].started:
                    targets = some[name].cluster if name in self._changed else None
                    self._changed.discard(name)
                    self._queues[name].put_nowait(replace(span, cluster=targets))
            for _ in range(JUDGED_WITHIN):
                await asyncio.sleep(0)
        if self._failing:
            log.warning("Prometheus answers again.")
        self._failing = False

    async def _spans(
        self, clusters: Mapping[str, ClusterFeed], start: float, end: float
    ) -> Mapping[str, Span]:
        """Return the new scrapes of each cluster.

        If they are too many, fewer clusters are read at once, until it is known whose they are.
        """
        try:
            async with asyncio.timeout(self._timeout):
                found = await self._scrapes(clusters, start, end)
            warning = self._source.take_warning()
            return {
                name: replace(feed.take(found[name], end), warning=warning)
                for name, feed in clusters.items()
            }
        except PrometheusError as error:
            if not error.too_much:
                raise
            trouble = error
        except (ValueError, LookupError, ArithmeticError):  # what one member has must not
            log.exception("Prometheus returned what etcdscope cannot read")
            trouble = PrometheusError(Failure.BUG, "a bug in etcdscope")
        if len(clusters) == 1:
            (first,) = clusters
            self._resting[first] = end + RESTS, trouble
            self._queues[first].put_nowait(_failed(trouble, end, self._feeds[first]))
            log.warning("%s is not judged: %s", first, trouble.detail)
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
        if not all(feed.polled for feed in feeds.values()):
            start = end - WARM_UP
        # Silent targets need minutes of the past, which is not read again of the others.
        groups: dict[bool, list[tuple[ClusterFeed, Target]]] = {}
        for feed in feeds.values():
            for target in feed.cluster.targets:
                if feed.next_scrape(target) < end:
                    groups.setdefault(feed.silent_for(target, end) > 0, []).append((feed, target))
        found: dict[str, dict[str, Sequence[Scrapes]]] = {name: {} for name in feeds}
        for due in groups.values():
            first = max(start, min(feed.next_scrape(target) for feed, target in due))
            wanted = [feed.wanted(target, end) for feed, target in due]
            read = await self._source.scrapes(wanted, first, end, self._calls, BYTES_A_TARGET)
            for (feed, target), (_, scrapes) in zip(due, read, strict=True):
                found[feed.cluster.name][target.instance] = scrapes
        return found

    def _search_interval(self) -> float:
        silent = (
            feed.silent_for(target, feed.polled)
            for feed in self._feeds.values()
            for target in feed.cluster.targets
        )
        if any(0 < seconds < MAX_DELAY for seconds in silent):
            return FEW_SEARCHES if len(self._feeds) <= FEW_CLUSTERS else SOON
        return SOON if self._incomplete or self._awaited else SEARCHES

    async def _search(self, now: float) -> None:
        """Look for new clusters, targets, labels and gRPC methods."""
        found = await self._source.clusters(now - SEARCHES, now)
        self._incomplete = bool(self._source.take_warning())
        awaited, self._awaited = self._awaited, set()
        first = not self._found_as
        renamed = self._feeds.keys() - {one.name for one in found}
        for one in found:
            if one.name not in self._found_as:
                if one.name in self._feeds or (first and not renamed):
                    self._found_as[one.name] = one.name
                elif name := self._identify(one, found, waited=one.name in awaited):
                    self._found_as[one.name] = name
                else:
                    self._awaited.add(one.name)
                    continue
            if feed := self._feeds.get(self._found_as[one.name]):
                self._update(feed, one, now)
            elif self.appeared and self._monitors(one.name):
                log.warning("New cluster: %s", described(one))
                self._feeds[one.name], self._queues[one.name] = ClusterFeed(one), asyncio.Queue()
                self.appeared(one)
        await self._find_calls(now)
        self._searched = now

    def _identify(
        self, new: ScrapedCluster, found: Sequence[ScrapedCluster], *, waited: bool
    ) -> str:
        """Return the name under which to monitor a cluster with a new name; empty: not known yet.

        Copies of a cluster in other networks have the same member ids. So it is a known cluster
        only if that one's name is gone, or its targets have fallen silent.
        """
        twins = [feed for feed in self._feeds.values() if feed.cluster.ids & new.ids]
        present = {self._found_as.get(one.name, one.name) for one in found} if twins else set()
        for feed in twins:
            same = [target for target in feed.cluster.targets if target.ids & new.ids]
            silent = all(feed.silent_for(target, feed.polled) for target in same)
            if silent or feed.cluster.name not in present:
                return feed.cluster.name
        return new.name if waited or not (twins or new.unscraped) else ""

    def _update(self, feed: ClusterFeed, found: ScrapedCluster, now: float) -> None:
        """Add new targets and labels; stop asking for silent targets that are no longer found."""
        old = feed.cluster
        kept = (
            target
            for target in old.targets
            if self._incomplete or target.ids & found.ids or feed.silent_for(target, now) < SEARCHES
        )
        targets = merged(kept, found.targets)
        feed.cluster = replace(old, targets=targets, unscraped=found.unscraped)
        if feed.cluster != old:
            self._changed.add(old.name)

    async def _find_calls(self, now: float) -> None:
        targets = [target for feed in self._feeds.values() for target in feed.cluster.targets]
        self._calls, self._calls_at = await self._source.calls(targets, now - SEARCHES, now), now

    def _fail(self, error: PrometheusError, at: float) -> None:
        """Let every cluster know that Prometheus does not answer; log it once."""
        for name, queue in self._queues.items():
            queue.put_nowait(_failed(error, at, self._feeds[name]))
        if not self._failing:
            log.warning("%s No cluster is evaluated until it answers.", error.detail)
        self._failing = True


def _failed(error: PrometheusError, now: float, feed: ClusterFeed) -> Span:
    at = now - feed.delay
    failed = Reading.failed(SourceName.PROMETHEUS, "", at, error.failure, error.detail)
    return Span(at, 0.0, (failed,), delay=feed.delay)
