"""Passes on the scrapes of one cluster: each one once, complete and in order.

Remote write spreads the series of a scrape over parallel queues, so they arrive at different times,
and all of them may arrive minutes late.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import inf
from statistics import median_low
from typing import Final

from etcdscope.model.cluster import quorum
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.sources.prometheus.clusters import ScrapedCluster, Target
from etcdscope.sources.prometheus.history import Span
from etcdscope.sources.prometheus.scrapes import EARLY, Scrape, Scrapes, joined

# Older scrapes say nothing about the present.
MAX_DELAY: Final = 300.0
# Remote write sends a batch after 5 s by default. A scrape that is still smaller than the one
# before it after this many seconds has fewer series.
COMPLETES_WITHIN: Final = 15.0
# A target is silent after this many intervals without a scrape.
SILENT_AFTER: Final = 2.0


@dataclass(slots=True)
class _Position:
    """How far one target was read.

    ``last``: the newest scrape that was passed on. ``delay``: how late it arrived. ``gaps``: the
    seconds between the last ones. ``waits_since``: when the next one was first read incomplete.
    """

    last: Scrape | None = None
    delay: float = 0.0
    gaps: deque[float] = field(default_factory=lambda: deque(maxlen=5))
    waits_since: float = inf

    @property
    def at(self) -> float:
        return self.last.reading.at if self.last else 0.0


class ClusterFeed:
    """What a poller has read of one cluster. ``delay``: seconds by which scrapes arrive late."""

    def __init__(self, cluster: ScrapedCluster) -> None:
        self.cluster = cluster
        self.interval = self.delay = 0.0
        self.polled = 0.0
        self.started = False  # whether it can be evaluated, with or without scrapes
        self._positions: defaultdict[str, _Position] = defaultdict(_Position)
        self._held: list[Reading] = []
        self._first_poll = inf

    def next_scrape(self, target: Target) -> float:
        """Return the earliest time that the target's next scrape can have."""
        return self._positions[target.instance].at + EARLY * self.interval

    def silent_for(self, target: Target, now: float) -> float:
        """Return for how many seconds the target's scrapes have been overdue."""
        position = self._positions[target.instance]
        due = position.at + SILENT_AFTER * self.interval + max(self.delay, position.delay)
        return max(now - due, 0.0)

    def wanted(self, target: Target, now: float) -> Target:
        """Return the target with the label sets to query: all of them only while it is silent."""
        last = self._positions[target.instance].last
        if last is None or self.silent_for(target, now):
            return target
        return replace(target, labels=last.labels, aliases=())

    def take(self, found: Mapping[str, Sequence[Scrapes]], now: float) -> Span:
        """Return what is new in the result of a poll. ``found``: by the targets' instances."""
        new = {
            instance: readings
            for instance, scrapes in found.items()
            if (readings := [*self._complete(instance, scrapes, now)])
        }
        positions = [self._positions[target.instance] for target in self.cluster.targets]
        gaps = (median_low(one.gaps) for one in positions if one.gaps)
        self.interval = float(round(max(gaps, default=self.interval)))
        for instance, readings in new.items():
            self._positions[instance].delay = self._delay(readings[-1], now)
            self._held += readings
        if new:
            grace = SILENT_AFTER * self.interval
            delays = (one.delay for one in positions if one.at + one.delay + grace > now)
            # A minority that is late must not delay the incidents that the others show.
            self.delay = max(sorted(delays)[: quorum(len(positions))], default=0.0)
        self.polled = now
        return Span(now - self.delay, self.interval, self._released(now), delay=self.delay)

    def _complete(self, instance: str, found: Sequence[Scrapes], now: float) -> Iterator[Reading]:
        """Yield the new scrapes, except the last ones while their series may still arrive."""
        position = self._positions[instance]
        new = [one for one in joined(instance, found) if one.reading.at > position.at]
        ready = Scrape.without_unfinished(new, position.last)
        if len(ready) == len(new) or now - position.waits_since >= COMPLETES_WITHIN:
            ready, position.waits_since = new, inf
        else:
            position.waits_since = now if ready else min(position.waits_since, now)
        for scrape in ready:
            if position.last:
                position.gaps.append(scrape.reading.at - position.at)
            position.last = scrape
            yield scrape.reading

    def _delay(self, newest: Reading, now: float) -> float:
        """Return the age of a scrape that was long overdue at the previous poll, else 0."""
        late = self.interval and self.polled - newest.ended > EARLY * self.interval
        return min(now - newest.ended, MAX_DELAY) if late else 0.0

    def _released(self, now: float) -> Sequence[Reading]:
        """At the start hold old scrapes back, until it shows whether they are late or the last."""
        if not self.started and self._held and self.interval:
            age = now - self.delay - max(reading.ended for reading in self._held)
            self._first_poll = min(self._first_poll, now)
            grace = SILENT_AFTER * self.interval
            if age > grace and now - self._first_poll < grace:
                return ()
        self.started = True
        released, self._held = self._held, []
        return sorted(released, key=lambda reading: reading.ended)
