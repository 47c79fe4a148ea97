"""Evaluates the complete or partial output of ``curl ENDPOINT/metrics``.

Counters and histograms accumulate from etcd's start, so they show long-term behavior rather than
the current state.

The known problems in ``core/reference/situations/`` refer to these checks by name. A check returns
None if it does not match. Otherwise it returns the values for the placeholders in the description
of the problem, which may be an empty mapping.
"""

import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from math import inf
from typing import Final, NamedTuple

from etcdscope.agent.sources.samples import (
    MalformedError,
    match_sample,
    parse_bucket_bound,
    parse_labels,
    parse_value,
)
from etcdscope.model.knowledge import thresholds
from etcdscope.model.reading import Histogram, quantile
from etcdscope.model.text.formatting import count, duration, share
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import PastedText

_NUMBER: Final = r"(\d{1,19}(?:\.\d{1,20})?(?:e\+?\d{1,2})?)"
# An unscaled PromQL query for a p99, and a row of its result.
_QUERY: Final = regex(
    r"^histogram_quantile\(0\.99,(?>[^\n]{0,80}?etcd_(\w{1,60})_bucket)(?:\{[^}\n]*+\})?[^*/\n]*+$",
    re.MULTILINE,
)
_RESULT: Final = regex(rf"^\{{[^}}\n]*+\}}\s++(?:=> |\| )?{_NUMBER}(?!\S)", re.MULTILINE)
# The p99 threshold of each disk histogram. The first name is from etcd 2.
_MAX_P99_SECONDS: Final[Mapping[str, float]] = {
    "wal_fsync_durations_seconds": thresholds.FSYNC_SLOW_LIFETIME_SECONDS,
    "disk_wal_fsync_duration_seconds": thresholds.FSYNC_SLOW_LIFETIME_SECONDS,
    "disk_backend_commit_duration_seconds": thresholds.COMMIT_SLOW_LIFETIME_SECONDS,
}
_ROUND_TRIP: Final = "network_peer_round_trip_time_seconds"
_MAX_PEER_RTT_SECONDS: Final = 0.1
_MIN_OBSERVATIONS: Final = 200
# The first bucket above two default heartbeats, from which a leader logs that it is late.
_FSYNC_STALL_SECONDS: Final = 0.256
_COMMIT_STALL_SECONDS: Final = 1.024  # a commit blocks requests, but not heartbeats
# These thresholds are our own. Good disks also stall a few times in a long run.
_MIN_STALLS, _MIN_STALL_RATIO = 10, 1e-4
_GOOD_FSYNC_SECONDS: Final = thresholds.FSYNC_GOOD_SECONDS
_FIO: Final = regex(r"sync percentiles \((\wsec)\):[\s\S]{0,600}?99\.00th=\[ *(\d{1,12})\]")
_FIO_UNIT_SECONDS: Final = {"msec": 1e-3, "usec": 1e-6, "nsec": 1e-9}
_MIN_DB_BYTES: Final = 100e6
_SIZE: Final = "mvcc_db_total_size_in_bytes"

_Labels = frozenset[tuple[str, str]]


class _PastedSample(NamedTuple):
    """A metric sample. ``name`` has no prefix, and ``bound`` is a bucket's `le` label."""

    name: str
    labels: _Labels
    bound: float | None
    value: float


