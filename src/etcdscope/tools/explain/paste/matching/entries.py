"""Finds the entry of ``core/reference/`` for a single line: a message, or an error within it.

``core/reference/`` is the catalog of known log messages and errors. A problem's rank is its
priority: the problem with the highest rank is reported first. This module reads these fields of an
entry:

- ``said_by``: the program or layer that produces the error.
- ``also``: other wordings of the same error.
- ``normal``: healthy clusters return the error routinely.
- ``vague``: for an error, 0 if it names the cause, 1 if it names only the failed operation, and 2
  if it names neither. For a message, whether it is only a symptom of another problem.
- ``task``: the message reports that one of etcd's own tasks failed.
- ``timeline``: the message is important enough for the timeline of an incident.
"""

import re
from collections.abc import Iterator
from functools import cache
from typing import Final, Literal, NamedTuple

from etcdscope.clients.etcd.logs.messages import find_quoted_entry, is_foreign, kind_of, recognise
from etcdscope.clients.etcd.logs.wrappings import CLIENT_PROGRAM, ParsedLine
from etcdscope.core.reference import errors, messages
from etcdscope.core.reference.entries import ErrorEntry, MessageEntry
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import ERROR_LEVELS, FATAL_LEVELS, UNKNOWN

# Fields that hold the cause of a message, most specific first.
_CAUSE_FIELDS: Final = ("panic", "error", "err", "reason", "ERROR")
# Message kinds that only report a failure, and have the cause in a field.
_GENERIC_FAILURES: Final = frozenset(
    {"start-failed", "flags-refused", "server-error", "panic", "process-exits"}
)
# This message only marks the timeline; the error has the advice.
_AS_ERROR: Final = {"revision-compacted": "etcdserver: mvcc: required revision has been compacted"}
_RPC: Final = regex(r"rpc error: code = \w+ desc = ")
# How the v2 API ends its errors: "Key not found (/registry) [238]".
_V2_KEY: Final = regex(r" \(/\S*+\) \[\d+\]$")
# The phrases that introduce the cause in a capnslog message.
_CAUSE_PHRASE: Final = regex(r"\b(?:err(?:or)? is|with error|because of) ")
_FLAG_ERROR: Final = regex(r"^error verifying flags, (.*?)(?:\.? See 'etcd|$)")
# The operating system reports this for a file, and etcd for a key.
_DENIED: Final = "permission denied"
_DATA_DENIED: Final = regex(
    r"\b(?:open|rename \S++) (?=\S{0,200}member/)[^\s:]++: permission denied"
)
_KEY_DENIED: Final = regex(
    r"etcdserver: |auth: |PermissionDenied|^permission denied$", re.IGNORECASE
)
_ETCD_PREFIXES: Final = ("etcdserver: ", "mvcc: ")
_SEVERE: Final = ("backend-corrupt", "wal-corrupt", "save-failed")  # errors, even without a level
_RANK_BY_LEVEL: Final = {"warn": 28, "info": 8, "debug": 5}
_ROUTINE_RANK: Final = 14  # a warning that healthy members write too
# The rank of errors that only report a missing response. Any other problem may be their cause.
_NO_RESPONSE_RANK: Final = 26
_TRANSPORTS: Final = ("TLS", "gRPC")
_CONNECTION_CAUSE_RANK: Final = 53  # above a lost peer or a rejected connection
_TIMEOUTS: Final = ("context deadline exceeded", "request timed out")
_VAGUE_RANK_PENALTIES: Final = (0, 14, 100)  # indexed by the entry's ``vague`` level
_MAX_VAGUE_LEVEL: Final = 2
_MAX_ERROR_PARTS: Final = 8
# Any program may log "failed to open file". A quotation of this length is specific to etcd.
_MIN_QUOTED_WORDS: Final = 5
_PART_SEPARATOR: Final = regex(r": |\n|\\n(?=[A-Z\d])")  # also an escaped line break
_IN_QUOTES: Final = regex(r"[\"`]([^\"`]{12,})[\"`]|(?<!\w)'([^']{12,})'(?!\w)")


class EntryMatch(NamedTuple):
    """The reference entry that matches a line, and its rank among the problems in a text."""

    table: Literal["messages", "errors"]
    name: str
    rank: int

    @property
    def entry(self) -> MessageEntry | ErrorEntry:
        return messages()[self.name] if self.table == "messages" else errors()[self.name]


