"""Finds the known message in a line of etcd's log; ``reference`` explains each.

A message is known by its whole text and, if an entry requires it, by fields of the line.
"""

from collections import defaultdict
from collections.abc import Mapping
from functools import cache, cached_property, lru_cache
from typing import Final

from etcdscope.model import logs
from etcdscope.model.regex import regex
from etcdscope.reference import brief, messages
from etcdscope.reference.entries import MessageEntry
from etcdscope.reference.patterns import Patterns

# Go's verbs in a message: %s, %d, %q, %+v, %02x. "80% of" has none.
_VERB: Final = regex(r"%[-+#0]*+\d*+(?:\.\d+)?[a-zA-Z]")
# bbolt and the WAL say this of damaged data; so do S3, downloads and parsers, of other things.
_ANY_PROGRAM: Final = regex(
    r"bucket \S+ does not exist|checksum error|version mismatch|unknown key .*|not implemented"
    r"|failed to (?:copy|repair|truncate|fsync)"
)
_OF_STORAGE: Final = regex(r"bolt|backend|\bwal\b|\bdb\b|open database|temporary etcd|panic")
_OF_V2_OR_A_FILE: Final = (
    "not a directory",
    "directory not empty",
)  # the system names a path first
# Messages with verbs are indexed by their first characters.
_BEGINNING: Final = 8
# A shorter piece of a message is too common to be a quotation.
_CLEAR: Final = 18
# Text logs repeat whole messages. So many are remembered, of at most so many characters.
_MOST_CACHED, _LONGEST_CACHED = 512, 400
_ID: Final = r"[0-9a-f]{1,16}"
_PLACEHOLDERS: Final = {
    "id": _ID,
    "member": f"(?P<member>{_ID})",
    "peer": f"(?P<peer>{_ID})",
    "term": r"(?P<term>\d+)",
    "index": r"(?P<index>\d+)",
}
_PLACEHOLDER: Final = regex(rf"(?<!\?P)<({'|'.join(_PLACEHOLDERS)})>")

# These errors matter more than the message that carries them.
_NO_SPACE = "no space left on device"
# Go's net.DNSError: "lookup m2.example on 10.0.0.1:53: no such host", or another reason.
LOOKUP = regex(r"\blookup (?P<host>[^\s:]+)(?: on \S+)?: (?!operation was canceled)")
_COMPACTED = "required revision has been compacted"
_CARRIERS = frozenset({"peer-unreachable", "peer-inactive", "peer-disconnected", "host-resolved"})
# With these errors of the system a file may be intact: etcd could not get at it.
OUT_OF_REACH = regex(
    "permission denied|operation not (?:permitted|supported)|errno 524|function not implemented"
    "|no locks available|no such device|invalid argument|cannot allocate memory|too many open files"
    "|read-only file system|stale (?:NFS )?file handle|transport endpoint is not connected"
)
_FILES = frozenset({logs.WAL_CORRUPT, logs.BACKEND_CORRUPT})
# Messages that only report an exit; their error has the reason.
_ENDS = frozenset({logs.START_FAILED, "server-error", logs.PANIC, logs.UNKNOWN})
_SAYS_MORE = _FILES | {logs.RAFT_STATE_LOST, logs.SELF_REMOVED, "inconsistent-start"}
# At a start etcd exits with protobuf's errors only for the WAL: it skips a broken snapshot file.
# etcd 3.4 prints nothing but the error.
_NO_RECORD = "protobuf-unreadable"


class Matcher:
    """Finds the entry of a message."""

    def __init__(self, entries: Mapping[str, MessageEntry]) -> None:
        self._entries = entries
        self._whole = defaultdict[str, list[str]](list)
        # By their beginning: the longest piece without a value, the message, its entry.
        self._with_values = defaultdict[str, list[tuple[str, str, str]]](list)
        # Entries that require more fields come first.
        for name, entry in sorted(entries.items(), key=lambda one: -len(one[1].where)):
            for message in entry.messages:
                self._whole[message].append(name)
                if verb := _VERB.search(message):
                    beginning = message[:_BEGINNING] if verb.start() >= _BEGINNING else ""
                    piece = max(_VERB.split(message), key=len)
                    self._with_values[beginning].append((piece, message, name))
        for found in self._with_values.values():  # "assertion failed: %s" comes last
            found.sort(key=lambda one: (-len(entries[one[2]].where), -_words(one[1])))

    @cached_property
    def _names(self) -> tuple[str, ...]:
        """Return the entry of each pattern."""
        return tuple(name for name, one in self._entries.items() for _ in one.patterns)

    @cached_property
    def _patterns(self) -> Patterns:
        return Patterns([expanded(p) for one in self._entries.values() for p in one.patterns])

    def find(self, text: str, line: Mapping[str, object]) -> tuple[str, dict[str, str]]:
        """Return the entry's name, and the values in the message."""
        for name in self._whole.get(text, ()):
            if self._fits(name, line):
                return name, {}
        for beginning in (text[:_BEGINNING], ""):
            for piece, message, name in self._with_values.get(beginning, ()):
                if piece not in text or not fits(message, text):
                    continue
                if self._fits(name, line):
                    return name, self._values(text, self._entries[name].kind or name)
        for at in self._patterns.found_in(text):
            if self._fits(name := self._names[at], line):
                return name, dict(self._patterns.groups(at, text))
        return logs.UNKNOWN, {}

    @cached_property
    def _sentences(self) -> list[tuple[str, str, str]]:
        """Return each message in small letters: how it begins, all of it, and its entry."""
        texts = ((m.lower(), name) for name, one in self._entries.items() for m in one.messages)
        return [(text.partition("%")[0], text, name) for text, name in texts]

    def quoted(self, text: str, words: int = 0) -> str:
        """Return the entry of the longest message that a text contains, in any letters."""
        low = text.lower()
        begun = ((pieces_of(m), name) for start, m, name in self._sentences if start in low)
        held = [one for one in begun if _holds(low, one[0]) and _is_clear(max(one[0], key=len))]
        held.sort(key=lambda one: -sum(map(len, one[0])))
        long = (name for pieces, name in held if len(" ".join(pieces).split()) >= words)
        return next(long, logs.UNKNOWN)

    def _values(self, text: str, kind: str) -> dict[str, str]:
        """Return the values that a pattern of the same kind finds in the message."""
        for at in self._patterns.found_in(text):
            if self._names[at] == kind:
                return dict(self._patterns.groups(at, text))
        return {}

    def _fits(self, name: str, line: Mapping[str, object]) -> bool:
        return all(
            fits(value, str(line.get(field, "")))
            for field, value in self._entries[name].where.items()
        )


