"""The stored samples around a period, and the arithmetic on them."""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Final, Literal, NamedTuple

import numpy as np
from msgspec import Struct
from numpy.typing import NDArray

from etcdscope.model.disruption import Interval, united
from etcdscope.model.signal import Signal
from etcdscope.model.timeseries.hourly import HOUR_SECONDS

Floats = NDArray[np.float64]
Aggregation = Literal["last", "min", "max", "mean"]

# Prometheus advises scrape intervals of at most two minutes. Samples that are further apart have a
# gap between them.
LONGEST_SCRAPE_SECONDS: Final = 130.0


class LineKey(NamedTuple):
    member: str
    signal: str
    key: str
    how: Aggregation


class SampleKind(Enum):
    """What a measured value is, where values of several kinds are told together."""

    ERRORS = auto()
    READ = auto()
    FSYNC = auto()
    SLOW_DISK = auto()
    UNSERVED = auto()
    RESTART = auto()
    SLOW_APISERVER = auto()


class Measured(Struct, frozen=True):
    """A value that arose at some time between two samples.

    ``who``: the name of a member or an API server. ``what``: a gRPC code, or a kind of request.
    """

    began: float
    until: float
    value: float
    who: str = ""
    what: str = ""
    kind: SampleKind | None = None

    def overlaps(self, period: Interval) -> bool:
        return self.began < period[1] and self.until > period[0]

    def overlaps_any(self, periods: Sequence[Interval]) -> bool:
        """``periods``: in order, and apart from each other."""
        index = bisect_right(periods, self.began, key=lambda period: period[1])
        return index < len(periods) and self.overlaps(periods[index])

    def is_inside(self, period: Interval) -> bool:
        return period[0] <= self.began and self.until <= period[1]


class SampleLines(Struct, frozen=True):
    """Series with the same steps. ``at``: the end of each step. A step without a sample is NaN.

    ``names``: of members and API servers. ``leaders``: when each member was the leader.
    """

    at: Floats
    step: float
    values: Mapping[LineKey, Floats]
    names: Mapping[str, str] = {}
    leaders: tuple[Measured, ...] = ()

    @property
    def is_hourly(self) -> bool:
        return self.step >= HOUR_SECONDS

    def name(self, member: str) -> str:
        return self.names.get(member) or member

    def of(self, signal: Signal, how: Aggregation) -> Iterator[tuple[LineKey, Floats]]:
        for key, line in self.values.items():
            if (key.signal, key.how) == (signal.name, how):
                yield key, line

    def by_member(self, how: Aggregation, *signals: Signal) -> dict[str, Floats]:
        """Return the highest value of each member in each step, among these signals."""
        found: dict[str, Floats] = {}
        for signal in signals:
            for key, line in self.of(signal, how):
                found[key.member] = np.fmax(found.get(key.member, line), line)
        return found

    def during(self, period: Interval) -> NDArray[np.bool_]:
        """Return which steps overlap a period."""
        return (self.at > period[0]) & (self.at - self.step < period[1])

    def between_samples(self, sampled: Floats) -> Floats:
        """Return for each step the earliest time of the sample before it.

        The summary of an hour includes what happened since its start, and hardly more.
        """
        starts = self.at - self.step
        if self.is_hourly:
            return starts
        latest = np.maximum.accumulate(np.where(np.isnan(sampled), starts[0], starts))
        return np.concatenate((starts[:1], latest[:-1]))

    def where(
        self, chosen: NDArray[np.bool_], line: Floats, began: Floats, who: str, what: str = ""
    ) -> Iterator[Measured]:
        """Yield the chosen steps of a line."""
        for index in np.flatnonzero(chosen):
            yield Measured(
                float(began[index]), float(self.at[index]), float(line[index]), who, what
            )

    def usual_interval(self, line: Floats) -> float:
        """Return the seconds between two samples. Polls are more frequent during a fault."""
        times = self.at[~np.isnan(line)]
        usual = float(np.quantile(np.diff(times), 0.75, method="lower")) if len(times) > 1 else 0.0
        return min(max(usual, self.step), max(LONGEST_SCRAPE_SECONDS, self.step))

    def coverage(self, line: Floats, interval: float | None = None) -> list[Interval]:
        """Return the times in which no sample is missing. ``interval``: if not the usual one."""
        interval = interval or self.usual_interval(line)
        # A scrape may fall into the step after its usual one.
        longest_gap = interval if interval > self.step else 0.0
        ends = self.at[~np.isnan(line)].tolist()
        return united(((end - self.step, end) for end in ends), longest_gap)


def increases(last: Floats, highest: Floats | None = None) -> Floats:
    """Return by how much a counter grew in each step, at least.

    ``highest``: where a step has several samples, it shows a reset within the step.
    """
    grown = np.full(len(last), np.nan)
    seen = np.flatnonzero(~np.isnan(last))
    before, after = last[seen[:-1]], last[seen[1:]]
    peak = after if highest is None else np.fmax(highest[seen[1:]], after)
    was_reset = (after < before) | (after < peak)
    grown[seen[1:]] = np.maximum(peak - before, 0.0) + np.where(was_reset, after, 0.0)
    return grown
