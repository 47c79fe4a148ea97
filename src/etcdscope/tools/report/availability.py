"""Classifies time as available, unavailable or not observed, from the service record."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from itertools import pairwise
from math import floor, inf, log10
from typing import Final

from msgspec import Struct

from etcdscope.model.disruption import Harm, Interval, ServiceRecord
from etcdscope.model.finding import Subject
from etcdscope.model.impact import Total, unobserved
from etcdscope.model.records import replace

# The length of an outage is known to about this.
_PRECISION_SECONDS: Final = 3.0
_MOST_DECIMALS: Final = 3


class ServiceState(IntEnum):
    NOT_OBSERVED = 0
    AVAILABLE = 1
    UNAVAILABLE = 2

    @property
    def label(self) -> str:
        return self.name.lower().replace("_", " ")


class StatePeriod(Struct, frozen=True):
    begin: float
    end: float
    state: ServiceState


class Availability(Struct, frozen=True):
    """Consecutive periods without gaps. ``slow``: available time with slow or stalled writes."""

    periods: tuple[StatePeriod, ...]
    slow: tuple[Interval, ...] = ()

    def within(self, begin: float, end: float) -> "Availability":
        cut = (StatePeriod(max(p.begin, begin), min(p.end, end), p.state) for p in self.periods)
        slow = ((max(since, begin), min(until, end)) for since, until in self.slow)
        return Availability(
            tuple(one for one in cut if one.begin < one.end),
            tuple((since, until) for since, until in slow if since < until),
        )

    def seconds(self, state: ServiceState) -> float:
        return sum(one.end - one.begin for one in self.periods if one.state is state)

    @property
    def slow_seconds(self) -> float:
        return sum(end - begin for begin, end in self.slow)

    @property
    def observed_seconds(self) -> float:
        return self.seconds(ServiceState.AVAILABLE) + self.seconds(ServiceState.UNAVAILABLE)

    @property
    def ratio(self) -> float | None:
        """Return the available share of the observed time."""
        observed = self.observed_seconds
        return self.seconds(ServiceState.AVAILABLE) / observed if observed else None

    @property
    def last_observed(self) -> float | None:
        ends = (one.end for one in self.periods if one.state is not ServiceState.NOT_OBSERVED)
        return max(ends, default=None)


def percent(ratio: float | None, observed_seconds: float = inf) -> str:
    """Round down, so that an outage never reads as 100 %.

    The last digit stands for no less time than can be measured: a day has two decimals.
    """
    if ratio is None:
        return "unknown"
    digits = log10(max(observed_seconds / _PRECISION_SECONDS, 1.0))
    scale = 10 ** max(floor(min(digits - 2, _MOST_DECIMALS)), 0)
    return f"{floor(round(100 * ratio * scale, 6)) / scale:g} %"


def availability_in(record: ServiceRecord, service: Subject, span: Interval) -> Availability:
    """Return when etcd, or Kubernetes, could save changes. Slow writes count as available."""
    stops = (one for one in record.disruptions if one.is_outage and one.affected == service)
    outages, gaps = Total.of(stops).periods, unobserved(record.disruptions).periods
    edges = {at for periods in (record.spans, outages, gaps) for one in periods for at in one}
    inner = sorted(at for at in edges if span[0] < at < span[1])

    def state(at: float) -> ServiceState:
        if _contains(outages, at):
            return ServiceState.UNAVAILABLE
        is_observed = _contains(record.spans, at) and not _contains(gaps, at)
        return ServiceState.AVAILABLE if is_observed else ServiceState.NOT_OBSERVED

    pairs = pairwise([span[0], *inner, span[1]] if span[0] < span[1] else [])
    found = _in_a_row(StatePeriod(begin, end, state(begin)) for begin, end in pairs)
    return replace(found, slow=tuple(_slow_parts(record, service, found.periods)))


def _slow_parts(
    record: ServiceRecord, service: Subject, periods: Sequence[StatePeriod]
) -> Iterator[Interval]:
    own = (one for one in record.disruptions if one.affected == service)
    slow = Total.of(one for one in own if one.harm in (Harm.SLOW, Harm.STALLED))
    for begin, end in slow.periods:
        first = bisect_right(periods, begin, key=lambda one: one.end)
        last = bisect_left(periods, end, key=lambda one: one.begin)
        for one in periods[first:last]:
            if one.state is ServiceState.AVAILABLE:
                yield max(begin, one.begin), min(end, one.end)


def _in_a_row(periods: Iterable[StatePeriod]) -> Availability:
    """Join the neighbours that have the same state."""
    joined: list[StatePeriod] = []
    for one in periods:
        if joined and joined[-1].state is one.state:
            joined[-1] = replace(joined[-1], end=one.end)
        else:
            joined.append(one)
    return Availability(tuple(joined))


def _contains(periods: Sequence[Interval], at: float) -> bool:
    index = bisect_right(periods, at, key=lambda one: one[0])
    return index > 0 and at < periods[index - 1][1]