@cache
def _matcher() -> Matcher:
    return Matcher(messages())


def recognise(text: str, line: Mapping[str, object] | None = None) -> tuple[str, dict[str, str]]:
    """Return the name of a message's entry, or ``unknown``, and the values in the message.

    ``line``: the fields of the line.
    """
    if line or len(text) > _LONGEST_CACHED:
        return _matcher().find(text, line or {})
    name, values = _recognise_cached(text)
    return name, dict(values)


@lru_cache(maxsize=_MOST_CACHED)
def _recognise_cached(text: str) -> tuple[str, Mapping[str, str]]:
    return _matcher().find(text, {})


def quoted(text: str, words: int = 0) -> str:
    """Return the entry of a message of at least ``words`` that a text quotes, or ``unknown``."""
    return _matcher().quoted(text, words)


def is_foreign(part: str, text: str) -> bool:
    """Return whether another program uses the words of one of etcd's errors in this text."""
    if part.lower() in _OF_V2_OR_A_FILE:
        return "/" in text.partition(part)[0].rstrip().rpartition(" ")[2]
    alone = text.lower().removeprefix("error: ").strip(" .") == part.lower()
    return bool(_ANY_PROGRAM.fullmatch(part)) and not alone and not _OF_STORAGE.search(text)


def kind_of(name: str) -> str:
    """Return the kind of event of an entry: its name, unless it has another kind."""
    known = messages().get(name)
    return known.kind or name if known else name


def refined(kind: str, level: str, text: str, error: str, operation: str) -> tuple[str, str]:
    """Return the kind by a message's error, and the host name that does not resolve."""
    whole = f"{text} {error}" if error else text
    if _NO_SPACE in whole:
        return logs.DISK_FULL, ""
    if (kind in _CARRIERS or kind == logs.UNKNOWN) and (match := LOOKUP.search(whole)):
        return logs.PEER_NAME_UNRESOLVED, match["host"]
    if _COMPACTED in whole and operation != "compaction":
        return logs.REVISION_COMPACTED, ""
    if kind in _FILES and OUT_OF_REACH.search(whole):
        return logs.START_FAILED, ""
    inner = kind_of(recognise(error)[0]) if kind in _ENDS and error else ""
    if (kind, inner) == (logs.START_FAILED, _NO_RECORD) or (kind, level) == (_NO_RECORD, "fatal"):
        inner = logs.WAL_CORRUPT
    return inner if inner in _SAYS_MORE else kind, ""


def reason(text: str, error: str) -> str:
    """Return why a process exits, in plain words; empty if neither message nor error is known."""
    for known in (error, text):
        if known and (entry := messages().get(recognise(known)[0])):
            return brief(entry)
    return ""


def _words(message: str) -> int:
    """Return how much of a message is not a value."""
    return len(_VERB.sub("", message))


def fits(message: str, text: str) -> bool:
    """Return whether the text is the message, with any value for each of Go's verbs."""
    first, *others = pieces_of(message)
    if not others:
        return text == first
    last = others.pop()
    at, end = len(first), len(text) - len(last)
    if at > end or not text.startswith(first) or not text.endswith(last):
        return False
    for piece in others:
        if (found := text.find(piece, at, end)) < 0:
            return False
        at = found + len(piece)
    return True


def _is_clear(piece: str) -> bool:
    """Return whether nobody writes these words unless etcd wrote them."""
    return len(piece) >= _CLEAR and piece.strip().count(" ") >= 2


def _holds(text: str, pieces: tuple[str, ...]) -> bool:
    at = 0
    for piece in pieces:
        found = text.find(piece, at)
        if found < 0:
            return False
        at = found + len(piece)
    return True


@cache
def pieces_of(message: str) -> tuple[str, ...]:
    """Return what stands before, between and behind a message's verbs."""
    return tuple(_VERB.split(message))


def expanded(text: str) -> str:
    """Return an entry's pattern; <peer>, <term> and the like become groups."""
    return _PLACEHOLDER.sub(lambda found: _PLACEHOLDERS[found[1]], text)
