"""Matches etcd's log messages against the catalog in ``reference``.

A message matches an entry by its whole text and, if the entry requires it, by fields of the line.

An entry describes one known message. Its templates are the format strings in the source of etcd,
and its kind is the type of event that detectors see. Several entries can share a kind.
"""

from collections import defaultdict
from collections.abc import Mapping
from functools import cache, cached_property, lru_cache
from typing import Final

from etcdscope.core.reference import brief, messages
from etcdscope.core.reference.entries import MessageEntry
from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.text.regex import regex
from etcdscope.model.values import logs

# Go format verbs such as %s, %d, %q, %+v and %02x. "80% of" does not match.
_FORMAT_VERB: Final = regex(r"%[-+#0]*+\d*+(?:\.\d+)?[a-zA-Z]")
# bbolt and the WAL report damaged data with these errors, but S3, downloads and parsers use them
# too.
_GENERIC_ERROR: Final = regex(
    r"bucket \S+ does not exist|checksum error|version mismatch|unknown key .*|not implemented"
    r"|failed to (?:copy|repair|truncate|fsync)"
)
_STORAGE_CONTEXT: Final = regex(r"bolt|backend|\bwal\b|\bdb\b|open database|temporary etcd|panic")
# Both the v2 store and the OS report these errors. The OS puts a path in front.
_V2_OR_FILESYSTEM_ERRORS: Final = (
    "not a directory",
    "directory not empty",
)
# Messages with verbs are indexed by their first characters.
_INDEX_PREFIX_CHARS: Final = 8
# A shorter literal is too common to identify a message.
_MIN_DISTINCTIVE_CHARS: Final = 18
# Text logs repeat whole messages, so the results for short messages are cached.
_MAX_CACHED_MESSAGES, _MAX_CACHED_CHARS = 512, 400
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
DNS_LOOKUP_ERROR = regex(r"\blookup (?P<host>[^\s:]+)(?: on \S+)?: (?!operation was canceled)")
_COMPACTED = "required revision has been compacted"
_PEER_CONNECTION_KINDS = frozenset(
    {"peer-unreachable", "peer-inactive", "peer-disconnected", "host-resolved"}
)
# These OS errors mean that etcd could not access a file, which may well be intact.
FILE_ACCESS_ERROR = regex(
    "permission denied|operation not (?:permitted|supported)|errno 524|function not implemented"
    "|no locks available|no such device|invalid argument|cannot allocate memory|too many open files"
    "|read-only file system|stale (?:NFS )?file handle|transport endpoint is not connected"
)
_CORRUPTION_KINDS = frozenset({logs.WAL_CORRUPT, logs.BACKEND_CORRUPT})
# Messages that only report an exit; their error has the reason.
_GENERIC_EXIT_KINDS = frozenset({logs.START_FAILED, "server-error", logs.PANIC, logs.UNKNOWN})
_SPECIFIC_EXIT_KINDS = _CORRUPTION_KINDS | {
    logs.RAFT_STATE_LOST,
    logs.SELF_REMOVED,
    "inconsistent-start",
}
# At startup, a fatal protobuf error always comes from the WAL, because etcd skips a broken snapshot
# file. etcd 3.4 prints only the error.
_PROTOBUF_ERROR_KIND = "protobuf-unreadable"


class Matcher:
    """Finds the entry of a message."""

    def __init__(self, entries: Mapping[str, MessageEntry]) -> None:
        self._entries = entries
        self._by_exact_text = defaultdict[str, list[str]](list)
        # Values are (longest literal part, template, entry name).
        self._templates_by_prefix = defaultdict[str, list[tuple[str, str, str]]](list)
        # Entries that require more fields come first.
        for name, entry in sorted(entries.items(), key=lambda item: -len(item[1].where)):
            for message in entry.messages:
                self._by_exact_text[message].append(name)
                if verb := _FORMAT_VERB.search(message):
                    prefix = (
                        message[:_INDEX_PREFIX_CHARS] if verb.start() >= _INDEX_PREFIX_CHARS else ""
                    )
                    literal = max(_FORMAT_VERB.split(message), key=len)
                    self._templates_by_prefix[prefix].append((literal, message, name))
        for templates in self._templates_by_prefix.values():  # "assertion failed: %s" comes last
            templates.sort(
                key=lambda item: (-len(entries[item[2]].where), -_literal_length(item[1]))
            )

    @cached_property
    def _names(self) -> tuple[str, ...]:
        """Return the entry of each pattern."""
        return tuple(name for name, entry in self._entries.items() for _ in entry.patterns)

    @cached_property
    def _patterns(self) -> Patterns:
        return Patterns(
            [expand_placeholders(p) for entry in self._entries.values() for p in entry.patterns]
        )

    def find(self, text: str, line: Mapping[str, object]) -> tuple[str, dict[str, str]]:
        """Return the entry's name, and the values in the message."""
        for name in self._by_exact_text.get(text, ()):
            if self._fields_match(name, line):
                return name, {}
        for prefix in (text[:_INDEX_PREFIX_CHARS], ""):
            for literal, message, name in self._templates_by_prefix.get(prefix, ()):
                if literal not in text or not matches_template(message, text):
                    continue
                if self._fields_match(name, line):
                    return name, self._values(text, self._entries[name].kind or name)
        for index in self._patterns.found_in(text):
            if self._fields_match(name := self._names[index], line):
                return name, dict(self._patterns.groups(index, text))
        return logs.UNKNOWN, {}

    @cached_property
    def _lowercase_templates(self) -> list[tuple[str, str, str]]:
        """Return (text before the first verb, lowercase template, entry name) for each message."""
        texts = ((m.lower(), name) for name, entry in self._entries.items() for m in entry.messages)
        return [(text.partition("%")[0], text, name) for text, name in texts]

    def find_quoted(self, text: str, words: int = 0) -> str:
        """Return the entry of the longest message that the text contains, ignoring case."""
        lowercase = text.lower()
        candidates = (
            (literal_parts(m), name)
            for start, m, name in self._lowercase_templates
            if start in lowercase
        )
        matches = [
            item
            for item in candidates
            if _contains_in_order(lowercase, item[0]) and _is_distinctive(max(item[0], key=len))
        ]
        matches.sort(key=lambda item: -sum(map(len, item[0])))
        long_enough = (
            name for literals, name in matches if len(" ".join(literals).split()) >= words
        )
        return next(long_enough, logs.UNKNOWN)

    def _values(self, text: str, kind: str) -> dict[str, str]:
        """Return the values that a pattern of the same kind finds in the message."""
        for index in self._patterns.found_in(text):
            if self._names[index] == kind:
                return dict(self._patterns.groups(index, text))
        return {}

    def _fields_match(self, name: str, line: Mapping[str, object]) -> bool:
        return all(
            matches_template(value, str(line.get(field, "")))
            for field, value in self._entries[name].where.items()
        )


