"""Finds the lines of a long log that can be counted instead of parsed.

Parsing a line takes twenty times as long as grouping it. Lines that differ only in digits and in
the names of keys form a group. Of each group only the first, the last and the worst lines are
parsed. A group whose values cannot be extracted in bulk is parsed in full.

The text that a group's lines have in common is its shape. A group is treated as a table, with a row
for each line and a column for each value. An episode is a run of similar events without a long
pause, which the timeline shows as one item.
"""

import re
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from functools import cached_property
from io import BytesIO
from itertools import pairwise
from typing import Final, NamedTuple, TypeVar

from etcdscope.clients.etcd.logs.quantities import parse_go_duration
from etcdscope.clients.etcd.logs.reader import Reader
from etcdscope.core.reference import messages
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import APPLY_SLOW, REQUEST_SLOW, TRACE, LogEvent, TraceStep

_MIN_GROUP_LINES: Final = 8  # smaller groups are parsed in full
# Less than the pause that ends an episode of the timeline, with a margin for rounding.
_MAX_PAUSE: Final = timedelta(seconds=28)
_MAX_DISORDER: Final = timedelta(seconds=-1)
_SPLIT_LINE_BYTES: Final = 8000  # container runtimes split longer lines
_PARTIAL: Final = regex(rb"std(?:err|out) P ")

# Captures at least as much of a key as ``quantities.prefix`` depends on.
_PREFIX: Final = (
    rb'(key:\\++"(?:/(?:registry|kubernetes\.io|openshift\.io)/(?:services/|[\w\-]*+\.[\w.\-]*+/)?'
    rb'[^/"\n]*+/|/[^/"\n]*+/|/?\w++[/:.\-](?![^"\n]*/)|[^"\n]*+))'
)
_KEY: Final = regex(_PREFIX + rb'[^"\n]*+(?:(" range_end:)\\++"[^"\n]*+)?')
_TRACED_KEY: Final = regex(rb'\{(?:range_begin:[^;\n]*+;?[^;\n]*+|key:[^;\n"]*+)')
# Patterns for the fields of an event. One that begins with fixed words is found much faster.
_DURATIONS: Final = tuple(
    regex(words + rb"\W{1,6}+(\d++(?>\.\d++|))(?=(?:m|n|\xc2\xb5)?s)")
    for words in (
        rb'"took', b"too long", b"time spent", rb'"duration', b"exceeded-duration",
        b"clock-drift", b"duration of", b"timeout for", b"too high", rb'"rtt',
    )
)  # fmt: skip
_SIZES: Final = (regex(rb"response size\W++(\d++)"), regex(rb"size:(?<!_size:)(\d++)"))
_COUNTS: Final = (regex(rb"response count\W++(\d++)"), regex(rb"response_count:(\d++)"))
_CLIENTS: Final = (regex(rb"remote\W++([\w.:\]]+):\d"),)
_PREFIXES: Final = (regex(_PREFIX),)
_TERMS: Final = (regex(rb"term\W++(\d++)"),)
_STEP: Final = regex(rb"\(duration: (\d++(?>\.\d++|))(?=(?:m|n|\xc2\xb5)?s\))")
_UNIT: Final = regex(rb"[^s]{0,2}s")
_TIMES: Final = (
    regex(rb'"ts\W++([\d\-]{10}T[\d:]{8})'),
    regex(rb"\n(?:raft)?([\d/\-]{10}[T ][\d:]{8})"),
)

_Key = TypeVar("_Key", bound=Hashable)


class Repeats(NamedTuple):
    """Lines that were skipped because they resemble an earlier, parsed line.

    ``seconds``: the time from the parsed line to the last skipped one, for the timeline.
    ``steps``, ``took``: for traces, the mean duration of each step and of the whole request.
    """

    lines: int
    seconds: float = 0.0
    steps: tuple[TraceStep, ...] = ()
    took: float = 0.0


class _IrregularError(ValueError):
    """The lines of a group do not all have a value in the same place."""


