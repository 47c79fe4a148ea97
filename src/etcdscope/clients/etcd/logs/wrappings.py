"""Extracts a log line from the output of kubectl, stern, talosctl, syslog, k3s or a pager.

``unwrap`` removes the wrappers: CSV rows, line prefixes, and the JSON envelopes of Docker, journald
and log collectors. ``parse`` also parses the line inside: JSON with any key names, logfmt, klog,
logrus, capnslog or plain text. If a pager truncated a JSON object, its remaining fields are used.
"""

import re
from typing import Any, Final, NamedTuple

import msgspec

from etcdscope.clients.etcd.logs.rows import split_csv_row
from etcdscope.clients.etcd.logs.times import iso_time
from etcdscope.model.text.regex import regex

_COLOUR: Final = regex(r"\x1b\[[0-9;]*[A-Za-z]")
# Prefixes that tools add to a line. A line may have several.
_PREFIX: Final = regex(
    r"""
    \[pod/(?P<pod>[^\]\s]+)\]\s+                                            # kubectl --prefix
    |(?P<iso>\d{4}-\d\d-\d\d[T\ ]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d))\s+
    |(?:stdout|stderr)\ (?P<cri>[FP])(?:\s|$)                               # CRI
    |<\d+>(?:1\s)?                                                          # syslog's priority
    |(?P<short>[A-Z][a-z]{2}\ [\ \d]\d\ \d\d:\d\d:\d\d(?:\.\d+)?)\s+
    |(?:\d{1,3}\.){3}\d{1,3}(?::\d+)?:\s+                                   # talosctl
    |[\da-f]{4}(?::[\da-f]{0,4}){2,7}:\s+                                   # the same with IPv6
    |[A-Z][a-z]{2}\ (?:(?P<full>[\d\-]{10}\ [\d:]{8})\ UTC                  # journalctl's
        |[\d\-]{10}\ [\d:]{8}\ [A-Z]{3,5})\s+                               # short-full
    |(?!\d{4}-\d\d-)(?:[\w.\-/]+\.(?:log|txt)(?::\d+)?|\d+)[:\-](?=[{\d<A-Z])   # grep -n
    |(?:[\w.\-]+\ )?(?P<by>[\w.@/\-]+)\[\d+\]:\s?                           # host program[pid]:
    |[\w.\-]+\ (?P<unit>etcd|k3s|rke2|k0s|microk8s[\w.\-]*|kubelet):\s      # host program:
    |(?P<box>[\w.\-]+)\s+\|\s                                               # docker compose
    |[a-z\d\-]+\ (?=[\w.\-]+\ etcd\ (?:\{"|\d{4}-\d\d-))                     # stern's namespace
    |(?:[+]\ )?[\w.\-]+\ (?:›\ )?(?P<container>[\w.\-]+)\ (?=\{"|\d{4}[-/]\d\d[-/]\d\d)  # stern
    |[\w.\-]+:\s+(?=\{")                                                    # NAME: {…}
    |>\ (?=[{\d])                                                           # quoted in a mail
    |[*•]\ +(?=\S)                                                          # minikube, lists
    """,
    re.VERBOSE,
)
JOURNAL_PRETTY_PREFIX: Final = '\t"MESSAGE" : '  # a line of journalctl's json-pretty
_MAX_PREFIXES: Final = 8
_MAX_NESTING_DEPTH: Final = 3  # wrappers inside other wrappers
# The name of the field that holds any text in front of a JSON line.
LEADING_TEXT_FIELD: Final = "before"
# The program name for lines in the log format of an etcd client application.
CLIENT_PROGRAM: Final = "client"
# The text formats of capnslog, klog, logrus, zap's console encoder, etcd clients in other
# languages, Go's standard logger, and panics or final error messages.
_TEXT_FORMATS: Final = tuple(
    regex(pattern, re.DOTALL)
    for pattern in (
        (
            r"^(?P<stamp>\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?) (?P<level>[A-Z]) \|"
            r" (?:[\w/.\-]+: )?(?P<text>.*)$"
        ),
        (
            r"^(?P<level>[IWEF])\d{4} \d\d:\d\d:\d\d\.\d+\s+\d+ (?P<caller>[\w.\-]+:\d+)\]"
            r" (?P<text>.*)$"
        ),
        r"^(?P<level>TRAC|DEBU|INFO|WARN|ERRO|FATA|PANI)\[[^\]]*\]\s*(?P<logrus>.*)$",
        (
            r"^(?P<level>(?i:debug|info|warn|error|dpanic|panic|fatal))\s++(?:[\w\-.]++\s++)?"
            r"(?P<caller>[\w./\-]++:\d++)\s++(?P<text>(?>(?:[^\t{]++|\{(?!\"))*))"
            r"\s*+(?P<fields>\{.*)?$"
        ),
        (
            r"^\[?(?P<stamp>\d{4}[-/]\d\d[-/]\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)?)"
            r"(?: ?[+-]\d\d:?\d\d| ?[A-Z]{1,4})?\]?(?: -| \[\d+\])?[ \t]+\[?"
            r"(?P<client>(?i:debug|info|notice|log|warn(?:ing)?|error|crit(?:ical)?|emerg|fatal))\b"
            r"(?! error: )[\]:]*(?: -)?\s+(?P<text>.*)$"
        ),
        (
            r"^(?:raft)?(?:(?P<level>\w+): )?(?P<stamp>\d{4}/\d\d/\d\d \d\d:\d\d:\d\d(?:\.\d+)?)"
            r" (?:(?P<other>[A-Z]+): )?(?P<text>.*)$"
        ),
        (
            r"^(?P<level>panic|fatal error|Error|error|FATAL|ERROR|fatal): ++"
            r"(?!\[[^\]]*+\]: [A-Z])(?P<text>.*?)"  # Ansible: "fatal: [node1]: FAILED! => {…"
            r"(?: \[recovered\])?$"
        ),
    )
)
# Fallbacks for unknown prefixes: a timestamp in any format, or any text before a known log format.
_ANY_TIME: Final = regex(
    r"""
    [\s|\[]*+
    (?:(?:[A-Z][a-z]{2}\ )?\d{1,4}[-/.]\d\d?[-/.]\d{1,4},?[T\ ]|\S{2,6}\ +\d\d?\ )
    \d\d?:\d\d:\d\d(?:[.,]\d+)?(?:\ ?(?:[AP]M|UTC|[A-Z]{1,2}[SDE]T|Z|[+-]\d\d:?\d\d))?\]?[\s|]++
    |\[\ *\d+\.\d{6}\]\ |\d\.\d+e\+09\s                        # since the boot, since 1970
    """,
    re.VERBOSE,
)
_KNOWN_FORMAT_START: Final = regex(
    r"""(?<=\s)(?:
    \d{4}-\d\d-\d\d\ \d\d:\d\d:\d\d\.\d+\ [A-Z]\ \|
    |[IWEF]\d{4}\ \d\d:\d\d:\d\d\.\d+\s
    |time="\d{4}-|(?:INFO|WARN|ERRO|FATA)\[\d|(?:panic|fatal\ error):\s
    |[\w.@/\-]++\[\d+\]:\s
    )""",
    re.VERBOSE,
)
_MAX_PREFIX_CHARS: Final = 160
_SENTENCE: Final = regex(r"\b[a-z]++:? [a-z]++:? [a-z]{2}")
_FAILURE_WORDS: Final = regex(
    r"\b(?:fail(?:ed|ure)?|error|cannot|unable|refused|timed out)\b", re.IGNORECASE
)
_LOGFMT: Final = regex(r'(?<![\w.\-])([\w.\-]++)=("(?:[^"\\]|\\.)*"?|\S*)')
# Part of a JSON line, as people copy it: `"failed to publish …","local-member-id":"…"`.
_JSON_FRAGMENT: Final = regex(
    r'^(?:"(?P<text>(?:[^"\\]|\\.)*)",\s?)?(?="[\w\-.]+":\s?(?:"[^"]*"|[\w.]+)?,\s?"|"msg":)'
)
_TRUNCATED_JSON_START: Final = regex(
    r'[^"\s]*+"?[:,]?(?:"[^"\s]*+")?,(?="(?:ts|logger|caller|msg)":")'
)
_IS_LOGFMT: Final = regex(r"^(?:time|ts|level|t|lvl)=\S")
_PAIR: Final = regex(
    r'"([\w\-./ ()]+)":\s*("(?:[^"\\]|\\.)*"?|-?[\d.]+|true|false|null|\[[^\]]*\]?)'
)
_LEVELS: Final = {
    "w": "warn", "warning": "warn", "i": "info", "notice": "info", "n": "info",
    "e": "error", "erro": "error", "err": "error", "f": "fatal", "fata": "fatal", "c": "fatal",
    "critical": "fatal", "crit": "fatal", "emerg": "fatal", "pani": "panic", "fatal error": "panic",
    "debu": "debug", "log": "info", "d": "debug", "trac": "debug", "trace": "debug",
}  # fmt: skip
_PRIORITIES: Final = dict.fromkeys("0123", "error")  # journald's emerg to err
# Under these keys, Docker, journald, Google Cloud and Grafana store raw output, including panics.
_VERBATIM_KEYS: Final = ("MESSAGE", "log", "textPayload", "line")
MESSAGE_KEYS: Final = ("msg", "message", "M", *_VERBATIM_KEYS, "event", "body")
_CONSOLE: Final = regex(r"(?:\d\S*+\t)?(?:debug|info|warn|error|d?panic|fatal)\t")
_LEVEL_KEYS: Final = ("level", "lvl", "severity", "log.level", "levelname", "L", "loglevel")
_TIME_KEYS: Final = ("ts", "time", "timestamp", "@timestamp", "T", "eventTime", "datetime")
_NESTED_RECORD_KEYS: Final = ("jsonPayload", "_source", "log", "data", "fields")
_EXCLUDED_KEYS: Final = frozenset({*_LEVEL_KEYS, *_TIME_KEYS, "stacktrace"})
# Collectors add fields to Docker's, and remove the line break that marks a complete line.
_DOCKER_KEYS: Final = frozenset({"log", "stream", "time", "attrs"})
_decode: Final = msgspec.json.Decoder(dict[str, Any]).decode


