"""Tables of samples: new rows with one slot of all series, later merged into hours per series."""

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Final

import apsw
import msgspec
import numpy as np

from etcdscope.agent.store.chunks import LENGTH, Floats, pack, unpack
from etcdscope.agent.store.database import rows, transaction
from etcdscope.agent.store.sampler import SampleStep, SeriesKey, is_duration
from etcdscope.agent.store.unreadable import report_unreadable
from etcdscope.inputs import zstd
from etcdscope.model.signal import TABLE

log = logging.getLogger(__name__)

# New rows before they are merged: half an hour. Merging rewrites a page for each series.
READY: Final = 360
MOST_SERIES: Final = 100_000  # of one cluster, which usually has 450
_SLICE: Final = 256  # series per step of merging or deleting
_MARK_DUE: Final = "INSERT OR REPLACE INTO summary_due (cluster, hour) VALUES (?, ?)"
_COUNT_SERIES: Final = "SELECT count(*) FROM series WHERE cluster = ?"
_FIND_SERIES: Final = (
    "SELECT id FROM series"
    " WHERE cluster = ? AND member = ? AND signal = ? AND key = ? AND bounds = ?"
)
_ADD_SERIES: Final = (
    "INSERT INTO series (cluster, member, signal, key, bounds) VALUES (?, ?, ?, ?, ?)"
)

# A new row: numbers (ids, then values), and histograms (id, then counts and sum).
_Row = tuple[bytes, bytes, list[tuple[int, bytes]]]
_decoder: msgspec.msgpack.Decoder[_Row] = msgspec.msgpack.Decoder(_Row)


@dataclass(slots=True)
class NameTable:
    """Caches the ids of series and words in the file; cleared when a write fails."""

    series: dict[tuple[int, SeriesKey], int] = field(default_factory=dict)
    words: dict[str, int] = field(default_factory=dict)
    counts: dict[int, int] = field(default_factory=dict)  # of the series, by cluster
    refused: int = 0

    def forget(self) -> None:
        self.series.clear()
        self.words.clear()
        self.counts.clear()

    def series_id(self, connection: apsw.Connection, cluster: int, key: SeriesKey) -> int | None:
        """Return the id of a series; insert it if necessary. None beyond ``MOST_SERIES``."""
        if (known := self.series.get((cluster, key))) is not None:
            return known
        named = (cluster, key.member, key.signal, key.key, key.bounds)
        if cluster not in self.counts:
            self.counts[cluster] = connection.execute(_COUNT_SERIES, (cluster,)).get
        if (known := connection.execute(_FIND_SERIES, named).get) is None:
            if self.counts[cluster] >= MOST_SERIES:
                if not self.refused:
                    log.warning("too many series (%d): %s is not sampled", MOST_SERIES, key)
                self.refused += 1
                return None
            connection.execute(_ADD_SERIES, named)
            known = connection.last_insert_rowid()
            self.counts[cluster] += 1
        self.series[cluster, key] = known
        return known

    def word_id(self, connection: apsw.Connection, word: str) -> int:
        """Return the id of a word; insert it if necessary."""
        known = self.words.get(word)
        if known is None:
            connection.execute("INSERT OR IGNORE INTO word (word) VALUES (?)", (word,))
            known = connection.execute("SELECT id FROM word WHERE word = ?", (word,)).get
            if len(self.words) > MOST_SERIES:
                self.words.clear()
            self.words[word] = known
        return known


def keep(connection: apsw.Connection, names: NameTable, cluster: int, slot: SampleStep) -> None:
    ids: list[int] = []
    values: list[float] = []
    words = ((key, float(names.word_id(connection, word))) for key, word in slot.words.items())
    for key, value in (*slot.numbers.items(), *words):
        series = names.series_id(connection, cluster, key)
        if series is not None:
            ids.append(series)
            values.append(value)
    histograms = [
        (series, np.array((*h.counts, h.total), "<f8").tobytes())
        for key, h in slot.histograms.items()
        if (series := names.series_id(connection, cluster, key)) is not None
    ]
    row: _Row = (np.array(ids, "<i4").tobytes(), np.array(values, "<f8").tobytes(), histograms)
    data = zstd.compress(msgspec.msgpack.encode(row))
    connection.execute(
        "INSERT INTO sample_fresh (cluster, slot, data) VALUES (?, ?, ?)",
        (cluster, slot.number, data),
    )


