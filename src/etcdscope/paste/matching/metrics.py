"""Judges the metrics of one member, as ``curl ENDPOINT/metrics`` prints them, whole or in part.

They count since etcd started, so they show what is usual, not what happens now.
"""

import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from math import inf
from typing import Final, NamedTuple

from etcdscope.model import thresholds
from etcdscope.model.formatting import count, duration, share
from etcdscope.model.reading import Histogram, quantile
from etcdscope.model.regex import regex
from etcdscope.paste.reading.evidence import PastedText
from etcdscope.sources.samples import MalformedError, bound_of, labels_of, sample_of, value_of

_NUMBER: Final = r"(\d{1,19}(?:\.\d{1,20})?(?:e\+?\d{1,2})?)"
# A query for a 99th percentile that nothing scales, and a row of its result.
_QUERY: Final = regex(
    r"^histogram_quantile\(0\.99,(?>[^\n]{0,80}?etcd_(\w{1,60})_bucket)(?:\{[^}\n]*+\})?[^*/\n]*+$",
    re.MULTILINE,
)
_RESULT: Final = regex(rf"^\{{[^}}\n]*+\}}\s++(?:=> |\| )?{_NUMBER}(?!\S)", re.MULTILINE)
# etcd 2 wrote the first of these. In seconds: so long may the slowest hundredth take.
_LONGEST: Final[Mapping[str, float]] = {
    "wal_fsync_durations_seconds": thresholds.FSYNC_SLOW_LIFETIME_SECONDS,
    "disk_wal_fsync_duration_seconds": thresholds.FSYNC_SLOW_LIFETIME_SECONDS,
    "disk_backend_commit_duration_seconds": thresholds.COMMIT_SLOW_LIFETIME_SECONDS,
}
_ROUND_TRIP: Final = "network_peer_round_trip_time_seconds"
_FAR: Final = 0.1
_LEAST: Final = 200  # observations
# The first bucket above two default heartbeats, from which a leader logs that it is late.
_STALL: Final = 0.256
_COMMIT_STALL: Final = 1.024  # requests wait for a commit, and the heartbeats do not
# Our own choice: a few stalls in a long run happen on good disks too.
_LEAST_STALLS, _STALL_SHARE = 10, 1e-4
_WANTED: Final = thresholds.FSYNC_GOOD_SECONDS
_FIO: Final = regex(r"sync percentiles \((\wsec)\):[\s\S]{0,600}?99\.00th=\[ *(\d{1,12})\]")
_FIO_UNITS: Final = {"msec": 1e-3, "usec": 1e-6, "nsec": 1e-9}
_LEAST_SIZE: Final = 100e6
_SIZE: Final = "mvcc_db_total_size_in_bytes"

_Labels = frozenset[tuple[str, str]]


class _PastedSample(NamedTuple):
    """``name`` lacks its prefix. ``bound`` is the label `le` of a bucket."""

    name: str
    labels: _Labels
    bound: float | None
    value: float


