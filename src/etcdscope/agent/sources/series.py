"""Maps metric series to signals, and aggregates groups of series into observations.

The same rules apply to the lines of a scrape and to series queried from Prometheus.
"""

from array import array
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache, reduce
from itertools import chain, islice
from math import inf
from operator import add
from typing import NamedTuple, TypeVar

from etcdscope.model.reading import Histogram, Observation
from etcdscope.model.signal import Kind, Signal

# Long enough for any disk path or resource name.
MAX_KEY_LENGTH = 512

Labels = dict[str, str]
Number = TypeVar("Number", int, float)


class SignalPart(NamedTuple):
    """The signal that a metric contributes to. ``rank`` is 0 for the signal's preferred metric."""

    signal: Signal
    rank: int
    bucket: bool = False


class SeriesGroup(NamedTuple):
    """The indexes of the lines or series that make up one observation.

    ``sums``: the indexes to add up for the value, or for a histogram's sum.
    ``buckets``: the indexes of all buckets, concatenated in the order of ``bounds``.
    ``widths``: the number of indexes in each bucket.
    """

    signal: Signal
    key: str
    sums: "array[int]"
    bounds: tuple[float, ...] = ()
    buckets: "array[int]" = array("I")
    widths: tuple[int, ...] = ()

    def lines(self) -> Iterator[int]:
        return chain(self.sums, self.buckets)

    def observe(self, values: Sequence[float]) -> Observation:
        # As `sums` adds them. From Python 3.12 on, sum() would round differently.
        total = reduce(add, map(values.__getitem__, self.sums), 0.0)
        if not self.bounds:
            return Observation(self.signal, total, self.key)
        bucket_values = map(values.__getitem__, self.buckets)
        one_series_per_bucket = len(self.buckets) == len(self.bounds)
        sums = (
            [*bucket_values]
            if one_series_per_bucket
            else [sum(islice(bucket_values, width)) for width in self.widths]
        )
        # The upper buckets have equal counts, which can share one object.
        shared = {count: count for count in sums}
        counts = tuple(map(shared.__getitem__, sums))
        return Observation(self.signal, Histogram(self.bounds, counts, total), self.key)


@lru_cache(1000, typed=True)
def _intern(*numbers: Number) -> tuple[Number, ...]:
    """Intern a tuple, so that the histograms of all members share one object."""
    return numbers


class SeriesNames:
    """Maps each wanted metric name to the signals that it contributes to."""

    def __init__(self, signals: Mapping[str, Signal], extra_signals: Iterable[Signal] = ()) -> None:
        self.parts: dict[bytes, tuple[SignalPart, ...]] = {}
        for name, signal in signals.items():
            self._register(name, signal)
        for signal in extra_signals:
            for name in signals.keys() & {*signal.names}:
                self._register(name, signal)

    def _register(self, name: str, signal: Signal) -> None:
        rank, text = signal.names.index(name), name.encode()
        if signal.kind is Kind.HISTOGRAM:
            self._add(text + b"_bucket", SignalPart(signal, rank, bucket=True))
            self._add(text + b"_sum", SignalPart(signal, rank))
        else:
            self._add(text, SignalPart(signal, rank))

    def _add(self, text: bytes, part: SignalPart) -> None:
        if part not in (known := self.parts.get(text, ())):
            self.parts[text] = (*known, part)


# Series indexes by (signal, rank, key) and then by bucket bound, which is None outside buckets.
GroupIndexes = dict[tuple[Signal, int, str], dict[float | None, list[int]]]


def add_to_group(
    groups: GroupIndexes, part: SignalPart, key: str, bound: float | None, index: int
) -> None:
    """Add the index of a line or series to its group. ``bound`` is set for a histogram bucket."""
    groups.setdefault((part.signal, part.rank, key), {}).setdefault(bound, []).append(index)


def complete_groups(groups: GroupIndexes) -> Iterator[SeriesGroup]:
    """Yield the complete groups, using only the most preferred metric present for each signal."""
    best_rank: dict[Signal, int] = {}
    for signal, rank, _ in groups:
        best_rank[signal] = min(rank, best_rank.get(signal, rank))
    for (signal, rank, key), rows in groups.items():
        if rank != best_rank[signal] or None not in rows:
            continue
        sums = array("I", rows[None])
        if signal.kind is not Kind.HISTOGRAM:
            yield SeriesGroup(signal, key, sums)
        elif inf in rows:
            bounds = _intern(*sorted(bound for bound in rows if bound is not None))
            buckets = array("I", chain.from_iterable(rows[bound] for bound in bounds))
            widths = _intern(*(len(rows[bound]) for bound in bounds))
            yield SeriesGroup(signal, key, sums, bounds, buckets, widths)


def observation_key(signal: Signal, labels: Labels) -> str:
    if not signal.by:
        return ""
    if signal.by_alias and signal.by not in labels:
        return labels.get(signal.by_alias, "")[:MAX_KEY_LENGTH]
    return "/".join([labels.get(name, "") for name in signal.by.split(" ")])[:MAX_KEY_LENGTH]


def matches_labels(signal: Signal, labels: Labels) -> bool:
    """Return whether the labels match the signal's selectors."""
    if signal.keys and observation_key(signal, labels) not in signal.keys:
        return False
    pairs = labels.items()
    return all(map(pairs.__contains__, signal.where)) and pairs.isdisjoint(signal.unless)