@dataclass(frozen=True, slots=True)
class FreshRow:
    """One slot with the values of all series."""

    slot: int
    ids: Any
    values: Floats
    histograms: dict[int, bytes]
    places: Mapping[int, int]  # of each id

    def of(self, series: int) -> Floats | float | None:
        if series in self.histograms:
            return np.frombuffer(self.histograms[series], "<f8")
        at = self.places.get(series)
        return None if at is None else float(self.values[at])


@lru_cache(maxsize=8)
def _places(ids: bytes) -> Mapping[int, int]:
    """Most rows of a cluster have the same ids."""
    return {series: at for at, series in enumerate(np.frombuffer(ids, "<i4").tolist())}


def fresh_row(slot: int, data: bytes) -> FreshRow:
    """Decode a new row. Errors: ``ValueError``."""
    try:
        ids, values, histograms = _decoder.decode(zstd.decompress_frame(data))
    except (zstd.ZstdError, msgspec.MsgspecError) as error:
        raise ValueError(f"a damaged row of samples: {error}") from error
    return FreshRow(
        slot,
        np.frombuffer(ids, "<i4"),
        np.frombuffer(values, "<f8"),
        dict(histograms),
        _places(ids),
    )


def readable_rows(
    connection: apsw.Connection, found: Iterable[tuple[Any, ...]]
) -> Iterator[FreshRow]:
    """Decode rows of (slot, data); a damaged one is reported and skipped."""
    for slot, data in found:
        try:
            yield fresh_row(slot, data)
        except ValueError as error:
            report_unreadable(connection.filename, "samples", str(error))


def _readable_chunk(connection: apsw.Connection, data: bytes | None) -> Floats | None:
    try:
        return unpack(data) if data else None
    except ValueError as error:
        report_unreadable(connection.filename, "samples", str(error))
        return None


def ready_clusters(connection: apsw.Connection) -> set[int]:
    """Return the clusters that have enough new rows to merge."""
    query = "SELECT cluster FROM sample_fresh GROUP BY cluster HAVING count(*) >= ?"
    return {cluster for (cluster,) in rows(connection, query, (READY,))}


