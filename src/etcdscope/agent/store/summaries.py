"""The table of hourly summaries, which outlive the samples: a row for each series and day.

``summary_due`` lists the hours whose samples are newer than their summaries. Readers compute those
from the samples, so an answer does not depend on how far the writer has come. Hours and days count
from 1970.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import groupby
from math import inf
from typing import Final

import apsw
import numpy as np

from etcdscope.agent.store import samples
from etcdscope.agent.store.chunks import LENGTH, Floats
from etcdscope.agent.store.database import rows, transaction
from etcdscope.agent.store.hours import HOURS_A_DAY, pack_day, row_width, summarize, unpack_day
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.unreadable import report_unreadable
from etcdscope.model.signal import TABLE, Kind

_CHUNKS_A_STEP: Final = 256


def due_hours(
    connection: apsw.Connection, cluster: int, hours: range, fresh: Sequence[samples.FreshRow]
) -> list[int]:
    """Return the hours that have to be read from the samples, in order."""
    listed = rows(connection, "SELECT hour FROM summary_due WHERE cluster = ?", (cluster,))
    due = {hour for (hour,) in listed} | {row.slot // LENGTH for row in fresh}
    return sorted(hour for hour in due if hour in hours)


def load(
    connection: apsw.Connection,
    series: int,
    bounds: str,
    hours: range,
    due: Sequence[int],
    fresh: Sequence[samples.FreshRow] = (),
) -> Floats:
    """Return a row for each hour. Those that are ``due`` come from the samples."""
    found = _stored(connection, series, row_width(bounds), hours)
    for _, of_one_day in groupby(due, lambda hour: hour // HOURS_A_DAY):
        wanted = np.array([*of_one_day])
        first, end = int(wanted[0]), int(wanted[-1]) + 1
        values = samples.load(connection, series, (first - 1) * LENGTH, end * LENGTH, fresh)
        if np.isnan(values).all():
            continue
        new = summarize(values)[wanted - first]
        if new.shape[1] == found.shape[1]:
            # A late sample must not replace an hour whose other samples have expired.
            shorter = np.nan_to_num(new[:, -1]) < found[wanted - hours.start, -1]
            present = ~np.isnan(new[:, 0]) & ~shorter
            found[wanted[present] - hours.start] = new[present]
    return found


def _stored(connection: apsw.Connection, series: int, width: int, hours: range) -> Floats:
    first, last = hours[0] // HOURS_A_DAY, hours[-1] // HOURS_A_DAY
    days = np.full((last - first + 1, HOURS_A_DAY, width), np.nan)
    query = "SELECT day, data FROM summary WHERE series = ? AND day BETWEEN ? AND ?"
    for day, data in rows(connection, query, (series, first, last)):
        try:
            days[day - first] = unpack_day(data, width)
        except ValueError as error:
            report_unreadable(connection.filename, "hourly summaries", str(error))
    return days.reshape(-1, width)[hours.start % HOURS_A_DAY :][: len(hours)]


def samples_expired_before(connection: apsw.Connection, cluster: int) -> float:
    day, hour = _first_day_and_hour(connection, cluster)
    if day == inf:
        return 0.0
    return hour * LENGTH * SLOT if hour == inf or day < hour // HOURS_A_DAY else 0.0


def first_time(connection: apsw.Connection, cluster: int) -> float:
    """Return the start of the first hour with samples, or of an earlier day with summaries."""
    day, hour = _first_day_and_hour(connection, cluster)
    return (day * HOURS_A_DAY if (day + 1) * HOURS_A_DAY <= hour else hour) * LENGTH * SLOT


def _first_day_and_hour(connection: apsw.Connection, cluster: int) -> tuple[float, float]:
    """Return the first day with summaries and the first hour with samples; infinity for none."""
    [(day, hour)] = rows(
        connection,
        "SELECT min((SELECT min(day) FROM summary WHERE series = series.id)),"
        " min((SELECT min(chunk) FROM sample WHERE series = series.id))"
        " FROM series WHERE cluster = ?",
        (cluster,),
    )
    return inf if day is None else day, inf if hour is None else hour


def oldest_due_hour(connection: apsw.Connection) -> int | None:
    hour: int | None = connection.execute("SELECT min(hour) FROM summary_due").get
    return hour


def update(
    connection: apsw.Connection,
    own: Collection[int],
    before: int,
    expiring_before: int,
    pause: Callable[[], None],
) -> Iterator[None]:
    """Summarize the oldest due day of each cluster. Yields between steps.

    Of the ``own`` clusters it takes the hours up to ``before``. Of others it takes those whose
    samples expire, since no other process may write these clusters any more.
    """
    query = "SELECT cluster, min(hour) FROM summary_due GROUP BY cluster"
    for cluster, first in rows(connection, query):
        day = first // HOURS_A_DAY
        end = min(before if cluster in own else expiring_before, (day + 1) * HOURS_A_DAY)
        if first < end:
            yield from _update_day(connection, cluster, day, end, pause)


def _update_day(
    connection: apsw.Connection, cluster: int, day: int, end: int, pause: Callable[[], None]
) -> Iterator[None]:
    hours = range(day * HOURS_A_DAY, (day + 1) * HOURS_A_DAY)
    query = "SELECT id, hour FROM summary_due WHERE cluster = ? AND hour >= ? AND hour < ?"
    entries = rows(connection, query, (cluster, hours.start, end))
    due = sorted(hour for _, hour in entries)
    query = "SELECT id, signal, bounds FROM series WHERE cluster = ?"
    numeric = [
        (series, bounds)
        for series, signal, bounds in rows(connection, query, (cluster,))
        if signal not in TABLE or TABLE[signal].kind is not Kind.STATE
    ]
    at_once = _CHUNKS_A_STEP // (len(due) + 1)
    for start in range(0, len(numeric), at_once):
        computed = []
        for series, bounds in numeric[start : start + at_once]:
            computed.append((series, load(connection, series, bounds, hours, due)))
            pause()
        with transaction(connection):
            for series, new in computed:
                _keep(connection, series, hours, new)
        yield
    # An hour that got more samples in the meantime has a new id, and stays due.
    with transaction(connection):
        connection.executemany("DELETE FROM summary_due WHERE id = ? AND hour = ?", entries)


def _keep(connection: apsw.Connection, series: int, hours: range, new: Floats) -> None:
    """Write a day. Another worker may have added hours to it since it was read."""
    missing = np.isnan(new)
    if not missing.all():
        merged = np.where(missing, _stored(connection, series, new.shape[1], hours), new)
        row = series, hours.start // HOURS_A_DAY, pack_day(merged)
        connection.execute("INSERT OR REPLACE INTO summary VALUES (?, ?, ?)", row)


def forget_after(connection: apsw.Connection, hour: int) -> None:
    """Delete the summaries from this hour on. Readers then compute those that are due."""
    day = hour // HOURS_A_DAY
    connection.execute("DELETE FROM summary WHERE day > ?", (day,))
    query = "SELECT series, bounds FROM summary JOIN series ON series = id WHERE day = ?"
    for series, bounds in rows(connection, query, (day,)):
        hours = range(day * HOURS_A_DAY, (day + 1) * HOURS_A_DAY)
        kept = _stored(connection, series, row_width(bounds), hours)
        kept[hour - hours.start :] = np.nan
        connection.execute(
            "INSERT OR REPLACE INTO summary VALUES (?, ?, ?)", (series, day, pack_day(kept))
        )


def forget(connection: apsw.Connection, before_hour: int) -> None:
    with transaction(connection):
        connection.execute(
            # With the list of series, SQLite searches the index and does not read every row.
            "DELETE FROM summary WHERE series IN (SELECT id FROM series) AND day < ?",
            (before_hour // HOURS_A_DAY,),
        )