class ParsedLine(NamedTuple):
    """A parsed log line without its wrappers.

    ``level``: zap's name for the level, empty if unknown.
    ``stamp``: the most precise timestamp, as written.
    ``syslog_stamp``: syslog's timestamp, which has neither year nor zone.
    ``program``: the program that logged the line.
    """

    text: str
    level: str = ""
    fields: dict[str, Any] = {}  # noqa: RUF012  # never changed
    stamp: str = ""
    syslog_stamp: str = ""
    program: str = ""

    @property
    def full_text(self) -> str:
        """Return the message and its fields as ``message field=value``, for pattern matching.

        The caller and logger fields are omitted, because pasted lines often lack them.
        """
        names = (name for name in self.fields if name not in ("caller", "logger"))
        return " ".join(
            (self.text, *(f"{name}={_format_value(self.fields[name])}" for name in names))
        )


class UnwrappedLine(NamedTuple):
    """A line without its wrappers, plus the timestamps and program name that they contained.

    ``fields``: the decoded fields if the line is JSON.
    ``piece``: the exact text that a container runtime wrapped.
    ``partial``: the runtime split the line, and the next line continues ``piece``.
    """

    text: str
    stamp: str = ""
    syslog_stamp: str = ""
    program: str = ""
    level: str = ""
    fields: dict[str, Any] | None = None
    piece: str | None = None
    partial: bool = False


