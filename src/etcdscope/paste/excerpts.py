"""Shortens a long line to its beginning and the words that show its trouble."""

from typing import Final

from etcdscope.reference.entries import ErrorEntry, SituationEntry, TroubleEntry
from etcdscope.reference.patterns import Patterns

_LONGEST: Final = 260  # characters
_BEGINNING: Final = 100  # time, level and message
_BEHIND: Final = 40  # a value often follows the words
_STACK: Final = " stacktrace="


def excerpt(line: str, name: str = "", entry: TroubleEntry | None = None) -> str:
    """Return about 260 characters of a line, with the words by which an entry knows it.

    Without such words they are those at its end, where Go's errors have their reason.
    """
    if len(line) <= _LONGEST:
        return line
    found = _end_of_words(line, name, entry) if entry else 0
    end = min(found + _BEHIND, len(line)) if found else len(line.partition(_STACK)[0])
    if end <= _LONGEST:
        return f"{line[:_LONGEST].rstrip()}…"
    part = line[end - _LONGEST + _BEGINNING : end].strip()
    return f"{line[:_BEGINNING].rstrip()} … {part}{'…' * (end < len(line))}"


def _end_of_words(line: str, name: str, entry: TroubleEntry) -> int:
    lines = entry.lines if isinstance(entry, SituationEntry) else ()
    patterns = Patterns([*lines, *(variant.line for variant in entry.when)])
    ends = [patterns.end(at, line) for at in patterns.found_in(line)]
    texts = (name, *entry.also) if isinstance(entry, ErrorEntry) else ()
    ends += [line.index(text) + len(text) for text in texts if text in line]
    return max(ends, default=0)