def compact(connection: apsw.Connection, cluster: int, pause: Callable[[], None]) -> Iterator[None]:
    """Merge new rows into chunks. Yields between steps, and calls ``pause`` within them."""
    found = rows(
        connection,
        "SELECT id, slot, data FROM sample_fresh WHERE cluster = ? ORDER BY id LIMIT 400",
        (cluster,),
    )
    if not found:
        return
    fresh = [*readable_rows(connection, (row[1:] for row in found))]
    numbers = {series for row in fresh for series in row.ids.tolist()}
    histograms = {series for row in fresh for series in row.histograms}
    series = [*sorted(numbers), *sorted(histograms)]
    for start in range(0, len(series), _SLICE):
        merged = []
        for number, chunk, values in _parts(fresh, series[start : start + _SLICE]):
            merged.append((number, chunk, _merged(connection, number, chunk, values)))
            pause()
        with transaction(connection):
            connection.executemany("INSERT OR REPLACE INTO sample VALUES (?, ?, ?)", merged)
        yield
    with transaction(connection):
        connection.execute(
            "DELETE FROM sample_fresh WHERE cluster = ? AND id <= ?", (cluster, found[-1][0])
        )
        connection.executemany(_MARK_DUE, sorted({(cluster, row.slot // LENGTH) for row in fresh}))


_Values = dict[int, Floats | float]  # by index in the chunk


def _parts(fresh: list[FreshRow], wanted: list[int]) -> Iterator[tuple[int, int, _Values]]:
    """Yield (series, chunk, values) for the series wanted."""
    parts: dict[tuple[int, int], _Values] = {}
    chosen = np.array(wanted, "<i4")
    for row in fresh:
        chunk, place = divmod(row.slot, LENGTH)
        here = np.isin(row.ids, chosen)
        for series, value in zip(row.ids[here].tolist(), row.values[here].tolist(), strict=True):
            parts.setdefault((series, chunk), {})[place] = value
        for series in row.histograms.keys() & set(wanted):
            counts = np.frombuffer(row.histograms[series], "<f8")
            parts.setdefault((series, chunk), {})[place] = counts
    for (series, chunk), values in sorted(parts.items()):
        yield series, chunk, values


def _merged(connection: apsw.Connection, series: int, chunk: int, values: _Values) -> bytes:
    """Return the stored chunk with these values. Only one process writes a series."""
    before = connection.execute(
        "SELECT data FROM sample WHERE series = ? AND chunk = ?", (series, chunk)
    ).get
    places = list(values)
    new = np.array(list(values.values()))
    whole = _readable_chunk(connection, before)
    if whole is None or whole.shape[1:] != new.shape[1:]:  # an empty chunk of a histogram
        whole = np.full((LENGTH, *new.shape[1:]), np.nan)
    whole[places] = new
    signal = connection.execute("SELECT signal FROM series WHERE id = ?", (series,)).get
    return pack(whole, rounded=is_duration(TABLE.get(signal)))


def move_back(connection: apsw.Connection, slots: range, by: int) -> None:
    """Give the samples of these slots a time that is ``by`` slots earlier."""
    bounds = slots.start, slots.stop - 1
    query = "UPDATE sample_fresh SET slot = slot - ? WHERE slot BETWEEN ? AND ?"
    connection.execute(query, (by, *bounds))
    query = (
        "SELECT cluster, series, chunk FROM sample JOIN series ON series = id"
        " WHERE chunk BETWEEN ? AND ? ORDER BY chunk"
    )
    for cluster, series, chunk in rows(connection, query, tuple(one // LENGTH for one in bounds)):
        start = chunk * LENGTH
        values = load(connection, series, start, start + LENGTH, ())
        connection.execute("DELETE FROM sample WHERE series = ? AND chunk = ?", (series, chunk))
        parts: dict[int, _Values] = {}
        for place in np.flatnonzero(~np.isnan(values.reshape(LENGTH, -1)).all(axis=1)).tolist():
            hour, new_place = divmod(start + place - by * (start + place in slots), LENGTH)
            parts.setdefault(hour, {})[new_place] = values[place]
        for hour, part in parts.items():
            row = series, hour, _merged(connection, series, hour, part)
            connection.execute("INSERT OR REPLACE INTO sample VALUES (?, ?, ?)", row)
            connection.execute(_MARK_DUE, (cluster, hour))


def forget(connection: apsw.Connection, before_slot: int) -> bool:
    """Delete a batch of expired chunks; return whether there may be more."""
    chunk = before_slot // LENGTH
    old = connection.execute(
        "SELECT series, chunk FROM sample WHERE chunk < ? LIMIT ?", (chunk, _SLICE)
    ).fetchall()
    with transaction(connection):
        connection.executemany("DELETE FROM sample WHERE series = ? AND chunk = ?", old)
    return bool(old)


def forget_series(connection: apsw.Connection) -> None:
    """Delete series without samples or summaries, unless new rows may refer to them."""
    with transaction(connection):
        connection.execute(
            "DELETE FROM series WHERE NOT EXISTS (SELECT 1 FROM sample WHERE series = series.id) "
            "AND NOT EXISTS (SELECT 1 FROM summary WHERE series = series.id) "
            "AND NOT EXISTS (SELECT 1 FROM sample_fresh)"
        )


def load(
    connection: apsw.Connection, series: int, begin: int, end: int, fresh: Iterable[FreshRow]
) -> Floats:
    """Return the samples of slots ``begin`` to ``end`` (exclusive), NaN without data."""
    first = begin // LENGTH
    chunks = [
        (chunk, stored)
        for chunk, data in connection.execute(
            "SELECT chunk, data FROM sample WHERE series = ? AND chunk BETWEEN ? AND ?",
            (series, first, (end - 1) // LENGTH),
        )
        if (stored := _readable_chunk(connection, data)) is not None
    ]
    late = [(row.slot, value) for row in fresh if (value := row.of(series)) is not None]
    shape = np.shape(chunks[0][1])[1:] if chunks else np.shape(late[0][1]) if late else ()
    values = np.full((end - begin, *shape), np.nan)
    for chunk, part in chunks:
        start = chunk * LENGTH - begin
        low, high = max(start, 0), min(start + LENGTH, end - begin)
        if low < high:
            values[low:high] = part[low - start : high - start]
    for slot, value in late:
        if begin <= slot < end:
            values[slot - begin] = value
    return values
