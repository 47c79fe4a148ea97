"""Keeps a count current from etcd's index, and decides which values are worth reading again.

The agent's budget for a day is twice the live data: once for all values, and once for the
resources whose number of keys changes.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.agent.sources.registry.places import key_text
from etcdscope.agent.sources.registry.reader.resources import KeyRange
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import DAY_SECONDS, OTHER, Cell, KeyspaceCount

# Up to this size, every count reads all values: that takes about a second.
SMALL_BYTES: Final = 8 << 20
# A resource is read again when its number of keys has changed by this share.
_CHANGED_RATIO: Final = 0.1


def needs_all_values(last: KeyspaceCount, now: float) -> bool:
    return last.total.bytes <= SMALL_BYTES or now - (last.sized_at or last.at) >= DAY_SECONDS


def changed_ranges(
    measured: KeyspaceCount, ranges: Sequence[KeyRange], budget_bytes: float
) -> list[list[KeyRange]]:
    """Return the ranges of each resource to read again, the largest change first."""
    rows, total = {row.prefix: row for row in measured.by_resource()}, measured.total
    changes = []
    for prefix, keys in _keys_by_prefix(ranges).items():
        row = rows.get(prefix, Cell(prefix, ""))
        sample, change = row if row.keys else total, abs(keys - row.keys)
        if change >= _CHANGED_RATIO * row.keys:
            mean_bytes = sample.bytes / max(sample.keys, 1)
            changes.append((change * mean_bytes, keys * mean_bytes, prefix))
    chosen = []
    for _, size, prefix in sorted(changes, reverse=True):
        if size <= budget_bytes:
            budget_bytes -= size
            chosen.append([one for one in ranges if key_text(one.place.prefix) == prefix])
    return chosen


def with_resource(measured: KeyspaceCount, resource: KeyspaceCount) -> KeyspaceCount:
    """Replace what is known about a resource with a new count of only that one."""
    names = {cell.resource for cell in resource.cells}
    cells = (cell for cell in measured.cells if cell.resource not in names)
    largest = [*(key for key in measured.largest if key.resource not in names), *resource.largest]
    largest.sort(key=lambda key: -key.value_bytes)
    return replace(
        measured,
        cells=(*cells, *resource.cells),
        largest=tuple(largest[: len(measured.largest)]),
        helm=resource.helm if "secrets" in names else measured.helm,
    )


def extrapolated(measured: KeyspaceCount, ranges: Sequence[KeyRange]) -> KeyspaceCount:
    """Give each resource its current number of keys, at the mean size that was last measured."""
    counted, total = _keys_by_prefix(ranges), measured.total
    names = {key_text(one.place.prefix): one.place.resource for one in ranges}
    by_prefix = defaultdict[str, list[Cell]](list)
    for cell in measured.cells:
        by_prefix[cell.prefix].append(cell)
    cells: list[Cell] = []
    for prefix, keys in counted.items():
        if any(cell.keys for cell in by_prefix[prefix]):
            cells += _resized(by_prefix[prefix], keys)
        else:
            cells.append(_like(replace(total, prefix=prefix, resource=names[prefix]), keys))
    if OTHER in names:  # the index has not told the remaining prefixes apart
        cells += (cell for cell in measured.cells if cell.prefix not in counted)
    present = {cell.resource for cell in cells}
    return replace(
        measured,
        cells=tuple(cells),
        largest=tuple(key for key in measured.largest if key.resource in present),
        orphans=measured.orphans and tuple(o for o in measured.orphans if o.resource in present),
    )


def _keys_by_prefix(ranges: Sequence[KeyRange]) -> Counter[str]:
    keys = Counter[str]()
    for one in ranges:
        keys[key_text(one.place.prefix)] += one.keys
    keys.pop(OTHER, None)
    return keys


def _resized(cells: Sequence[Cell], keys: int) -> Iterator[Cell]:
    """The index does not show in which namespace a resource has changed, so none is blamed."""
    row = sum(cells[1:], cells[0])
    if keys < row.keys:
        cells = [
            replace(_like(cell, kept), namespace=cell.namespace)
            for cell in cells
            if (kept := cell.keys * keys // row.keys)
        ]
    yield from cells
    if rest := keys - sum(cell.keys for cell in cells):
        yield replace(_like(row, rest), namespace=row.namespace and OTHER)


def _like(sample: Cell, keys: int) -> Cell:
    ratio = keys / max(sample.keys, 1)
    return Cell(
        sample.prefix,
        sample.resource,
        keys=keys,
        key_bytes=round(ratio * sample.key_bytes),
        value_bytes=round(ratio * sample.value_bytes),
        largest=sample.largest,
        writes=round(ratio * sample.writes),
        leased=round(ratio * sample.leased),
    )
