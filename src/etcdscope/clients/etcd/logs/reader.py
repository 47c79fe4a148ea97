"""Turns the lines of one log into events; some lines continue the one before."""

import re
from collections import Counter
from dataclasses import dataclass, field
from typing import Any, Final

from etcdscope.clients.etcd.logs.messages import exit_reason, kind_of, recognise, refine_kind
from etcdscope.clients.etcd.logs.quantities import (
    TracedRequest,
    number,
    parse_go_duration,
    parse_time,
    parse_trace_detail,
    without_key,
)
from etcdscope.clients.etcd.logs.times import (
    parse_klog_time,
    parse_timestamp,
    time_without_year,
    with_year,
)
from etcdscope.clients.etcd.logs.traces import parse_steps
from etcdscope.clients.etcd.logs.wrappings import UnwrappedLine, fields_of, unwrap
from etcdscope.model.records import replace
from etcdscope.model.text.redact import without_passwords
from etcdscope.model.text.regex import regex
from etcdscope.model.values import logs
from etcdscope.model.values.logs import LogEvent

# Longer lines are cut. etcd's own are under 4 KiB; a transaction of many keys may be long.
MAX_LINE_LENGTH: Final = 64 * 1024
# Different unknown messages that are counted separately.
MAX_UNKNOWN_MESSAGES: Final = 200
OVERFLOW_LABEL: Final = "(more different messages than are counted separately)"
_MAX_TEXT_CHARS, _MAX_ERROR_CHARS, _ERROR_TAIL_CHARS = 200, 300, 100
_ZONE_STEP_SECONDS: Final = 900.0  # time zones differ by multiples of 15 minutes
_NEARLY_HALF_YEAR_SECONDS: Final = 180 * 86_400.0
_REQUEST_KINDS: Final = frozenset({logs.REQUEST_SLOW, logs.APPLY_SLOW, "apply-failed"})

# 2026-11-22 07:30:03.123456 I | pkg: message
_CAPNSLOG = regex(
    r"^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?) ([A-Z]) \| (?:([\w/.\-]+): )?(.*)$", re.DOTALL
)
# "raft2026/11/22 07:30:03 INFO: message", and the formats of Go's standard logger and of gRPC
_GO = regex(
    r"^(?:raft)?(?:(\w+): )?(\d{4}/\d\d/\d\d \d\d:\d\d:\d\d(?:\.\d+)?) (?:(\w+): )?(.*)$", re.DOTALL
)
_JOURNAL_HEADER = regex(r"-- \w+ begins? at .{20,40}, ends? at \w+ ([\d\-]{10} [\d:]{8}) ")
_BRACKET = regex(r"^\[(WARNING|INFO|ERROR)\] (.*)$", re.DOTALL)
_LEVEL_BY_LETTER = {"C": "fatal", "E": "error", "W": "warn", "N": "info", "I": "info", "D": "debug"}
_LEVEL_BY_NAME = {
    "WARN": "warn",
    "WARNING": "warn",
    "ERROR": "error",
    "FATAL": "fatal",
    "DEBUG": "debug",
}
_PACKAGE = regex(
    r"^(?:etcdserver|raft|rafthttp|embed|etcdmain|mvcc|wal|snap|auth|lease|pkg)[\w/.\-]*: "
)
_HEX = regex(r"^[0-9a-f]{1,16}$")
_NUMBERS = regex(r"\b[0-9a-f]{8,}\b|\d+(?:\.\d+)?")
_QUOTED = regex(r'"[^"]*"')