def unwrap(line: str, depth: int = 0) -> UnwrappedLine:
    """Remove all wrappers of a line. ``depth`` is the number of wrappers already removed."""
    if not depth and not line.startswith("{") and (row := unwrap_csv_row(line)):
        return _merge_layers(row, unwrap(row.text, 1))
    outer = strip_prefixes(line)
    record = _try_decode(outer.text) if outer.text.startswith("{") else None
    if not record:
        return outer
    record = _innermost(record)
    if depth < _MAX_NESTING_DEPTH and (envelope := _envelope(record)):
        return _merge_layers(outer, _merge_layers(envelope, unwrap(envelope.text, depth + 1)))
    return outer._replace(fields=record)


def fields_of(line: UnwrappedLine) -> dict[str, Any] | None:
    """Return the fields of a structured line under zap's names; None for plain text."""
    text = line.text
    if line.fields and isinstance(line.fields.get("msg"), str):
        return line.fields
    is_json = (
        line.fields
        or (text.startswith("{") and '"msg"' in text)
        or text.startswith(JOURNAL_PRETTY_PREFIX)
    )
    if not (is_json or _IS_LOGFMT.match(text) or _CONSOLE.match(text)):
        return None
    parsed = parse(text, 1)
    return {
        **parsed.fields,
        "msg": parsed.text,
        "level": parsed.level or "info",
        "ts": parsed.stamp,
    }


