"""Turns the lines of one log into events; some lines continue the one before."""

import re
from collections import Counter
from dataclasses import dataclass, field
from typing import Any, Final

from etcdscope.etcd.logs.messages import kind_of, reason, recognise, refined
from etcdscope.etcd.logs.quantities import TracedRequest, duration, moment, number, traced
from etcdscope.etcd.logs.times import time_of_klog, time_of_stamp, time_without_year, with_year
from etcdscope.etcd.logs.traces import steps
from etcdscope.etcd.logs.wrappings import Peeled, fields_of, unwrap
from etcdscope.model import logs
from etcdscope.model.logs import LogEvent
from etcdscope.model.records import replace
from etcdscope.model.redact import without_passwords
from etcdscope.model.regex import regex

# Longer lines are cut. etcd's own are under 4 KiB; a transaction of many keys may be long.
LONGEST: Final = 64 * 1024
# Different unknown messages that are counted separately.
MOST_UNKNOWN: Final = 200
OTHERS: Final = "(more different messages than are counted separately)"
_TEXT, _ERROR, _REASON = 200, 300, 100
_QUARTER: Final = 900.0  # seconds; time zones differ by multiples of it
_NEARLY_HALF_A_YEAR: Final = 180 * 86_400.0
_REQUESTS: Final = frozenset({logs.REQUEST_SLOW, logs.APPLY_SLOW, "apply-failed"})

# 2026-11-22 07:30:03.123456 I | pkg: message
_CAPNSLOG = regex(
    r"^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?) ([A-Z]) \| (?:([\w/.\-]+): )?(.*)$", re.DOTALL
)
# raft2026/11/22 07:30:03 INFO: message, and what Go's own logger and grpc write
_GO = regex(
    r"^(?:raft)?(?:(\w+): )?(\d{4}/\d\d/\d\d \d\d:\d\d:\d\d(?:\.\d+)?) (?:(\w+): )?(.*)$", re.DOTALL
)
_JOURNAL_ENDS = regex(r"-- \w+ begins? at .{20,40}, ends? at \w+ ([\d\-]{10} [\d:]{8}) ")
_BRACKET = regex(r"^\[(WARNING|INFO|ERROR)\] (.*)$", re.DOTALL)
_LETTERS = {"C": "fatal", "E": "error", "W": "warn", "N": "info", "I": "info", "D": "debug"}
_WORDS = {"WARN": "warn", "WARNING": "warn", "ERROR": "error", "FATAL": "fatal", "DEBUG": "debug"}
_PACKAGE = regex(
    r"^(?:etcdserver|raft|rafthttp|embed|etcdmain|mvcc|wal|snap|auth|lease|pkg)[\w/.\-]*: "
)
_HEX = regex(r"^[0-9a-f]{1,16}$")
_NUMBERS = regex(r"\b[0-9a-f]{8,}\b|\d+(?:\.\d+)?")
_QUOTED = regex(r'"[^"]*"')