# zap's field names for each field of an event. The first match wins.
_DURATION_FIELDS = ("took", "time spent", "duration", "exceeded-duration", "clock-drift", "rtt")
_PEER_FIELDS = (
    "remote-peer-id",
    "peer-id",
    "remote-member-id",
    "to",
    "from",
    "added-peer-id",
    "removed-remote-peer-id",
    "removed-member-id",
    "transferee-member-id",
)
_INDEX_FIELDS = ("snapshot-index", "applied-index", "commit-index", "index", "compact-revision")
_SIZE_FIELDS = (
    "response size",
    "current-db-size-bytes",
    "total-bytes",
    "bytes",
    "quota-size-bytes",
)
_HOST_FIELDS = ("address", "remote-peer-endpoint", "host")


@dataclass(slots=True)
class LineTally:
    """Counts of lines, of their kinds, and of each unknown message."""

    lines: int = 0
    kinds: Counter[str] = field(default_factory=Counter)
    unknown: Counter[str] = field(default_factory=Counter)

    def count(self, event: LogEvent) -> None:
        self.lines += event.count
        self.kinds[event.kind] += event.count
        if event.kind == logs.UNKNOWN:
            tracked = event.text in self.unknown or len(self.unknown) < MAX_UNKNOWN_MESSAGES
            self.unknown[event.text if tracked else OVERFLOW_LABEL] += event.count


class Reader:
    """Parses the lines of one member's log, in order.

    ``member``: the hex id of the member, empty until a line contains it.
    ``dated``: the last timestamp that included a year, or 0 if there was none yet.
    ``live``: the log is being tailed, so a line without a timestamp gets the current time. etcd
        reports an invalid flag with such a line.
    ``ahead``: the UTC offset of syslog's time zone in seconds.
    """

    def __init__(self) -> None:
        self.member = ""
        self.tally = LineTally()
        self._partial_line = ""
        self._last_time = 0.0
        self.dated = 0.0
        self.live = False
        self.ahead = 0.0

    def read(self, raw: str | bytes, now: float) -> LogEvent | None:
        """Return the event of a line, or None if the line is empty or incomplete.

        ``now`` is the reference time for lines without a timestamp or without a year.
        """
        if isinstance(raw, bytes):
            raw = raw[:MAX_LINE_LENGTH].decode(errors="replace")
        text = raw[:MAX_LINE_LENGTH].rstrip("\r\n")
        if not text.strip() and not self._partial_line:
            return None
        if header := _JOURNAL_HEADER.match(text):
            # Lines get the year nearest to ``dated``, so this places them before the journal's end.
            if journal_end := parse_time(header[1]):
                self.dated = journal_end - _NEARLY_HALF_YEAR_SECONDS
            return None
        line = unwrap(text)
        if line.partial or self._partial_line:
            self._partial_line = (
                self._partial_line + (line.text if line.piece is None else line.piece)
            )[:MAX_LINE_LENGTH]
            if line.partial:
                return None
            line, self._partial_line = unwrap(self._partial_line)._replace(stamp=line.stamp), ""
        fields = fields_of(line)
        at = self._wrapper_time(line, parse_time(fields.get("ts")) if fields else None, now)
        if fields:
            event = _event_from_zap(fields, at or self._last_time or now)
        else:
            event = _event_from_text(line.text, at, now if self.live else self._last_time or now)
        if event.at not in (at, self._last_time, now):  # the message has a time of its own
            self.dated = event.at
        self._last_time = event.at
        self.member = event.member or self.member
        self.tally.count(event)
        return event

    def _wrapper_time(
        self, line: UnwrappedLine, message_time: float | None, now: float
    ) -> float | None:
        """Return the wrapper's timestamp, inferring a missing year and zone from nearby lines."""
        full_time, at = parse_timestamp(line.stamp) if line.stamp else None, None
        if full_time is None and line.syslog_stamp:
            at = time_without_year(line.syslog_stamp, now)
        # Otherwise a zoned time is available.
        elif full_time is None and not (self.live or self.dated):
            at = parse_klog_time(line.text, now)
        self.dated = message_time or full_time or self.dated
        if at is None:
            return full_time
        if message_time is not None:
            self.ahead = _ZONE_STEP_SECONDS * round(
                (with_year(at, message_time) - message_time) / _ZONE_STEP_SECONDS
            )
        return (with_year(at, self.dated) if self.dated else at) - self.ahead


