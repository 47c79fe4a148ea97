"""Parses Go durations, times and requests in etcd's log. Keys are reduced to safe prefixes."""

import re
from datetime import UTC, datetime

from etcdscope.model.text.keys import OTHER_KEYS, reported_prefix
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex

_SECONDS_PER_UNIT = {
    "ns": 1e-9,
    "us": 1e-6,
    "µs": 1e-6,
    "μs": 1e-6,
    "ms": 1e-3,
    "s": 1.0,
    "m": 60.0,
    "h": 3600.0,
}
_DURATION_PART = regex(r"(?<!\d)(\d++(?:\.\d*+)?|\.\d++)(ns|us|µs|μs|ms|s|m|h)")
_KEY = regex(r'\bkey:"((?:[^"\\]|\\.)*)"')
_END = regex(r'\brange_end:"((?:[^"\\]|\\.)*)"')
_COUNT = regex(r"\brange_response_count:(\d+)")
_SIZE = regex(r"(?<!_)\bsize:(\d+)")
_LIMIT = regex(r"\blimit:(\d{1,19})")
# etcd writes put:<…>, and since 3.7 most others as compaction:{…}.
_OPERATION = regex(
    r"\b((?:txn|compare|put|delete_range|compaction|lease_grant|lease_revoke)(?=:[<{])|value_size(?=:))"
)
_OPERATIONS = {"compare": "txn", "delete_range": "delete", "value_size": "put"}
_TRACED_KEY = regex(r"\b(?:key|range_begin):")
_TRACED_END = regex(r"\brange_end:")
_TRACED_COUNT = regex(r"\bresponse_count:(\d+)")
# The messages that have a key in their text instead of a field, most of them from etcd 3.4.
_KEY_IN_MESSAGE = regex(
    r"(on empty keyIndex |tombstone an existing key \(|request key is |for user \S+ on key )(.+)"
)
# The year 2200. Much later times overflow when a year or a zone offset is added. There is no lower
# limit above 0, because a host without a clock starts in 1970.
_MAX_UNIX_SECONDS = 7_258_118_400


def parse_go_duration(text: object) -> float | None:
    """Return the seconds of a Go duration such as 1m2.5s or 9.654µs, None for other text."""
    if isinstance(text, str) and (simple := _DURATION_PART.fullmatch(text)):
        return float(simple[1]) * _SECONDS_PER_UNIT[simple[2]]
    if isinstance(text, bool):
        return None
    if isinstance(text, (int, float)):
        return float(text)
    if not isinstance(text, str) or not text:
        return None
    parts = _DURATION_PART.findall(text)
    if not parts or "".join(n + u for n, u in parts) != text.lstrip("-"):
        return None
    total = sum(float(number) * _SECONDS_PER_UNIT[unit] for number, unit in parts)
    return -total if text.startswith("-") else total


def parse_time(text: object) -> float | None:
    """Return unix seconds of an ISO 8601 time or a number; UTC without a zone.

    None for other text, and for times that no log of etcd can have.
    """
    if isinstance(text, (int, float)) and not isinstance(text, bool):
        return float(text) if 0 <= text < _MAX_UNIX_SECONDS else None
    if not isinstance(text, str):
        return None
    try:
        parsed = datetime.fromisoformat(text)
        return parse_time((parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp())
    except (ValueError, OverflowError):
        return None


def number(text: object) -> float | None:
    """Convert a number or a numeric string to float. Return None for any other value."""
    try:
        return float(text) if isinstance(text, (int, float, str)) else None
    except ValueError:
        return None


class TracedRequest:
    """A request and its result, parsed from etcd's log. It keeps no values and no whole keys."""

    __slots__ = ("bytes", "entries", "limit", "operation", "prefix")

    def __init__(self, request: str, response: str = "") -> None:
        unescaped = request.replace('\\"', '"')
        key, end = _KEY.search(unescaped), _END.search(unescaped)
        self.prefix = prefix(key[1] if key else "", ranged=end is not None) if key or end else ""
        self.operation = _operation(unescaped)
        limit = _LIMIT.search(unescaped)
        self.limit = parse_uint(limit[1]) if limit else None
        count, size = _COUNT.search(response), _SIZE.search(response)
        self.entries = float(count[1]) if count else None
        self.bytes = float(size[1]) if size else None


def parse_trace_detail(detail: str) -> tuple[str, float | None]:
    """Return prefix and number of keys from a trace's detail."""
    key, count = _trace_field(_TRACED_KEY, detail), _TRACED_COUNT.search(detail)
    key_prefix = "" if key is None else prefix(key, ranged=bool(_trace_field(_TRACED_END, detail)))
    return key_prefix, float(count[1]) if count else None


def _trace_field(name: re.Pattern[str], detail: str) -> str | None:
    """Return the value of a trace's field, which ends with a semicolon."""
    match = name.search(detail)
    value, end, _ = detail[match.end() :].partition("; ") if match else ("", "", "")
    return value if end else None


def _operation(request: str) -> str:
    if match := _OPERATION.search(request):
        return _OPERATIONS.get(match[1], match[1].replace("_", " "))
    return "range" if "key:" in request else ""


def prefix(key: str, *, ranged: bool = False) -> str:
    """Return the part of a key that may be logged. It never has the name of an object."""
    if key in ("", "\\000", "\x00"):
        return "all keys" if ranged else ""
    found = reported_prefix(key, levels=1)
    return found if found.strip("/") else OTHER_KEYS


def without_key(message: str) -> str:
    """Cut off a message that names a key after the prefix of that key."""
    match = _KEY_IN_MESSAGE.search(message)
    return f"{message[: match.end(1)]}{reported_prefix(match[2], levels=1)}…" if match else message
