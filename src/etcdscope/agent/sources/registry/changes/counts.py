"""Adds up changes by writer, resource, namespace, key and minute, in bounded memory."""

from collections import Counter, deque
from collections.abc import Callable, Iterable, Sequence
from heapq import nlargest
from typing import Final, NamedTuple

from msgspec import Struct

from etcdscope.agent.sources.registry import places
from etcdscope.agent.sources.registry.reader.change import KeyChange
from etcdscope.agent.sources.registry.selection import name_of
from etcdscope.model.changes.summary import (
    ChangedKey,
    ChangeMinute,
    ChangeRow,
    ChangeSummary,
    ChangeTotal,
)
from etcdscope.model.records import replace

MAX_KEYS, _MAX_ROWS, _MAX_MINUTES = 30_000, 5_000, 60
_PREFIX_LEVELS: Final = 2
# Objects have whole seconds, so a shorter time gives no rate.
_MIN_RATE_SECONDS: Final = 3.0
# A namespace stands for its whole resource in the headline if it has this share of the bytes.
_DOMINANT_SHARE: Final = 0.8


class _Place(NamedTuple):
    resource: str
    namespace: str
    prefix: str


class _Row(Struct, eq=False, gc=False):
    writer: str
    place: _Place
    keys: int = 0
    writes: int = 0
    created: int = 0
    bytes: int = 0
    deletions: int = 0
    encrypted: bool = False
    first_at: float = 0.0
    last_at: float = 0.0
    dated_writes: int = 0


class _Key(Struct, gc=False):
    """``rows``: those in which the key is counted, by writer."""

    rows: tuple[_Row, ...] = ()
    writes: int = 0
    bytes: int = 0
    deletions: int = 0
    revision: int = 0
    at: float = 0.0