def match_entry(line: ParsedLine) -> EntryMatch | None:
    """Return the most specific entry for a line."""
    found = _best_match(line)
    if found and found.name in _AS_ERROR:
        found = EntryMatch("errors", _AS_ERROR[found.name], found.rank)
    if found and (task := _match_failed_task(line, found)):
        return task
    if line.level in ERROR_LEVELS and (found is None or is_vague_error(found)):
        inner = _match_forwarded(line)
        same = (
            inner
            and found
            and any(found.name in message for message in messages()[inner.name].messages)
        )
        return found if same else inner or found
    return found


def _match_failed_task(line: ParsedLine, error: EntryMatch) -> EntryMatch | None:
    """Return the entry of a failed server task, if its error is vague or meant for clients."""
    entry = error.entry
    uninformative = isinstance(entry, ErrorEntry) and (entry.normal or entry.vague)
    if not (uninformative or is_vague_error(error) or entry.for_clients):
        return None
    name, _ = recognise(line.text, line.fields)
    if name == UNKNOWN or not messages()[name].task:
        return None
    # A task that failed is mostly a consequence: only a crash may outweigh other lines.
    rank = _rank(name, line.level if line.level in FATAL_LEVELS else "warn")
    if not messages()[name].harmless:
        rank = max(rank, min(error.rank, _NO_RESPONSE_RANK))
    return EntryMatch("messages", name, rank)


def _match_forwarded(line: ParsedLine) -> EntryMatch | None:
    """Return an etcd failure that another program quotes in its own message.

    A node's journal has the errors of many programs, so the line must name etcd.
    """
    text = " ".join((line.text, *_cause_texts(line)))
    name = find_quoted_entry(text, _MIN_QUOTED_WORDS) if "etcd" in text.lower() else UNKNOWN
    entry = messages().get(name)
    # A harmless quotation would hide what else the line reports.
    if name in _GENERIC_FAILURES or not (entry and entry.steps) or entry.harmless:
        return None
    return EntryMatch("messages", name, _rank(name, line.level))


def _best_match(line: ParsedLine) -> EntryMatch | None:
    found = _match_etcd_message(line)
    if (cause := _match_external_error(line)) and is_connection_cause(cause):
        return cause._replace(
            rank=max(cause.rank, _CONNECTION_CAUSE_RANK, found.rank if found else 0)
        )
    if found and cause and found.table == "messages" and found.rank == cause.rank < _ROUTINE_RANK:
        return found  # both are harmless, and the message is more specific
    general = found and is_os_error(found)
    other = cause if not found or general or found.rank <= _NO_RESPONSE_RANK else None
    ranked = sorted(filter(None, (found, other)), key=lambda match: match.rank)
    best = other if general and other else next(reversed(ranked), None)
    if (best is None or is_vague_error(best)) and (inner := _match_error_loosely(line)):
        return inner if best is None or not is_vague_error(inner) else best
    may_quote = (
        not line.level
        or line.program == CLIENT_PROGRAM
        or (line.level == "error" and not line.stamp)
    )
    if (
        (best is None or best.rank == _NO_RESPONSE_RANK)
        and may_quote
        and "caller" not in line.fields
    ):
        found = _match_quotation(line.text, "error" if line.level in ERROR_LEVELS else "warn")
        return found if best is None or (found and found.rank > best.rank) else best
    return best


def is_connection_cause(found: EntryMatch) -> bool:
    """Return whether the entry is a TLS or gRPC error that explains a failed connection."""
    entry = found.entry
    return (
        isinstance(entry, ErrorEntry)
        and entry.said_by in _TRANSPORTS
        and not (entry.vague or entry.normal)
    )


def is_vague_error(found: EntryMatch) -> bool:
    """Return whether the entry reports a failure or timeout without its cause."""
    entry = found.entry
    if not isinstance(entry, ErrorEntry):
        return False
    return found.name.endswith(_TIMEOUTS) or (entry.vague > 0 and not is_os_error(found))