def _merge_layers(outer: UnwrappedLine, inner: UnwrappedLine) -> UnwrappedLine:
    runtime = inner if outer.piece is None else outer
    return UnwrappedLine(
        inner.text,
        inner.stamp or outer.stamp,
        inner.syslog_stamp or outer.syslog_stamp,
        inner.program or outer.program,
        inner.level or outer.level,
        inner.fields,
        runtime.piece,
        runtime.partial,
    )


def strip_prefixes(line: str) -> UnwrappedLine:
    """Remove the prefixes of kubectl, syslog, container runtimes and other tools."""
    text = _COLOUR.sub("", line) if "\x1b" in line else line
    stamp = syslog_time = program = ""
    piece, partial = None, False
    for _ in range(_MAX_PREFIXES):
        text = text.lstrip(" \u2502") if text[:1] in " \u2502" else text
        if text.startswith("{") or (match := _PREFIX.match(text)) is None or not match.end():
            break
        stamp, syslog_time = match["iso"] or match["full"] or stamp, match["short"] or syslog_time
        program = (
            match["by"]
            or match["unit"]
            or match["pod"]
            or match["container"]
            or match["box"]
            or program
        )
        text = text[match.end() :]
        if match["cri"] and piece is None:
            piece, partial = text, match["cri"] == "P"
    return UnwrappedLine(text.rstrip(), stamp, syslog_time, program, piece=piece, partial=partial)


def unwrap_csv_row(line: str) -> UnwrappedLine | None:
    """Return the message of a CSV row: the cell that parses as a log line or has the most words."""
    stamp, other_cells = split_csv_row(line)
    if not other_cells:
        return None
    message = max(
        other_cells, key=lambda cell: (bool(parse(cell, 1).level), cell.count(" "), len(cell))
    )
    return UnwrappedLine(message, stamp)


def has_unclosed_json(line: str) -> bool:
    """Return whether the line starts a JSON object that continues on the next line."""
    start = line.find('{"')
    if start < 0 or line.endswith((">", "…")) or line.count("{") <= line.count("}"):
        return False
    return _try_decode(line[start:]) is None


def parse(line: str, depth: int = 0) -> ParsedLine:
    """Unwrap and parse a line. ``depth`` is the number of wrappers already removed."""
    outer = unwrap(line, depth)
    inner = (
        _parse_record(outer.fields, depth) if outer.fields else _parse_payload(outer.text, depth)
    )
    return ParsedLine(
        inner.text,
        inner.level or outer.level,
        inner.fields,
        inner.stamp or outer.stamp,
        inner.syslog_stamp or outer.syslog_stamp,
        inner.program or outer.program,
    )


