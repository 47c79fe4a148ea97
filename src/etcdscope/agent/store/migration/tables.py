"""Adds the tables that an earlier format lacks: to the file, or to one reading connection."""

from collections.abc import Mapping
from typing import Final, NamedTuple

import apsw

from etcdscope.agent.store.schema import FORMAT, SERVICE_RECORD, SUMMARIES


class _Step(NamedTuple):
    """The statements that lead to the next format, in the file or with temporary objects."""

    in_file: str = ""
    in_memory: str = ""


def _temporary(tables: str) -> str:
    return tables.replace("CREATE TABLE", "CREATE TEMP TABLE")


# This reads only the index, and only of the cluster that a query asks for.
_SAMPLED_HOURS: Final = """
SELECT own.id AS cluster, listed.value AS hour FROM cluster AS own, json_each((
  WITH RECURSIVE hours (hour, last) AS (
    SELECT
      min((SELECT min(chunk) FROM sample WHERE series = series.id)),
      max((SELECT max(chunk) FROM sample WHERE series = series.id))
    FROM series WHERE series.cluster = own.id
    UNION ALL SELECT hour + 1, last FROM hours WHERE hour < last)
  SELECT json_group_array(hour) FROM hours WHERE EXISTS (
    SELECT 1 FROM series CROSS JOIN sample
    WHERE series.cluster = own.id AND sample.series = series.id AND chunk = hour))) AS listed
"""

# By the format that a step converts. An empty one leads to a format with the same tables, but with
# values that older versions would skip silently.
STEPS: Final[Mapping[int, _Step]] = {
    1: _Step(),
    2: _Step(),  # deleted keys, downgrades, and the episodes of an incident
    3: _Step(),  # heartbeats, without which a healthy member would seem silent
    4: _Step(  # all hours are due, and the agent summarizes them while it monitors
        f"{SUMMARIES} INSERT OR REPLACE INTO summary_due (cluster, hour) {_SAMPLED_HOURS}",
        f"{_temporary(SUMMARIES)} DROP TABLE temp.summary_due;"
        f" CREATE TEMP VIEW summary_due AS {_SAMPLED_HOURS}",
    ),
    5: _Step(),  # the counters that show which hashes a member has kept
    6: _Step(SERVICE_RECORD, _temporary(SERVICE_RECORD)),
    7: _Step(),  # what each member's next start would meet
}


def convert_file(connection: apsw.Connection) -> None:
    """Call it in a transaction, so that an interruption leaves the file in its old format."""
    for step in _missing_steps(connection):
        connection.execute(step.in_file)
    connection.pragma("user_version", FORMAT)


def convert_in_memory(connection: apsw.Connection) -> None:
    connection.pragma("temp_store", "memory")
    for step in _missing_steps(connection):
        connection.execute(step.in_memory)


def _missing_steps(connection: apsw.Connection) -> list[_Step]:
    return [STEPS[version] for version in range(connection.pragma("user_version"), FORMAT)]
