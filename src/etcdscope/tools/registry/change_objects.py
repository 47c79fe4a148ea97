"""The output of ``etcdscope registry changes --json``, and of the route for the Load view.

Unknown values are omitted, also an unknown ``writer``.
``bytes`` is the size of the keys and values that were written.
"""

from typing import Any

from msgspec import Struct

from etcdscope.model.changes.summary import ChangeRow, ChangeSummary, ChangeTotal
from etcdscope.model.changes.wording import describe_burst, describe_keys, period_headline
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import Moment, moment, reshape


class WriterRowObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What one writer did to a resource in a namespace, or under a prefix of plain etcd.

    ``per_second``: writes, from its first one to its last. ``top_key``: has the most bytes.
    """

    writer: str | None = None
    what: str
    resource: str | None = None
    namespace: str | None = None
    prefix: str | None = None
    encrypted: bool = False
    keys: int
    writes: int
    created: int
    bytes: int
    deletions: int
    per_second: float | None = None
    last_at: Moment | None = None
    top_key: str | None = None


class ChangeTotalObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The sum for one writer, resource, prefix or namespace."""

    name: str | None = None
    writes: int
    bytes: int
    deletions: int


class ChangedKeyObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One key. ``writers``: those that are known."""

    key: str
    writers: list[str]
    writes: int
    bytes: int
    deletions: int
    last_revision: int
    last_at: Moment | None = None


class ChangeMinuteObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The minute that begins at ``at``. ``writer`` and ``what`` wrote the most bytes in it."""

    at: Moment
    writes: int
    bytes: int
    deletions: int
    writer: str | None = None
    what: str


class BurstObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A burst of deletions. ``from_revision``: the last revision before it began.

    ``missing``: its keys that were not written again. ``command``: brings those back.
    ``truncated``: it may have begun before the revisions that were read.
    """

    what: str
    from_revision: int
    last_revision: int
    keys: int
    missing: int
    at: Moment | None = None
    truncated: bool = False
    namespaces: tuple[str, ...]
    definitions: tuple[str, ...]
    prefix: str | None = None
    command: str | None = None


class ChangesObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The selected changes after ``from_revision`` and up to ``to_revision``.

    ``oldest_revision``: the history has all changes after this one.
    ``complete``: false if reading ended early, or the file is damaged.
    """

    headline: str
    of: str
    complete: bool
    from_revision: int
    to_revision: int
    oldest_revision: int
    since: Moment | None = None
    until: Moment | None = None
    writes: int
    bytes: int
    deletions: int
    rows: list[WriterRowObject]
    writers: list[ChangeTotalObject]
    resources: list[ChangeTotalObject]
    namespaces: list[ChangeTotalObject]
    keys: list[ChangedKeyObject]
    minutes: list[ChangeMinuteObject]
    bursts: list[BurstObject]
    notes: tuple[str, ...]


def changes_object(summary: ChangeSummary) -> ChangesObject:
    return reshape(
        ChangesObject,
        summary,
        headline=period_headline(summary),
        since=_moment(summary.since),
        until=_moment(summary.until),
        rows=[_row(row) for row in summary.rows],
        writers=_totals(summary.writers),
        resources=_totals(summary.resources),
        namespaces=_totals(summary.namespaces),
        keys=[
            reshape(
                ChangedKeyObject,
                key,
                writers=[*filter(None, key.writers)],
                last_at=_moment(key.last_at),
            )
            for key in summary.keys
        ],
        minutes=[
            reshape(
                ChangeMinuteObject,
                minute,
                at=moment(minute.at),
                writer=minute.top.writer or None,
                what=describe_keys(minute.top),
            )
            for minute in summary.minutes
        ],
        bursts=[
            reshape(BurstObject, burst, what=describe_burst(burst), at=_moment(burst.at))
            for burst in summary.bursts
        ],
    )


def _row(row: ChangeRow) -> WriterRowObject:
    return reshape(WriterRowObject, row, what=describe_keys(row), last_at=_moment(row.last_at))


def _totals(totals: tuple[ChangeTotal, ...]) -> list[ChangeTotalObject]:
    return [reshape(ChangeTotalObject, total) for total in totals]


def _moment(at: float | None) -> str | None:
    return None if at is None else moment(at)


def schema() -> dict[str, Any]:
    title = "What etcdscope registry changes --json prints"
    return schema_of("registry-changes", title, ChangesObject)
