"""The resources that fill the database, according to the latest keyspace count."""

from collections.abc import Mapping
from datetime import UTC
from functools import lru_cache

from msgspec import Struct

from etcdscope.core.detect.facts.grower import Grower, fastest_grower
from etcdscope.model.finding import Evidence
from etcdscope.model.signal import DB_IN_USE_BYTES, DB_IN_USE_BYTES_LONG, REGISTRY
from etcdscope.model.text.formatting import day, moment, size
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, Cell, CountHistory, KeyspaceCount
from etcdscope.model.values.keyspace_change import Difference, difference

HOUR_SECONDS = 3600.0
# Growth is measured over the longest of these spans that the history covers.
GROWTH_SPANS_SECONDS = (24 * HOUR_SECONDS, 6 * HOUR_SECONDS, HOUR_SECONDS)
# Counts are only roughly an hour apart, so a slightly shorter span is accepted.
MIN_SPAN_RATIO = 0.95
# A count is outdated if this share of the size in use was added after it.
_OUTDATED_RATIO = 0.25


@cached_per_window
def count_history(window: Window) -> CountHistory | None:
    """Return the history of key-space counts, None without a fresh one."""
    return window.typed_value(REGISTRY_ENDPOINT, REGISTRY, CountHistory)


class Digest(Struct, frozen=True):
    """A count history, prepared for detectors.

    ``rows`` is the newest count by resource. ``before`` holds the time and rows of each older
    count, oldest first. ``growth`` is the change over the longest span that the counts cover.
    """

    last: KeyspaceCount
    total: Cell
    kubernetes: bool
    rows: Mapping[str, Cell]
    before: tuple[tuple[float, Mapping[str, Cell]], ...]
    growth: Difference | None
    grower: Grower | None

    def earlier(self, seconds: float) -> tuple[tuple[float, Mapping[str, Cell]], ...]:
        """Return the older counts, starting at least ``seconds`` before the latest count."""
        old = [at for at, _ in self.before if at <= self.last.at - seconds]
        return tuple(count for count in self.before if count[0] >= old[-1]) if old else ()


class _ById:
    """A count history that is hashed by identity, because hashing its values is too slow."""

    __slots__ = ("history",)

    def __init__(self, history: CountHistory) -> None:
        self.history = history

    def __hash__(self) -> int:
        return id(self.history)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _ById) and other.history is self.history


def keyspace_digest(window: Window) -> Digest | None:
    """Return the prepared count history, None without a fresh count."""
    history = count_history(window)
    return _digest(_ById(history)) if history else None


@lru_cache(maxsize=32)  # one history for each cluster; it changes with each count only
def _digest(by_id: _ById) -> Digest | None:
    history, last = by_id.history, by_id.history.last
    if last is None:
        return None
    return Digest(
        last,
        last.total,
        last.kubernetes,
        _rows(last),
        tuple((keyspace.at, _rows(keyspace)) for keyspace in history.keyspaces[:-1]),
        _growth(history, last),
        fastest_grower(history),
    )


def _rows(keyspace: KeyspaceCount) -> Mapping[str, Cell]:
    return {row.resource: row for row in keyspace.by_resource()}


def _growth(history: CountHistory, last: KeyspaceCount) -> Difference | None:
    for span in GROWTH_SPANS_SECONDS:
        if before := history.before(span * MIN_SPAN_RATIO):
            return difference(before, last)
    return None


def counted_at(window: Window, count: KeyspaceCount, *, of_objects: bool = False) -> str:
    """Return how old the sizes of a count are: "counted at 17:20 UTC".

    The text has a time and no age, because an incident stores it.
    ``of_objects``: for single objects, which are known from the last time that values were read.
    """
    at = (count.sized_at or count.at) if of_objects else count.at
    verb = "estimated" if count.sized_at and not of_objects else "counted"
    date = "" if day(at, UTC) == day(window.now, UTC) else f" on {day(at, UTC)}"
    return f"{verb}{date} at {moment(at, UTC):%H:%M} UTC"


@cached_per_window
def growth_since_count(window: Window) -> float:
    """Return the bytes in use that were added since the last count, or 0 if it still fits."""
    counts = keyspace_digest(window)
    if counts is None:
        return 0.0
    return growth_since(window, counts.last.at - counts.last.seconds, counts.total.bytes)


def growth_since(window: Window, began: float, counted_bytes: int) -> float:
    """Return the bytes in use that were added since a time, if many of them are not counted."""
    for member in window.members:
        signals = DB_IN_USE_BYTES_LONG, DB_IN_USE_BYTES
        samples = sorted(s for one in signals for s in window.samples(member.id, one))
        # If the window does not reach back that far, its start gives a lower bound.
        before = [s for s in samples if s.at <= began] or samples[:1]
        if before and (in_use := window.number(member.id, DB_IN_USE_BYTES)):
            # The sample may be some seconds older than the count.
            growth = in_use - max(before[-1].value, counted_bytes)
            return growth if growth > _OUTDATED_RATIO * in_use else 0.0
    return 0.0


def top_resource_evidence(window: Window) -> tuple[Evidence, ...]:
    """Return the resource with the most live data, and the one that grew most, as evidence."""
    keys = keyspace_digest(window)
    if keys is None or not keys.rows:
        return ()
    row = max(keys.rows.values(), key=lambda cell: cell.bytes)
    total = keys.total.bytes or 1
    description = f"{row.bytes / total:.0%} of {size(total)} of live data"
    description += f", {counted_at(window, keys.last)}"
    if growth := growth_since_count(window):
        description += f"; the database has grown by {size(growth)} since then"
    largest = Evidence("registry_owner", row.resource, source=REGISTRY.source, says=description)
    change = keys.growth
    fastest_growing = max(change.resources, key=lambda c: c.bytes, default=None) if change else None
    if not change or not fastest_growing or fastest_growing.bytes <= 0:
        return (largest,)
    description = f"by {size(fastest_growing.bytes)} in {change.seconds / HOUR_SECONDS:.0f} h"
    description += f", {counted_at(window, keys.last)}"
    return largest, Evidence(
        "registry_grew", fastest_growing.name, source=REGISTRY.source, says=description
    )
