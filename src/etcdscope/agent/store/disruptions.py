"""The tables of the service record: the disruptions, and the spans that the record covers."""

from math import inf
from typing import Final

import apsw

from etcdscope.agent.store.database import rows, transaction
from etcdscope.agent.store.ledger import packed, read_values
from etcdscope.model.disruption import Disruption, ServiceRecord

PARTS: Final = ("member", "apiserver")  # the kinds of subjects of which a service has several


def write(connection: apsw.Connection, cluster: int, record: ServiceRecord) -> None:
    """Write a part of the record. It replaces earlier versions of its spans and disruptions."""
    connection.executemany(
        "INSERT OR REPLACE INTO observed (cluster, began, until) VALUES (?, ?, ?)",
        [(cluster, *span) for span in record.spans],
    )
    connection.executemany(
        "INSERT OR REPLACE INTO disruption (cluster, began, series, until, data)"
        " VALUES (?, ?, ?, ?, ?)",
        [(cluster, one.began, _series(one), one.until, packed(one)) for one in record.disruptions],
    )


def _series(one: Disruption) -> str:
    return f"{one.affected.kind}/{one.affected.name}/{one.requests}/{one.witness}"


def read(
    connection: apsw.Connection, cluster: int, begin: float, end: float, *, parts: bool = True
) -> ServiceRecord:
    """Return the disruptions that overlap a period, and all spans.

    ``parts``: also those of single members and API servers, which are by far the most.
    """
    query = "SELECT began, until FROM observed WHERE cluster = ? ORDER BY began"
    spans = tuple((began, until) for began, until in rows(connection, query, (cluster,)))
    query = "SELECT data FROM disruption WHERE cluster = ? AND began <= ? AND until >= ?"
    if not parts:
        query += "".join(f" AND series NOT LIKE '{kind}/%'" for kind in PARTS)
    found = read_values(connection, Disruption, f"{query} ORDER BY began", cluster, end, begin)
    return ServiceRecord(spans, tuple(found))


def recorded_until(connection: apsw.Connection, cluster: int) -> float:
    """Return the end of the record, 0 if there is none."""
    [(until,)] = rows(connection, "SELECT max(until) FROM observed WHERE cluster = ?", (cluster,))
    return float(until or 0.0)


def recorded_from(connection: apsw.Connection, cluster: int) -> float:
    """Return the start of the record, infinity if there is none."""
    [(began,)] = rows(connection, "SELECT min(began) FROM observed WHERE cluster = ?", (cluster,))
    return inf if began is None else float(began)


def forget(connection: apsw.Connection, before: float) -> None:
    """Shorten the spans too, so that forgotten disruptions do not read as good service."""
    with transaction(connection):
        connection.execute("DELETE FROM disruption WHERE until < ?", (before,))
        connection.execute("DELETE FROM observed WHERE until <= ?", (before,))
        connection.execute(
            "INSERT OR REPLACE INTO observed"
            " SELECT cluster, ?1, max(until) FROM observed WHERE began < ?1 GROUP BY cluster",
            (before,),
        )
        connection.execute("DELETE FROM observed WHERE began < ?", (before,))
