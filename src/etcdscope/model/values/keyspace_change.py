"""Changes of the key space between two counts."""

from collections.abc import Iterable

from msgspec import Struct

from etcdscope.model.values.keyspace import Cell, KeyspaceCount


class KeyspaceChange(Struct, frozen=True):
    """The change of one resource or one namespace.

    ``since``: whether ``after.changed`` counts the keys written since ``before``.
    """

    name: str
    before: Cell
    after: Cell
    since: bool = False

    @property
    def keys(self) -> int:
        return self.after.keys - self.before.keys

    @property
    def bytes(self) -> int:
        return self.after.bytes - self.before.bytes

    @property
    def writes(self) -> int:
        """Return the minimum number of writes: those of deleted keys are unknown."""
        changed = self.after.changed if self.since else 0
        return max(self.after.writes - self.before.writes, changed)


class Difference(Struct, frozen=True):
    """The changes between two counts, the largest first."""

    before: KeyspaceCount
    after: KeyspaceCount
    resources: tuple[KeyspaceChange, ...]
    namespaces: tuple[KeyspaceChange, ...]

    @property
    def seconds(self) -> float:
        return self.after.at - self.before.at

    @property
    def revisions(self) -> int:
        return self.after.revision - self.before.revision

    @property
    def total(self) -> KeyspaceChange:
        return KeyspaceChange("", self.before.total, self.after.total)


def difference(before: KeyspaceCount, after: KeyspaceCount) -> Difference:
    since = 0 < after.since == before.revision
    has_namespaces = all(any(cell.namespace for cell in count.cells) for count in (before, after))
    return Difference(
        before,
        after,
        _changes(before.by_resource(), after.by_resource(), "resource", since),
        _changes(before.by_namespace(), after.by_namespace(), "namespace", since)
        if has_namespaces
        else (),
    )


def _changes(
    old: Iterable[Cell], new: Iterable[Cell], attribute: str, since: bool
) -> tuple[KeyspaceChange, ...]:
    changes = []
    unmatched = {getattr(cell, attribute): cell for cell in old}
    for cell in new:
        name = getattr(cell, attribute)
        changes.append(KeyspaceChange(name, unmatched.pop(name, _empty_cell(cell)), cell, since))
    changes.extend(
        KeyspaceChange(name, cell, _empty_cell(cell)) for name, cell in unmatched.items()
    )
    changed = [c for c in changes if c.keys or c.bytes or c.writes > 0]
    return tuple(sorted(changed, key=lambda c: (-abs(c.bytes), -abs(c.keys), -c.writes, c.name)))


def _empty_cell(template: Cell) -> Cell:
    return Cell(template.prefix, template.resource, template.namespace)