def _match_error_loosely(line: ParsedLine) -> EntryMatch | None:
    """Find an etcd error in the line, ignoring case, punctuation and surrounding text."""
    text = " ".join((line.text, *_cause_texts(line)))
    if "etcdserver" not in text and "mvcc" not in text:
        return None
    normalized = _normalize(text)
    contained = (name for name, known in _normalized_errors().items() if known in normalized)
    name = max(contained, key=len, default="")
    return _error_match(name, line.level) if name else None


@cache
def _normalized_errors() -> dict[str, str]:
    return {name: _normalize(name) for name in errors() if name.startswith(_ETCD_PREFIXES)}


def _normalize(text: str) -> str:
    return "".join(filter(str.isalnum, text.lower()))


def _error_match(name: str, level: str) -> EntryMatch:
    no_response = name.endswith(_TIMEOUTS) or errors()[name].vague == _MAX_VAGUE_LEVEL
    rank = _NO_RESPONSE_RANK if no_response else 60 if level in ERROR_LEVELS else 40
    return EntryMatch("errors", name, 9 if errors()[name].normal else rank)


def _cause_texts(line: ParsedLine) -> list[str]:
    return [str(line.fields[name]) for name in _CAUSE_FIELDS if line.fields.get(name)]


def is_os_error(found: EntryMatch) -> bool:
    """Return whether the entry is an operating system error, such as "connection refused"."""
    return found.table == "errors" and errors()[found.name].said_by == "the system"


def is_transport_error(found: EntryMatch) -> bool:
    """Return whether the entry is an OS, TLS or gRPC error, which any program can get."""
    entry = found.entry
    return is_os_error(found) or (isinstance(entry, ErrorEntry) and entry.said_by in _TRANSPORTS)


def _match_quotation(text: str, level: str) -> EntryMatch | None:
    """Return the entry for a message that a user or an etcd client quotes in a sentence."""
    for quote in map("".join, _IN_QUOTES.findall(text)):
        if quote.lower() != _DENIED and (found := _match_error_chain(quote, level)):
            return found
    name = find_quoted_entry(text)
    if name == UNKNOWN:
        return None
    return EntryMatch("messages", name, _rank(name, messages()[name].level or level))


def _match_etcd_message(line: ParsedLine) -> EntryMatch | None:
    # A bare "permission denied" in a field is an OS error. etcd's own has a prefix.
    causes = [text for text in _cause_texts(line) if text != _DENIED]
    causes += [cause.strip('")') for cause in _CAUSE_PHRASE.split(line.text, maxsplit=1)[1:]]
    causes += _FLAG_ERROR.findall(line.text) + _DATA_DENIED.findall(line.text)
    fields = line.fields | {"level": line.level}
    name = recognise(line.text, fields)[0] if line.text.strip() else UNKNOWN
    for text in causes:
        if found := _match_error_chain(text, line.level):
            # The operation that failed is more informative than "i/o timeout".
            if is_os_error(found) and errors()[found.name].vague and _names_failed_operation(name):
                return EntryMatch("messages", name, max(found.rank, _rank(name, line.level)))
            return found
    # One message entry covers all errors of a package, but errors returned to clients have their
    # own entries.
    has_steps = name != UNKNOWN and messages()[name].steps
    inner = (
        None
        if has_steps and not _reaches_clients(line.text)
        else _match_error_chain(line.text, line.level)
    )
    if name == UNKNOWN or (inner and inner.table == "errors"):
        return inner
    return EntryMatch("messages", name, _rank(name, line.level))


def _reaches_clients(text: str) -> bool:
    """Return whether etcd returns this error to clients with the prefix "etcdserver"."""
    renamed = text.startswith("auth: ") and text in _errors_by_text()
    bare = (text, text.removeprefix("auth: "))
    return renamed or any(f"etcdserver: {variant}" in errors() for variant in bare)


def _names_failed_operation(name: str) -> bool:
    entry = messages().get(name)
    return bool(entry and entry.timeline and entry.steps and name not in _GENERIC_FAILURES)


