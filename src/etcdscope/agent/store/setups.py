"""The table of setups: a row whenever a cluster's members or their versions have changed."""

import apsw
import msgspec

from etcdscope.agent.store.database import rows
from etcdscope.agent.store.unreadable import report_unreadable
from etcdscope.model.cluster_setup import ClusterSetup, SetupMember

_decoder = msgspec.msgpack.Decoder(tuple[SetupMember, ...])


def write(connection: apsw.Connection, cluster: int, setup: ClusterSetup) -> None:
    """Add a setup unless it repeats the last one, as after a restart of the agent."""
    values = msgspec.msgpack.encode(setup.members), int(setup.under_kubernetes)
    query = "SELECT members, kubernetes FROM setup WHERE cluster = ? ORDER BY at DESC LIMIT 1"
    if rows(connection, query, (cluster,)) != [values]:
        connection.execute(
            "INSERT OR REPLACE INTO setup (cluster, at, members, kubernetes) VALUES (?, ?, ?, ?)",
            (cluster, setup.at, *values),
        )


def read(connection: apsw.Connection, cluster: int) -> list[ClusterSetup]:
    """Return all setups, oldest first."""
    found = []
    query = "SELECT at, members, kubernetes FROM setup WHERE cluster = ? ORDER BY at"
    for at, members, kubernetes in rows(connection, query, (cluster,)):
        try:
            found.append(ClusterSetup(at, _decoder.decode(members), bool(kubernetes)))
        except msgspec.DecodeError as error:
            report_unreadable(connection.filename, "a stored list of members", str(error))
    return found


def forget(connection: apsw.Connection, before: float) -> None:
    """Keep the setup that held at that time, since the next change starts from it."""
    connection.execute(
        "DELETE FROM setup WHERE at < (SELECT max(later.at) FROM setup AS later"
        " WHERE later.cluster = setup.cluster AND later.at < ?)",
        (before,),
    )