def _parse_payload(text: str, depth: int) -> ParsedLine:
    if text.startswith(JOURNAL_PRETTY_PREFIX):
        return _parse_json(f"{{{text.strip().rstrip(',')}}}", depth)
    if (escaped := text.find('{\\"')) >= 0 and text.find('"') == escaped + 2:
        text = text.replace('\\"', '"').replace("\\\\", "\\")
    start = text.find('{"')
    if (start >= 0 and not text[:start].strip()) or (
        start > 0 and '"msg"' in text and '"level"' in text and not _IS_LOGFMT.match(text)
    ):
        parsed = _parse_json(text[start:], depth)
        leading_text = text[:start].rstrip()  # "Readiness probe failed: {…"
        return (
            parsed._replace(fields=parsed.fields | {LEADING_TEXT_FIELD: leading_text})
            if leading_text[-1:] == ":"
            else parsed
        )
    if not text.startswith('"') and (rest := _TRUNCATED_JSON_START.match(text)):
        text = text[rest.end() :]
    if text.startswith('"') and (part := _JSON_FRAGMENT.match(text)):
        return _parse_record(
            {"msg": part["text"] or ""} | {n: unquote_json(v) for n, v in _PAIR.findall(text)},
            depth,
        )
    if _IS_LOGFMT.match(text):
        return _parse_record(
            {name: unquote_json(value) for name, value in _LOGFMT.findall(text)}, depth
        )
    matches = (match for pattern in _TEXT_FORMATS if (match := pattern.match(text)))
    return _parse_match(next(matches, None)) or _parse_after_unknown_prefix(text, depth)


def _parse_after_unknown_prefix(text: str, depth: int) -> ParsedLine:
    match = _KNOWN_FORMAT_START.search(text, 1, _MAX_PREFIX_CHARS)
    start = match.start() if match and not _SENTENCE.search(text, 0, match.start()) else 0
    if time := _ANY_TIME.match(text):
        start = time.end()
    return (
        parse(text[start:], depth + 1) if start and depth < _MAX_NESTING_DEPTH else ParsedLine(text)
    )


def _parse_match(match: re.Match[str] | None) -> ParsedLine | None:
    if match is None:
        return None
    groups = match.groupdict()
    fields = _json_fields(groups.get("fields") or "")
    if "logrus" in groups:
        groups["text"], fields = _split_trailing_fields(groups["logrus"])
        if inner := _TEXT_FORMATS[0].match(groups["text"]):  # k0s wraps the lines of etcd 3.4
            return _parse_match(inner)
    if caller := groups.get("caller"):
        fields = {"caller": caller, **fields}
    level = groups.get("level") or groups.get("client") or groups.get("other")
    if not level:  # Go's standard logger and etcd 2 print no level, so infer it
        level = "warn" if _FAILURE_WORDS.search(groups["text"]) else "info"
    program = (
        "klog" if caller and len(level) == 1 else CLIENT_PROGRAM if groups.get("client") else ""
    )
    return ParsedLine(
        groups["text"].rstrip(),
        _normalize_level(level),
        fields,
        groups.get("stamp") or "",
        program=program,
    )


def _split_trailing_fields(text: str) -> tuple[str, dict[str, str]]:
    """Split a message from its trailing fields: ``Failed to restore  actor=restorer``."""
    words, fields = text.split(" "), dict[str, str]()
    while len(words) > 1 and (pair := words[-1].split("=", 1))[0].isidentifier() and pair[1:]:
        fields[pair[0]] = pair[1]
        words.pop()
    return (" ".join(words), fields) if fields else (text, fields)


def _parse_json(text: str, depth: int) -> ParsedLine:
    record = _json_fields(text)
    return _parse_record(record, depth) if record else ParsedLine(text)


