"""Decides from a member's metrics whether it has kept the hash of its last compaction.

Since etcd 3.5.5, a member hashes its data while it compacts, and keeps the last ten results in
memory. HashKV at the revision of such a compaction returns the stored hash in milliseconds. If the
member has none for its last compaction, the same call reads the whole database, and the member
commits nothing meanwhile (HashByRev in mvcc/hash.go). A member has no stored hash

- while the compaction runs;
- after a restart, even if it has then resumed an interrupted compaction;
- if it got the compacted data in a snapshot from the leader;
- if the compaction was requested before the previous one had finished (Compact in mvcc/kvstore.go).

No call or metric lists the stored hashes, so the counters of compactions have to rule all that out.
"""

from collections.abc import Sequence
from enum import Enum
from operator import indexOf
from typing import Final, NamedTuple

from msgspec import Struct

from etcdscope.model.knowledge.behaviours import STORES_HASHES, STORES_ONLY_RIGHT_HASHES
from etcdscope.model.signal import (
    COMPACT_REVISION,
    COMPACTIONS_BEGUN,
    COMPACTIONS_FINISHED,
    COMPACTIONS_REQUESTED,
    DISCONNECT,
    PROCESS_START,
    SNAPSHOTS_RECEIVED,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window


class HashState(Enum):
    """What is known about the hash of a member's last compaction."""

    COMPACTING = "compacting"
    # A scrape is not atomic: it may have the revision of a new compaction, and the old counters.
    SEEN_ONCE = "seen once"
    STORED = "stored"
    UNKNOWN = "unknown"


class LastCompaction(Struct, frozen=True):
    """``has_earlier_hash``: the member has probably kept the hash of the compaction before."""

    revision: int
    state: HashState
    has_earlier_hash: bool = False


class _Counters(NamedTuple):
    """The counters of one scrape. Each is 0 when the process starts."""

    requested: float = 0.0
    begun: float = 0.0
    finished: float = 0.0
    snapshots: float = 0.0


_SIGNALS: Final = (
    COMPACTIONS_REQUESTED,
    COMPACTIONS_BEGUN,
    COMPACTIONS_FINISHED,
    SNAPSHOTS_RECEIVED,
)


def last_compactions(window: Window) -> dict[str, LastCompaction]:
    """Return the last compaction of each voter that can be asked for stored hashes, by its id."""
    voters = window.voters if len(window.voters) > 1 else ()  # a learner does not serve HashKV
    return {m.id: found for m in voters if (found := _last_compaction(window, m.id))}


def stored_hashes_pending(window: Window) -> bool:
    """Return whether a member has a stored hash, and has not been asked for any so far."""
    return any(
        compaction.has_earlier_hash or compaction.state in (HashState.SEEN_ONCE, HashState.STORED)
        for member, compaction in last_compactions(window).items()
        if SourceName.HASHES not in window.targets_of(member)
    )


def _last_compaction(window: Window, member: str) -> LastCompaction | None:
    revision = window.number(member, COMPACT_REVISION) or 0.0
    starts = window.columns(member, PROCESS_START)
    if revision <= 0 or not starts or not window.fresh(member, SNAPSHOTS_RECEIVED):
        return None
    status = window.targets_of(member).get(SourceName.STATUS)
    if not holds(window, member, STORES_HASHES) or status is None or status.failure:
        return None
    scrapes = starts.times[indexOf(starts.values, starts.newest.value) :]  # those of this process
    now = _counters_at(window, member, scrapes[-1])
    # After a failed poll or a closed connection, the process may not be the one that was scraped.
    is_same_process = max(status.since, window.columns(member, DISCONNECT).newest.at) < scrapes[-1]
    if now.begun > now.finished:
        state = HashState.COMPACTING
    elif not _ran_alone(_before_last_request(window, member, scrapes[0], now), now):
        state = HashState.UNKNOWN
    elif is_same_process and _is_unchanged(window, member, scrapes, revision, now):
        state = HashState.STORED
    else:
        state = HashState.SEEN_ONCE
    has_earlier_hash = now.begun > 1 and holds(window, member, STORES_ONLY_RIGHT_HASHES)
    return LastCompaction(int(revision), state, has_earlier_hash)


def _ran_alone(before: _Counters, now: _Counters) -> bool:
    """Return whether an idle member got one request to compact, and has completed just that."""
    finished = before.finished + 1
    return before.begun == before.finished and now == _Counters(
        before.requested + 1, finished, finished, before.snapshots
    )


def _before_last_request(window: Window, member: str, since: float, now: _Counters) -> _Counters:
    """Return the counters of the last scrape before the request, or else those of a new process."""
    requests = window.columns(member, COMPACTIONS_REQUESTED)
    if not now.requested:
        return _Counters()
    seen_at = requests.times[requests.values.index(now.requested, requests.first_from(since))]
    scrapes = window.columns(member, PROCESS_START)
    earlier = scrapes.times[scrapes.first_from(since) : scrapes.first_from(seen_at)]
    return _counters_at(window, member, earlier[-1]) if earlier else _Counters()


def _is_unchanged(
    window: Window, member: str, scrapes: Sequence[float], revision: float, now: _Counters
) -> bool:
    """Return whether the scrape before the last one had the same revision and counters."""
    return (
        len(scrapes) > 1
        and _value_at(window, member, COMPACT_REVISION, scrapes[-2]) == revision
        and _counters_at(window, member, scrapes[-2]) == now
    )


def _counters_at(window: Window, member: str, at: float) -> _Counters:
    return _Counters(*(_value_at(window, member, signal, at) for signal in _SIGNALS))


def _value_at(window: Window, member: str, signal: Signal, at: float) -> float:
    """Return the value in the scrape of that time. A counter is absent until it first grows."""
    series = window.columns(member, signal)
    index = series.first_from(at)
    value = series.values[index] if index < len(series) and series.times[index] == at else 0.0
    return value if isinstance(value, (int, float)) else 0.0
