"""Takes a log line out of whatever wraps it: kubectl, stern, talosctl, syslog, k3s, a pager.

``unwrap`` removes the wrappers: a row of CSV, prefixes, and the JSON of Docker, journald and log
collectors. ``parse`` also reads what is left: JSON of any key names, logfmt, klog, logrus, capnslog
or plain text. A JSON object that a pager cut off is read as far as it goes.
"""

import re
from typing import Any, Final, NamedTuple

import msgspec

from etcdscope.etcd.logs.rows import cells
from etcdscope.etcd.logs.times import iso_time
from etcdscope.model.regex import regex

_COLOUR: Final = regex(r"\x1b\[[0-9;]*[A-Za-z]")
# What tools put before a line. Several may follow one another.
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
PRETTY: Final = '\t"MESSAGE" : '  # a line of journalctl's json-pretty
_MOST_PREFIXES: Final = 8
_DEEPEST: Final = 3  # wrappings within one another
# The field with the words that stand before a line of JSON.
BEFORE: Final = "before"
# A program that uses etcd, and has a form of its own for its log.
CLIENT: Final = "client"
# Plain text in the forms of capnslog, klog, logrus, zap's encoding "console", clients of etcd in
# other languages, Go's own logger, and what a program writes at its end.
_PLAIN: Final = tuple(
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
# What no list of prefixes knows: a time in any form, or anything before a form that is known.
_ANY_TIME: Final = regex(
    r"""
    [\s|\[]*+
    (?:(?:[A-Z][a-z]{2}\ )?\d{1,4}[-/.]\d\d?[-/.]\d{1,4},?[T\ ]|\S{2,6}\ +\d\d?\ )
    \d\d?:\d\d:\d\d(?:[.,]\d+)?(?:\ ?(?:[AP]M|UTC|[A-Z]{1,2}[SDE]T|Z|[+-]\d\d:?\d\d))?\]?[\s|]++
    |\[\ *\d+\.\d{6}\]\ |\d\.\d+e\+09\s                        # since the boot, since 1970
    """,
    re.VERBOSE,
)
_ANY_FORM: Final = regex(
    r"""(?<=\s)(?:
    \d{4}-\d\d-\d\d\ \d\d:\d\d:\d\d\.\d+\ [A-Z]\ \|
    |[IWEF]\d{4}\ \d\d:\d\d:\d\d\.\d+\s
    |time="\d{4}-|(?:INFO|WARN|ERRO|FATA)\[\d|(?:panic|fatal\ error):\s
    |[\w.@/\-]++\[\d+\]:\s
    )""",
    re.VERBOSE,
)
_LONGEST_PREFIX: Final = 160
_SENTENCE: Final = regex(r"\b[a-z]++:? [a-z]++:? [a-z]{2}")
_FAILS: Final = regex(
    r"\b(?:fail(?:ed|ure)?|error|cannot|unable|refused|timed out)\b", re.IGNORECASE
)
_LOGFMT: Final = regex(r'(?<![\w.\-])([\w.\-]++)=("(?:[^"\\]|\\.)*"?|\S*)')
# Part of a JSON line, as people copy it: `"failed to publish …","local-member-id":"…"`.
_PART: Final = regex(
    r'^(?:"(?P<text>(?:[^"\\]|\\.)*)",\s?)?(?="[\w\-.]+":\s?(?:"[^"]*"|[\w.]+)?,\s?"|"msg":)'
)
_HEADLESS: Final = regex(r'[^"\s]*+"?[:,]?(?:"[^"\s]*+")?,(?="(?:ts|logger|caller|msg)":")')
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
_PRIORITIES: Final = dict.fromkeys("0123", "error")  # of journald: emerg to err
# Docker, journald, Google Cloud and Grafana pass on whatever etcd prints, a panic too.
_VERBATIM_KEYS: Final = ("MESSAGE", "log", "textPayload", "line")
MESSAGE_KEYS: Final = ("msg", "message", "M", *_VERBATIM_KEYS, "event", "body")
_CONSOLE: Final = regex(r"(?:\d\S*+\t)?(?:debug|info|warn|error|d?panic|fatal)\t")
_LEVEL: Final = ("level", "lvl", "severity", "log.level", "levelname", "L", "loglevel")
_TIME: Final = ("ts", "time", "timestamp", "@timestamp", "T", "eventTime", "datetime")
_WITHIN: Final = ("jsonPayload", "_source", "log", "data", "fields")
_NO_FIELDS: Final = frozenset({*_LEVEL, *_TIME, "stacktrace"})
# Collectors add fields to Docker's, and remove the line break that marks a complete line.
_OF_DOCKER: Final = frozenset({"log", "stream", "time", "attrs"})
_decode: Final = msgspec.json.Decoder(dict[str, Any]).decode


class ParsedLine(NamedTuple):
    """A log line without what wraps it.

    ``level``: zap's name, empty if unknown. ``stamp``: the most exact time, as it is written;
    ``short``: syslog's, which has neither year nor zone. ``by``: the program that logged it.
    """

    text: str
    level: str = ""
    fields: dict[str, Any] = {}  # noqa: RUF012  # never changed
    stamp: str = ""
    short: str = ""
    by: str = ""

    @property
    def whole(self) -> str:
        """Return message and fields in one text, for patterns: ``message field=value``.

        Where in the code it was written is left out, as people often leave it out.
        """
        names = (name for name in self.fields if name not in ("caller", "logger"))
        return " ".join((self.text, *(f"{name}={_plain(self.fields[name])}" for name in names)))


class Peeled(NamedTuple):
    """A line without its wrappers, and what they say: times as they are written, the program.

    ``fields``: of a line in JSON. ``piece``: the exact text that a container runtime has wrapped;
    if it is ``partial``, the next line continues it.
    """

    text: str
    stamp: str = ""
    short: str = ""
    by: str = ""
    level: str = ""
    fields: dict[str, Any] | None = None
    piece: str | None = None
    partial: bool = False


def unwrap(line: str, depth: int = 0) -> Peeled:
    """Remove all wrappers of a line. ``depth``: how many are gone already."""
    if not depth and not line.startswith("{") and (row := of_row(line)):
        return _within(row, unwrap(row.text, 1))
    outer = peeled(line)
    pairs = _decoded(outer.text) if outer.text.startswith("{") else None
    if not pairs:
        return outer
    pairs = _innermost(pairs)
    if depth < _DEEPEST and (envelope := _envelope(pairs)):
        return _within(outer, _within(envelope, unwrap(envelope.text, depth + 1)))
    return outer._replace(fields=pairs)


def fields_of(line: Peeled) -> dict[str, Any] | None:
    """Return the fields of a structured line under zap's names; None for plain text."""
    text = line.text
    if line.fields and isinstance(line.fields.get("msg"), str):
        return line.fields
    is_json = line.fields or (text.startswith("{") and '"msg"' in text) or text.startswith(PRETTY)
    if not (is_json or _IS_LOGFMT.match(text) or _CONSOLE.match(text)):
        return None
    parsed = parse(text, 1)
    return {
        **parsed.fields,
        "msg": parsed.text,
        "level": parsed.level or "info",
        "ts": parsed.stamp,
    }


def _within(outer: Peeled, inner: Peeled) -> Peeled:
    runtime = inner if outer.piece is None else outer
    return Peeled(
        inner.text,
        inner.stamp or outer.stamp,
        inner.short or outer.short,
        inner.by or outer.by,
        inner.level or outer.level,
        inner.fields,
        runtime.piece,
        runtime.partial,
    )


def peeled(line: str) -> Peeled:
    """Take away what kubectl, syslog, container runtimes and others put before a line."""
    text = _COLOUR.sub("", line) if "\x1b" in line else line
    stamp = short = by = ""
    piece, partial = None, False
    for _ in range(_MOST_PREFIXES):
        text = text.lstrip(" \u2502") if text[:1] in " \u2502" else text
        if text.startswith("{") or (found := _PREFIX.match(text)) is None or not found.end():
            break
        stamp, short = found["iso"] or found["full"] or stamp, found["short"] or short
        by = (
            found["by"] or found["unit"] or found["pod"] or found["container"] or found["box"] or by
        )
        text = text[found.end() :]
        if found["cri"] and piece is None:
            piece, partial = text, found["cri"] == "P"
    return Peeled(text.rstrip(), stamp, short, by, piece=piece, partial=partial)


def of_row(line: str) -> Peeled | None:
    """Return the message in a row of CSV: the cell that reads as a log line, or has most words."""
    stamp, others = cells(line)
    if not others:
        return None
    message = max(others, key=lambda one: (bool(parse(one, 1).level), one.count(" "), len(one)))
    return Peeled(message, stamp)


def is_open(line: str) -> bool:
    """Return whether JSON begins in the line and goes on in the next."""
    start = line.find('{"')
    if start < 0 or line.endswith((">", "…")) or line.count("{") <= line.count("}"):
        return False
    return _decoded(line[start:]) is None


def parse(line: str, depth: int = 0) -> ParsedLine:
    """Return what a line says, without its wrappings. ``depth``: how many are gone already."""
    outer = unwrap(line, depth)
    inner = _of_pairs(outer.fields, depth) if outer.fields else _inner(outer.text, depth)
    return ParsedLine(
        inner.text,
        inner.level or outer.level,
        inner.fields,
        inner.stamp or outer.stamp,
        inner.short or outer.short,
        inner.by or outer.by,
    )


def _inner(text: str, depth: int) -> ParsedLine:
    if text.startswith(PRETTY):
        return _of_json(f"{{{text.strip().rstrip(',')}}}", depth)
    if (escaped := text.find('{\\"')) >= 0 and text.find('"') == escaped + 2:
        text = text.replace('\\"', '"').replace("\\\\", "\\")
    start = text.find('{"')
    if (start >= 0 and not text[:start].strip()) or (
        start > 0 and '"msg"' in text and '"level"' in text and not _IS_LOGFMT.match(text)
    ):
        found = _of_json(text[start:], depth)
        says = text[:start].rstrip()  # "Readiness probe failed: {…"
        return found._replace(fields=found.fields | {BEFORE: says}) if says[-1:] == ":" else found
    if not text.startswith('"') and (rest := _HEADLESS.match(text)):
        text = text[rest.end() :]
    if text.startswith('"') and (part := _PART.match(text)):
        return _of_pairs(
            {"msg": part["text"] or ""} | {n: unquoted(v) for n, v in _PAIR.findall(text)}, depth
        )
    if _IS_LOGFMT.match(text):
        return _of_pairs({name: unquoted(value) for name, value in _LOGFMT.findall(text)}, depth)
    plain = (match for pattern in _PLAIN if (match := pattern.match(text)))
    return _of_match(next(plain, None)) or _behind_prefix(text, depth)


def _behind_prefix(text: str, depth: int) -> ParsedLine:
    found = _ANY_FORM.search(text, 1, _LONGEST_PREFIX)
    start = found.start() if found and not _SENTENCE.search(text, 0, found.start()) else 0
    if time := _ANY_TIME.match(text):
        start = time.end()
    return parse(text[start:], depth + 1) if start and depth < _DEEPEST else ParsedLine(text)


def _of_match(match: re.Match[str] | None) -> ParsedLine | None:
    if match is None:
        return None
    groups = match.groupdict()
    fields = _pairs(groups.get("fields") or "")
    if "logrus" in groups:
        groups["text"], fields = _with_fields(groups["logrus"])
        if inner := _PLAIN[0].match(groups["text"]):  # k0s, around a line of etcd 3.4
            return _of_match(inner)
    if caller := groups.get("caller"):
        fields = {"caller": caller, **fields}
    level = groups.get("level") or groups.get("client") or groups.get("other")
    if not level:  # Go's own logger, and etcd 2: only the words tell
        level = "warn" if _FAILS.search(groups["text"]) else "info"
    by = "klog" if caller and len(level) == 1 else CLIENT if groups.get("client") else ""
    return ParsedLine(
        groups["text"].rstrip(), _level(level), fields, groups.get("stamp") or "", by=by
    )


def _with_fields(text: str) -> tuple[str, dict[str, str]]:
    """Split a text from the plain fields behind it: ``Failed to restore  actor=restorer``."""
    words, fields = text.split(" "), dict[str, str]()
    while len(words) > 1 and (pair := words[-1].split("=", 1))[0].isidentifier() and pair[1:]:
        fields[pair[0]] = pair[1]
        words.pop()
    return (" ".join(words), fields) if fields else (text, fields)


def _of_json(text: str, depth: int) -> ParsedLine:
    whole = _pairs(text)
    return _of_pairs(whole, depth) if whole else ParsedLine(text)


def _pairs(text: str) -> dict[str, Any]:
    """Return the fields of JSON, also if it is cut off or has something behind it."""
    return _decoded(text) or {name: unquoted(value) for name, value in _PAIR.findall(text)}


def _of_pairs(pairs: dict[str, Any], depth: int) -> ParsedLine:
    pairs = _innermost(pairs)
    if depth < _DEEPEST and (outer := _envelope(pairs)):  # in logfmt, or cut off
        inner = parse(outer.text, depth + 1)
        return inner._replace(level=inner.level or outer.level, stamp=inner.stamp or outer.stamp)
    key, text = _message_in(pairs)
    rest = {n: v for n, v in pairs.items() if n != key and n not in _NO_FIELDS}
    return ParsedLine(text.rstrip("\n"), _level_in(pairs, text), rest, _stamp_in(pairs))


def _innermost(pairs: dict[str, Any]) -> dict[str, Any]:
    """Return the record that a log collector has nested in its own."""
    for _ in range(_DEEPEST):
        if pairs.keys().isdisjoint(_WITHIN):
            break
        nested = (one for name in _WITHIN if isinstance(one := pairs.get(name), dict))
        pairs = next(
            (one for one in nested if _message_in(one)[0] or not _message_in(pairs)[0]), pairs
        )
    return pairs


def _envelope(pairs: dict[str, Any]) -> Peeled | None:
    """Return the whole log line that is the message of a record, if it is one."""
    key, text = _message_in(pairs)
    verbatim = key in _VERBATIM_KEYS or pairs.get("component") == "etcd"  # k0s
    if not (verbatim or text.startswith(("{", "time=", "raft20")) or _PLAIN[0].match(text)):
        return None
    line = Peeled(text.rstrip("\n"), _stamp_in(pairs), level=_level_in(pairs, text))
    if key == "log" and "stream" in pairs and pairs.keys() <= _OF_DOCKER:
        return line._replace(piece=line.text, partial=not text.endswith("\n"))
    return line


def _message_in(pairs: dict[str, Any]) -> tuple[str, str]:
    for name in MESSAGE_KEYS:
        if isinstance(text := pairs.get(name), str):
            return name, text
    if isinstance(octets := pairs.get("MESSAGE"), list):  # journald, if it is not printable
        valid = bytes(one for one in octets if isinstance(one, int) and 0 <= one < 256)
        return "MESSAGE", valid.decode(errors="replace")
    return "", ""


def _level_in(pairs: dict[str, Any], text: str) -> str:
    level = next((str(pairs[name]) for name in _LEVEL if name in pairs), "")
    if not level and "CONTAINER_ID" not in pairs:  # Docker calls all of standard error an error
        level = _PRIORITIES.get(str(pairs.get("PRIORITY")), "")
    return "warn" if text.startswith("[WARNING] ") else _level(level)


def _stamp_in(pairs: dict[str, Any]) -> str:
    if micros := pairs.get("__REALTIME_TIMESTAMP"):
        return iso_time(str(micros))
    return next((str(pairs[name]) for name in _TIME if name in pairs), "")


def _decoded(text: str) -> dict[str, Any] | None:
    try:
        return _decode(text)
    except (ValueError, RecursionError):
        return None


def unquoted(value: str) -> Any:  # noqa: ANN401  # whatever the value is
    """Return a value without JSON's quotes and escapes, also if its end is cut off."""
    if not value.startswith('"'):
        return value
    whole = value if value.endswith('"') and len(value) > 1 else f'{value.rstrip(">…")}"'
    try:
        return msgspec.json.decode(whole)
    except ValueError:
        return value.strip('"').replace('\\"', '"')


def _plain(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return ",".join(map(str, value)) if isinstance(value, list) else str(value)


def _level(word: str) -> str:
    low = word.lower()
    return _LEVELS.get(low, low)