class _LineGroup:
    """Lines of the same shape, with their positions in the batch."""

    def __init__(self, positions: list[int], lines: Sequence[bytes]) -> None:
        self.positions = positions
        self.first = b"\n" + lines[positions[0]]
        self._lines = lines

    @cached_property
    def text(self) -> bytes:
        return b"\n".join([b"", *map(self._lines.__getitem__, self.positions)])

    def pattern(self, candidates: Iterable[re.Pattern[bytes]]) -> re.Pattern[bytes]:
        for pattern in candidates:
            if pattern.search(self.first):
                return pattern
        raise _IrregularError

    def columns(self, candidates: Iterable[re.Pattern[bytes]]) -> list[list[bytes]]:
        """Extract one column per match in a line, using the first pattern that matches."""
        pattern = self.pattern(candidates)
        per_line, matches = len(pattern.findall(self.first)), pattern.findall(self.text)
        if len(matches) != per_line * len(self.positions):
            raise _IrregularError
        return [matches[offset::per_line] for offset in range(per_line)]

    def numbers(self, candidates: Iterable[re.Pattern[bytes]]) -> list[list[float]]:
        return [list(map(float, column)) for column in self.columns(candidates)]

    def seconds(self, candidates: Sequence[re.Pattern[bytes]]) -> list[list[float]]:
        """Return columns of durations. All lines have the units of the first."""
        ends = (match.end() for match in self.pattern(candidates).finditer(self.first))
        units = (
            parse_go_duration(f"1{_UNIT.findall(self.first, end)[0].decode()}") or 0.0
            for end in ends
        )
        columns = zip(units, self.numbers(candidates), strict=True)
        return [[unit * value for value in column] for unit, column in columns]

    def all_have(self, value: str) -> bool:
        word = value.encode(errors="replace")
        return 0 < self.text.count(word) == self.first.count(word) * len(self.positions)


class LineBatch:
    """Collects lines, and groups them while they are still in the CPU's cache."""

    def __init__(self) -> None:
        self.size = 0  # bytes
        self._lines: list[bytes] = []
        self._shapes = defaultdict[bytes, list[int]](list)

    def add(self, lines: Sequence[bytes]) -> None:
        """Add lines without their line breaks."""
        if not lines:
            return
        text, shapes = b"\n".join(lines) + b"\n", self._shapes
        without_values = BytesIO(_without_key_names(text).translate(None, b"0123456789"))
        for position, shape in enumerate(without_values, len(self._lines)):
            shapes[shape].append(position)
        self._lines += lines
        self.size += len(text)

    def lines_to_parse(self, now: float) -> list[tuple[bytes, Repeats | None]]:
        """Return the lines to parse in order, each with the skipped lines that are like it."""
        required = set(_context_dependent_positions(self._shapes, self._lines))
        selected: dict[int, Repeats | None] = dict.fromkeys(required)
        for positions in self._shapes.values():
            selected |= self._select_lines(
                [position for position in positions if position not in required]
                if required
                else positions,
                now,
            )
        return [(self._lines[position], selected[position]) for position in sorted(selected)]

    def _select_lines(self, positions: list[int], now: float) -> dict[int, Repeats | None]:
        if len(positions) >= _MIN_GROUP_LINES and (
            sample := Reader().read(self._lines[positions[0]], now)
        ):
            with suppress(ValueError):  # irregular lines, or an impossible date
                return dict(_reduce_group(_LineGroup(positions, self._lines), sample))
        return dict.fromkeys(positions)


def _without_key_names(text: bytes) -> bytes:
    text = b"".join(filter(None, _KEY.split(text)))  # faster than sub() with a group
    return _TRACED_KEY.sub(b"{", text)


def _positions_by(keys: Iterable[_Key]) -> dict[_Key, list[int]]:
    positions = defaultdict[_Key, list[int]](list)
    for position, key in enumerate(keys):
        positions[key].append(position)
    return positions


def _context_dependent_positions(
    shapes: dict[bytes, list[int]], lines: Sequence[bytes]
) -> Iterator[int]:
    """Yield the positions of lines that must be parsed together with a neighbour.

    A line without a timestamp needs the previous line, and a split line needs the next one.
    """
    for shape, positions in shapes.items():
        if b"::" not in shape:
            yield from (
                neighbour
                for position in positions
                for neighbour in (max(position - 1, 0), position)
            )
        if len(lines[positions[0]]) > _SPLIT_LINE_BYTES or _PARTIAL.search(shape):
            yield from (
                neighbour
                for position in positions
                for neighbour in (position, min(position + 1, len(lines) - 1))
            )