def slow_disk(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if more than one fsync or commit in a hundred takes too long, or the average nearly."""
    slow = [took for name, took in _slowest(evidence) if took > _LONGEST.get(name, took)]
    if slow:
        return {"slowest": duration(max(slow))}
    slow = [
        total / number
        for name, longest in _LONGEST.items()
        for total, number in _pairs(evidence, f"{name}_sum", f"{name}_count")
        if number >= _LEAST and total / number > longest / 2
    ]
    return {"mean": duration(max(slow))} if slow else None


def disk_stalls(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if fsyncs or commits stall again and again, however fast the 99th percentile is."""
    found = []
    for name, buckets in _histograms(evidence):
        total, stall = buckets[-1][1], _STALL if "wal_fsync" in name else _COMMIT_STALL
        stalls = total - next((counted for bound, counted in buckets if bound >= stall), total)
        if name in _LONGEST and stalls >= max(_LEAST_STALLS, _STALL_SHARE * total):
            found.append((stalls, stall))
    return {"stalls": count(max(found)[0]), "stall": duration(max(found)[1])} if found else None


def usual_histograms(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the text has whole histograms of the disk or the links, and none is too slow."""
    times = [took for name, took in _slowest(evidence) if name in (*_LONGEST, _ROUND_TRIP)]
    # A histogram that is cut off may hide the slowest.
    totals = dict(sorted((one.name, one.value) for one in _samples(evidence.head)))
    whole = all(
        bound == inf or (bound > 1 and counted >= totals.get(f"{name}_count", 0))
        for name, (*_, (bound, counted)) in _histograms(evidence)
    )
    well = times and whole and not (slow_disk(evidence) or far_peer(evidence))
    return {"slowest": duration(max(times))} if well else None


def fio_slow(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if fio measured a disk that is too slow for etcd."""
    took = _fio(evidence)
    return {"slowest": duration(took)} if took is not None and took > _WANTED else None


def fio_fast(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if fio measured a disk that is fast enough."""
    took = _fio(evidence)
    return {"slowest": duration(took)} if took is not None and took <= _WANTED else None


def far_peer(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the way to another member takes too long."""
    far = [took for name, took in _slowest(evidence) if name == _ROUND_TRIP and took > _FAR]
    return {"slowest": duration(max(far))} if far else None


def nearly_full(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the database is close to its quota."""
    size, quota = _database(evidence)
    near = size > thresholds.QUOTA_NEAR_SHARE * quota
    return {"share": share(size, quota)} if near else None


def free_pages(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if most of a large database file is free."""
    sizes = _pairs(evidence, "mvcc_db_total_size_in_use_in_bytes", _SIZE)
    free, size = _fullest((size - used, size) for used, size in sizes if size > _LEAST_SIZE)
    fragmented = size - free < thresholds.FRAGMENTED_IN_USE_SHARE * size
    return {"share": share(free, size)} if fragmented else None


def few_descriptors(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the process may soon open no more files and connections."""
    opened, most = _fullest(_pairs(evidence, "open_fds", "max_fds"))
    near = opened > thresholds.DESCRIPTORS_NEAR_SHARE * most
    return {"open": count(opened), "most": count(most)} if near else None


def apply_lags(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if so many committed entries are not applied yet that etcd refuses writes."""
    totals = _pairs(evidence, "server_proposals_committed_total", "server_proposals_applied_total")
    lag = max((committed - applied for committed, applied in totals), default=0.0)
    return {"lag": count(lag)} if lag > thresholds.APPLY_REFUSAL_ENTRIES else None


def usual_times(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree always, and say how fast the disk is and how full the database."""
    fsyncs = [took for name, took in _slowest(evidence) if "wal_fsync" in name]
    size, quota = _database(evidence)
    known = {"slowest": duration(max(fsyncs))} if fsyncs else {}
    return {**known, "share": share(size, quota)} if quota and size else known


def _fio(evidence: PastedText) -> float | None:
    """Return the highest 99th percentile of fio's fdatasyncs in seconds."""
    found = _FIO.findall(evidence.head.decode(errors="replace"))
    return max((int(took) * _FIO_UNITS[unit] for unit, took in found), default=None)


def _slowest(evidence: PastedText) -> Iterator[tuple[str, float]]:
    """Yield the 99th percentile of each histogram that has enough observations, or of a query."""
    text = evidence.head.decode(errors="replace")
    if (query := _QUERY.search(text)) and text.count("etcd_") == 1:
        yield from ((query[1], float(one)) for one in _RESULT.findall(text, query.end()))
    for name, buckets in _histograms(evidence):
        bounds, counts = zip(*buckets, strict=True)
        cut = bounds[0] > _WANTED and counts[0] >= 0.99 * counts[-1]  # it lies in a missing bucket
        if counts[-1] >= _LEAST and not cut:
            yield name, quantile(Histogram(bounds, counts, counts[-1]), 0.99)


def _histograms(evidence: PastedText) -> Iterator[tuple[str, list[tuple[float, float]]]]:
    """Yield the buckets of each histogram. A bound that repeats begins another member's."""
    histograms = defaultdict[tuple[str, _Labels], dict[float, float]](dict)
    for name, labels, bound, value in _samples(evidence.head):
        if bound is not None:
            key = name.removesuffix("_bucket"), labels
            if bound in histograms[key]:
                yield key[0], sorted(histograms.pop(key).items())
            histograms[key][bound] = value
    for (name, _), buckets in histograms.items():
        yield name, sorted(buckets.items())


def _database(evidence: PastedText) -> tuple[float, float]:
    """Return the size and the quota of the fullest database, 0 if the text has none."""
    return _fullest(_pairs(evidence, _SIZE, "server_quota_backend_bytes"))


def _fullest(pairs: Iterable[tuple[float, float]]) -> tuple[float, float]:
    """Return the part and the whole with the highest ratio."""
    return max((one for one in pairs if one[1]), key=lambda one: one[0] / one[1], default=(0, 0))


def _pairs(evidence: PastedText, first: str, second: str) -> list[tuple[float, float]]:
    """Return two metrics of each member, matched by their labels and then by their order."""
    samples = _samples(evidence.head)
    others = defaultdict[_Labels, deque[float]](deque)
    for one in samples:
        if one.name == second:
            others[one.labels].append(one.value)
    own = [one for one in samples if one.name == first]
    values = {value for same in others.values() for value in same}
    if len(values) == 1:  # such as one quota for all members
        return [(one.value, min(values)) for one in own]
    return [(one.value, others[one.labels].popleft()) for one in own if others[one.labels]]


@lru_cache(maxsize=1)  # every check asks for the same text
def _samples(text: bytes) -> list[_PastedSample]:
    """Return the samples of etcd and its process. All other lines are skipped."""
    found = []
    for at, line in enumerate(text.splitlines()):
        with suppress(MalformedError):
            if line.lstrip().startswith((b"etcd_", b"process_")) and (head := sample_of(line, at)):
                name = head[1].decode().partition("_")[2]
                labels, value = labels_of(head[2] or b"", at), value_of(line, head.end(), at)
                bound = bound_of(labels, at) if name.endswith("_bucket") else None
                labels.pop("le", None)
                if 0 <= value < inf and (bound is None or bound >= 0):
                    found.append(_PastedSample(name, frozenset(labels.items()), bound, value))
    return found