# zap's field names for each field of an event. The first one found counts.
_SECONDS = ("took", "time spent", "duration", "exceeded-duration", "clock-drift", "rtt")
_PEER = (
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
_INDEX = ("snapshot-index", "applied-index", "commit-index", "index", "compact-revision")
_BYTES = ("response size", "current-db-size-bytes", "total-bytes", "bytes", "quota-size-bytes")
_HOST = ("address", "remote-peer-endpoint", "host")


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
            known = event.text in self.unknown or len(self.unknown) < MOST_UNKNOWN
            self.unknown[event.text if known else OTHERS] += event.count


class Reader:
    """Parses the lines of one member's log, in order.

    ``member``: the writer's hex id, empty until a line names it. ``dated``: the last time with a
    year, 0 before the first. ``live``: the next lines are new, so one without a time is of now:
    etcd refuses a flag with such a line. ``ahead``: seconds by which syslog's zone is ahead of UTC.
    """

    def __init__(self) -> None:
        self.member = ""
        self.tally = LineTally()
        self._part = ""
        self._last = 0.0
        self.dated = 0.0
        self.live = False
        self.ahead = 0.0

    def read(self, raw: str | bytes, now: float) -> LogEvent | None:
        """Return the event of a line; None if the line is empty or continues.

        ``now``: for lines without a time, or without a year.
        """
        if isinstance(raw, bytes):
            raw = raw[:LONGEST].decode(errors="replace")
        text = raw[:LONGEST].rstrip("\r\n")
        if not text.strip() and not self._part:
            return None
        if header := _JOURNAL_ENDS.match(text):
            if ends := moment(header[1]):  # lines get the nearest year, and none is later
                self.dated = ends - _NEARLY_HALF_A_YEAR
            return None
        line = unwrap(text)
        if line.partial or self._part:
            self._part = (self._part + (line.text if line.piece is None else line.piece))[:LONGEST]
            if line.partial:
                return None
            line, self._part = unwrap(self._part)._replace(stamp=line.stamp), ""
        fields = fields_of(line)
        at = self._wrapped_at(line, moment(fields.get("ts")) if fields else None, now)
        if fields:
            event = _of_zap(fields, at or self._last or now)
        else:
            event = _of_text(line.text, at, now if self.live else self._last or now)
        if event.at not in (at, self._last, now):  # the message has a time of its own
            self.dated = event.at
        self._last = event.at
        self.member = event.member or self.member
        self.tally.count(event)
        return event

    def _wrapped_at(self, line: Peeled, own: float | None, now: float) -> float | None:
        """Return the wrapper's time. A missing year and zone are those of the lines around it."""
        dated, at = time_of_stamp(line.stamp) if line.stamp else None, None
        if dated is None and line.short:
            at = time_without_year(line.short, now)
        elif dated is None and not (self.live or self.dated):  # a neighbour's time has a zone
            at = time_of_klog(line.text, now)
        self.dated = own or dated or self.dated
        if at is None:
            return dated
        if own is not None:
            self.ahead = _QUARTER * round((with_year(at, own) - own) / _QUARTER)
        return (with_year(at, self.dated) if self.dated else at) - self.ahead


# --- zap ------------------------------------------------------------------------------------------


def _of_zap(line: dict[str, Any], otherwise: float) -> LogEvent:
    text = line["msg"]
    name, found = recognise(text, line)
    kind = kind_of(name)
    at = moment(line.get("ts"))
    fields: dict[str, Any] = {
        "peer": _hex(_first(line, _PEER)),
        "seconds": duration(_first(line, _SECONDS)),
        "index": _whole(_first(line, _INDEX)),
        "bytes": number(_first(line, _BYTES)),
        "entries": number(line.get("response count")),
        "error": _shortened(line.get("error")),
    }
    fields |= _grouped(found)
    if isinstance(host := _first(line, _HOST), str):
        fields["host"] = host[:_TEXT]
    if isinstance(remote := line.get("remote") or line.get("remote-addr"), str):
        fields["client"] = _address(remote)
    if kind in _REQUESTS:
        request = line.get("request content") or line.get("request")
        fields |= _request_fields(request, line.get("response"), fields)
        if isinstance(method := line.get("response type"), str):
            fields["operation"] = _method(method)
    elif kind == logs.TRACE:
        fields |= _trace_fields(line)
    return _event(
        at if at is not None else otherwise,
        kind,
        str(line.get("level", "info")).lower()[:10],
        text,
        {"member": _hex(line.get("local-member-id"))} | fields,
    )


def _trace_fields(line: dict[str, Any]) -> dict[str, Any]:
    lines = line.get("steps")
    prefix, entries = traced(str(line.get("detail", "")))
    fields = {
        "steps": steps(lines if isinstance(lines, list) else ()),
        "prefix": prefix,
        "entries": entries,
    }
    operation = line.get("operation")  # since 3.7; before, it is a part of the message
    return fields | ({"operation": operation[:_TEXT]} if isinstance(operation, str) else {})


# --- text -----------------------------------------------------------------------------------------


def _of_text(text: str, wrapped_at: float | None, otherwise: float) -> LogEvent:
    level, at = "info", wrapped_at
    if (match := _CAPNSLOG.match(text)) is not None:
        at, level, text = _utc(match[1], "-") or at, _LETTERS.get(match[2], "info"), match[4]
    elif (match := _GO.match(text)) is not None:
        at, text = _utc(match[2], "/") or at, match[4]
        level = _WORDS.get((match[1] or match[3] or "").upper(), "info")
    elif (match := _BRACKET.match(text)) is not None:
        level, text = _WORDS.get(match[1], "info"), match[2]
    else:
        text = _PACKAGE.sub("", text)
    if text.startswith(("panic: ", "fatal error: ")):
        level = "panic"
    name, found = recognise(text)
    kind = kind_of(name)
    fields = _grouped(found)
    if kind in _REQUESTS:
        fields |= _request_fields(found.get("request"), found.get("response"), fields)
    return _event(at if at is not None else otherwise, kind, level, text, fields)


def _utc(text: str, mark: str) -> float | None:
    """Return unix seconds of capnslog's times, which have no zone, as UTC."""
    return moment(text.replace(mark, "-"))


# --- both -----------------------------------------------------------------------------------------


def _event(at: float, kind: str, level: str, text: str, fields: dict[str, Any]) -> LogEvent:
    kind, host = refined(kind, level, text, fields.get("error", ""), fields.get("operation", ""))
    if host:
        fields["host"] = host[:_TEXT]
    if kind == "panic" and not fields.get("error"):
        fields["error"] = _shortened(text)
    if kind == logs.UNKNOWN:
        text = pattern(text)
    elif kind in _REQUESTS:  # without the request
        text = text.partition(' "')[0]
    if "ETCD_" in text:  # 3.4 logs a variable's value within the message
        text = without_passwords(text)
    event = LogEvent(at, kind, level, text=text[:_TEXT], **fields)
    return replace(event, means=reason(text, event.error)) if event.ends else event


def pattern(text: str) -> str:
    """Return a message without numbers and quoted words, so that similar ones are equal."""
    return _NUMBERS.sub("#", _QUOTED.sub('"…"', text[: 4 * _TEXT]))[:_TEXT]


def _grouped(found: dict[str, str]) -> dict[str, Any]:
    """Return the event's fields from a pattern's groups."""
    fields: dict[str, Any] = {}
    for name, text in found.items():
        if name in ("term", "index"):
            fields[name] = _whole(text)
        elif name == "took":
            fields["seconds"] = duration(text)
        elif name == "size":
            fields["bytes"] = number(text)
        elif name == "remote":
            fields["client"] = _address(text)
        elif name == "method":
            fields["operation"] = _method(text)
        elif name == "error":
            fields["error"] = _shortened(text)
        elif name in ("member", "peer", "operation"):
            fields[name] = text[:_TEXT]
    return fields


def _request_fields(request: object, response: object, fields: dict[str, Any]) -> dict[str, Any]:
    answer = str(response or "")
    parsed = TracedRequest(str(request or ""), answer)
    failed = answer.removeprefix("error:") if answer.startswith("error:") else ""
    return {
        "error": fields.get("error") or failed[:_ERROR],
        "operation": parsed.operation,
        "prefix": parsed.prefix,
        "limit": parsed.limit,
        "entries": parsed.entries if parsed.entries is not None else fields.get("entries"),
        "bytes": parsed.bytes if parsed.bytes is not None else fields.get("bytes"),
    }


def _method(text: str) -> str:
    """Return the operation of /etcdserverpb.KV/DeleteRange, as requests name it."""
    name = text.rpartition("/")[2].lower()[:40]
    return "delete" if name == "deleterange" else name


def _first(line: dict[str, Any], names: tuple[str, ...]) -> object:
    for name in names:
        if name in line:
            return line[name]
    return None


def _hex(value: object) -> str:
    return value if isinstance(value, str) and _HEX.match(value) and value != "0" else ""


def _whole(value: object) -> int | None:
    found = number(value)
    return int(found) if found is not None and abs(found) < 2**63 else None


def _shortened(error: object) -> str:
    """Return an error without its middle if it is long: in Go the reason comes last."""
    text = "" if error is None else str(error)
    return text if len(text) <= _ERROR else f"{text[: _ERROR - _REASON - 1]}…{text[-_REASON:]}"


def _address(remote: str) -> str:
    """Return the host of host:port; a client's port does not matter."""
    host, _, port = remote.rpartition(":")
    return (host if port.isdecimal() and host else remote).strip("[]")[:_TEXT]


def of_member(event: LogEvent, member: str) -> LogEvent:
    """Return the event with the member's id, if it has none."""
    return event if event.member or not member else replace(event, member=member)
