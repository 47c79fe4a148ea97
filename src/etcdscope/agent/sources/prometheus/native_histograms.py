"""Converts native histograms back to the ``_bucket`` and ``_sum`` series that etcd exposed."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from math import inf
from typing import Final

from etcdscope.clients.prometheus.client import NativeHistogram, Series
from etcdscope.model.knowledge.behaviours import DISK_BUCKETS
from etcdscope.model.signal import BACKEND_COMMIT, WAL_FSYNC

# A mean needs only the +Inf bucket. These histograms need all buckets, for their quantiles.
WITH_QUANTILES: Final = (*WAL_FSYNC.metrics, *BACKEND_COMMIT.metrics)
# Their bucket bounds. Prometheus omits empty buckets from its response.
_BOUNDS_SECONDS: Final = tuple(0.001 * 2**exponent for exponent in range(DISK_BUCKETS.constant))

_Labels = frozenset[tuple[str, str]]


def as_classic(series: Sequence[Series]) -> Sequence[Series]:
    """Return only classic series. A scrape that is stored in both forms counts once."""
    if not any(item.histograms for item in series):
        return series
    merged: defaultdict[_Labels, dict[float, float]] = defaultdict(dict)
    for item in series:
        if item.values:
            merged[frozenset(item.metric.items())].update(item.values)
        for part in _classic_series(item) if item.histograms else ():
            labels = frozenset(part.metric.items())
            merged[labels] = dict(part.values) | merged[labels]
    return [Series(dict(labels), sorted(values.items())) for labels, values in merged.items()]


def _classic_series(native: Series) -> Iterator[Series]:
    name, samples = native.metric.get("__name__", ""), native.histograms
    sums = [(at, histogram.sum) for at, histogram in samples]
    yield Series(native.metric | {"__name__": f"{name}_sum"}, sums)
    for bound in (*_BOUNDS_SECONDS, inf) if name in WITH_QUANTILES else (inf,):
        counts = [(at, _count_up_to(histogram, bound)) for at, histogram in samples]
        yield Series(native.metric | {"__name__": f"{name}_bucket", "le": str(bound)}, counts)


def _count_up_to(histogram: NativeHistogram, bound: float) -> float:
    if bound == inf:
        return histogram.count
    return sum((bucket.count for bucket in histogram.buckets if bucket.upper <= bound), 0.0)
