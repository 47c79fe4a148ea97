"""Tables of events, incidents and persisted values."""

from collections import Counter
from typing import Final, TypeVar

import apsw
import msgspec

from etcdscope.agent.store.database import rows, transaction
from etcdscope.agent.store.facts import Made, UnknownFact, made, plain
from etcdscope.agent.store.unreadable import report_unreadable
from etcdscope.model.incident import Event, Incident
from etcdscope.model.public.retrospect import at_its_worst

T = TypeVar("T")
_SLICE: Final = 256
_NO_LIMIT: Final = -1  # in SQLite


def packed(value: object) -> bytes:
    """Encode any value of the model. Errors: ``UnknownFact``."""
    try:
        return msgspec.msgpack.encode(plain(value))
    except UnicodeEncodeError as error:
        raise UnknownFact(str(error)) from error


def unpacked(data: bytes) -> Made:
    """Decode a value. Errors: ``UnknownFact``, if this version does not know its type."""
    try:
        return made(msgspec.msgpack.decode(data))
    except (ValueError, RecursionError) as error:
        raise UnknownFact(str(error)) from error


def cluster_id(connection: apsw.Connection, name: str) -> int:
    """Return the id of a cluster in this file; insert it if necessary."""
    connection.execute("INSERT OR IGNORE INTO cluster (name) VALUES (?)", (name,))
    return known_cluster(connection, name) or 0


def known_cluster(connection: apsw.Connection, name: str) -> int | None:
    """Return the id of a cluster in this file, None if it is unknown."""
    return connection.execute("SELECT id FROM cluster WHERE name = ?", (name,)).get  # type: ignore[no-any-return]


def write_event(connection: apsw.Connection, cluster: int, event: Event) -> None:
    """Write an event, and the latest version of its incident."""
    incident = event.incident
    connection.execute(
        "INSERT INTO effect (cluster, at, kind, incident, data) VALUES (?, ?, ?, ?, ?)",
        (cluster, event.at, event.kind.value, incident.id if incident else None, packed(event)),
    )
    if incident:
        connection.execute(
            "INSERT OR REPLACE INTO incident (id, cluster, opened_at, closed_at, data) "
            "VALUES (?, ?, ?, ?, ?)",
            (incident.id, cluster, incident.opened_at, incident.closed_at, packed(incident)),
        )


def events(
    connection: apsw.Connection, cluster: int, begin: float, end: float, limit: int
) -> list[Event]:
    query = (
        "SELECT data FROM effect WHERE cluster = ? AND at >= ? AND at < ? "
        "ORDER BY at DESC, id DESC LIMIT ?"
    )
    return read_values(connection, Event, query, cluster, begin, end, limit)[::-1]


def incidents(
    connection: apsw.Connection, cluster: int, begin: float, end: float, limit: int
) -> list[Incident]:
    query = (
        "SELECT data FROM incident WHERE cluster = ? AND opened_at < ? "
        "AND (closed_at IS NULL OR closed_at >= ?) ORDER BY opened_at DESC LIMIT ?"
    )
    found = read_values(connection, Incident, query, cluster, end, begin, limit)
    return [_as_shown(connection, cluster, one) for one in reversed(found)]


def incident(connection: apsw.Connection, cluster: int, name: str) -> Incident | None:
    query = "SELECT data FROM incident WHERE id = ? AND cluster = ?"
    found = read_values(connection, Incident, query, name, cluster)
    return _as_shown(connection, cluster, found[0]) if found else None


def _as_shown(connection: apsw.Connection, cluster: int, latest: Incident) -> Incident:
    """Return an open incident as it is now, and a closed one at its worst."""
    if latest.open:
        return latest
    reports = events_of(connection, cluster, latest, _NO_LIMIT)
    return at_its_worst([*(event.incident for event in reports if event.incident), latest])


def events_of(connection: apsw.Connection, cluster: int, one: Incident, limit: int) -> list[Event]:
    query = (
        "SELECT data FROM effect WHERE cluster = ? AND at >= ? AND at <= ? AND incident = ? "
        "ORDER BY at, id LIMIT ?"
    )
    end = float("inf") if one.closed_at is None else one.closed_at + 1.0
    return read_values(connection, Event, query, cluster, one.opened_at - 1.0, end, one.id, limit)


def open_incidents(connection: apsw.Connection, cluster: int) -> list[Incident]:
    query = "SELECT data FROM incident WHERE cluster = ? AND closed_at IS NULL ORDER BY opened_at"
    return read_values(connection, Incident, query, cluster)


def read_values(connection: apsw.Connection, kind: type[T], query: str, *values: object) -> list[T]:
    """Decode the column ``data``. Unreadable rows are reported and stay in the file."""
    found = []
    skipped = Counter[str]()
    for (data,) in rows(connection, query, values):
        try:
            value = unpacked(data)
        except UnknownFact as error:
            skipped[str(error)] += 1
            continue
        if isinstance(value, kind):
            found.append(value)
        else:
            skipped["unexpected type"] += 1
    for reason, count in skipped.items():
        what = f"{count} stored {kind.__name__.lower()}{'s' if count > 1 else ''}"
        report_unreadable(connection.filename, what, reason)
    return found


def persist(connection: apsw.Connection, cluster: int, key: str, data: bytes) -> None:
    connection.execute("INSERT OR REPLACE INTO memory VALUES (?, ?, ?)", (cluster, key, data))


def recall(connection: apsw.Connection, cluster: int, key: str) -> bytes | None:
    return connection.execute(  # type: ignore[no-any-return]
        "SELECT data FROM memory WHERE cluster = ? AND key = ?", (cluster, key)
    ).get


def recall_all(connection: apsw.Connection, key: str) -> dict[str, bytes]:
    """Return the value of every cluster that has one, by the cluster's name."""
    query = "SELECT name, data FROM memory JOIN cluster ON id = cluster WHERE key = ?"
    return dict(connection.execute(query, (key,)))


def forget(connection: apsw.Connection, before: float) -> None:
    with transaction(connection):
        connection.execute(
            "DELETE FROM effect WHERE id IN (SELECT id FROM effect WHERE at < ? LIMIT ?)",
            (before, _SLICE),
        )
        connection.execute(
            "DELETE FROM incident WHERE id IN "
            "(SELECT id FROM incident WHERE closed_at < ? LIMIT ?)",
            (before, _SLICE),
        )
