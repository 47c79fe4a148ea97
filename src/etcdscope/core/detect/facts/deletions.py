"""Detects drops in the key count from metrics, which do not show which keys were deleted.

To identify the keys, ``agent/sources/deletions.py`` runs a key comparison: it reads the keys at the
revision before the drop, and compares them with the current ones. That is possible only until etcd
compacts the old revision.
"""

from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from etcdscope.model.finding import Limits
from etcdscope.model.knowledge.thresholds import QUOTA_NEAR_SHARE
from etcdscope.model.signal import (
    COMPACT_REVISION,
    CURRENT_REVISION,
    DB_BYTES,
    KEY_DELETION,
    KEYS,
    LEASES_REVOKED,
    PROCESS_START,
    QUOTA_BYTES,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import DELETIONS_ENDPOINT, HISTORY_COMPACTED, KeyDeletion

# One minute, plus the scrapes before and after it.
_LOOKBACK_SECONDS: Final = 70.0
# Detection needs three scrapes at any scrape interval: one before the drop, one that shows it, and
# one that confirms it.
_MIN_SCRAPES: Final = 3
# One process reports start times that differ by up to this.
_START_JITTER_SECONDS: Final = 1.0
_NEARLY_ALL_SHARE: Final = 0.9
# An operator who cleans up a large database compacts and then defragments it, so the report waits
# to see whether a defragmentation follows. The delay does not make recovery harder, because the
# compaction has already removed the deleted values.
_LARGE_BYTES: Final = 100 * 2**20
_DEFRAGMENT_WITHIN_SECONDS: Final = 45.0
# For this long after the quota was a problem, deleting what filled it is a part of the repair.
CLEANUP_SECONDS: Final = 1800.0
# The deleted keys must account for this share of the database. It is low because a deletion is
# examined once a quarter of the keys are gone, and small keys take thrice their size on disk.
_FREED_SHARE: Final = 0.05


class KeyScrape(NamedTuple):
    at: float
    keys: int
    revision: int
    leases_revoked: float | None  # counts expired leases too, on every member


class KeyDrop(NamedTuple):
    """The scrapes of one member, from the last one with the most keys until now."""

    member: str
    scrapes: tuple[KeyScrape, ...]

    @property
    def before(self) -> KeyScrape:
        return self.scrapes[0]

    @property
    def after(self) -> KeyScrape:
        return self.scrapes[-1]

    @property
    def lost(self) -> int:
        return self.before.keys - self.after.keys

    def without_leases(self, unread_reason: str) -> KeyDeletion:
        """Count the keys that were deleted while no lease expired or was revoked.

        etcd counts a revocation only after it has deleted the keys, so each step needs the
        following scrape too.

        ``unread_reason`` is the message that explains to the user why the keys are not listed.
        """
        steps = zip(self.scrapes, self.scrapes[1:], self.scrapes[2:], strict=False)
        lost = sum(
            first.keys - second.keys
            for first, second, third in steps
            if first.leases_revoked is not None and first.leases_revoked == third.leases_revoked
        )
        return KeyDeletion(
            revision=self.before.revision,
            lost=max(min(lost, self.lost), 0),
            keys_before=self.before.keys,
            keys_after=self.after.keys,
            unread=unread_reason,
            compared_revision=self.after.revision,
        )


def is_large(lost: float, keys: float, limits: Limits) -> bool:
    return lost > 0 and lost >= max(limits["least_keys"], limits["share"] * keys)


def is_data_loss(deletion: KeyDeletion, limits: Limits) -> bool:
    """Return whether a deletion is large even without the keys that were cleaned up."""
    expected = deletion.expected
    return is_large(deletion.lost - expected, deletion.keys_before - expected, limits)


def filler_prefixes(window: Window, drop: KeyDrop) -> tuple[str, ...]:
    """Return the prefixes that filled the quota, if the missing keys can have taken much space."""
    return tuple(
        filler.prefix
        for filler in window.persisted.fillers
        if (max(filler.peak_keys, drop.before.keys) - drop.after.keys) * filler.key_bytes
        >= _FREED_SHARE * filler.peak_bytes
    )


def key_drop(window: Window, limits: Limits) -> KeyDrop | None:
    """Return a large drop that most members show. A single member may be loading a snapshot."""
    drops = [drop for member in window.members if (drop := _drop_of(window, member.id, limits))]
    if not drops or 2 * len(drops) <= sum(
        window.fresh(member.id, KEYS) for member in window.members
    ):
        return None
    return max(drops, key=lambda drop: (drop.after.revision, drop.before.revision))


def _drop_of(window: Window, member: str, limits: Limits) -> KeyDrop | None:
    series = window.columns(member, KEYS)
    if len(series) < 2:
        return None
    over = max(_lookback_seconds(window, member), window.now - series.times[-_MIN_SCRAPES:][0])
    counts = window.numbers(member, KEYS, over=over)
    if not counts or not is_large(max(counts) - counts[-1], max(counts), limits):
        return None
    scrapes = _scrapes(window, member, over)
    if not scrapes or not window.fresh(member, KEYS):
        return None
    peak = max(range(len(scrapes)), key=lambda index: (scrapes[index].keys, index))
    drop = KeyDrop(member, tuple(scrapes[peak:]))
    written = drop.after.revision > drop.before.revision
    return drop if written and is_large(drop.lost, drop.before.keys, limits) else None


def _lookback_seconds(window: Window, member: str) -> float:
    """After a restart, the lookback also covers the last scrapes before it, however old."""
    starts = window.columns(member, PROCESS_START)
    first = starts.first_from(window.now - _LOOKBACK_SECONDS)
    if window.interval or not 0 < first < len(starts):
        return _LOOKBACK_SECONDS
    since = window.now - starts.times[first - 1]
    values = window.numbers(member, PROCESS_START, over=since + 1e-3)
    has_restarted = abs(values[-1] - values[0]) > _START_JITTER_SECONDS
    return _LOOKBACK_SECONDS + since * has_restarted


def resumed_drop(window: Window, drop: KeyDrop, limits: Limits) -> KeyDrop | None:
    """Extend a drop from before an outage to the present, if its keys can still be compared."""
    for member in window.members:
        keys, revision = (window.number(member.id, one) for one in (KEYS, CURRENT_REVISION))
        at = window.columns(member.id, KEYS).newest.at
        lookback = _lookback_seconds(window, member.id)
        has_restarted = lookback > _LOOKBACK_SECONDS and window.now - lookback <= drop.after.at < at
        if keys is None or revision is None or not has_restarted:
            continue
        resumed = KeyDrop(member.id, (*drop.scrapes, KeyScrape(at, int(keys), int(revision), None)))
        is_readable = compacted_revision(window) <= drop.before.revision < revision
        if is_readable and is_large(resumed.lost, drop.before.keys, limits):
            return resumed
    return None


def _scrapes(window: Window, member: str, over: float) -> list[KeyScrape]:
    """Return the scrapes of the running process, and earlier ones if their keys can be compared.

    An earlier process may have had other data, or etcd may have crashed just after a deletion.
    """
    revisions, revoked, starts = (
        dict(window.samples(member, signal, over=over))
        for signal in (CURRENT_REVISION, LEASES_REVOKED, PROCESS_START)
    )
    counts = window.samples(member, KEYS, over=over)
    started = starts.get(counts[-1].at, 0.0)
    same_process = {
        at for at, _ in counts if abs(starts.get(at, 0.0) - started) <= _START_JITTER_SECONDS
    }
    # A restore with a revision bump marks all earlier revisions as compacted.
    compacted = max(window.numbers(member, COMPACT_REVISION, over=over), default=inf)
    continuous = not window.interval and all(a <= b for a, b in pairwise(revisions.values()))
    return [
        # The counter of revoked leases restarts with the process.
        KeyScrape(
            at, int(keys), int(revisions[at]), revoked.get(at) if at in same_process else None
        )
        for at, keys in counts
        if at in revisions and (at in same_process or (continuous and revisions[at] >= compacted))
    ]


def compacted_loss(window: Window, drop: KeyDrop) -> KeyDeletion | None:
    """Return a deletion of nearly all keys if it is too late to identify them.

    That is the case if etcd compacted the old revision before the key comparison could read it. A
    deletion that looks like a deliberate clean-up to reclaim space is ignored.
    """
    if compacted_revision(window) <= drop.before.revision or _was_compared(window, drop):
        return None
    if filler_prefixes(window, drop):
        return None
    if any(_reclaims_space(window, member.id, drop) for member in window.members):
        return None
    loss = drop.without_leases("Only an earlier snapshot shows which keys.")
    return loss if loss.lost >= _NEARLY_ALL_SHARE * loss.keys_before else None


def _reclaims_space(window: Window, member: str, drop: KeyDrop) -> bool:
    """Return whether the drop looks like a deliberate clean-up to reclaim space.

    It does if the database was near its quota. It also does if the database was large, and has
    either shrunk by half or may still be about to be defragmented.
    """
    elapsed = window.now - drop.before.at
    sizes = window.numbers(member, DB_BYTES, over=elapsed + _LOOKBACK_SECONDS)
    largest, quota = max(sizes, default=0), window.number(member, QUOTA_BYTES)
    if quota and largest >= QUOTA_NEAR_SHARE * quota:
        return True
    return largest >= _LARGE_BYTES and (
        elapsed < _DEFRAGMENT_WITHIN_SECONDS or 2 * sizes[-1] < largest
    )


def _was_compared(window: Window, drop: KeyDrop) -> bool:
    """Return whether a successful key comparison accounts for more than half of the drop."""
    deletion = last_deletion(window)
    if deletion is None or deletion.unread or deletion.revision < drop.before.revision:
        return False
    return 2 * (deletion.keys_before - deletion.keys_after) > drop.lost


def last_deletion(window: Window) -> KeyDeletion | None:
    """Return the result of the latest comparison of keys, until it expires."""
    return window.typed_value(DELETIONS_ENDPOINT, KEY_DELETION, KeyDeletion)


def compacted_revision(window: Window) -> int:
    return int(max((window.number(m.id, COMPACT_REVISION) or 0 for m in window.members), default=0))


def history_variant(window: Window, revision: int) -> str:
    """Return the variant of the runbook for keys that last existed at this revision."""
    return HISTORY_COMPACTED if compacted_revision(window) > revision else ""
