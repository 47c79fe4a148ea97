"""Corrects the times in the history after the clock was set back. No agent may be writing."""

from functools import partial
from pathlib import Path
from typing import Final

import apsw

from etcdscope.agent.store import ledger, samples, summaries
from etcdscope.agent.store.chunks import LENGTH
from etcdscope.agent.store.database import FILE, open_for_writing, rows, transaction, translated
from etcdscope.agent.store.facts import UnknownFact
from etcdscope.agent.store.persisted import MEMORY
from etcdscope.agent.store.sampler import SLOT
from etcdscope.model.clock_correction import ClockCorrection
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace

# The processes of one agent follow a step of the clock within this time of each other.
_SPREAD_SECONDS: Final = 15.0
# The columns with times, and with values that contain times. The first is the row's latest time.
_COLUMNS: Final = {
    "effect": ("at", "data"),
    "incident": ("closed_at", "opened_at", "data"),
    "disruption": ("until", "began", "data"),
    "observed": ("until", "began"),
    "cause": ("until", "began"),
    "setup": ("at",),
}


def correct_history(directory: Path, correction: ClockCorrection) -> None:
    """Move what was stored under the wrong clock to its right time. Errors: ``StoreError``.

    If the period is not known, or its right time is taken, the past stays as it is. Then only
    what the next run continues with is changed, so that none of it lies in the future.
    """
    connection = open_for_writing(path := directory / FILE)
    try:
        with translated(path), transaction(connection):
            connection.create_scalar_function("corrected", partial(_corrected, correction), 1)
            if correction.is_certain and _has_room(connection, correction):
                _move_the_past(connection, correction)
            else:
                _bring_to_the_present(connection, correction)
    finally:
        connection.close()


def _corrected(correction: ClockCorrection, *values: "apsw.SQLiteValue") -> "apsw.SQLiteValue":
    (value,) = values
    if isinstance(value, bytes):
        return correction.packed(value)
    return correction.time(value) if isinstance(value, float) else value


def _has_room(connection: apsw.Connection, correction: ClockCorrection) -> bool:
    """Return whether nothing was recorded in the time that the wrong clock has skipped."""
    skipped = correction.last_right + _SPREAD_SECONDS, correction.since - _SPREAD_SECONDS
    query = (
        "SELECT 1 FROM (SELECT end FROM flight UNION ALL SELECT end FROM flight_fresh)"
        " WHERE end BETWEEN ? AND ? LIMIT 1"
    )
    return not rows(connection, query, skipped)


def _update(connection: apsw.Connection, table: str, where: str, *values: float) -> None:
    columns = ", ".join(f"{one} = corrected({one})" for one in _COLUMNS[table])
    connection.execute(f"UPDATE OR REPLACE {table} SET {columns} WHERE {where}", values)  # noqa: S608


def _move_the_past(connection: apsw.Connection, correction: ClockCorrection) -> None:
    after = correction.last_right
    for table, (latest, *_) in _COLUMNS.items():
        _update(connection, table, f"{latest} IS NULL OR {latest} > ?", after)
    connection.execute("UPDATE memory SET data = corrected(data)")
    # To encode all readings again could keep the agent from monitoring for minutes.
    for table in ("flight", "flight_fresh"):
        connection.execute(f"DELETE FROM {table} WHERE end > ?", (after + _SPREAD_SECONDS,))  # noqa: S608
    first = int(max(correction.since - _SPREAD_SECONDS, after) // SLOT) + 1
    slots = range(first, int(correction.until // SLOT) + 1)
    summaries.forget_after(connection, first // LENGTH)
    samples.move_back(connection, slots, round(correction.seconds / SLOT))


def _bring_to_the_present(connection: apsw.Connection, correction: ClockCorrection) -> None:
    _update(connection, "effect", "incident IN (SELECT id FROM incident WHERE closed_at IS NULL)")
    _update(connection, "incident", "closed_at IS NULL")
    query = "SELECT cluster, data FROM memory WHERE key = ?"
    for cluster, data in rows(connection, query, (MEMORY,)):
        try:
            before, after = ledger.unpacked(data), ledger.unpacked(correction.packed(data))
        except UnknownFact:  # the next run reports that
            continue
        if isinstance(before, PersistedState) and isinstance(after, PersistedState):
            # The record belongs to the past. The next run begins a new one.
            data = ledger.packed(replace(after, record=before.record))  # noqa: PLW2901
            ledger.persist(connection, cluster, MEMORY, data)
