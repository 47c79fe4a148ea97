"""Which objects have grown most in the last days."""

from msgspec import Struct

from etcdscope.model.values.keyspace import DAY_SECONDS, OTHER, CountHistory, KeyspaceCount
from etcdscope.model.values.keyspace_change import KeyspaceChange, difference

# A namespace is named if it has this share of its resource's growth.
MAIN_NAMESPACE_RATIO = 0.6


class Grower(Struct, frozen=True):
    """``name``: such as "secrets in team-3". ``rate``: bytes per second."""

    name: str
    rate: float


def fastest_grower(history: CountHistory) -> Grower | None:
    before, after = history.before(2 * DAY_SECONDS) or history.before(DAY_SECONDS), history.last
    if before is None or after is None:
        return None
    # An older count has only its largest resources, so one that it lacks need not be new.
    complete = not before.of_resource(OTHER).keys
    smallest = 0 if complete else min(row.bytes for row in before.by_resource())
    changes = (
        change
        for change in difference(before, after).resources
        if change.name != OTHER and change.bytes > (0 if change.before.keys else 2 * smallest)
    )
    if (change := max(changes, key=lambda one: one.bytes, default=None)) is None:
        return None
    seconds = after.at - before.at
    gained, namespace = _main_namespace(before, after, change)
    if gained >= MAIN_NAMESPACE_RATIO * change.bytes:
        return Grower(f"{change.name} in {namespace}", gained / seconds)
    return Grower(change.name, change.bytes / seconds)


def _main_namespace(
    before: KeyspaceCount, after: KeyspaceCount, change: KeyspaceChange
) -> tuple[int, str]:
    """Return the bytes that one namespace has gained at least, and its name."""
    listed = {c.namespace: c.bytes for c in before.largest_cells if c.resource == change.name}
    rest = change.before.bytes - sum(listed.values())
    unlisted_at_most = min([rest, *(cell.bytes for cell in before.largest_cells)])
    gains = (
        (cell.bytes - listed.get(cell.namespace, unlisted_at_most), cell.namespace)
        for cell in after.cells
        if cell.resource == change.name and cell.namespace not in ("", OTHER)
    )
    return max(gains, default=(0, ""))
