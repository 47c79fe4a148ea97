"""Records any number of latencies in constant memory."""

from collections import defaultdict
from collections.abc import Iterable
from math import ceil, exp, log
from typing import Final

from etcdscope.tools.bench.results import BenchInterval, LatencySummary

# Each bucket is 1 % wider than the one before.
_RESOLUTION: Final = 100
_SHORTEST: Final = 1e-6
INTERVALS: Final = 50


class LatencyHistogram:
    """A histogram with logarithmic buckets, which starts as the sum of ``parts``."""

    def __init__(self, parts: Iterable["LatencyHistogram"] = ()) -> None:
        self._buckets: defaultdict[int, int] = defaultdict(int)
        self._sum: float = 0.0
        self._max: float = 0.0
        for part in parts:
            self._sum += part._sum
            self._max = max(self._max, part._max)
            for bucket, count in part._buckets.items():
                self._buckets[bucket] += count

    def add(self, seconds: float, count: int = 1) -> None:
        self._buckets[ceil(_RESOLUTION * log(max(seconds, _SHORTEST)))] += count
        self._sum += seconds * count
        self._max = max(self._max, seconds)

    def summary(self) -> LatencySummary:
        if not (count := sum(self._buckets.values())):
            return LatencySummary()
        p50, p90, p99 = (self._at_rank(share * count) for share in (0.5, 0.9, 0.99))
        return LatencySummary(count, self._sum / count, p50, p90, p99, self._max)

    def _at_rank(self, rank: float) -> float:
        for bucket in sorted(self._buckets):
            rank -= self._buckets[bucket]
            if rank <= 0:
                return min(exp(bucket / _RESOLUTION), self._max)
        return self._max


class LatencyTimeline:
    """Latencies by operation, and by the interval in which the request was due."""

    def __init__(self, duration: float) -> None:
        self._width = duration / INTERVALS
        self._parts: defaultdict[tuple[str, int], LatencyHistogram] = defaultdict(LatencyHistogram)

    def add(self, operation: str, at: float, seconds: float, count: int = 1) -> None:
        """Record a latency. ``at``: seconds since the start."""
        self._parts[operation, int(at / self._width)].add(seconds, count)

    def operations(self) -> dict[str, LatencySummary]:
        return {name: self.summary({name}) for name in sorted({name for name, _ in self._parts})}

    def summary(self, operations: Iterable[str]) -> LatencySummary:
        wanted = set(operations)
        return LatencyHistogram(
            h for (name, _), h in self._parts.items() if name in wanted
        ).summary()

    def intervals(self, operations: Iterable[str]) -> tuple[BenchInterval, ...]:
        wanted = set(operations)
        by_index: defaultdict[int, list[LatencyHistogram]] = defaultdict(list)
        for (name, index), histogram in self._parts.items():
            if name in wanted:
                by_index[index].append(histogram)
        return tuple(
            BenchInterval(index * self._width, LatencyHistogram(by_index[index]).summary())
            for index in range(max(by_index, default=-1) + 1)
        )