class ChangeCounts:
    """``prefixes``: those that the user selected. Plain keys are grouped one level below them.

    ``for_incidents``: keys outside Kubernetes are named only by their prefixes.
    ``dropped_keys``: keys with few bytes were forgotten, so that some may be counted twice.
    """

    def __init__(self, prefixes: Sequence[bytes], *, for_incidents: bool = False) -> None:
        self.dropped_keys = False
        self._for_incidents = for_incidents
        self._levels = max([_PREFIX_LEVELS, *(p.lstrip(b"/").count(b"/") + 1 for p in prefixes)])
        self._rows: dict[tuple[str, _Place], _Row] = {}
        self._keys: dict[bytes, _Key] = {}
        self._minutes: deque[ChangeMinute] = deque(maxlen=_MAX_MINUTES)
        self._minute = 0.0
        self._minute_bytes = Counter[_Row]()
        self._minute_writes = self._minute_deletions = 0

    def __bool__(self) -> bool:
        return bool(self._rows)

    def add(self, change: KeyChange, writer: str, at: float) -> None:
        """``at``: 0 if the time is unknown."""
        if (key := self._keys.get(change.key)) is None:
            if len(self._keys) >= MAX_KEYS:
                self._keys, self.dropped_keys = dict(self._largest_keys(MAX_KEYS // 2)), True
            key = self._keys[change.key] = _Key()
        for row in key.rows:
            if row.writer == writer:
                break
        else:
            row = self._row_of(change.key, writer)
            if row not in key.rows:
                row.keys += 1
                key.rows += (row,)
        if at >= self._minute + 60:
            self._minutes += self._current_minute()
            self._minute, self._minute_bytes = at - at % 60, Counter()
            self._minute_writes = self._minute_deletions = 0
        key.revision, key.at, row.last_at = change.revision, at, at
        self._minute_bytes[row] += change.size
        if not change.version:
            key.deletions += 1
            row.deletions += 1
            self._minute_deletions += 1
            return
        key.writes += 1
        key.bytes += change.size
        row.writes += 1
        row.bytes += change.size
        row.created += change.version == 1
        row.encrypted |= change.encrypted
        row.first_at = row.first_at or at
        row.dated_writes += at > 0
        self._minute_writes += 1

    def summary(self, limit: int, name: Callable[[bytes], str]) -> ChangeSummary:
        """Return the counts, with at most ``limit`` entries in each list."""
        keys = [one for one in self._largest_keys(len(self._keys)) if self._may_name(one[0])]
        top_keys = {row: key for key, counts in reversed(keys) for row in counts.rows}
        rows = sorted(
            self._rows.values(), key=lambda r: (-r.bytes, -r.deletions, r.place, r.writer)
        )

        def public(row: _Row) -> ChangeRow:
            return _public_row(row, name(top_keys.get(row, b"")))

        return ChangeSummary(
            writes=sum(row.writes for row in rows),
            bytes=sum(row.bytes for row in rows),
            deletions=sum(row.deletions for row in rows),
            loudest=_loudest(rows, public),
            rows=tuple(map(public, rows[:limit])),
            writers=_totals(((r.writer, r) for r in rows), limit),
            resources=_totals(((r.place.resource or r.place.prefix, r) for r in rows), limit),
            namespaces=_totals(((r.place.namespace, r) for r in rows if r.place.namespace), limit),
            keys=tuple(_public_key(name(key), counts) for key, counts in keys[:limit]),
            minutes=(*self._minutes, *self._current_minute())[-_MAX_MINUTES:],
        )

    def _largest_keys(self, limit: int) -> list[tuple[bytes, _Key]]:
        return nlargest(limit, self._keys.items(), key=lambda item: item[1].bytes)

    def _may_name(self, key: bytes) -> bool:
        return not self._for_incidents or places.is_object_key(key)

    def _row_of(self, key: bytes, writer: str) -> _Row:
        """With too many rows, new ones lose their namespace, and then their writer and resource."""
        prefix_of = places.reported_prefix if self._for_incidents else places.key_prefix
        if places.is_kubernetes_key(key) and self._may_name(key):
            resource, namespace, _ = name_of(key)
            place = _Place(resource, namespace, places.key_text(key[: key.rfind(b"/") + 1]))
        else:
            place = _Place("", "", places.key_text(prefix_of(key, self._levels)))
        if (writer, place) not in self._rows and len(self._rows) >= _MAX_ROWS:
            place = _Place(place.resource, "", places.key_text(prefix_of(key, 1)))
            if (writer, place) not in self._rows and len(self._rows) >= 2 * _MAX_ROWS:
                writer, place = "", _Place("", "", "")
        if (row := self._rows.get((writer, place))) is None:
            row = self._rows[writer, place] = _Row(writer, place)
        return row

    def _current_minute(self) -> tuple[ChangeMinute, ...]:
        if not self._minute:
            return ()
        ((top, _),) = self._minute_bytes.most_common(1)
        minute = ChangeMinute(
            at=self._minute,
            writes=self._minute_writes,
            bytes=self._minute_bytes.total(),
            deletions=self._minute_deletions,
            top=ChangeRow(writer=top.writer, **top.place._asdict()),
        )
        return (minute,)


def _public_row(row: _Row, top_key: str) -> ChangeRow:
    seconds = row.last_at - row.first_at
    has_rate = row.dated_writes > 1 and seconds >= _MIN_RATE_SECONDS
    return ChangeRow(
        writer=row.writer,
        **row.place._asdict(),
        encrypted=row.encrypted,
        keys=row.keys,
        writes=row.writes,
        created=row.created,
        bytes=row.bytes,
        deletions=row.deletions,
        per_second=(row.dated_writes - 1) / seconds if has_rate else None,
        last_at=row.last_at or None,
        top_key=top_key,
        undated=row.writes - row.dated_writes,
    )


def _public_key(name: str, key: _Key) -> ChangedKey:
    return ChangedKey(
        key=name,
        writers=tuple(row.writer for row in key.rows),
        writes=key.writes,
        bytes=key.bytes,
        deletions=key.deletions,
        last_revision=key.revision,
        last_at=key.at or None,
    )


def _loudest(rows: Sequence[_Row], public: Callable[[_Row], ChangeRow]) -> ChangeRow | None:
    """An operator that writes a little in each of many namespaces can be the loudest too."""
    groups: dict[tuple[str, str], list[_Row]] = {}
    for row in rows:
        if row.writes:
            groups.setdefault((row.writer, row.place.resource or row.place.prefix), []).append(row)
    if not groups:
        return None
    group = max(groups.values(), key=lambda group: sum(row.bytes for row in group))
    top, fields = group[0], ("keys", "writes", "created", "bytes", "deletions", "dated_writes")
    total = _Row(top.writer, top.place._replace(namespace="", prefix=""))
    for field in fields:
        setattr(total, field, sum(getattr(row, field) for row in group))
    if top.bytes >= _DOMINANT_SHARE * total.bytes:
        return public(top)
    total.encrypted = top.encrypted
    total.first_at = min((row.first_at for row in group if row.first_at), default=0.0)
    total.last_at = max(row.last_at for row in group)
    return replace(public(total), namespaces=len(group), top_key=public(top).top_key)


def _totals(named: Iterable[tuple[str, _Row]], limit: int) -> tuple[ChangeTotal, ...]:
    writes, written, deletions = Counter[str](), Counter[str](), Counter[str]()
    for name, row in named:
        writes[name] += row.writes
        written[name] += row.bytes
        deletions[name] += row.deletions
    return tuple(
        ChangeTotal(name, writes[name], size, deletions[name])
        for name, size in written.most_common(limit)
    )
