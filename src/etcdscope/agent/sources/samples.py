"""Parses lines of the Prometheus text format, with a series cache that endpoints share."""

import re

from msgspec import Struct

from etcdscope.agent.sources.series import (
    Labels,
    SeriesNames,
    SignalPart,
    matches_labels,
    observation_key,
)

_SAMPLE = re.compile(
    rb"[ \t]*+([a-zA-Z_:][\w:]*+)[ \t]*+"
    rb'(?:\{((?>(?:[^"}]++|"(?>(?:[^"\\]++|\\.)*)")*))\})?[ \t]*+(?<![\w:])(?=[^\s{])'
)
_LABEL = re.compile(rb'\s*+([a-zA-Z_]\w*+)\s*+=\s*+"((?>(?:[^"\\]++|\\.)*))"\s*+(?:,|$)')
# A fast path for labels without escapes, as Go's client library writes them. It takes a third of
# the time.
_PLAIN_LABEL = re.compile(r'\b([a-zA-Z_]\w*+)="([^"\\]*+)"')
_PLAIN_LABELS = re.compile(r'(?>(?:[a-zA-Z_]\w*+="[^"\\]*+"(?:,|\Z))*)')
_ESCAPE = re.compile(rb'\\([\\"n])')
_UNESCAPED = {b"\\": b"\\", b'"': b'"', b"n": b"\n"}
# A label of this metric holds the id of the scraped member.
_SERVER_ID_METRIC = b"etcd_server_id"
_VERSION_METRIC = b"etcd_server_version"
_MAX_VERSION_LENGTH = 64
# etcd has 1,800 lines; a host with hundreds of disks and containers has tens of thousands.
MAX_LINES = 100_000
# Members share about 1,800 series. The limit keeps high-churn series from filling memory.
_MAX_CACHED_SERIES = 20_000


class MalformedError(ValueError):
    """The body is not in Prometheus' text format; the message quotes the line."""


class TooLargeError(MalformedError):
    """The body has too many series. The message states the limit."""


class SeriesUse(Struct, frozen=True):
    """The observation that a series contributes to, and the bucket bound for a histogram."""

    part: SignalPart
    key: str
    bound: float | None


class SeriesLine(Struct, frozen=True):
    """A parsed line without its value.

    ``head`` is the text before the value. ``member`` is set only for ``etcd_server_id``, and
    ``version`` for ``etcd_server_version``.
    """

    head: bytes
    series: tuple[bytes, frozenset[tuple[str, str]]]
    uses: tuple[SeriesUse, ...] = ()
    member: str = ""
    version: str = ""


class SeriesCache:
    """Caches parsed metric names and labels, which are mostly the same on all endpoints."""

    def __init__(self, names: SeriesNames) -> None:
        self._names = names
        self._cache: dict[bytes, SeriesLine] = {}

    def parse(self, line: bytes, line_index: int) -> SeriesLine | None:
        """Parse a line's name and labels, or return None for a comment. Errors: MalformedError."""
        value_start = line.rfind(b" ") + 1
        if value_start < len(line) and (series := self._cache.get(line[:value_start])):
            return series
        match = match_sample(line, line_index)
        if match is None:
            return None
        series = self._parse_series(match, line_index)
        if len(self._cache) >= _MAX_CACHED_SERIES:
            self._cache.clear()
        self._cache[series.head] = series
        return series

    def _parse_series(self, match: re.Match[bytes], line_index: int) -> SeriesLine:
        name, parts = match[1], self._names.parts.get(match[1], ())
        if not parts and name not in (_SERVER_ID_METRIC, _VERSION_METRIC):
            return SeriesLine(match[0], (name, frozenset()))
        labels = parse_labels(match[2] or b"", line_index)
        uses = tuple(
            SeriesUse(
                part,
                observation_key(part.signal, labels),
                parse_bucket_bound(labels, line_index) if part.bucket else None,
            )
            for part in parts
            if matches_labels(part.signal, labels)
        )
        member = labels.get("server_id", "") if name == _SERVER_ID_METRIC else ""
        version = labels.get("server_version", "") if name == _VERSION_METRIC else ""
        series = name, frozenset(labels.items())
        return SeriesLine(match[0], series, uses, member, version[:_MAX_VERSION_LENGTH])


def match_sample(line: bytes, line_index: int) -> re.Match[bytes] | None:
    """Match a line's name and labels, or return None for a comment or an empty line."""
    sample = _SAMPLE.match(line)
    if sample is None and line.strip() and not line.lstrip().startswith(b"#"):
        raise MalformedError(f"line {line_index + 1} is not a metric: {_quote(line)}")
    return sample


def parse_number(text: bytes) -> float:
    try:
        return float(text) or 0.0  # all zeros share one object, to save memory
    except ValueError:
        number, *_ = text.split(None, 1)  # a timestamp or an exemplar follows
        return float(number)


def parse_value(line: bytes, value_start: int, line_index: int) -> float:
    try:
        return parse_number(line[value_start:])
    except ValueError:
        raise MalformedError(f"line {line_index + 1} has no number: {_quote(line)}") from None


def parse_bucket_bound(labels: Labels, line_index: int) -> float:
    try:
        return float(labels["le"])
    except (KeyError, ValueError):
        raise MalformedError(f"line {line_index + 1} is a bucket without a bound") from None


def parse_labels(text: bytes, line_index: int) -> Labels:
    if text.isascii() and _PLAIN_LABELS.fullmatch(plain := text.decode()):
        return dict(_PLAIN_LABEL.findall(plain))
    labels: Labels = {}
    offset = 0
    while offset < len(text):
        label = _LABEL.match(text, offset)
        if label is None:
            if not text[offset:].strip():
                break
            raise MalformedError(f"line {line_index + 1} has malformed labels: {_quote(text)}")
        value = (
            _ESCAPE.sub(lambda escape: _UNESCAPED[escape[1]], label[2])
            if b"\\" in label[2]
            else label[2]
        )
        labels[label[1].decode()] = value.decode(errors="replace")
        offset = label.end()
    return labels


def _quote(line: bytes) -> str:
    return repr(line[:60].decode(errors="replace"))
