"""Finds the entry of ``reference/`` for a single line: a message, or an error within it."""

import re
from collections.abc import Iterator
from functools import cache
from typing import Final, Literal, NamedTuple

from etcdscope.etcd.logs.messages import is_foreign, kind_of, quoted, recognise
from etcdscope.etcd.logs.wrappings import CLIENT, ParsedLine
from etcdscope.model.logs import ENDING, SERIOUS, UNKNOWN
from etcdscope.model.regex import regex
from etcdscope.reference import errors, messages
from etcdscope.reference.entries import ErrorEntry, MessageEntry

# Fields that carry the cause of a message, the most telling first.
_CAUSES: Final = ("panic", "error", "err", "reason", "ERROR")
# Kinds of messages that only say that something failed; the cause stands in a field.
_CARRIERS: Final = frozenset(
    {"start-failed", "flags-refused", "server-error", "panic", "process-exits"}
)
# This message only marks the timeline; the error has the advice.
_AS_ERROR: Final = {"revision-compacted": "etcdserver: mvcc: required revision has been compacted"}
_RPC: Final = regex(r"rpc error: code = \w+ desc = ")
# How the v2 API ends its errors: "Key not found (/registry) [238]".
_V2_KEY: Final = regex(r" \(/\S*+\) \[\d+\]$")
# How capnslog's messages carry it.
_SAID: Final = regex(r"\b(?:err(?:or)? is|with error|because of) ")
_REFUSED: Final = regex(r"^error verifying flags, (.*?)(?:\.? See 'etcd|$)")
# The system says this of a file, etcd of a key.
_DENIED: Final = "permission denied"
_DATA_DENIED: Final = regex(
    r"\b(?:open|rename \S++) (?=\S{0,200}member/)[^\s:]++: permission denied"
)
_OF_A_KEY: Final = regex(r"etcdserver: |auth: |PermissionDenied|^permission denied$", re.IGNORECASE)
_OF_ETCD: Final = ("etcdserver: ", "mvcc: ")
_GRAVE: Final = ("backend-corrupt", "wal-corrupt", "save-failed")  # also in a line without a level
_RANKS: Final = {"warn": 28, "info": 8, "debug": 5}
_ROUTINE: Final = 14  # a warning that healthy members write too
# Errors that only say that there was no answer: whatever else the text shows may be why.
_NO_ANSWER: Final = 26
_TRANSPORTS: Final = ("TLS", "gRPC")
_REASON: Final = 53  # more than a lost peer or a rejected connection
_VAGUE: Final = ("context deadline exceeded", "request timed out")
_FOR_VAGUE: Final = (0, 14, 100)  # what names neither cause nor action is only "no answer"
_NAMES_NOTHING: Final = 2
_MOST_PARTS: Final = 8
# Any program may say "failed to open file"; so many words are etcd's.
_OWN_WORDS: Final = 5
_BETWEEN: Final = regex(r": |\n|\\n(?=[A-Z\d])")  # also an escaped line break
_IN_QUOTES: Final = regex(r"[\"`]([^\"`]{12,})[\"`]|(?<!\w)'([^']{12,})'(?!\w)")


class Recognised(NamedTuple):
    """An entry: its table, its name, and how much it weighs among all troubles of a text."""

    table: Literal["messages", "errors"]
    name: str
    rank: int

    @property
    def entry(self) -> MessageEntry | ErrorEntry:
        return messages()[self.name] if self.table == "messages" else errors()[self.name]


def recognised(line: ParsedLine) -> Recognised | None:
    """Return the entry that says most about a line."""
    found = _by_its_form(line)
    if found and found.name in _AS_ERROR:
        found = Recognised("errors", _AS_ERROR[found.name], found.rank)
    if found and (task := _failed_task(line, found)):
        return task
    if line.level in SERIOUS and (found is None or only_fails(found)):
        inner = _passed_on(line)
        same = inner and found and any(found.name in one for one in messages()[inner.name].messages)
        return found if same else inner or found
    return found


def _failed_task(line: ParsedLine, error: Recognised) -> Recognised | None:
    """Return the entry of what failed, if that of its error would advise a client."""
    entry = error.entry
    says_little = isinstance(entry, ErrorEntry) and (entry.normal or entry.vague)
    if not (says_little or only_fails(error) or entry.for_clients):
        return None
    name, _ = recognise(line.text, line.fields)
    if name == UNKNOWN or not messages()[name].task:
        return None
    # A task that failed is mostly a consequence: only a crash may outweigh other lines.
    rank = _rank(name, line.level if line.level in ENDING else "warn")
    if not messages()[name].harmless:
        rank = max(rank, min(error.rank, _NO_ANSWER))
    return Recognised("messages", name, rank)


