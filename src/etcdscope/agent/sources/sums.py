"""Aggregates the series of a large scrape while it is streamed line by line."""

import re
from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from etcdscope.agent.sources.samples import (
    MAX_LINES,
    TooLargeError,
    match_sample,
    parse_bucket_bound,
    parse_labels,
    parse_value,
)
from etcdscope.agent.sources.series import MAX_KEY_LENGTH, SeriesNames, SignalPart
from etcdscope.model.reading import Histogram, Observation
from etcdscope.model.signal import Kind, Signal

# A fast path for the usual case: a line without escapes, as Go's client library writes it.
_SIMPLE_LINE = re.compile(rb'[a-zA-Z_:][\w:]*(?:\{((?:\w+="[^"\\]*",?)*)\})? ([^ ]+)')
_LABEL_PAIR = re.compile(rb'\b(\w++)="([^"]*+)"')


class _LabelSelector(NamedTuple):
    """A signal's label selectors, encoded as bytes so that lines need no decoding."""

    part: SignalPart
    by: tuple[bytes, ...]
    where: tuple[tuple[bytes, bytes], ...]
    unless: tuple[tuple[bytes, bytes], ...]

    @classmethod
    def of(cls, part: SignalPart) -> "_LabelSelector":
        signal = part.signal
        by = tuple(name.encode() for name in signal.by.split(" ")) if signal.by else ()
        where = tuple((name.encode(), value.encode()) for name, value in signal.where)
        return cls(
            part, by, where, tuple((name.encode(), value.encode()) for name, value in signal.unless)
        )

    def matches(self, labels: dict[bytes, bytes]) -> bool:
        for name, value in self.where:
            if labels.get(name) != value:
                return False
        return not any(labels.get(name) == value for name, value in self.unless)


class StreamingParser:
    """Parses a large scrape line by line, and keeps only the sums.

    Memory grows with the number of observations, not with the size of the body. The results equal
    those of the parser in ``exposition``, except for signals with ``by_alias`` or ``keys``.
    """

    def __init__(self, names: SeriesNames) -> None:
        self._parts = {
            name: tuple(map(_LabelSelector.of, parts)) for name, parts in names.parts.items()
        }
        self._totals: dict[tuple[Signal, int, str], float] = {}
        self._counts: dict[tuple[Signal, int, str], dict[float, float]] = {}
        self._lines = 0
        self._series_count = 0

    def take(self, line: bytes) -> None:
        """Add a line. Errors: MalformedError, but only if the line's metric is wanted."""
        self._lines += 1
        end = line.find(b"{")
        parts = self._parts.get(line[: end if end >= 0 else line.find(b" ")])
        if parts is None:
            return
        simple = _SIMPLE_LINE.fullmatch(line)
        labels = (
            dict(_LABEL_PAIR.findall(simple[1] or b""))
            if simple
            else self._parse_complex_labels(line)
        )
        value = parse_value(line, simple.start(2) if simple else line.rfind(b"}") + 1, self._lines)
        for selector in parts:
            if selector.matches(labels) and (value or not selector.part.signal.sparse):
                self._add(selector, labels, value)

    def _parse_complex_labels(self, line: bytes) -> dict[bytes, bytes]:
        """Parse the labels of a line that has escapes or unusual spacing."""
        sample = match_sample(line, self._lines)
        labels = parse_labels(sample[2] or b"", self._lines) if sample else {}
        return {name.encode(): value.encode() for name, value in labels.items()}

    def _add(self, selector: _LabelSelector, labels: dict[bytes, bytes], value: float) -> None:
        part = selector.part
        key = b"/".join([labels.get(name, b"") for name in selector.by])[:MAX_KEY_LENGTH]
        group = (part.signal, part.rank, key.decode(errors="replace"))
        if part.bucket:
            row = self._counts.setdefault(group, {})
            bound = parse_bucket_bound(
                {"le": labels.get(b"le", b"").decode(errors="replace")}, self._lines
            )
            self._series_count += bound not in row
            row[bound] = row.get(bound, 0.0) + value
        else:
            self._series_count += group not in self._totals
            self._totals[group] = self._totals.get(group, 0.0) + value
        if self._series_count > MAX_LINES:
            raise TooLargeError(f"more than {MAX_LINES} different series")

    def observations(self) -> Iterator[Observation]:
        """Yield the sums, using only the most preferred metric present for each signal."""
        best_rank: dict[Signal, int] = {}
        for signal, rank, _ in self._totals:
            best_rank[signal] = min(rank, best_rank.get(signal, rank))
        for group, total in self._totals.items():
            signal, rank, key = group
            if rank != best_rank[signal]:
                continue
            if signal.kind is not Kind.HISTOGRAM:
                yield Observation(signal, total, key)
            elif inf in (row := self._counts.get(group, {})):
                bounds = tuple(sorted(row))
                counts = tuple(row[bound] for bound in bounds)
                yield Observation(signal, Histogram(bounds, counts, total), key)
