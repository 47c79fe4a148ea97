"""The flight recorder: all evaluations, exactly and in their original order.

It writes a row for each batch and later merges them into rows of two minutes, which are far
smaller. The long batches of a steady cluster are kept as they are. Rows are ordered by id, not by
time: clocks jump.
"""

import logging
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

import apsw

from etcdscope.agent.store.codec import FrameError, FrameTally, Merger, decode, encode
from etcdscope.agent.store.database import rows, transaction
from etcdscope.agent.store.sampler import SLOT
from etcdscope.model.protocols import Evaluation
from etcdscope.model.source import SourceName

log = logging.getLogger(__name__)

SPAN: Final = 120.0  # seconds in a merged row; longer rows save only 4 % and need more memory
_LONG_SECONDS: Final = 25.0  # a batch this long is not worth decoding and encoding again
_SLICE: Final = 16  # rows per deletion: a clock that jumps ahead must not empty the history

_SPANS: Final = "SELECT id, begin, end FROM flight_fresh WHERE cluster = ? ORDER BY id"
_DATA: Final = "SELECT id, data FROM flight_fresh WHERE cluster = ? AND id <= ? ORDER BY id"
_MERGED: Final = """
INSERT INTO flight (cluster, begin, end, sweeps, bytes, data)
SELECT cluster, min(begin), max(end), sum(sweeps), ?, ? FROM flight_fresh
WHERE cluster = ? AND id <= ?
"""


@dataclass(frozen=True, slots=True)
class Frame:
    """Encoded evaluations, and the range of their times."""

    begin: float
    end: float
    evaluations: int
    data: bytes


def framed(evaluations: Sequence[Evaluation]) -> Frame:
    """Encode at least one evaluation."""
    nows = [evaluation.now for evaluation in evaluations]
    return Frame(min(nows), max(nows), len(evaluations), encode(evaluations))


def keep(connection: apsw.Connection, cluster: int, frame: Frame) -> None:
    """Write a new row."""
    connection.execute(
        "INSERT INTO flight_fresh (cluster, begin, end, sweeps, data) VALUES (?, ?, ?, ?, ?)",
        (cluster, frame.begin, frame.end, frame.evaluations, frame.data),
    )


def compact(connection: apsw.Connection, cluster: int, pause: Callable[[], None]) -> bool:
    """Merge the oldest new rows once they span ``SPAN`` seconds; return whether there were any.

    ``pause`` is called between pieces of the work.
    """
    fresh = rows(connection, _SPANS, (cluster,))
    complete, sampled = _end_of_first_span(fresh), _last_sampled(fresh)
    if sampled is None:
        return False
    first, begin, end = fresh[0]
    if end - begin >= _LONG_SECONDS:
        _replace(connection, cluster, first, rows(connection, _DATA, (cluster, first))[0][1])
        return True
    if complete is None:
        return False
    last = min(complete, sampled)
    merger, merged = Merger(pause), []
    for row, data in rows(connection, _DATA, (cluster, last)):
        try:
            merger.add(data)
            merged.append(row)
        except FrameError as error:
            log.warning("lost a damaged row of the flight recorder: %s", error)
            connection.execute("DELETE FROM flight_fresh WHERE id = ?", (row,))
        if merger.full:
            break
    if merged:
        _replace(connection, cluster, merged[-1], _encoded(merger))
    return True


def _end_of_first_span(fresh: Sequence[tuple[Any, ...]]) -> int | None:
    """Return the id of the last row of the first span; None while it is not complete."""
    for number, (row, begin, end) in enumerate(fresh, 1):
        start = fresh[0][1]
        if not start <= begin < start + SPAN or end >= start + SPAN or number >= SPAN * 2:
            return int(row)
    return None


def _last_sampled(fresh: Sequence[tuple[Any, ...]]) -> int | None:
    """Return the id of the last row before the newest slot.

    The samples of that slot may be only in memory. After a crash, they are taken from its rows.
    """
    earlier = (row for row, _, end in reversed(fresh) if end // SLOT != fresh[-1][2] // SLOT)
    return next(earlier, None)


def _encoded(merger: Merger) -> bytes:
    try:
        return merger.encode(level=9)
    except FrameError as error:
        log.warning("lost damaged rows of the flight recorder: %s", error)
        return b""


def _replace(connection: apsw.Connection, cluster: int, last: int, data: bytes) -> None:
    """Replace the new rows up to ``last`` by one."""
    with transaction(connection):
        if data:
            connection.execute(_MERGED, (len(data), data, cluster, last))
        connection.execute(
            "DELETE FROM flight_fresh WHERE cluster = ? AND id <= ?", (cluster, last)
        )


def forget(connection: apsw.Connection, before: float, keep_bytes: int) -> bool:
    """Delete a batch of rows that are expired or exceed the size; return whether there were any."""
    old = [
        row
        for (row,) in connection.execute(
            "SELECT id FROM flight WHERE end < ? ORDER BY id LIMIT ?", (before, _SLICE)
        )
    ]
    total = connection.execute("SELECT total(bytes) FROM flight").get
    if total > keep_bytes:
        for row, size in connection.execute(
            "SELECT id, bytes FROM flight ORDER BY id LIMIT ?", (_SLICE,)
        ):
            if total <= keep_bytes:
                break
            old.append(row)
            total -= size
    with transaction(connection):
        connection.executemany("DELETE FROM flight WHERE id = ?", [(row,) for row in set(old)])
    return bool(old)


def read(
    connection: apsw.Connection,
    cluster: int,
    begin: float,
    end: float,
    tally: FrameTally,
    sources: Collection[SourceName] | None = None,
) -> Iterator[Evaluation]:
    """Yield the evaluations with ``begin <= now < end``; ``tally`` counts damaged rows."""
    for table in ("flight", "flight_fresh"):
        for (row,) in connection.execute(
            f"SELECT id FROM {table} WHERE cluster = ? AND end >= ? AND begin < ? ORDER BY id",  # noqa: S608
            (cluster, begin, end),
        ).fetchall():
            data = connection.execute(f"SELECT data FROM {table} WHERE id = ?", (row,)).get  # noqa: S608
            try:
                evaluations = decode(data, tally, sources)
            except FrameError:
                tally.rows += 1
                continue
            yield from (evaluation for evaluation in evaluations if begin <= evaluation.now < end)