def _reduce_group(group: _LineGroup, sample: LogEvent) -> Iterator[tuple[int, Repeats | None]]:
    if sample.kind in (REQUEST_SLOW, APPLY_SLOW):
        parts = _split_requests(group, sample)
    elif sample.kind == TRACE:
        parts = _split_traces(group, sample)
    elif sample.kind in messages() and messages()[sample.kind].timeline:
        parts = _split_episodes(group, sample)
    else:
        parts = iter([({0, len(group.positions) - 1}, Repeats(len(group.positions) - 2))])
    for parsed, repeats in parts:
        yield from ((group.positions[row], None) for row in parsed)
        if repeats.lines:
            yield group.positions[min(parsed)], repeats


def _extremes(rows: Sequence[int], columns: Iterable[Sequence[float]]) -> set[int]:
    """Return the first and the last row, and the last one with the maximum of each column."""
    return {rows[0], rows[-1], *(max(reversed(rows), key=column.__getitem__) for column in columns)}


def _rows_by(columns: Sequence[Sequence[bytes]], rows: int) -> Iterable[Sequence[int]]:
    varying = [column for column in columns if column.count(column[0]) < rows]
    return _positions_by(zip(*varying, strict=True)).values() if varying else [range(rows)]


def _split_requests(group: _LineGroup, sample: LogEvent) -> Iterator[tuple[set[int], Repeats]]:
    """Split slow requests by client and prefix."""
    fields = ((sample.seconds, _DURATIONS), (sample.bytes, _SIZES), (sample.entries, _COUNTS))
    values = [c for value, patterns in fields if value is not None for c in group.numbers(patterns)]
    names = ((sample.client, _CLIENTS), (sample.prefix, _PREFIXES))
    keys = [group.columns(patterns)[0] for name, patterns in names if name]
    for rows in _rows_by(keys, len(group.positions)):
        parsed = _extremes(rows, values)
        yield parsed, Repeats(len(rows) - len(parsed))


def _split_traces(group: _LineGroup, sample: LogEvent) -> Iterator[tuple[set[int], Repeats]]:
    """Group traces by their slowest step, so that averaging a group preserves that step."""
    took = group.seconds(_DURATIONS)[0]
    steps = group.seconds([_STEP]) if sample.steps else []
    if len(steps) != len(sample.steps):
        raise _IrregularError
    slowest = [0] * len(took)
    for row, step_seconds in enumerate(zip(*steps, strict=True)):
        longest = max(step_seconds)
        slowest[row] = (
            -1 if took[row] - sum(step_seconds) > longest else step_seconds.index(longest)
        )
    for rows in _positions_by(slowest).values():
        parsed = _extremes(rows, [took])
        skipped = [row for row in rows if row not in parsed]
        total, *means = (
            sum(map(c.__getitem__, skipped)) / (len(skipped) or 1) for c in (took, *steps)
        )
        pairs = zip(sample.steps, means, strict=True)
        mean_steps = tuple(TraceStep(step.stage, mean, step.says) for step, mean in pairs)
        yield parsed, Repeats(len(skipped), steps=mean_steps, took=total)


def _split_episodes(group: _LineGroup, sample: LogEvent) -> Iterator[tuple[set[int], Repeats]]:
    """Split events of the timeline by their term, and at each pause."""
    if sample.ends or not all(map(group.all_have, filter(None, (sample.peer, sample.host)))):
        raise _IrregularError
    stamps = b",".join(group.columns(_TIMES)[0]).decode().replace("/", "-")
    times = list(map(datetime.fromisoformat, stamps.split(",")))
    values = group.numbers(_DURATIONS) if sample.seconds is not None else []
    for rows in _rows_by(group.columns(_TERMS) if sample.term is not None else [], len(times)):
        pauses = [
            position
            for position, (before, row) in enumerate(pairwise(rows), 1)
            if not _MAX_DISORDER <= times[row] - times[before] <= _MAX_PAUSE
        ]
        for start, end in pairwise([0, *pauses, len(rows)]):
            parsed = _extremes(rows[start:end], values)
            # These times are whole seconds. The last line, which is parsed, has the exact end.
            seconds = (times[rows[end - 1]] - times[rows[start]]).total_seconds() - 1
            yield parsed, Repeats(end - start - len(parsed), max(seconds, 0.0))
