"""Delivers each scrape of a cluster exactly once, complete and in order.

Remote write spreads the series of a scrape over parallel queues, so they arrive at different times,
and all of them may arrive minutes late.

A reading holds the values of one scrape of one member, in the form that the detectors use.
"""

import asyncio
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from statistics import median_low
from typing import Final

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.history import MAX_DELAY_SECONDS, Span
from etcdscope.agent.sources.prometheus.scrapes import (
    MIN_INTERVAL_RATIO,
    Scrape,
    Scrapes,
    merge_scrapes,
)
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.model.cluster import quorum
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES

# Remote write sends a batch after 5 s by default. If a scrape still has fewer series than its
# predecessor after this time, it is accepted as complete.
COMPLETION_TIMEOUT_SECONDS: Final = 15.0
# A target is silent after this many intervals without a scrape.
SILENT_AFTER_INTERVALS: Final = 2.0


@dataclass(slots=True)
class _Position:
    """The read position of one target.

    ``last``: the newest delivered scrape.
    ``delay``: how many seconds late that scrape arrived.
    ``gaps``: the seconds between recent scrapes.
    ``incomplete_since``: when the next scrape was first read with series missing.
    ``failing``: the newest scrape that was read has failed.
    """

    last: Scrape | None = None
    delay: float = 0.0
    gaps: deque[float] = field(default_factory=lambda: deque(maxlen=5))
    incomplete_since: float = inf
    failing: bool = False

    @property
    def at(self) -> float:
        return self.last.reading.at if self.last else 0.0


class ClusterFeed:
    """The poller's state for one cluster. ``delay`` is the ingestion delay in seconds."""

    def __init__(self, cluster: ScrapedCluster) -> None:
        self.cluster = cluster
        self.interval = self.delay = 0.0
        self.polled_at = self.first_polled_at = 0.0
        self.queue: asyncio.Queue[Span] = asyncio.Queue()
        self._changed = False  # whether new targets are still to be delivered
        self.started = False  # whether evaluation can begin, with or without scrapes
        self._positions: defaultdict[str, _Position] = defaultdict(_Position)
        self._buffered: list[Reading] = []
        self._first_poll = inf

    def follow(self, cluster: ScrapedCluster) -> None:
        """Take the cluster's present targets."""
        self._changed |= cluster != self.cluster
        self.cluster = cluster

    def deliver(self, span: Span) -> None:
        if self.started:
            self.queue.put_nowait(replace(span, cluster=self.cluster if self._changed else None))
            self._changed = False

    @property
    def scraped_at(self) -> float:
        """Return the time of the newest scrape of any member, or 0."""
        return max((position.at for position in self._positions.values()), default=0.0)

    def is_silent(self, now: float) -> bool:
        return all(self.silent_for(target, now) for target in self.cluster.targets)

    def next_scrape(self, target: Target) -> float:
        """Return the earliest possible timestamp of the target's next scrape."""
        return self._positions[target.instance].at + MIN_INTERVAL_RATIO * self.interval

    def silent_for(self, target: Target, now: float) -> float:
        """Return for how many seconds the target's scrapes have been overdue."""
        position = self._positions[target.instance]
        due = position.at + SILENT_AFTER_INTERVALS * self.interval + max(self.delay, position.delay)
        return max(now - due, 0.0)

    def to_query(self, target: Target, now: float) -> tuple[Target, float]:
        """Return which label sets of a target to read, and from when.

        Its aliases are read only while it is new, silent or failing.
        """
        position = self._positions[target.instance]
        last = position.last
        if last is None or not target.aliases or last.labels not in target.label_sets:
            return target, self.next_scrape(target)
        if not (position.failing or self.silent_for(target, now)):
            return replace(target, labels=last.labels, aliases=()), self.next_scrape(target)
        others = tuple(labels for labels in target.label_sets if labels != last.labels)
        since = position.at - STALE_AFTER_SCRAPES * self.interval
        return replace(target, labels=last.labels, aliases=others), since

    def take(self, by_instance: Mapping[str, Sequence[Scrapes]], now: float) -> Span:
        """Return the readings in a poll's result that were not delivered before."""
        new = {
            instance: readings
            for instance, scrapes in by_instance.items()
            if (readings := [*self._complete_readings(instance, scrapes, now)])
        }
        positions = [self._positions[target.instance] for target in self.cluster.targets]
        gaps = (median_low(position.gaps) for position in positions if position.gaps)
        self.interval = float(round(max(gaps, default=self.interval)))
        for instance, readings in new.items():
            self._positions[instance].delay = self._delay(readings[-1], now)
            self._buffered += readings
        if new:
            grace = SILENT_AFTER_INTERVALS * self.interval
            delays = (
                position.delay
                for position in positions
                if position.at + position.delay + grace > now
            )
            # A delayed minority must not hold up the incidents that the other members show.
            self.delay = max(sorted(delays)[: quorum(len(positions))], default=0.0)
        self.polled_at, self.first_polled_at = now, self.first_polled_at or now
        return Span(now - self.delay, self.interval, self._release_buffered(now), delay=self.delay)

    def _complete_readings(
        self, instance: str, label_sets: Sequence[Scrapes], now: float
    ) -> Iterator[Reading]:
        """Yield the new scrapes, except the last ones while their series may still arrive."""
        position = self._positions[instance]
        new = [
            scrape
            for scrape in merge_scrapes(instance, label_sets)
            if scrape.reading.at > position.at
        ]
        if not new:
            return
        failed = any(scrape.reading.failure for scrape in new)
        has_aliases = any(t.aliases for t in self.cluster.targets if t.instance == instance)
        if failed and has_aliases and position.last and not position.failing:
            position.failing = True
            return  # the next poll shows whether another replica reaches the member
        position.failing = failed
        ready = Scrape.without_unfinished(new, position.last)
        if len(ready) == len(new) or now - position.incomplete_since >= COMPLETION_TIMEOUT_SECONDS:
            ready, position.incomplete_since = new, inf
        else:
            position.incomplete_since = now if ready else min(position.incomplete_since, now)
        for scrape in ready:
            if position.last:
                position.gaps.append(scrape.reading.at - position.at)
            position.last = scrape
            yield scrape.reading

    def _delay(self, newest: Reading, now: float) -> float:
        """Return the age of a scrape that was long overdue at the previous poll, else 0."""
        late = self.interval and self.polled_at - newest.ended > MIN_INTERVAL_RATIO * self.interval
        return min(now - newest.ended, MAX_DELAY_SECONDS) if late else 0.0

    def _release_buffered(self, now: float) -> Sequence[Reading]:
        """Return the buffered readings, in order.

        At startup, old scrapes are held back until it is clear whether ingestion is delayed or
        scraping has stopped.
        """
        if not self.started and self._buffered and self.interval:
            age = now - self.delay - max(reading.ended for reading in self._buffered)
            self._first_poll = min(self._first_poll, now)
            grace = SILENT_AFTER_INTERVALS * self.interval
            if age > grace and now - self._first_poll < grace:
                return ()
        self.started = True
        released, self._buffered = self._buffered, []
        return sorted(released, key=lambda reading: reading.ended)
