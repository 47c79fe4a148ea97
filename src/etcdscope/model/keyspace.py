"""Key-space counts: keys and bytes by resource and namespace, and the largest keys. No values.

A count reads a live member or a database file. Sizes are bytes: the size of a key is that of its
name, the size of a value that of its latest revision.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from functools import reduce

from msgspec import Struct, field

from etcdscope.model.records import replace

# The window stores counts under this endpoint: they describe the cluster, not the polled member.
REGISTRY_AT = "registry:"
EVENTS = "events"
OTHER = "(other)"  # the rest, beyond the maximum number of rows
# etcd's default for --max-request-bytes, without gRPC overhead.
REQUEST_LIMIT = 1_572_864


class Cell(Struct, frozen=True):
    """One resource in one namespace, or a sum of several cells.

    ``prefix`` and ``resource``: "/registry/pods", "pods". ``writes``: sum of the versions of its
    live keys. ``changed``: live keys written after revision ``KeyspaceCount.since``. ``revisions``:
    stored revisions, old ones and ``tombstones`` included; ``kept_bytes``: size of their values;
    None if only live keys were read.
    """

    prefix: str
    resource: str
    namespace: str = ""
    keys: int = 0
    key_bytes: int = 0
    value_bytes: int = 0
    largest: int = 0
    writes: int = 0
    changed: int = 0
    leased: int = 0
    revisions: int | None = None
    tombstones: int | None = None
    kept_bytes: int | None = None

    @property
    def bytes(self) -> int:
        return self.key_bytes + self.value_bytes

    def __add__(self, other: "Cell") -> "Cell":
        """Return the sum, with the names of this cell."""
        return Cell(
            self.prefix,
            self.resource,
            self.namespace,
            self.keys + other.keys,
            self.key_bytes + other.key_bytes,
            self.value_bytes + other.value_bytes,
            max(self.largest, other.largest),
            self.writes + other.writes,
            self.changed + other.changed,
            self.leased + other.leased,
            _sum(self.revisions, other.revisions),
            _sum(self.tombstones, other.tombstones),
            _sum(self.kept_bytes, other.kept_bytes),
        )


def _sum(one: int | None, other: int | None) -> int | None:
    return None if one is None or other is None else one + other


class KeySize(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One key; of a Secret its name may be a hash."""

    key: str
    resource: str
    namespace: str = ""
    value_bytes: int
    key_bytes: int
    version: int
    create_revision: int
    mod_revision: int


class Helm(Struct, frozen=True):
    """Secrets that hold Helm's releases; ``longest``: most versions of one release."""

    keys: int
    bytes: int = field(name="value_bytes")
    releases: int
    longest: int


NO_HELM = Helm(0, 0, 0, 0)


class Orphan(Struct, frozen=True):
    """Custom resources without a definition."""

    resource: str
    keys: int
    bytes: int