def slow_disk(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the fsync or commit p99 exceeds its threshold, or the mean exceeds half of it."""
    slow = [p99 for name, p99 in _p99_seconds(paste) if p99 > _MAX_P99_SECONDS.get(name, p99)]
    if slow:
        return {"slowest": duration(max(slow))}
    slow = [
        total / number
        for name, threshold in _MAX_P99_SECONDS.items()
        for total, number in _pairs(paste, f"{name}_sum", f"{name}_count")
        if number >= _MIN_OBSERVATIONS and total / number > threshold / 2
    ]
    return {"mean": duration(max(slow))} if slow else None


def disk_stalls(paste: PastedText) -> Mapping[str, str] | None:
    """Match if fsyncs or commits stall repeatedly, even if their p99 is low."""
    found = []
    for name, buckets in _histograms(paste):
        total, stall = (
            buckets[-1][1],
            _FSYNC_STALL_SECONDS if "wal_fsync" in name else _COMMIT_STALL_SECONDS,
        )
        stalls = total - next((counted for bound, counted in buckets if bound >= stall), total)
        if name in _MAX_P99_SECONDS and stalls >= max(_MIN_STALLS, _MIN_STALL_RATIO * total):
            found.append((stalls, stall))
    return {"stalls": count(max(found)[0]), "stall": duration(max(found)[1])} if found else None


def healthy_histograms(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the disk or peer RTT histograms are complete and within their thresholds."""
    times = [p99 for name, p99 in _p99_seconds(paste) if name in (*_MAX_P99_SECONDS, _ROUND_TRIP)]
    # A truncated histogram may lack its slowest buckets.
    totals = dict(sorted((sample.name, sample.value) for sample in _samples(paste.head)))
    complete = all(
        bound == inf or (bound > 1 and counted >= totals.get(f"{name}_count", 0))
        for name, (*_, (bound, counted)) in _histograms(paste)
    )
    healthy = times and complete and not (slow_disk(paste) or high_peer_rtt(paste))
    return {"slowest": duration(max(times))} if healthy else None


def fio_slow(paste: PastedText) -> Mapping[str, str] | None:
    """Match if fio measured a disk that is too slow for etcd."""
    p99 = _fio_p99_seconds(paste)
    return {"slowest": duration(p99)} if p99 is not None and p99 > _GOOD_FSYNC_SECONDS else None


def fio_fast(paste: PastedText) -> Mapping[str, str] | None:
    """Match if fio measured a disk that is fast enough."""
    p99 = _fio_p99_seconds(paste)
    return {"slowest": duration(p99)} if p99 is not None and p99 <= _GOOD_FSYNC_SECONDS else None


def high_peer_rtt(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the p99 of the peer round-trip time exceeds 100 ms."""
    slow = [
        p99
        for name, p99 in _p99_seconds(paste)
        if name == _ROUND_TRIP and p99 > _MAX_PEER_RTT_SECONDS
    ]
    return {"slowest": duration(max(slow))} if slow else None


def nearly_full(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the database is close to its quota."""
    size, quota = _size_and_quota(paste)
    near = size > thresholds.QUOTA_NEAR_SHARE * quota
    return {"share": share(size, quota)} if near else None


def free_pages(paste: PastedText) -> Mapping[str, str] | None:
    """Match if most of a large database file is free."""
    sizes = _pairs(paste, "mvcc_db_total_size_in_use_in_bytes", _SIZE)
    free, size = _fullest((size - used, size) for used, size in sizes if size > _MIN_DB_BYTES)
    fragmented = size - free < thresholds.FRAGMENTED_IN_USE_SHARE * size
    return {"share": share(free, size)} if fragmented else None


def few_descriptors(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the process is close to its file descriptor limit."""
    opened, limit = _fullest(_pairs(paste, "open_fds", "max_fds"))
    near = opened > thresholds.DESCRIPTORS_NEAR_SHARE * limit
    return {"open": count(opened), "most": count(limit)} if near else None


def apply_lags(paste: PastedText) -> Mapping[str, str] | None:
    """Match if so many committed entries are not applied yet that etcd refuses writes."""
    totals = _pairs(paste, "server_proposals_committed_total", "server_proposals_applied_total")
    lag = max((committed - applied for committed, applied in totals), default=0.0)
    return {"lag": count(lag)} if lag > thresholds.APPLY_REFUSAL_ENTRIES else None


def summarize(paste: PastedText) -> Mapping[str, str] | None:
    """Always match, and return the fsync p99 and the quota usage where they are known."""
    fsyncs = [p99 for name, p99 in _p99_seconds(paste) if "wal_fsync" in name]
    size, quota = _size_and_quota(paste)
    known = {"slowest": duration(max(fsyncs))} if fsyncs else {}
    return {**known, "share": share(size, quota)} if quota and size else known


def _fio_p99_seconds(paste: PastedText) -> float | None:
    """Return the highest 99th percentile of fio's fdatasyncs in seconds."""
    found = _FIO.findall(paste.head.decode(errors="replace"))
    return max((int(p99) * _FIO_UNIT_SECONDS[unit] for unit, p99 in found), default=None)


def _p99_seconds(paste: PastedText) -> Iterator[tuple[str, float]]:
    """Yield the 99th percentile of each histogram that has enough observations, or of a query."""
    text = paste.head.decode(errors="replace")
    if (query := _QUERY.search(text)) and text.count("etcd_") == 1:
        yield from ((query[1], float(value)) for value in _RESULT.findall(text, query.end()))
    for name, buckets in _histograms(paste):
        bounds, counts = zip(*buckets, strict=True)
        # The p99 may lie in a lower bucket that was not pasted.
        truncated = bounds[0] > _GOOD_FSYNC_SECONDS and counts[0] >= 0.99 * counts[-1]
        if counts[-1] >= _MIN_OBSERVATIONS and not truncated:
            yield name, quantile(Histogram(bounds, counts, counts[-1]), 0.99)


def _histograms(paste: PastedText) -> Iterator[tuple[str, list[tuple[float, float]]]]:
    """Yield the buckets of each histogram. A repeated bound starts the next member's histogram."""
    histograms = defaultdict[tuple[str, _Labels], dict[float, float]](dict)
    for name, labels, bound, value in _samples(paste.head):
        if bound is not None:
            key = name.removesuffix("_bucket"), labels
            if bound in histograms[key]:
                yield key[0], sorted(histograms.pop(key).items())
            histograms[key][bound] = value
    for (name, _), buckets in histograms.items():
        yield name, sorted(buckets.items())


def _size_and_quota(paste: PastedText) -> tuple[float, float]:
    """Return the size and the quota of the fullest database, 0 if the text has none."""
    return _fullest(_pairs(paste, _SIZE, "server_quota_backend_bytes"))


def _fullest(pairs: Iterable[tuple[float, float]]) -> tuple[float, float]:
    """Return the (used, capacity) pair with the highest ratio."""
    return max(
        (pair for pair in pairs if pair[1]), key=lambda pair: pair[0] / pair[1], default=(0, 0)
    )


def _pairs(paste: PastedText, first: str, second: str) -> list[tuple[float, float]]:
    """Return two metrics of each member, matched by their labels and then by their order."""
    samples = _samples(paste.head)
    others = defaultdict[_Labels, deque[float]](deque)
    for sample in samples:
        if sample.name == second:
            others[sample.labels].append(sample.value)
    firsts = [sample for sample in samples if sample.name == first]
    values = {value for same in others.values() for value in same}
    if len(values) == 1:  # such as one quota for all members
        return [(sample.value, min(values)) for sample in firsts]
    return [
        (sample.value, others[sample.labels].popleft())
        for sample in firsts
        if others[sample.labels]
    ]


@lru_cache(maxsize=1)  # every check parses the same text
def _samples(text: bytes) -> list[_PastedSample]:
    """Return the samples of etcd and its process. All other lines are skipped."""
    found = []
    for index, line in enumerate(text.splitlines()):
        with suppress(MalformedError):
            if line.lstrip().startswith((b"etcd_", b"process_")) and (
                head := match_sample(line, index)
            ):
                name = head[1].decode().partition("_")[2]
                labels, value = (
                    parse_labels(head[2] or b"", index),
                    parse_value(line, head.end(), index),
                )
                bound = parse_bucket_bound(labels, index) if name.endswith("_bucket") else None
                labels.pop("le", None)
                if 0 <= value < inf and (bound is None or bound >= 0):
                    found.append(_PastedSample(name, frozenset(labels.items()), bound, value))
    return found