def _passed_on(line: ParsedLine) -> Recognised | None:
    """Return a failure of etcd that a program reports amid its own words, in whatever form.

    A node's journal has the errors of many programs, so the line must name etcd.
    """
    text = " ".join((line.text, *_carried(line)))
    name = quoted(text, _OWN_WORDS) if "etcd" in text.lower() else UNKNOWN
    entry = messages().get(name)
    # A harmless quotation would hide what else the line reports.
    if name in _CARRIERS or not (entry and entry.steps) or entry.harmless:
        return None
    return Recognised("messages", name, _rank(name, line.level))


def _by_its_form(line: ParsedLine) -> Recognised | None:
    found = _of_etcd(line)
    if (cause := _of_others(line)) and is_reason(cause):
        return cause._replace(rank=max(cause.rank, _REASON, found.rank if found else 0))
    if found and cause and found.table == "messages" and found.rank == cause.rank < _ROUTINE:
        return found  # both are harmless, and the message says of what
    general = found and by_system(found)
    other = cause if not found or general or found.rank <= _NO_ANSWER else None
    ranked = sorted(filter(None, (found, other)), key=lambda one: one.rank)
    best = other if general and other else next(reversed(ranked), None)
    if (best is None or only_fails(best)) and (inner := _error_of_etcd(line)):
        return inner if best is None or not only_fails(inner) else best
    quotes = not line.level or line.by == CLIENT or (line.level == "error" and not line.stamp)
    if (best is None or best.rank == _NO_ANSWER) and quotes and "caller" not in line.fields:
        found = _quoted(line.text, "error" if line.level in SERIOUS else "warn")
        return found if best is None or (found and found.rank > best.rank) else best
    return best


def is_reason(found: Recognised) -> bool:
    """Return whether it says why a connection failed: that says more than who lost it."""
    entry = found.entry
    return (
        isinstance(entry, ErrorEntry)
        and entry.said_by in _TRANSPORTS
        and not (entry.vague or entry.normal)
    )


def only_fails(found: Recognised) -> bool:
    """Return whether it says that something failed or timed out, and not why."""
    entry = found.entry
    if not isinstance(entry, ErrorEntry):
        return False
    return found.name.endswith(_VAGUE) or (entry.vague > 0 and not by_system(found))


def _error_of_etcd(line: ParsedLine) -> Recognised | None:
    """Return an error of etcd's own, however a client has wrapped it or a person has typed it."""
    text = " ".join((line.text, *_carried(line)))
    if "etcdserver" not in text and "mvcc" not in text:
        return None
    letters = _letters(text)
    held = (name for name, known in _letters_of_errors().items() if known in letters)
    name = max(held, key=len, default="")
    return _error(name, line.level) if name else None


@cache
def _letters_of_errors() -> dict[str, str]:
    return {name: _letters(name) for name in errors() if name.startswith(_OF_ETCD)}


def _letters(text: str) -> str:
    return "".join(filter(str.isalnum, text.lower()))


def _error(name: str, level: str) -> Recognised:
    no_answer = name.endswith(_VAGUE) or errors()[name].vague == _NAMES_NOTHING
    rank = _NO_ANSWER if no_answer else 60 if level in SERIOUS else 40
    return Recognised("errors", name, 9 if errors()[name].normal else rank)


def _carried(line: ParsedLine) -> list[str]:
    return [str(line.fields[name]) for name in _CAUSES if line.fields.get(name)]


def by_system(found: Recognised) -> bool:
    """Return whether this is "connection refused" and the like: who met it says more."""
    return found.table == "errors" and errors()[found.name].said_by == "the system"


def of_any_connection(found: Recognised) -> bool:
    """Return whether the system, TLS or gRPC says it, to whichever program."""
    entry = found.entry
    return by_system(found) or (isinstance(entry, ErrorEntry) and entry.said_by in _TRANSPORTS)


def _quoted(text: str, level: str) -> Recognised | None:
    """Return what a person, or a client of etcd, quotes in a sentence of its own."""
    for quote in map("".join, _IN_QUOTES.findall(text)):
        if quote.lower() != _DENIED and (found := _within(quote, level)):
            return found
    name = quoted(text)
    if name == UNKNOWN:
        return None
    return Recognised("messages", name, _rank(name, messages()[name].level or level))


def _of_etcd(line: ParsedLine) -> Recognised | None:
    # In a field these words alone are the system's: etcd's own come with a prefix.
    carried = [text for text in _carried(line) if text != _DENIED]
    carried += [said.strip('")') for said in _SAID.split(line.text, maxsplit=1)[1:]]
    carried += _REFUSED.findall(line.text) + _DATA_DENIED.findall(line.text)
    fields = line.fields | {"level": line.level}
    name = recognise(line.text, fields)[0] if line.text.strip() else UNKNOWN
    for text in carried:
        if found := _within(text, line.level):
            # What could not be done says more than "i/o timeout".
            if by_system(found) and errors()[found.name].vague and _says_what_failed(name):
                return Recognised("messages", name, max(found.rank, _rank(name, line.level)))
            return found
    # One entry has all errors of a package, but what clients get to see has an entry of its own.
    helps = name != UNKNOWN and messages()[name].steps
    inner = None if helps and not _reaches_clients(line.text) else _within(line.text, line.level)
    if name == UNKNOWN or (inner and inner.table == "errors"):
        return inner
    return Recognised("messages", name, _rank(name, line.level))