@cache
def _matcher() -> Matcher:
    return Matcher(messages())


def recognise(text: str, line: Mapping[str, object] | None = None) -> tuple[str, dict[str, str]]:
    """Return the name of a message's entry, or ``unknown``, and the values in the message.

    ``line``: the fields of the line.
    """
    if line or len(text) > _MAX_CACHED_CHARS:
        return _matcher().find(text, line or {})
    name, values = _recognise_cached(text)
    return name, dict(values)


@lru_cache(maxsize=_MAX_CACHED_MESSAGES)
def _recognise_cached(text: str) -> tuple[str, Mapping[str, str]]:
    return _matcher().find(text, {})


def find_quoted_entry(text: str, words: int = 0) -> str:
    """Return the entry of a message in the text with at least ``words`` words, or ``unknown``."""
    return _matcher().find_quoted(text, words)


def is_foreign(part: str, text: str) -> bool:
    """Return whether ``part`` looks like an etcd error, but ``text`` suggests another program."""
    if part.lower() in _V2_OR_FILESYSTEM_ERRORS:
        return "/" in text.partition(part)[0].rstrip().rpartition(" ")[2]
    alone = text.lower().removeprefix("error: ").strip(" .") == part.lower()
    return bool(_GENERIC_ERROR.fullmatch(part)) and not alone and not _STORAGE_CONTEXT.search(text)


def kind_of(name: str) -> str:
    """Return the event kind of an entry, which defaults to the entry's name."""
    entry = messages().get(name)
    return entry.kind or name if entry else name


def refine_kind(kind: str, level: str, text: str, error: str, operation: str) -> tuple[str, str]:
    """Return a more specific kind based on the error, and any host name that failed to resolve."""
    full_text = f"{text} {error}" if error else text
    if _NO_SPACE in full_text:
        return logs.DISK_FULL, ""
    if (kind in _PEER_CONNECTION_KINDS or kind == logs.UNKNOWN) and (
        match := DNS_LOOKUP_ERROR.search(full_text)
    ):
        return logs.PEER_NAME_UNRESOLVED, match["host"]
    if _COMPACTED in full_text and operation != "compaction":
        return logs.REVISION_COMPACTED, ""
    if kind in _CORRUPTION_KINDS and FILE_ACCESS_ERROR.search(full_text):
        return logs.START_FAILED, ""
    inner = kind_of(recognise(error)[0]) if kind in _GENERIC_EXIT_KINDS and error else ""
    if (kind, inner) == (logs.START_FAILED, _PROTOBUF_ERROR_KIND) or (kind, level) == (
        _PROTOBUF_ERROR_KIND,
        "fatal",
    ):
        inner = logs.WAL_CORRUPT
    return inner if inner in _SPECIFIC_EXIT_KINDS else kind, ""


def exit_reason(text: str, error: str) -> str:
    """Return why a process exits, in plain words; empty if neither message nor error is known."""
    for candidate in (error, text):
        if candidate and (entry := messages().get(recognise(candidate)[0])):
            return brief(entry)
    return ""


def _literal_length(message: str) -> int:
    """Return the length of a template without its format verbs."""
    return len(_FORMAT_VERB.sub("", message))


def matches_template(message: str, text: str) -> bool:
    """Return whether the text is the message, with any value for each of Go's verbs."""
    first, *others = literal_parts(message)
    if not others:
        return text == first
    last = others.pop()
    index, end = len(first), len(text) - len(last)
    if index > end or not text.startswith(first) or not text.endswith(last):
        return False
    for literal in others:
        if (position := text.find(literal, index, end)) < 0:
            return False
        index = position + len(literal)
    return True


def _is_distinctive(literal: str) -> bool:
    """Return whether a literal is long enough to be unique to etcd."""
    return len(literal) >= _MIN_DISTINCTIVE_CHARS and literal.strip().count(" ") >= 2


def _contains_in_order(text: str, literals: tuple[str, ...]) -> bool:
    index = 0
    for literal in literals:
        position = text.find(literal, index)
        if position < 0:
            return False
        index = position + len(literal)
    return True


@cache
def literal_parts(message: str) -> tuple[str, ...]:
    """Split a template at its format verbs."""
    return tuple(_FORMAT_VERB.split(message))


def expand_placeholders(text: str) -> str:
    """Return an entry's pattern; <peer>, <term> and the like become groups."""
    return _PLACEHOLDER.sub(lambda match: _PLACEHOLDERS[match[1]], text)