class File(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The file that was read; ``intact`` is left out where it has no checksum."""

    bytes: int
    page_size: int
    pages: int
    intact: bool | None = None
    damaged: tuple[str, ...]


class KeyspaceCount(Struct, frozen=True):
    """Keys and bytes of the whole key space.

    ``at``: unix seconds. ``of``: the endpoint or file. ``first_revision``: lower than ``revision``
    if a compaction interrupted the scan. ``complete``: False if the scan stopped early. ``sized``:
    False if keys were counted without sizes. ``since``: keys written after this revision count as
    ``changed``; 0: not requested. ``kinds``: live values by encoding. ``orphans``: None if unknown.
    ``leases``: leases in etcd, None if unknown; ``leases_used``: leases with keys.
    """

    at: float
    of: str
    revision: int
    cells: tuple[Cell, ...] = ()
    largest: tuple[KeySize, ...] = ()
    rewritten: tuple[KeySize, ...] = ()
    kinds: tuple[tuple[str, int], ...] = ()
    helm: Helm = NO_HELM
    orphans: tuple[Orphan, ...] | None = None
    leases: int | None = None
    leases_used: int | None = None
    first_revision: int = 0
    since: int = 0
    compact_revision: int | None = None
    complete: bool = True
    sized: bool = True
    seconds: float = 0.0
    file: File | None = None
    notes: tuple[str, ...] = ()

    @property
    def total(self) -> Cell:
        return reduce(Cell.__add__, self.cells) if self.cells else Cell("", "")

    @property
    def kubernetes(self) -> bool:
        """Return whether a Kubernetes API server stores its objects here."""
        return any(cell.resource == "namespaces" and cell.keys for cell in self.cells)

    def by_resource(self) -> tuple[Cell, ...]:
        rows = _grouped((replace(cell, namespace="") for cell in self.cells), "prefix")
        return tuple(sorted(rows, key=_weight))

    def by_namespace(self) -> tuple[Cell, ...]:
        named = (replace(cell, prefix="", resource="") for cell in self.cells if cell.namespace)
        return tuple(sorted(_grouped(named, "namespace"), key=_weight))

    def of_resource(self, resource: str) -> Cell:
        """Return the sum of one resource, zeros if it has no keys."""
        mine = [cell for cell in self.cells if cell.resource == resource]
        return replace(reduce(Cell.__add__, mine), namespace="") if mine else Cell("", resource)

    def bounded(self, cells: int) -> "KeyspaceCount":
        """Keep the largest cells; merge the others by resource."""
        ordered = sorted(self.cells, key=_weight)
        rest = (replace(cell, namespace=OTHER) for cell in ordered[cells:])
        return replace(self, cells=(*ordered[:cells], *_grouped(rest, "prefix")))

    def slim(self, rows: int) -> "KeyspaceCount":
        """Keep only totals of the largest resources: all that older counts are used for."""
        ordered = self.by_resource()
        others = (replace(cell, prefix=OTHER, resource=OTHER) for cell in ordered[rows:])
        cells = (*ordered[:rows], *_grouped(others, "prefix"))
        return replace(self, cells=cells, largest=(), rewritten=(), notes=(), orphans=None)


class NotCounted(LookupError):
    """There is no such count. The message says why."""


def last_count(counts: Iterable[KeyspaceCount], at: float) -> KeyspaceCount:
    """Return the last of at least one count at or before a time. Errors: NotCounted."""
    ordered = sorted(counts, key=lambda count: count.at)
    before = [count for count in ordered if count.at <= at]
    if not before:
        oldest = datetime.fromtimestamp(ordered[0].at, UTC)
        raise NotCounted(f"There is no count that old. The oldest is from {oldest:%FT%TZ}.")
    return before[-1]


# Limits of a count history: cells of the newest count, resources of the older ones; hourly counts
# for a day, daily counts for a fortnight.
NEWEST_CELLS, SLIM_ROWS = 1_000, 60
HOURLY, DAILY = 26 * 3600.0, 15 * 86400.0
DAY = 86400.0


class CountHistory(Struct, frozen=True):
    """Counts of one cluster, oldest first; all but the newest are ``slim``."""

    keyspaces: tuple[KeyspaceCount, ...] = ()

    def extended(self, keyspace: KeyspaceCount) -> "CountHistory":
        """Add a count and drop the expired ones."""
        old = [c if c is not self.last else c.slim(SLIM_ROWS) for c in self.keyspaces]
        kept: list[KeyspaceCount] = []
        for one in reversed(old):  # of each older day keep the last
            age = keyspace.at - one.at
            same_day = kept and int(kept[-1].at // DAY) == int(one.at // DAY)
            if 0 < age <= HOURLY or (age <= DAILY and age > 0 and not same_day):
                kept.append(one)
        return CountHistory((*reversed(kept), keyspace.bounded(NEWEST_CELLS)))

    @property
    def last(self) -> KeyspaceCount | None:
        return self.keyspaces[-1] if self.keyspaces else None

    def before(self, seconds: float) -> KeyspaceCount | None:
        """Return the newest count that is at least ``seconds`` older than the last one."""
        last = self.last
        old = [c for c in self.keyspaces if last and c.at <= last.at - seconds]
        return old[-1] if old else None


def _weight(cell: Cell) -> tuple[int, int, str]:
    return -cell.value_bytes, -cell.keys, cell.prefix or cell.namespace


def _grouped(cells: Iterable[Cell], by: str) -> Iterator[Cell]:
    found: dict[str, Cell] = {}
    for cell in cells:
        name = getattr(cell, by)
        found[name] = found[name] + cell if name in found else cell
    yield from found.values()