def _match_error_chain(text: str, level: str) -> EntryMatch | None:
    """Return the entry for a wrapped Go error of the form "operation: cause: root cause"."""
    general = None
    parts = [part for part in _parts(_V2_KEY.sub("", _RPC.sub("", text))) if part.strip()]
    parts = [part for part in parts if not is_foreign(part, text)]
    normalized = (part.lower().strip(' ."') for part in parts)
    known = (
        _errors_by_text().get(part)
        for part in normalized
        if part != _DENIED or _KEY_DENIED.search(text)
    )
    if error := next(filter(None, known), None):
        return _error_match(error, level)
    for part in parts:
        name, _ = recognise(part)
        if name == UNKNOWN and part.endswith("."):  # the period varies by release and quotation
            name, _ = recognise(part[:-1])
        if name == UNKNOWN and part.endswith(":"):  # its last value is empty
            name, _ = recognise(f"{part} ")
        if name in (UNKNOWN, "stack") or not (level or " " in part):  # one word of a sentence
            continue
        found = EntryMatch("messages", name, _rank(name, level))
        if name not in _GENERIC_FAILURES:
            return found
        general = general or found
    return general


def _match_external_error(line: ParsedLine) -> EntryMatch | None:
    """Return the entry for an error text that originates in a program other than etcd."""
    texts = _external_errors()
    lower = line.full_text.lower()
    contained = tuple(text for text in texts if text in lower)
    found = set(_any_of(contained).findall(lower)) if contained else ()
    if not found:
        return None
    name = texts[
        min(sorted(found), key=lambda text: (_vagueness(errors()[texts[text]]), -len(text)))
    ]
    entry = errors()[name]
    rank = max(
        (60 if line.level in ERROR_LEVELS else 40) - _VAGUE_RANK_PENALTIES[entry.vague],
        _NO_RESPONSE_RANK,
    )
    return EntryMatch("errors", name, 9 if entry.normal else rank)


def _vagueness(entry: ErrorEntry) -> tuple[int, bool]:
    """Return a sort key that prefers specific errors, then OS errors, which are the root cause."""
    return entry.vague, entry.said_by != "the system"


@cache
def _external_errors() -> dict[str, str]:
    others = {name: entry for name, entry in errors().items() if entry.said_by != "etcd"}
    return {text.lower(): name for name, entry in others.items() for text in (name, *entry.also)}


def _any_of(texts: tuple[str, ...]) -> re.Pattern[str]:
    known = "|".join(map(re.escape, texts))  # "EtcdMembersDegraded: No unhealthy members found"
    return re.compile(rf"(?<!\bno )(?:{known})(?!: no )")


def _parts(text: str) -> Iterator[str]:
    pieces = _PART_SEPARATOR.split(text)[-_MAX_ERROR_PARTS:]
    for start in range(len(pieces)):
        yield ": ".join(pieces[start:])
    if len(pieces) > 1:
        yield from (": ".join(pieces[:end]) for end in range(len(pieces) - 1, 0, -1))


@cache
def _errors_by_text() -> dict[str, str]:
    """Return the error names by lowercase text, with and without etcd's prefixes."""
    known = errors().items()
    texts = {text.lower(): name for name, entry in known for text in (name, *entry.also)}
    bare = {
        lower.removeprefix("etcdserver: ").removeprefix("mvcc: "): name
        for lower, name in texts.items()
    }
    unprefixed = {lower.removeprefix("error: "): text for lower, text in texts.items()}  # etcdctl
    return {lower: text for lower, text in bare.items() if " " in lower} | unprefixed | texts


def _rank(name: str, level: str) -> int:
    entry, kind = messages()[name], kind_of(name)
    level = level or entry.level or ""
    if entry.harmless or entry.vague:
        return _NO_RESPONSE_RANK if entry.vague else min(9, _RANK_BY_LEVEL.get(level, 9))
    if level in FATAL_LEVELS or kind in {"start-failed", "panic"}:
        return 74 if name in _GENERIC_FAILURES else 80
    level = level or "error" * (kind in _SEVERE)
    on_timeline = entry.timeline or messages()[kind].timeline
    if not (level or on_timeline or entry.steps):  # such as the output of `etcd --version`
        return _RANK_BY_LEVEL["info"]
    if level in ("", "warn") and not on_timeline:
        return _ROUTINE_RANK
    if level == "info" and entry.steps and not entry.level:  # actionable despite its level
        return _ROUTINE_RANK
    return 50 if level in ERROR_LEVELS else _RANK_BY_LEVEL.get(level, 20)
