"""The table of the causes of disruptions, which outlive their incidents."""

import apsw
from msgspec.structs import astuple

from etcdscope.agent.store import ledger
from etcdscope.agent.store.database import rows
from etcdscope.core.diagnose.disruption_cause import DisruptionCause, disruption_cause
from etcdscope.model.incident import Incident


def write(connection: apsw.Connection, cluster: int, latest: Incident) -> None:
    """Follow an incident, whose event is in the file already. A closed one counts at its worst."""
    if latest.open:
        found = disruption_cause(latest)
    else:
        connection.execute("DELETE FROM cause WHERE incident = ?", (latest.id,))
        if latest.merged_into or not latest.disruptions:
            return
        found = disruption_cause(ledger.incident(connection, cluster, latest.id) or latest)
    if found:
        connection.execute(
            "INSERT OR REPLACE INTO cause (cluster, incident, began, until, rank, cause, text)"
            " VALUES (?, ?, ?, ?, ?, ?, ?)",
            (cluster, *astuple(found)),
        )


def read(
    connection: apsw.Connection, cluster: int, begin: float, end: float
) -> list[DisruptionCause]:
    """Return those that overlap a period."""
    query = (
        "SELECT incident, began, until, rank, cause, text FROM cause"
        " WHERE cluster = ? AND began <= ? AND until >= ? ORDER BY began"
    )
    return [DisruptionCause(*row) for row in rows(connection, query, (cluster, end, begin))]


def forget(connection: apsw.Connection, before: float) -> None:
    connection.execute("DELETE FROM cause WHERE until < ?", (before,))