# --- zap ------------------------------------------------------------------------------------------


def _event_from_zap(line: dict[str, Any], default_time: float) -> LogEvent:
    text = line["msg"]
    name, groups = recognise(text, line)
    kind = kind_of(name)
    at = parse_time(line.get("ts"))
    fields: dict[str, Any] = {
        "peer": _hex_id(_first_field(line, _PEER_FIELDS)),
        "seconds": parse_go_duration(_first_field(line, _DURATION_FIELDS)),
        "index": _to_int(_first_field(line, _INDEX_FIELDS)),
        "bytes": number(_first_field(line, _SIZE_FIELDS)),
        "entries": number(line.get("response count")),
        "error": _truncate_error(line.get("error")),
    }
    fields |= _fields_from_groups(groups)
    if isinstance(host := _first_field(line, _HOST_FIELDS), str):
        fields["host"] = host[:_MAX_TEXT_CHARS]
    if isinstance(remote := line.get("remote") or line.get("remote-addr"), str):
        fields["client"] = _address(remote)
    if kind in _REQUEST_KINDS:
        request = line.get("request content") or line.get("request")
        fields |= _request_fields(request, line.get("response"), fields)
        if isinstance(method := line.get("response type"), str):
            fields["operation"] = _method(method)
    elif kind == logs.TRACE:
        fields |= _trace_fields(line)
    return _event(
        at if at is not None else default_time,
        kind,
        str(line.get("level", "info")).lower()[:10],
        text,
        {"member": _hex_id(line.get("local-member-id"))} | fields,
    )


def _trace_fields(line: dict[str, Any]) -> dict[str, Any]:
    lines = line.get("steps")
    prefix, entries = parse_trace_detail(str(line.get("detail", "")))
    fields = {
        "steps": parse_steps(lines if isinstance(lines, list) else ()),
        "prefix": prefix,
        "entries": entries,
    }
    operation = line.get("operation")  # since 3.7; before, it is a part of the message
    return fields | (
        {"operation": operation[:_MAX_TEXT_CHARS]} if isinstance(operation, str) else {}
    )


# --- text -----------------------------------------------------------------------------------------


def _event_from_text(text: str, wrapper_time: float | None, default_time: float) -> LogEvent:
    level, at = "info", wrapper_time
    if (match := _CAPNSLOG.match(text)) is not None:
        at, level, text = (
            _utc(match[1], "-") or at,
            _LEVEL_BY_LETTER.get(match[2], "info"),
            match[4],
        )
    elif (match := _GO.match(text)) is not None:
        at, text = _utc(match[2], "/") or at, match[4]
        level = _LEVEL_BY_NAME.get((match[1] or match[3] or "").upper(), "info")
    elif (match := _BRACKET.match(text)) is not None:
        level, text = _LEVEL_BY_NAME.get(match[1], "info"), match[2]
    else:
        text = _PACKAGE.sub("", text)
    if text.startswith(("panic: ", "fatal error: ")):
        level = "panic"
    name, groups = recognise(text)
    kind = kind_of(name)
    fields = _fields_from_groups(groups)
    if kind in _REQUEST_KINDS:
        fields |= _request_fields(groups.get("request"), groups.get("response"), fields)
    return _event(at if at is not None else default_time, kind, level, text, fields)


def _utc(text: str, separator: str) -> float | None:
    """Return unix seconds of capnslog's times, which have no zone, as UTC."""
    return parse_time(text.replace(separator, "-"))


# --- both -----------------------------------------------------------------------------------------


