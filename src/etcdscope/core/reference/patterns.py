"""Searches the regular expressions of the tables in foreign text, in linear time.

A line of etcd's log quotes keys, which any client of etcd may write. Python's ``re`` backtracks:
such a line can keep it busy for minutes. RE2 never does, and searches all patterns of a table at
once, a hundred times as fast as one after the other.
"""

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Final

import re2

# With RE2's usual 8 MB the largest table keeps forgetting its states, and is 2.5 times as slow.
_BYTES_EACH: Final = 24_000


class Patterns:
    """Several patterns, by their position. Errors: ``re2.error``, for a pattern that is wrong."""

    def __init__(self, patterns: Sequence[str]) -> None:
        self._patterns = tuple(patterns)

    def found_in(self, text: str) -> Sequence[int]:
        """Return the positions of the patterns that match anywhere in the text, in order."""
        return sorted(self._all.Match(_plain(text)) or ())

    def groups(self, position: int, text: str) -> Mapping[str, str]:
        """Return the named groups of a pattern's first match that have a value."""
        found = re2.search(self._patterns[position], _plain(text))
        return {k: v for k, v in found.groupdict().items() if v is not None} if found else {}

    def end(self, position: int, text: str) -> int:
        """Return where a pattern's first match ends, in characters; 0 without one."""
        found = re2.search(self._patterns[position], _plain(text))
        return int(found.end()) if found else 0

    @cached_property
    def _all(self) -> re2.Set:
        options = re2.Options()
        options.log_errors = False
        options.max_mem = max(options.max_mem, _BYTES_EACH * len(self._patterns))
        compiled = re2.Set.SearchSet(options)
        for pattern in self._patterns:
            compiled.Add(pattern)
        compiled.Compile()
        return compiled


def _plain(text: str) -> str:
    """Return the text without halves of characters, which JSON may hold and UTF-8 may not."""
    return text if text.isascii() else text.encode(errors="replace").decode()
