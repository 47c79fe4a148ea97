"""The output of ``etcdscope registry --json``.

Unknown values are omitted. Sizes are bytes; ``bytes`` is the size of keys and values.
"""

from typing import Any, TypeVar

import msgspec
from msgspec import Struct, field

from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import Moment, moment, parse_iso_time, reshape
from etcdscope.model.values.keyspace import Cell, File, Helm, KeySize, KeyspaceCount, Orphan
from etcdscope.model.values.keyspace_change import Difference, KeyspaceChange
from etcdscope.tools.registry.sentences import NEAR, growth, headline, remarks

T = TypeVar("T")


class RowObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What all rows have. ``writes``: how often the live keys were written since each was created.

    ``changed``: live keys that were written since the count before, where there was one.
    ``revisions``, ``tombstones`` and ``value_bytes_all_revisions`` only of files, which keep them.
    """

    keys: int
    bytes: int
    key_bytes: int
    value_bytes: int
    largest: int = field(name="largest_value_bytes")
    writes: int
    changed: int | None = None
    leased: int = field(name="keys_with_lease")
    revisions: int | None = None
    tombstones: int | None = None
    kept_bytes: int | None = field(default=None, name="value_bytes_all_revisions")


class ResourceObject(RowObject, frozen=True, kw_only=True, omit_defaults=True):
    """One resource; ``prefix``: where its keys are."""

    resource: str
    prefix: str


class NamespaceObject(RowObject, frozen=True, kw_only=True, omit_defaults=True):
    """One namespace."""

    namespace: str


class RegistryObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Who fills the database. ``of``: the file or endpoint. ``sized``: False for mere counts."""

    at: Moment
    of: str
    headline: str
    revision: int
    first_revision: int | None = None
    compact_revision: int | None = None
    complete: bool
    sized: bool
    seconds: float
    keys: int
    bytes: int
    key_bytes: int
    value_bytes: int
    leased: int = field(name="keys_with_lease")
    revisions: int | None = None
    tombstones: int | None = None
    kept_bytes: int | None = field(default=None, name="value_bytes_all_revisions")
    leases: int | None = None
    leases_used: int | None = field(default=None, name="leases_with_keys")
    values: dict[str, int]
    resource: tuple[ResourceObject, ...]
    namespace: tuple[NamespaceObject, ...]
    largest: tuple[KeySize, ...]
    near_limit: tuple[str, ...]
    rewritten: tuple[KeySize, ...]
    helm: Helm
    orphans: tuple[Orphan, ...] | None = None
    file: File | None = None
    remarks: tuple[str, ...]
    notes: tuple[str, ...]


class ChangeObject(Struct, frozen=True, kw_only=True):
    """What changed of one resource or namespace; ``keys`` and ``bytes``: after less before."""

    name: str
    keys: int
    bytes: int
    writes: int
    keys_before: int
    keys_after: int
    bytes_before: int
    bytes_after: int


class MomentTotalsObject(Struct, frozen=True, kw_only=True):
    """One of the two censuses that are compared."""

    at: Moment
    of: str
    revision: int
    keys: int
    bytes: int
    complete: bool


class DiffObject(Struct, frozen=True, kw_only=True):
    """What changed between two censuses."""

    headline: str
    before: MomentTotalsObject
    after: MomentTotalsObject
    seconds: float
    revisions: int
    keys: int
    bytes: int
    resource: tuple[ChangeObject, ...]
    namespace: tuple[ChangeObject, ...]


def registry_object(keyspace: KeyspaceCount) -> RegistryObject:
    first = keyspace.first_revision
    return reshape(
        RegistryObject,
        keyspace,
        at=moment(keyspace.at),
        headline=headline(keyspace),
        first_revision=first if first != keyspace.revision else None,
        seconds=round(keyspace.seconds, 3),
        **{name: getattr(keyspace.total, name) for name in _TOTALS},
        values=dict(keyspace.kinds),
        resource=tuple(_row(ResourceObject, c, keyspace.since) for c in keyspace.by_resource()),
        namespace=tuple(_row(NamespaceObject, c, keyspace.since) for c in keyspace.by_namespace()),
        near_limit=tuple(key.key for key in keyspace.largest if key.value_bytes >= NEAR),
        remarks=tuple(remarks(keyspace)),
    )


# Fields that RegistryObject has for all keys together.
_TOTALS = (
    "keys", "bytes", "key_bytes", "value_bytes", "leased", "revisions", "tombstones", "kept_bytes",
)  # fmt: skip


def _row(kind: type[T], cell: Cell, since: int) -> T:
    return reshape(kind, cell, changed=cell.changed if since else None)


# --- comparison ----------------------------------------------------------------------------------


def diff_object(difference: Difference) -> DiffObject:
    total = difference.total
    return reshape(
        DiffObject,
        difference,
        headline=growth(difference),
        before=_moment(difference.before),
        after=_moment(difference.after),
        seconds=round(difference.seconds, 3),
        keys=total.keys,
        bytes=total.bytes,
        resource=tuple(map(_change, difference.resources)),
        namespace=tuple(map(_change, difference.namespaces)),
    )


def _moment(keyspace: KeyspaceCount) -> MomentTotalsObject:
    total = keyspace.total
    return reshape(
        MomentTotalsObject, keyspace, at=moment(keyspace.at), keys=total.keys, bytes=total.bytes
    )


def _change(change: KeyspaceChange) -> ChangeObject:
    return reshape(
        ChangeObject,
        change,
        writes=max(change.writes, 0),
        keys_before=change.before.keys,
        keys_after=change.after.keys,
        bytes_before=change.before.bytes,
        bytes_after=change.after.bytes,
    )


# --- as text -------------------------------------------------------------------------------------


def count_of(text: bytes) -> KeyspaceCount:
    """Parse the output of ``--json``. Errors: msgspec.DecodeError."""
    parsed = msgspec.json.decode(text, type=RegistryObject)
    return KeyspaceCount(
        at=parse_iso_time(parsed.at),
        of=parsed.of,
        revision=parsed.revision,
        first_revision=parsed.first_revision or parsed.revision,
        cells=tuple(reshape(Cell, row, namespace="", changed=0) for row in parsed.resource),
        complete=parsed.complete,
        sized=parsed.sized,
    )


def schema() -> dict[str, dict[str, Any]]:
    return {
        f"{name}.schema.json": schema_of(
            name,
            f"What etcdscope {command} --json prints",
            shape,
            MomentTotalsObject="MomentObject",
        )
        for name, command, shape in (
            ("registry", "registry", RegistryObject),
            ("registry-diff", "registry diff", DiffObject),
        )
    }
