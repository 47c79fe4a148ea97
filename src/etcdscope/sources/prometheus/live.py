"""The newest scrapes of all clusters, read with the same few queries."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final

from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.prometheus.errors import PrometheusError
from etcdscope.sources.prometheus.clusters import ScrapedCluster, Target, described
from etcdscope.sources.prometheus.history import PrometheusHistory, Span

if TYPE_CHECKING:
    from etcdscope.sources.prometheus.scrapes import Scrapes

log = logging.getLogger(__name__)

# What is read of a new cluster, so that rates are known at once.
WARM_UP: Final = 300.0
# Prometheus stores a scrape under the time at which it began: one that times out comes 10 s late,
# and later still by remote write.
LATE: Final = 60.0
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
CLUSTERS_A_QUERY: Final = 100
# Half an hour of a member that is scraped every 15 s has less. Members choose how many series they
# have, and those of one must not fill the memory, or keep Prometheus from reading the others.
BYTES_A_TARGET: Final = 512 << 10
# Seconds for which a cluster is left alone whose series are too many.
RESTS: Final = 60.0
# Rounds of the event loop in which the engines judge these clusters. That takes seconds at the
# start, which must not count as Prometheus' time to answer the next query.
JUDGED_WITHIN: Final = 3
# Share of the interval after which the next scrape is expected: they come more or less in time.
EARLY: Final = 0.8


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
        self._clusters = {cluster.name: cluster for cluster in clusters}
        self._queues: dict[str, asyncio.Queue[Span]] = {c.name: asyncio.Queue() for c in clusters}
        self._seen: dict[tuple[str, str], float] = {}  # cluster, instance → its newest scrape
        self._intervals: dict[str, float] = {}  # cluster → seconds between two scrapes
        self._awaited: set[str] = set()  # new clusters of which not all members were scraped yet
        self._calls, self._calls_at = "", 0.0
        self._resting: dict[str, tuple[float, PrometheusError]] = {}  # cluster → until when, why
        self._searched = float("-inf")
        self._failing = False

    async def spans(self, cluster: ScrapedCluster) -> AsyncIterator[Span]:
        """Yield the newest scrapes of a cluster, again and again."""
        while True:
            yield await self._queues[cluster.name].get()

    def cluster(self, name: str) -> ScrapedCluster:
        """Return the cluster as it is scraped now."""
        return self._clusters[name]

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
                start = began - LATE
            start = max(start, began - CATCHES_UP)
            pause = POLLS if len(self._clusters) > FEW_CLUSTERS else FEW_POLLS
            await self._clock.sleep(began + pause - self._clock.now())
            began = self._clock.now()

    async def _poll(self, start: float, end: float) -> None:
        changed: frozenset[str] = frozenset()
        if end - self._searched > SEARCHES:
            async with asyncio.timeout(self._timeout):
                changed = await self._search(end)
        elif len(self._clusters) <= FEW_CLUSTERS and end - self._calls_at > FEW_CALLS:
            async with asyncio.timeout(self._timeout):
                await self._find_calls(end)
        for name, (until, error) in [*self._resting.items()]:
            if until > end:
                self._queues[name].put_nowait(_failed(error, end))
            else:
                del self._resting[name]
        clusters = (one for one in [*self._clusters.items()] if one[0] not in self._resting)
        while some := dict(islice(clusters, CLUSTERS_A_QUERY)):
            for name, span in (await self._spans(some, start, end)).items():
                self._intervals[name] = span.interval or self._intervals.get(name, 0.0)
                answers = (Reading(SourceName.PROMETHEUS, "", end),) if self._failing else ()
                new = (*self._unseen(name, span.readings), *answers)
                targets = self._clusters[name] if name in changed else None
                self._queues[name].put_nowait(Span(end, self._intervals[name], new, targets))
            for _ in range(JUDGED_WITHIN):
                await asyncio.sleep(0)
        if self._failing:
            log.warning("Prometheus answers again.")
        self._failing = False

    async def _spans(
        self, clusters: Mapping[str, ScrapedCluster], start: float, end: float
    ) -> Mapping[str, Span]:
        """Return the new scrapes of each cluster.

        If they are too many, fewer clusters are read at once, until it is known whose they are.
        """
        try:
            async with asyncio.timeout(self._timeout):
                found = await self._scrapes(clusters, start, end)
            return {
                name: Span.of([found[id(t)] for t in cluster.targets if id(t) in found], end)
                for name, cluster in clusters.items()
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
            self._queues[first].put_nowait(_failed(trouble, end))
            log.warning("%s is not judged: %s", first, trouble.detail)
            return {}
        names, half = [*clusters], len(clusters) // 2
        spans: dict[str, Span] = {}
        for part in (names[:half], names[half:]):
            spans |= await self._spans({name: clusters[name] for name in part}, start, end)
        return spans

    async def _scrapes(
        self, clusters: Mapping[str, ScrapedCluster], start: float, end: float
    ) -> Mapping[int, "Scrapes"]:
        """Return by id the targets that were due for a scrape, with their newest scrapes."""
        due: list[Target] = []
        first = end
        for name, cluster in clusters.items():
            for target in cluster.targets:
                seen = self._seen.get((name, target.instance), 0.0)
                if (at := seen + EARLY * self._intervals.get(name, 0.0)) < end:
                    due.append(target)
                    first = min(first, at)
        if not due:
            return {}
        if not clusters.keys() <= self._intervals.keys():
            start = end - WARM_UP
        scrapes = await self._source.scrapes(
            due, max(start, first), end, self._calls, BYTES_A_TARGET
        )
        return {id(target): found for target, found in scrapes}

    async def _search(self, now: float) -> frozenset[str]:
        """Look for new targets and gRPC methods; return the clusters whose targets changed."""
        changed = set()
        for one in await self._source.clusters(now - SEARCHES, now):
            known = self._clusters.get(one.name) or next(
                (c for c in self._clusters.values() if c.ids & one.ids), None
            )
            if known and _members(one) - _members(known):
                changed.add(known.name)
                self._clusters[known.name] = self._merged(known, one, now)
            elif known or self.appeared is None or not self._monitors(one.name):
                continue
            elif one.unscraped and one.name not in self._awaited:
                self._awaited.add(one.name)
            else:
                log.warning("New cluster: %s", described(one))
                self._clusters[one.name], self._queues[one.name] = one, asyncio.Queue()
                self.appeared(one)
        await self._find_calls(now)
        awaited = self._awaited - self._clusters.keys()
        self._searched = now - SEARCHES + SOON if awaited else now
        return frozenset(changed)

    async def _find_calls(self, now: float) -> None:
        targets = [target for cluster in self._clusters.values() for target in cluster.targets]
        self._calls, self._calls_at = await self._source.calls(targets, now - SEARCHES, now), now

    def _merged(self, old: ScrapedCluster, new: ScrapedCluster, now: float) -> ScrapedCluster:
        """Return the new targets, and the old ones that Prometheus still knows."""
        instances = {target.instance for target in new.targets}
        kept = (
            target
            for target in old.targets
            if target.instance not in instances
            and self._seen.get((old.name, target.instance), 0.0) > now - SEARCHES
        )
        return replace(new, name=old.name, targets=(*new.targets, *kept))

    def _unseen(self, cluster: str, readings: Sequence[Reading]) -> Iterator[Reading]:
        """Yield the scrapes that no earlier poll returned."""
        for reading in readings:
            at = (cluster, reading.endpoint)
            if reading.at > self._seen.get(at, 0.0):
                self._seen[at] = reading.at
                yield reading

    def _fail(self, error: PrometheusError, at: float) -> None:
        """Let every cluster know that Prometheus does not answer; log it once."""
        for queue in self._queues.values():
            queue.put_nowait(_failed(error, at))
        if not self._failing:
            log.warning("%s No cluster is judged until it answers.", error.detail)
        self._failing = True


def _failed(error: PrometheusError, at: float) -> Span:
    failed = Reading.failed(SourceName.PROMETHEUS, "", at, error.failure, error.detail)
    return Span(at, 0.0, (failed,))


def _members(cluster: ScrapedCluster) -> frozenset[tuple[str, frozenset[str]]]:
    return frozenset((target.instance, target.ids) for target in cluster.targets)