def _json_fields(text: str) -> dict[str, Any]:
    """Return the fields of a JSON object, even if it is truncated or followed by other text."""
    return _try_decode(text) or {name: unquote_json(value) for name, value in _PAIR.findall(text)}


def _parse_record(record: dict[str, Any], depth: int) -> ParsedLine:
    record = _innermost(record)
    if depth < _MAX_NESTING_DEPTH and (outer := _envelope(record)):  # logfmt or truncated JSON
        inner = parse(outer.text, depth + 1)
        return inner._replace(level=inner.level or outer.level, stamp=inner.stamp or outer.stamp)
    key, text = _message_in(record)
    rest = {n: v for n, v in record.items() if n != key and n not in _EXCLUDED_KEYS}
    return ParsedLine(text.rstrip("\n"), _level_in(record, text), rest, _stamp_in(record))


def _innermost(record: dict[str, Any]) -> dict[str, Any]:
    """Return the record that a log collector has nested in its own."""
    for _ in range(_MAX_NESTING_DEPTH):
        if record.keys().isdisjoint(_NESTED_RECORD_KEYS):
            break
        nested = (
            value for name in _NESTED_RECORD_KEYS if isinstance(value := record.get(name), dict)
        )
        record = next(
            (value for value in nested if _message_in(value)[0] or not _message_in(record)[0]),
            record,
        )
    return record


def _envelope(record: dict[str, Any]) -> UnwrappedLine | None:
    """Return the record's message if it is itself a complete log line, otherwise None."""
    key, text = _message_in(record)
    verbatim = key in _VERBATIM_KEYS or record.get("component") == "etcd"  # k0s
    if not (verbatim or text.startswith(("{", "time=", "raft20")) or _TEXT_FORMATS[0].match(text)):
        return None
    line = UnwrappedLine(text.rstrip("\n"), _stamp_in(record), level=_level_in(record, text))
    if key == "log" and "stream" in record and record.keys() <= _DOCKER_KEYS:
        return line._replace(piece=line.text, partial=not text.endswith("\n"))
    return line


def _message_in(record: dict[str, Any]) -> tuple[str, str]:
    for name in MESSAGE_KEYS:
        if isinstance(text := record.get(name), str):
            return name, text
    # Journald's form of unprintable text.
    if isinstance(byte_values := record.get("MESSAGE"), list):
        valid = bytes(value for value in byte_values if isinstance(value, int) and 0 <= value < 256)
        return "MESSAGE", valid.decode(errors="replace")
    return "", ""


def _level_in(record: dict[str, Any], text: str) -> str:
    level = next((str(record[name]) for name in _LEVEL_KEYS if name in record), "")
    if not level and "CONTAINER_ID" not in record:  # Docker marks all of stderr as errors
        level = _PRIORITIES.get(str(record.get("PRIORITY")), "")
    return "warn" if text.startswith("[WARNING] ") else _normalize_level(level)


def _stamp_in(record: dict[str, Any]) -> str:
    if micros := record.get("__REALTIME_TIMESTAMP"):
        return iso_time(str(micros))
    return next((str(record[name]) for name in _TIME_KEYS if name in record), "")


def _try_decode(text: str) -> dict[str, Any] | None:
    try:
        return _decode(text)
    except (ValueError, RecursionError):
        return None


def unquote_json(value: str) -> Any:  # noqa: ANN401  # any JSON value
    """Remove JSON quotes and escapes from a value, even if it is truncated."""
    if not value.startswith('"'):
        return value
    quoted = value if value.endswith('"') and len(value) > 1 else f'{value.rstrip(">…")}"'
    try:
        return msgspec.json.decode(quoted)
    except ValueError:
        return value.strip('"').replace('\\"', '"')


def _format_value(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return ",".join(map(str, value)) if isinstance(value, list) else str(value)


def _normalize_level(word: str) -> str:
    lowercase = word.lower()
    return _LEVELS.get(lowercase, lowercase)