def _reaches_clients(text: str) -> bool:
    """Return whether it is an error that etcd passes on under the prefix "etcdserver"."""
    renamed = text.startswith("auth: ") and text in _errors()
    bare = (text, text.removeprefix("auth: "))
    return renamed or any(f"etcdserver: {one}" in errors() for one in bare)


def _says_what_failed(name: str) -> bool:
    entry = messages().get(name)
    return bool(entry and entry.timeline and entry.steps and name not in _CARRIERS)


def _within(text: str, level: str) -> Recognised | None:
    """Return the entry of an error; Go writes "what failed: why: why that"."""
    general = None
    parts = [part for part in _parts(_V2_KEY.sub("", _RPC.sub("", text))) if part.strip()]
    parts = [part for part in parts if not is_foreign(part, text)]
    tidy = (part.lower().strip(' ."') for part in parts)
    known = (_errors().get(one) for one in tidy if one != _DENIED or _OF_A_KEY.search(text))
    if error := next(filter(None, known), None):
        return _error(error, level)
    for part in parts:
        name, _ = recognise(part)
        if name == UNKNOWN and part.endswith("."):  # releases differ in it, and so do quotations
            name, _ = recognise(part[:-1])
        if name == UNKNOWN and part.endswith(":"):  # its last value is empty
            name, _ = recognise(f"{part} ")
        if name in (UNKNOWN, "stack") or not (level or " " in part):  # one word of a sentence
            continue
        found = Recognised("messages", name, _rank(name, level))
        if name not in _CARRIERS:
            return found
        general = general or found
    return general


def _of_others(line: ParsedLine) -> Recognised | None:
    """Return what another program says about etcd, among its own words."""
    texts = _texts_of_others()
    low = line.whole.lower()
    held = tuple(text for text in texts if text in low)
    found = set(_any_of(held).findall(low)) if held else ()
    if not found:
        return None
    name = texts[
        min(sorted(found), key=lambda text: (_vagueness(errors()[texts[text]]), -len(text)))
    ]
    entry = errors()[name]
    rank = max((60 if line.level in SERIOUS else 40) - _FOR_VAGUE[entry.vague], _NO_ANSWER)
    return Recognised("errors", name, 9 if entry.normal else rank)


def _vagueness(entry: ErrorEntry) -> tuple[int, bool]:
    """Of "what failed: why", the system's "no route to host" is the why."""
    return entry.vague, entry.said_by != "the system"


@cache
def _texts_of_others() -> dict[str, str]:
    others = {name: entry for name, entry in errors().items() if entry.said_by != "etcd"}
    return {text.lower(): name for name, one in others.items() for text in (name, *one.also)}


def _any_of(texts: tuple[str, ...]) -> re.Pattern[str]:
    known = "|".join(map(re.escape, texts))  # "EtcdMembersDegraded: No unhealthy members found"
    return re.compile(rf"(?<!\bno )(?:{known})(?!: no )")


def _parts(text: str) -> Iterator[str]:
    pieces = _BETWEEN.split(text)[-_MOST_PARTS:]
    for start in range(len(pieces)):
        yield ": ".join(pieces[start:])
    if len(pieces) > 1:
        yield from (": ".join(pieces[:end]) for end in range(len(pieces) - 1, 0, -1))


@cache
def _errors() -> dict[str, str]:
    """Return the errors by their text in small letters, with and without etcd's prefixes."""
    known = errors().items()
    texts = {text.lower(): name for name, one in known for text in (name, *one.also)}
    bare = {low.removeprefix("etcdserver: ").removeprefix("mvcc: "): t for low, t in texts.items()}
    said = {low.removeprefix("error: "): text for low, text in texts.items()}  # etcdctl's own
    return {low: text for low, text in bare.items() if " " in low} | said | texts


def _rank(name: str, level: str) -> int:
    entry, kind = messages()[name], kind_of(name)
    level = level or entry.level or ""
    if entry.harmless or entry.vague:
        return _NO_ANSWER if entry.vague else min(9, _RANKS.get(level, 9))
    if level in ENDING or kind in {"start-failed", "panic"}:
        return 74 if name in _CARRIERS else 80
    level = level or "error" * (kind in _GRAVE)
    told = entry.timeline or messages()[kind].timeline
    if not (level or told or entry.steps):  # such as the output of `etcd --version`
        return _RANKS["info"]
    if level in ("", "warn") and not told:
        return _ROUTINE
    if level == "info" and entry.steps and not entry.level:  # etcd says it quietly
        return _ROUTINE
    return 50 if level in SERIOUS else _RANKS.get(level, 20)
