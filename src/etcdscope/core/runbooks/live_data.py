"""Estimates how much of a database is live data, which no compaction can free.

etcd reports only the size in use, which includes old revisions.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from etcdscope.core.detect.facts.keyspace import keyspace_digest
from etcdscope.core.runbooks.fix import PAGE_FILL, RECORD_BYTES, live_bytes
from etcdscope.model.changes.summary import CHANGES_ENDPOINT, ChangeSummary
from etcdscope.model.persisted import QuotaFiller
from etcdscope.model.plan import ClusterState
from etcdscope.model.signal import CHANGES, KEYS
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import MAX_REQUEST_BYTES


def latest_changes(window: Window, cluster: ClusterState) -> ChangeSummary | None:
    """Return the summary of the latest writes, unless a compaction has discarded them since."""
    point = window.last(CHANGES_ENDPOINT, CHANGES)
    if point is None or not isinstance(summary := point.value, ChangeSummary):
        return None
    is_current = summary.to_revision > max(summary.from_revision, cluster.compacted_revision or 0)
    return summary if is_current and summary.complete else None


def estimate_live_bytes(window: Window, cluster: ClusterState) -> int | None:
    """Return what the current keys need in a database file, or None if nothing shows that."""
    sizes = [one.db_in_use_bytes for one in cluster.voters if one.up and one.db_in_use_bytes]
    if not sizes or cluster.revision is None:
        return None
    in_use, changes = min(sizes), latest_changes(window, cluster)
    counted = keyspace_digest(window)
    counts = (window.number(one.id, KEYS) for one in cluster.voters if one.up)
    keys = next((int(count) for count in counts if count is not None), None)
    if keys is not None and has_been_cleaned_up(window.persisted.fillers, keys):
        return None
    if counted and counted.last.revision >= (changes.to_revision if changes else cluster.revision):
        return min(live_bytes(counted.last), in_use)
    return None if changes is None or keys is None else from_sample(changes, in_use, keys)


def has_been_cleaned_up(fillers: Iterable[QuotaFiller], keys: int) -> bool:
    """Return whether so many keys are gone that the latest count and sample are outdated."""
    return any(
        (one.peak_keys - keys) * one.key_bytes >= _CLEANED_UP_SHARE * one.peak_bytes > 0
        for one in fillers
    )


# Deleted keys of the size of those that filled the database have freed this share of it.
_CLEANED_UP_SHARE: Final = 0.5
# A sample is not typical if it predicts less than this share of the old revisions that must exist.
_TYPICAL_SHARE: Final = 0.5


def from_sample(changes: ChangeSummary, in_use: int, keys: int) -> int | None:
    """Assume that the whole history has the same share of rewrites and deletions as its end."""
    uncompacted = changes.to_revision - changes.oldest_revision
    scale = max(uncompacted / (changes.to_revision - changes.from_revision), 1.0)
    rewrites = changes.writes - sum(row.created for row in changes.rows)
    # The count of the keys comes from the last scrape, and may miss those that have just arrived.
    keys = max(keys, changes.writes - rewrites - changes.deletions)
    records = scale * (rewrites + 2 * changes.deletions)
    if records + keys / 10 < _TYPICAL_SHARE * (uncompacted - keys):
        return None
    created = sum(row.bytes * row.created / row.writes for row in changes.rows if row.writes)
    replaced = changes.bytes - created + sum(_deleted_bytes(changes, in_use, keys))
    old = (scale * replaced + records * RECORD_BYTES) / PAGE_FILL
    return int(min(max(in_use - old, 0), keys * MAX_REQUEST_BYTES))


def _deleted_bytes(changes: ChangeSummary, in_use: int, keys: int) -> Iterator[float]:
    """A deletion has no size, so take that of the writes to the same resource, or of any key."""
    sized = [total for total in changes.resources if total.writes]
    yield from (total.deletions * total.bytes / total.writes for total in sized)
    if others := changes.deletions - sum(total.deletions for total in sized):
        yield others * in_use / (keys + changes.deletions)