def _event(at: float, kind: str, level: str, text: str, fields: dict[str, Any]) -> LogEvent:
    kind, host = refine_kind(
        kind, level, text, fields.get("error", ""), fields.get("operation", "")
    )
    if host:
        fields["host"] = host[:_MAX_TEXT_CHARS]
    if "key" in text:
        text = without_key(text)
    if "key" in fields.get("error", ""):
        fields["error"] = without_key(fields["error"])
    if kind == "panic" and not fields.get("error"):
        fields["error"] = _truncate_error(text)
    if kind == logs.UNKNOWN:
        text = pattern(text)
    elif kind in _REQUEST_KINDS:  # drop the request, which contains keys
        text = text.partition(' "')[0]
    if "ETCD_" in text:  # 3.4 logs a variable's value within the message
        text = without_passwords(text)
    event = LogEvent(at, kind, level, text=text[:_MAX_TEXT_CHARS], **fields)
    return replace(event, means=exit_reason(text, event.error)) if event.ends else event


def pattern(text: str) -> str:
    """Return a message without numbers and quoted words, so that similar ones are equal."""
    return _NUMBERS.sub("#", _QUOTED.sub('"…"', text[: 4 * _MAX_TEXT_CHARS]))[:_MAX_TEXT_CHARS]


def _fields_from_groups(groups: dict[str, str]) -> dict[str, Any]:
    """Return the event's fields from a pattern's groups."""
    fields: dict[str, Any] = {}
    for name, text in groups.items():
        if name in ("term", "index"):
            fields[name] = _to_int(text)
        elif name == "took":
            fields["seconds"] = parse_go_duration(text)
        elif name == "size":
            fields["bytes"] = number(text)
        elif name == "remote":
            fields["client"] = _address(text)
        elif name == "method":
            fields["operation"] = _method(text)
        elif name == "error":
            fields["error"] = _truncate_error(text)
        elif name in ("member", "peer", "operation"):
            fields[name] = text[:_MAX_TEXT_CHARS]
    return fields


def _request_fields(request: object, response: object, fields: dict[str, Any]) -> dict[str, Any]:
    response_text = str(response or "")
    parsed = TracedRequest(str(request or ""), response_text)
    error = response_text.removeprefix("error:") if response_text.startswith("error:") else ""
    return {
        "error": fields.get("error") or error[:_MAX_ERROR_CHARS],
        "operation": parsed.operation,
        "prefix": parsed.prefix,
        "limit": parsed.limit,
        "entries": parsed.entries if parsed.entries is not None else fields.get("entries"),
        "bytes": parsed.bytes if parsed.bytes is not None else fields.get("bytes"),
    }


def _method(text: str) -> str:
    """Convert a gRPC method such as /etcdserverpb.KV/DeleteRange to an operation name."""
    name = text.rpartition("/")[2].lower()[:40]
    return "delete" if name == "deleterange" else name


def _first_field(line: dict[str, Any], names: tuple[str, ...]) -> object:
    for name in names:
        if name in line:
            return line[name]
    return None


def _hex_id(value: object) -> str:
    return value if isinstance(value, str) and _HEX.match(value) and value != "0" else ""


def _to_int(value: object) -> int | None:
    parsed = number(value)
    return int(parsed) if parsed is not None and abs(parsed) < 2**63 else None


def _truncate_error(error: object) -> str:
    """Return an error without its middle if it is long: in Go the reason comes last."""
    text = "" if error is None else str(error)
    return (
        text
        if len(text) <= _MAX_ERROR_CHARS
        else f"{text[: _MAX_ERROR_CHARS - _ERROR_TAIL_CHARS - 1]}…{text[-_ERROR_TAIL_CHARS:]}"
    )


def _address(remote: str) -> str:
    """Return the host of host:port; a client's port does not matter."""
    host, _, port = remote.rpartition(":")
    return (host if port.isdecimal() and host else remote).strip("[]")[:_MAX_TEXT_CHARS]


def with_member(event: LogEvent, member: str) -> LogEvent:
    """Return the event with the member's id, if it has none."""
    return event if event.member or not member else replace(event, member=member)
