"""Reads charts: from the summaries if a step is whole hours, otherwise from the samples."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import ceil, floor
from typing import Any, Final, NamedTuple

import apsw
import numpy as np

from etcdscope.agent.store import samples, summaries
from etcdscope.agent.store.chunks import LENGTH, Floats
from etcdscope.agent.store.database import rows
from etcdscope.agent.store.hours import line_of
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.series import How, Points, Run, of_histogram, reduced, runs

MOST_POINTS: Final = 50_000
_PIECE: Final = int(86_400 / SLOT)
_LOOK_BACK: Final = 12  # slots before the start, for the rate in the first step


@dataclass(frozen=True, slots=True)
class Wanted:
    """One line of a chart: a series and its aggregation."""

    member: str
    signal: str
    key: str = ""
    how: How = "mean"


class _Grid(NamedTuple):
    """The slots from ``first`` to ``last`` (exclusive). ``slots``: per step."""

    first: int
    last: int
    slots: int


def draw(
    connection: apsw.Connection,
    cluster: int,
    wanted: Sequence[Wanted],
    span: tuple[float, float],
    step: float,
) -> list[Points]:
    """Return the lines with the same timestamps.

    The step is rounded up to whole slots, and longer if there would be too many points.
    """
    begin, end = span
    slots = max(ceil(step / SLOT), ceil((end - begin) / SLOT / MOST_POINTS), 1)
    first = floor(begin / SLOT / slots) * slots
    grid = _Grid(first, max(ceil(end / SLOT / slots) * slots, first + slots), slots)
    at = np.arange(first + slots, grid.last + slots, slots) * np.float64(SLOT)
    if slots % LENGTH == 0:
        return [Points(at, line) for line in _hourly_lines(connection, cluster, wanted, grid)]
    lines: list[list[Floats]] = [[] for _ in wanted]
    for piece in _pieces(grid):
        fresh = fresh_rows(connection, cluster, piece.first, piece.last)
        for line, one in zip(lines, wanted, strict=True):
            line.append(_line(connection, cluster, one, piece, fresh))
    return [Points(at, np.concatenate(line)) for line in lines]


def _hourly_lines(
    connection: apsw.Connection, cluster: int, wanted: Sequence[Wanted], grid: _Grid
) -> Iterator[Floats]:
    hours, hours_a_step = range(grid.first // LENGTH, grid.last // LENGTH), grid.slots // LENGTH
    fresh = fresh_rows(connection, cluster, grid.first, grid.last)
    due = summaries.due_hours(connection, cluster, hours, fresh)
    for one in wanted:
        whole = np.full(len(hours) // hours_a_step, np.nan)
        for series, bounds in _series(connection, cluster, one):
            found = summaries.load(connection, series, bounds, hours, due, fresh)
            whole = np.where(np.isnan(whole), line_of(found, hours_a_step, one.how, bounds), whole)
        yield whole


def _pieces(grid: _Grid) -> Iterator[_Grid]:
    """Split the grid into days: a month of one histogram takes 100 MB."""
    length = max(_PIECE // grid.slots, 1) * grid.slots
    for first in range(grid.first, grid.last, length):
        yield _Grid(first, min(first + length, grid.last), grid.slots)


def _line(
    connection: apsw.Connection,
    cluster: int,
    wanted: Wanted,
    grid: _Grid,
    fresh: Sequence[samples.FreshRow],
) -> Floats:
    first, last, slots = grid
    back = ceil(_LOOK_BACK / slots) * slots
    whole = np.full((last - first) // slots, np.nan)
    for series, bounds in _series(connection, cluster, wanted):
        values = samples.load(connection, series, first - back, last, fresh)
        if bounds:
            edges = tuple(map(float, bounds.split(" ")))
            if values.shape[1:] != (len(edges) + 1,):
                continue
            line = of_histogram(values, slots, wanted.how, slots * SLOT, edges)
        else:
            line = reduced(values, slots, wanted.how, slots * SLOT)
        line = line[back // slots :]
        whole = np.where(np.isnan(whole), line, whole)
    return whole


def _series(connection: apsw.Connection, cluster: int, wanted: Wanted) -> list[tuple[Any, ...]]:
    """Return ids and bounds; several, if the bounds of a histogram have changed."""
    return rows(
        connection,
        "SELECT id, bounds FROM series WHERE cluster = ? AND member = ? AND signal = ? AND key = ?",
        (cluster, wanted.member, wanted.signal, wanted.key),
    )


def fresh_rows(
    connection: apsw.Connection, cluster: int, first: int, last: int
) -> list[samples.FreshRow]:
    found = connection.execute(
        "SELECT slot, data FROM sample_fresh WHERE cluster = ? AND slot >= ? AND slot < ? "
        "ORDER BY id",
        (cluster, first - _LOOK_BACK, last),
    )
    return [*samples.readable_rows(connection, found)]


def lane(
    connection: apsw.Connection, cluster: int, wanted: Wanted, begin: float, end: float
) -> list[Run]:
    """Return the values of a state signal over time."""
    first, last = floor(begin / SLOT), ceil(end / SLOT)
    fresh = fresh_rows(connection, cluster, first, last)
    found = []
    for series, _ in _series(connection, cluster, wanted):
        values = samples.load(connection, series, first, last, fresh)
        codes = np.unique(values[~np.isnan(values)]).astype(int).tolist()
        words = {
            code: connection.execute("SELECT word FROM word WHERE id = ?", (code,)).get or ""
            for code in codes
        }
        found += runs(values, first, SLOT, words)
    return found


def known_series(connection: apsw.Connection, cluster: int) -> list[Wanted]:
    rows = connection.execute(
        "SELECT DISTINCT member, signal, key FROM series WHERE cluster = ? "
        "ORDER BY member, signal, key",
        (cluster,),
    )
    return [Wanted(*row) for row in rows]
