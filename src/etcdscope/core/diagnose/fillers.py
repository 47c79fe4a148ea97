"""Remembers which keys an incident about the quota has blamed.

Deleting those keys is the advised repair, so ``keys-deleted`` does not count them as a loss. They
are part of the persisted state, because a compaction destroys the evidence for them.
"""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.facts.deletions import CLEANUP_SECONDS
from etcdscope.core.detect.facts.keyspace import keyspace_digest
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.core.diagnose.load import FILLS_QUOTA, loudest_writers
from etcdscope.model.changes.summary import CHANGES_ENDPOINT, ChangeSummary
from etcdscope.model.finding import Severity
from etcdscope.model.persisted import QuotaFiller
from etcdscope.model.signal import CHANGES, DB_IN_USE_BYTES, KEYS, Signal
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import OTHER

# The largest resource fills the database only if its live data is this share of the size in use.
_FILLING_SHARE: Final = 0.25
# A namespace stands for its whole resource if it has this share of the bytes.
_DOMINANT_SHARE: Final = 0.8
_MAX_FILLERS: Final = 8

_Blamed = tuple[str, float]  # a prefix, and the mean size of its keys in bytes


def updated_fillers(window: Window, tracking: Tracking) -> tuple[QuotaFiller, ...]:
    """Return the fillers for the next evaluation, given the findings of the last one."""
    known = {
        filler.prefix: filler
        for filler in window.persisted.fillers
        if window.now - filler.seen_at <= CLEANUP_SECONDS
    }
    findings = [
        track.finding
        for track in tracking.tracks.values()
        if track.finding.detector in FILLS_QUOTA
        and track.finding.severity > Severity.INFO
        and track.present(tracking.at)
    ]
    if not findings:
        return tuple(known.values())
    keys, in_use = _highest(window, KEYS), _highest(window, DB_IN_USE_BYTES)
    blamed = {prefix: filler.key_bytes for prefix, filler in known.items()}
    blamed.update(_largest_resource(window, in_use))
    if any(loudest_writers(finding.evidence) for finding in findings):
        blamed.update(_created_by_loudest_writer(window))
    fillers = []
    for prefix, key_bytes in blamed.items():
        before = known.get(prefix, QuotaFiller(prefix))
        peaks = max(before.peak_keys, keys), max(before.peak_bytes, in_use)
        fillers.append(QuotaFiller(prefix, key_bytes, *peaks, seen_at=window.now))
    return tuple(fillers[-_MAX_FILLERS:])


def _highest(window: Window, signal: Signal) -> float:
    return max((window.number(member.id, signal) or 0.0 for member in window.members), default=0.0)


def _created_by_loudest_writer(window: Window) -> Iterator[_Blamed]:
    """A writer that rewrites its keys fills the history, which needs a compaction instead."""
    summary = window.typed_value(CHANGES_ENDPOINT, CHANGES, ChangeSummary)
    row = summary.loudest if summary else None
    if row is None or 2 * row.created <= row.keys:
        return
    # The sum of several namespaces has no prefix. Its keys end in NAMESPACE/NAME.
    prefix = f"{row.top_key.rsplit('/', 2)[0]}/" if row.namespaces else row.prefix
    yield prefix, row.bytes / row.writes


def _largest_resource(window: Window, in_use: float) -> Iterator[_Blamed]:
    """After slow growth, the loudest writer of the last minute is only ordinary traffic."""
    digest = keyspace_digest(window)
    if digest is None or not digest.rows or not in_use:
        return
    row = max(digest.rows.values(), key=lambda cell: cell.bytes)
    if row.bytes < _FILLING_SHARE * in_use:
        return
    for cell in digest.last.cells:
        is_namespace = cell.prefix == row.prefix and cell.namespace not in ("", OTHER)
        if is_namespace and cell.bytes >= _DOMINANT_SHARE * row.bytes:
            yield f"{cell.prefix}/{cell.namespace}/", cell.bytes / cell.keys
            return
    yield f"{row.prefix}/", row.bytes / row.keys
