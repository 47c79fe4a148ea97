"""Shortens a long line to its beginning and the part that shows the problem.

An entry is the description of a known problem in ``core/reference/``. Its patterns and error texts
locate the relevant part of the line.
"""

from typing import Final

from etcdscope.core.reference.entries import ErrorEntry, SituationEntry, TroubleEntry
from etcdscope.core.reference.patterns import Patterns

_MAX_CHARS: Final = 260
_HEAD_CHARS: Final = 100  # time, level and message
_AFTER_MATCH_CHARS: Final = 40  # a value often follows the match
_STACK: Final = " stacktrace="


def excerpt(line: str, name: str = "", entry: TroubleEntry | None = None) -> str:
    """Return about 260 characters of a line, including the text that the entry matches.

    If nothing matches, keep the end of the line, where a Go error has its root cause.
    """
    if len(line) <= _MAX_CHARS:
        return line
    match_end = _find_match_end(line, name, entry) if entry else 0
    end = (
        min(match_end + _AFTER_MATCH_CHARS, len(line))
        if match_end
        else len(line.partition(_STACK)[0])
    )
    if end <= _MAX_CHARS:
        return f"{line[:_MAX_CHARS].rstrip()}…"
    part = line[end - _MAX_CHARS + _HEAD_CHARS : end].strip()
    return f"{line[:_HEAD_CHARS].rstrip()} … {part}{'…' * (end < len(line))}"


def _find_match_end(line: str, name: str, entry: TroubleEntry) -> int:
    lines = entry.lines if isinstance(entry, SituationEntry) else ()
    patterns = Patterns([*lines, *(variant.line for variant in entry.when)])
    ends = [patterns.end(index, line) for index in patterns.found_in(line)]
    texts = (name, *entry.also) if isinstance(entry, ErrorEntry) else ()
    ends += [line.index(text) + len(text) for text in texts if text in line]
    return max(ends, default=0)
