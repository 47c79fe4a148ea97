"""Parses Go durations, times, and requests in etcd's log, without secrets in keys."""

import re
from datetime import UTC, datetime

from etcdscope.model.numbers import whole
from etcdscope.model.regex import regex

_UNITS = {
    "ns": 1e-9,
    "us": 1e-6,
    "µs": 1e-6,
    "μs": 1e-6,
    "ms": 1e-3,
    "s": 1.0,
    "m": 60.0,
    "h": 3600.0,
}
_PART = regex(r"(?<!\d)(\d++(?:\.\d*+)?|\.\d++)(ns|us|µs|μs|ms|s|m|h)")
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
# Where a custom name is cut, so that it is not logged in full.
_CUT = regex(r"[/:.\-_]")
_LONGEST = 24
# The year 2200: later times have no next year, or none in another zone. A host without a clock
# begins in 1970.
_LATEST = 7_258_118_400
_REGISTRIES = ("registry", "kubernetes.io", "openshift.io")
# Resources whose keys have another level: services/specs, services/endpoints.
_NESTED = ("services",)


def duration(text: object) -> float | None:
    """Return the seconds of a Go duration such as 1m2.5s or 9.654µs, None for other text."""
    if isinstance(text, str) and (simple := _PART.fullmatch(text)):
        return float(simple[1]) * _UNITS[simple[2]]
    if isinstance(text, bool):
        return None
    if isinstance(text, (int, float)):
        return float(text)
    if not isinstance(text, str) or not text:
        return None
    parts = _PART.findall(text)
    if not parts or "".join(n + u for n, u in parts) != text.lstrip("-"):
        return None
    total = sum(float(number) * _UNITS[unit] for number, unit in parts)
    return -total if text.startswith("-") else total


def moment(text: object) -> float | None:
    """Return unix seconds of an ISO 8601 time or a number; UTC without a zone.

    None for other text, and for times that no log of etcd can have.
    """
    if isinstance(text, (int, float)) and not isinstance(text, bool):
        return float(text) if 0 <= text < _LATEST else None
    if not isinstance(text, str):
        return None
    try:
        when = datetime.fromisoformat(text)
        return moment((when if when.tzinfo else when.replace(tzinfo=UTC)).timestamp())
    except (ValueError, OverflowError):
        return None


def number(text: object) -> float | None:
    """Return the number, also from text."""
    try:
        return float(text) if isinstance(text, (int, float, str)) else None
    except ValueError:
        return None


class TracedRequest:
    """A request and its result, by etcd's text of it, without values and whole keys."""

    __slots__ = ("bytes", "entries", "limit", "operation", "prefix")

    def __init__(self, request: str, response: str = "") -> None:
        plain = request.replace('\\"', '"')
        key, end = _KEY.search(plain), _END.search(plain)
        self.prefix = prefix(key[1] if key else "", ranged=end is not None) if key or end else ""
        self.operation = _operation(plain)
        limit = _LIMIT.search(plain)
        self.limit = whole(limit[1]) if limit else None
        count, size = _COUNT.search(response), _SIZE.search(response)
        self.entries = float(count[1]) if count else None
        self.bytes = float(size[1]) if size else None


def traced(detail: str) -> tuple[str, float | None]:
    """Return prefix and number of keys from a trace's detail."""
    key, count = _behind(_TRACED_KEY, detail), _TRACED_COUNT.search(detail)
    about = "" if key is None else prefix(key, ranged=bool(_behind(_TRACED_END, detail)))
    return about, float(count[1]) if count else None


def _behind(name: re.Pattern[str], detail: str) -> str | None:
    """Return the value of a trace's field, which ends with a semicolon."""
    found = name.search(detail)
    value, end, _ = detail[found.end() :].partition("; ") if found else ("", "", "")
    return value if end else None


def _operation(request: str) -> str:
    if found := _OPERATION.search(request):
        return _OPERATIONS.get(found[1], found[1].replace("_", " "))
    return "range" if "key:" in request else ""


def prefix(key: str, *, ranged: bool = False) -> str:
    """Return the part of a key that may be logged: a Kubernetes resource, else the first part.

    It never has names of objects, such as Secrets.
    """
    if key in ("", "\\000", "\x00"):
        return "all keys" if ranged else ""
    parts = key.split("/")
    if key.startswith("/") and len(parts) > 2:
        if parts[1] in _REGISTRIES and len(parts) > 3:
            deep = 4 if "." in parts[2] or parts[2] in _NESTED else 3
            return "/".join(parts[: min(deep, len(parts) - 1)]) + "/"
        return f"/{parts[1][:_LONGEST]}/"
    head = _CUT.split(key.lstrip("/"), 1)[0]
    return f"{'/' * key.startswith('/')}{head[:_LONGEST]}…"
