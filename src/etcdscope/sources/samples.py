"""Parses the lines of Prometheus' text format, the same series only once for all endpoints."""

import re

from msgspec import Struct

from etcdscope.sources.series import Labels, Part, SeriesNames, key_of, selects

_SAMPLE = re.compile(
    rb"[ \t]*+([a-zA-Z_:][\w:]*+)[ \t]*+"
    rb'(?:\{((?>(?:[^"}]++|"(?>(?:[^"\\]++|\\.)*)")*))\})?[ \t]*+(?<![\w:])(?=[^\s{])'
)
_LABEL = re.compile(rb'\s*+([a-zA-Z_]\w*+)\s*+=\s*+"((?>(?:[^"\\]++|\\.)*))"\s*+(?:,|$)')
# Labels as Go's client library writes them, without escapes: a third of the time.
_PLAIN_LABEL = re.compile(r'\b([a-zA-Z_]\w*+)="([^"\\]*+)"')
_PLAIN_LABELS = re.compile(r'(?>(?:[a-zA-Z_]\w*+="[^"\\]*+"(?:,|\Z))*)')
_ESCAPE = re.compile(rb'\\([\\"n])')
_MEANT = {b"\\": b"\\", b'"': b'"', b"n": b"\n"}
# The one series whose label is needed: the id of the member that answers.
_IDENTITY = b"etcd_server_id"
# etcd has 1,800 lines; a host with hundreds of disks and containers has tens of thousands.
MOST_LINES = 100_000
# All members share some 1,800 series; others that change each time must not fill memory.
_MOST_KNOWN = 20_000


class MalformedError(ValueError):
    """The body is not in Prometheus' text format; the message quotes the line."""


class TooLargeError(MalformedError):
    """The body has more series than anyone needs; the message says how many are allowed."""


class Use(Struct, frozen=True):
    """What a series adds to: a signal's observation with this key, of a histogram one bucket."""

    part: Part
    key: str
    bound: float | None


class SeriesLine(Struct, frozen=True):
    """A line up to its value. ``head``: that text; ``member``: the id that it names."""

    head: bytes
    series: tuple[bytes, frozenset[tuple[str, str]]]
    uses: tuple[Use, ...] = ()
    member: str = ""


class KnownSeries:
    """Remembers what lines begin with: endpoints have the same."""

    def __init__(self, names: SeriesNames) -> None:
        self._names = names
        self._known: dict[bytes, SeriesLine] = {}

    def parse(self, line: bytes, i: int) -> SeriesLine | None:
        """Return what the line begins with, None for a comment. Errors: MalformedError."""
        head = line.rfind(b" ") + 1
        if head < len(line) and (found := self._known.get(line[:head])):
            return found
        match = sample_of(line, i)
        if match is None:
            return None
        found = self._parsed(match, i)
        if len(self._known) >= _MOST_KNOWN:
            self._known.clear()
        self._known[found.head] = found
        return found

    def _parsed(self, match: re.Match[bytes], i: int) -> SeriesLine:
        name, parts = match[1], self._names.parts.get(match[1], ())
        if not parts and name != _IDENTITY:
            return SeriesLine(match[0], (name, frozenset()))
        labels = labels_of(match[2] or b"", i)
        uses = tuple(
            Use(part, key_of(part.signal, labels), bound_of(labels, i) if part.bucket else None)
            for part in parts
            if selects(part.signal, labels)
        )
        member = labels.get("server_id", "") if name == _IDENTITY else ""
        return SeriesLine(match[0], (name, frozenset(labels.items())), uses, member)


def sample_of(line: bytes, i: int) -> re.Match[bytes] | None:
    """Match name and labels; None for a comment or an empty line."""
    sample = _SAMPLE.match(line)
    if sample is None and line.strip() and not line.lstrip().startswith(b"#"):
        raise MalformedError(f"line {i + 1} is not a metric: {_quoted(line)}")
    return sample


def number_of(text: bytes) -> float:
    try:
        return float(text) or 0.0  # one shared zero object
    except ValueError:
        number, *_ = text.split(None, 1)  # a timestamp or an exemplar follows
        return float(number)


def value_of(line: bytes, head: int, i: int) -> float:
    try:
        return number_of(line[head:])
    except ValueError:
        raise MalformedError(f"line {i + 1} has no number: {_quoted(line)}") from None


def bound_of(labels: Labels, i: int) -> float:
    try:
        return float(labels["le"])
    except (KeyError, ValueError):
        raise MalformedError(f"line {i + 1} is a bucket without a bound") from None


def labels_of(text: bytes, i: int) -> Labels:
    if text.isascii() and _PLAIN_LABELS.fullmatch(plain := text.decode()):
        return dict(_PLAIN_LABEL.findall(plain))
    labels: Labels = {}
    at = 0
    while at < len(text):
        label = _LABEL.match(text, at)
        if label is None:
            if not text[at:].strip():
                break
            raise MalformedError(f"line {i + 1} has malformed labels: {_quoted(text)}")
        value = (
            _ESCAPE.sub(lambda found: _MEANT[found[1]], label[2]) if b"\\" in label[2] else label[2]
        )
        labels[label[1].decode()] = value.decode(errors="replace")
        at = label.end()
    return labels


def _quoted(line: bytes) -> str:
    return repr(line[:60].decode(errors="replace"))
