"""Decides whether the last count still shows the database, and whether a viewer gets a new one."""

from typing import Final, NamedTuple

from etcdscope.core.detect.facts.deletions import last_deletion
from etcdscope.core.detect.facts.keyspace import growth_since, keyspace_digest
from etcdscope.model.signal import DB_IN_USE_BYTES
from etcdscope.model.timeseries.window import Window

# A viewer gets at most one count in this time.
VIEW_PAUSE_SECONDS: Final = 30.0
# The counts of a day may read twice the live data, and for viewers at least this much.
MIN_BUDGET_BYTES: Final = 256 << 20
# The size in use moves in steps of whole pages.
_MIN_CHANGE_BYTES: Final = 1 << 20
# Live data cannot exceed the size in use, except by the error of an estimate.
_SHRUNK_RATIO: Final = 0.75


class OutdatedCount(NamedTuple):
    """``grown_bytes``: of the size in use, 0 if the count is outdated because data is gone.

    ``spent_bytes``: what the counts of the last day have read.
    ``is_affordable``: the budget allows to read all values again.
    """

    grown_bytes: float
    has_lost_keys: bool
    spent_bytes: int
    is_affordable: bool

    @property
    def can_be_renewed(self) -> bool:
        """etcd's index shows deleted keys, but not the sizes of values."""
        return self.is_affordable or self.has_lost_keys


def outdated_count(window: Window) -> OutdatedCount | None:
    """Return None if there is no count, or the database has not changed much since the last."""
    if (digest := keyspace_digest(window)) is None:
        return None
    last, counted = digest.last, digest.total.bytes
    # An estimate misses values that have grown since all were read.
    grown = growth_since(window, last.sized_at or last.at - last.seconds, counted)
    grown = grown if grown >= _MIN_CHANGE_BYTES else 0.0
    since = window.now - last.at
    sizes = (window.numbers(member.id, DB_IN_USE_BYTES, over=since) for member in window.members)
    in_use = max((own[-1] for own in sizes if own), default=counted + grown)
    has_shrunk = in_use < min(_SHRUNK_RATIO * counted, counted - _MIN_CHANGE_BYTES)
    deletion = last_deletion(window)
    has_lost_keys = bool(deletion and deletion.lost and deletion.revision >= last.revision)
    if not (grown or has_shrunk or has_lost_keys):
        return None
    spent, to_read = counted + last.read_bytes, min(counted + grown, in_use)
    is_affordable = spent + to_read <= max(2 * to_read, MIN_BUDGET_BYTES)
    return OutdatedCount(grown, has_lost_keys, spent, is_affordable)
