"""Encodes evaluations losslessly: ``replay`` gets exactly the values of the live run.

A frame is a msgpack array (``_Frame``), compressed with zstd. Readings with the same source,
endpoint, member, outcome and signals share a *shape*, and their values are stored by column, which
makes frames of several minutes far smaller. Signals are stored by name; unknown ones are skipped.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import repeat
from typing import Any, Final, TypeVar, cast

import msgspec

from etcdscope.agent.store.columns import CONST, LOST, PLAIN, Packed, joined, pack, size_of, unpack
from etcdscope.agent.store.facts import Plain
from etcdscope.inputs import zstd
from etcdscope.model.evaluation import Criteria, EvaluationScope
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE, Signal
from etcdscope.model.source import SourceName

FORMAT: Final = 1
# Maximum values per frame. The read limit bounds the memory that a damaged or malicious frame can
# make the reader allocate.
_WRITE_VALUES: Final = 200_000
_READ_VALUES: Final = 8_000_000  # histograms have some twenty buckets each
_LATEST: Final = 2**37  # seconds, the year 6325; calendars end at 9999

# Signals in recordings of earlier versions that no detector uses.
RETIRED_SIGNALS: Final = frozenset(
    [
        "read_indexes_failed",
        "proposals_applied",
        "metrics_db_bytes",
        "metrics_db_in_use",
        "metrics_is_learner",
        "apiserver_db_bytes_by_endpoint",
        "apiserver_listed",
        "apiserver_inflight",
        "apiserver_cpu",
    ]
)

_Record = TypeVar("_Record")


class FrameError(ValueError):
    """The frame cannot be read. The message says why."""


@dataclass(slots=True)
class FrameTally:
    """Counts what reading skipped: unknown signals, sources, failures and values, damaged rows."""

    signals: Counter[str] = field(default_factory=Counter)
    sources: Counter[str] = field(default_factory=Counter)
    readings: Counter[str] = field(default_factory=Counter)
    values: int = 0
    rows: int = 0

    def __str__(self) -> str:
        parts = [f"{n} of signal {name}" for name, n in sorted(self.signals.items())]
        parts += [f"{n} readings of source {name}" for name, n in sorted(self.sources.items())]
        parts += [f"{n} readings failed with {name}" for name, n in sorted(self.readings.items())]
        parts += [f"{self.values} values of an unknown type"] if self.values else []
        parts += [f"{self.rows} damaged rows"] if self.rows else []
        return ", ".join(parts)


class _Shape(msgspec.Struct, array_like=True):
    source: str
    endpoint: str
    member: str
    failure: str | None
    slots: list[tuple[int, str]]  # index of the signal's name, key
    rows: int
    columns: list[list[Any]]  # at, took, detail, then one a slot


class _Frame(msgspec.Struct, array_like=True):
    format: int
    signals: list[str]
    nows: list[Any]  # a column
    counts: list[int]  # readings of each evaluation
    order: list[int]  # the shape of each reading
    shapes: list[_Shape]
    # Columns that files before format 5 lack.
    scopes: list[Any] = msgspec.field(default_factory=lambda: [CONST, None])
    criteria: list[Any] = msgspec.field(default_factory=lambda: [CONST, None])


_to_bytes = msgspec.msgpack.Encoder()
_from_bytes = msgspec.msgpack.Decoder(_Frame)


def frames(evaluations: Iterable[Evaluation]) -> Iterator[list[Evaluation]]:
    """Split evaluations into batches for one frame each."""
    batch: list[Evaluation] = []
    values = 0
    for evaluation in evaluations:
        values += 1 + sum(3 + len(reading.observations) for reading in evaluation.readings)
        batch.append(evaluation)
        if values >= _WRITE_VALUES:
            yield batch
            batch, values = [], 0
    if batch:
        yield batch


def encode(evaluations: Sequence[Evaluation], level: int = 3) -> bytes:
    """Encode at least one evaluation."""
    shapes: dict[Any, tuple[int, list[Reading]]] = {}
    order: list[int] = []
    for evaluation in evaluations:
        for reading in evaluation.readings:
            shape = (
                reading.source,
                reading.endpoint,
                reading.member,
                reading.failure,
                tuple([(seen.signal, seen.key) for seen in reading.observations]),
            )
            index, readings = shapes.setdefault(shape, (len(shapes), []))
            readings.append(reading)
            order.append(index)
    signals: dict[Signal, int] = {}
    frame = _Frame(
        FORMAT,
        [],
        pack([evaluation.now for evaluation in evaluations]),
        [len(evaluation.readings) for evaluation in evaluations],
        order,
        [_shape(shape[4], readings, signals) for shape, (_, readings) in shapes.items()],
        pack([evaluation.scope for evaluation in evaluations]),
        pack([evaluation.criteria for evaluation in evaluations]),
    )
    frame.signals = [signal.name for signal in signals]
    return _zipped(frame, level)


def _zipped(frame: _Frame, level: int) -> bytes:
    try:
        raw = _to_bytes.encode(frame)
    except UnicodeEncodeError:  # surrogates for invalid bytes in a host name or file name
        raw = _to_bytes.encode(_valid_utf8(msgspec.to_builtins(frame)))
    return zstd.compress(raw, level)


def _shape(
    slots: tuple[tuple[Signal, str], ...], readings: list[Reading], signals: dict[Signal, int]
) -> _Shape:
    first = readings[0]
    columns = [
        pack([reading.at for reading in readings]),
        pack([reading.took for reading in readings]),
        pack([reading.detail for reading in readings]),
    ]
    if slots:
        rows = [[seen.value for seen in reading.observations] for reading in readings]
        columns += map(pack, zip(*rows, strict=True))
    return _Shape(
        first.source,
        first.endpoint,
        first.member,
        first.failure.value if first.failure else None,
        [(signals.setdefault(signal, len(signals)), key) for signal, key in slots],
        len(readings),
        columns,
    )


def _valid_utf8(value: Plain) -> Plain:
    if isinstance(value, str):
        return value.encode(errors="replace").decode()
    if isinstance(value, (list, tuple)):
        return [_valid_utf8(item) for item in value]
    if isinstance(value, dict):
        return {_valid_utf8(key): _valid_utf8(item) for key, item in value.items()}
    return value


class Merger:
    """Joins frames column by column, without building their evaluations.

    ``pause`` is called between pieces of the work.
    """

    def __init__(self, pause: Callable[[], None] = lambda: None) -> None:
        self._pause = pause
        self._frames: list[_Frame] = []
        self._values = 0

    @property
    def full(self) -> bool:
        return self._values >= _WRITE_VALUES

    def add(self, data: bytes) -> None:
        """Append a frame. Errors: ``FrameError``; it is left out then."""
        with _as_frame_error():
            frame = _checked(_from_bytes.decode(_unzipped(data)))
        self._pause()
        self._frames.append(frame)
        self._values += sum(shape.rows * len(shape.columns) for shape in frame.shapes)

    def encode(self, level: int) -> bytes:
        """Return one frame for all, of which there is one at least. Errors: ``FrameError``."""
        with _as_frame_error():
            return _zipped(_merged(self._frames, self._pause), level)


def _merged(frames: Sequence[_Frame], pause: Callable[[], None]) -> _Frame:
    signals: dict[str, int] = {}
    shapes: dict[tuple[Any, ...], tuple[int, list[_Shape]]] = {}
    order: list[int] = []
    for frame in frames:
        moved = [signals.setdefault(name, len(signals)) for name in frame.signals]
        indexes = []
        for one in frame.shapes:
            slots = tuple([(moved[signal], key) for signal, key in one.slots])
            shape = (one.source, one.endpoint, one.member, one.failure, slots)
            index, parts = shapes.setdefault(shape, (len(shapes), []))
            parts.append(one)
            indexes.append(index)
        order += [indexes[index] for index in frame.order]
    return _Frame(
        FORMAT,
        [*signals],
        joined([(frame.nows, len(frame.counts)) for frame in frames]),
        [count for frame in frames for count in frame.counts],
        order,
        [_merged_shape(shape[4], parts, pause) for shape, (_, parts) in shapes.items()],
        joined([(frame.scopes, len(frame.counts)) for frame in frames]),
        joined([(frame.criteria, len(frame.counts)) for frame in frames]),
    )


def _merged_shape(
    slots: Iterable[tuple[int, str]], parts: Sequence[_Shape], pause: Callable[[], None]
) -> _Shape:
    rows = [part.rows for part in parts]
    columns = []
    for column in zip(*(part.columns for part in parts), strict=True):
        columns.append(joined([*zip(column, rows, strict=True)]))
        pause()
    return replace(parts[0], slots=[*slots], rows=sum(rows), columns=columns)


def decode(
    data: bytes, tally: FrameTally, sources: Collection[SourceName] | None = None
) -> list[Evaluation]:
    """Decode a frame; ``tally`` counts skipped values. Errors: ``FrameError``.

    ``sources``: decode only their readings, which is far faster.
    """
    with _as_frame_error():
        return _decoded(_checked(_from_bytes.decode(_unzipped(data))), tally, sources)


@contextmanager
def _as_frame_error() -> Iterator[None]:
    try:
        yield
    except (
        ValueError,
        TypeError,
        LookupError,
        OverflowError,
        RecursionError,
        StopIteration,  # ``order`` has more rows of a shape than ``rows``
    ) as error:
        raise FrameError(f"not a frame of evaluations: {error}") from error
    except zstd.ZstdError as error:
        raise FrameError(f"not a zstd frame: {error}") from error


def _unzipped(data: bytes) -> bytes:
    # The library's types omit that a frame may have no size.
    size = cast("int | None", zstd.get_frame_info(data).decompressed_size)
    if size is None or size > zstd.MAX_FRAME_BYTES:
        raise FrameError("the frame has no size, or is too large")
    return zstd.decompress_frame(data)


def _checked(frame: _Frame) -> _Frame:
    if frame.format != FORMAT:
        raise FrameError(f"unknown frame format {frame.format}; this version reads {FORMAT}")
    if any(shape.rows < 0 for shape in frame.shapes):
        raise FrameError("a number of rows is negative")
    values = sum(size_of(column, one.rows) for one in frame.shapes for column in one.columns)
    if values > _READ_VALUES or sum(shape.rows for shape in frame.shapes) != len(frame.order):
        raise FrameError("the frame is too large, or its number of rows is wrong")
    if sum(frame.counts) != len(frame.order) or min(frame.counts, default=0) < 0:
        raise FrameError("the frame's number of readings is wrong")
    return frame


def _decoded(frame: _Frame, tally: FrameTally, sources: Collection[str] | None) -> list[Evaluation]:
    rows = [
        iter(_readings(shape, frame.signals, tally))
        if sources is None or shape.source in sources
        else repeat(None)
        for shape in frame.shapes
    ]
    readings = [next(rows[index]) for index in frame.order]
    nows = _times(frame.nows, len(frame.counts))
    scopes = _records(frame.scopes, len(nows), EvaluationScope, tally)
    criteria = _records(frame.criteria, len(nows), Criteria, tally)
    evaluations = []
    start = 0
    for now, count, scope, judged_by in zip(nows, frame.counts, scopes, criteria, strict=True):
        seen = tuple([r for r in readings[start : start + count] if r is not None])
        evaluations.append(Evaluation(now, seen, scope, judged_by))
        start += count
    return evaluations


def _records(
    column: Packed, rows: int, kind: type[_Record], tally: FrameTally
) -> list[_Record | None]:
    values = unpack(column, rows)
    tally.values += sum(value is not None and not isinstance(value, kind) for value in values)
    return [value if isinstance(value, kind) else None for value in values]


def _readings(shape: _Shape, names: list[str], tally: FrameTally) -> Sequence[Reading | None]:
    try:
        source = SourceName(shape.source)
    except ValueError:
        tally.sources[shape.source] += shape.rows
        return [None] * shape.rows
    try:
        failure = None if shape.failure is None else Failure(shape.failure)
    except ValueError:
        tally.readings[str(shape.failure)] += shape.rows
        return [None] * shape.rows
    ats = _times(shape.columns[0], shape.rows)
    tooks, details = (unpack(column, shape.rows) for column in shape.columns[1:3])
    return [
        Reading(source, shape.endpoint, at, float(took), shape.member, seen, failure, str(detail))
        for at, took, detail, seen in zip(
            ats, tooks, details, _observations(shape, names, tally), strict=True
        )
    ]


def _times(column: Packed, rows: int) -> list[float]:
    times = [float(value) for value in unpack(column, rows)]
    if not all(0 <= one < _LATEST for one in times):
        raise FrameError("a time is outside the calendar")
    return times


def _observations(
    shape: _Shape, names: list[str], tally: FrameTally
) -> Sequence[tuple[Observation, ...]]:
    columns: list[Iterable[Observation]] = []
    lossy = False
    packed: Packed
    for (index, key), packed in zip(shape.slots, shape.columns[3:], strict=True):
        signal = TABLE.get(names[index])
        if signal is None:
            if names[index] not in RETIRED_SIGNALS:
                tally.signals[names[index]] += shape.rows
            continue
        values = unpack(packed, shape.rows)
        if packed[0] == CONST and values:  # as half of the metrics are
            columns.append(repeat(Observation(signal, values[0], key), shape.rows))
            lossy = lossy or values[0] is LOST
        else:
            columns.append(map(Observation, repeat(signal), values, repeat(key)))
            lossy = lossy or (packed[0] == PLAIN and LOST in values)
    if not columns:
        return [()] * shape.rows
    rows = [*zip(*columns, strict=True)]
    if not lossy:
        return rows
    whole = [tuple([seen for seen in row if seen.value is not LOST]) for row in rows]
    tally.values += sum(map(len, rows)) - sum(map(len, whole))
    return whole
