"""Searches the regular expressions of the tables in foreign text, in linear time.

A line of etcd's log quotes keys, which any client of etcd may write. Python's ``re`` backtracks:
such a line can keep it busy for minutes. RE2 never does, and searches all patterns of a table at
once, a hundred times as fast as one after the other.

Compiling a whole table takes 30 ms, and most questions are a few lines. So the first texts are
searched only with the patterns whose literal words they contain.
"""

import re
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Final

import re2

_FEW_TEXTS: Final = 100
# With RE2's usual 8 MB the largest table keeps forgetting its states, and is 2.5 times as slow.
_BYTES_EACH: Final = 24_000
_ESCAPE_OR_CLASS: Final = re.compile(r"\\(?:x\w\w|\d+|.)|\[\^?\]?(?>(?:\[:\w+:\]|\\.|[^\]])*)\]?")
_INNERMOST_GROUP: Final = re.compile(r"\([^()]*+\)")
# Characters that stand for themselves, without a last one that may be absent or repeated.
_LITERAL: Final = re.compile(r"\{[^}]*+\}?|([^.^$*+?{]+)(?![*?{])")


class Patterns:
    """Several patterns, by their position. Errors: ``re2.error``, for a pattern that is wrong."""

    def __init__(self, patterns: Sequence[str]) -> None:
        self._patterns = tuple(patterns)
        self._searches = 0
        self._single: dict[int, re2.Set] = {}

    def found_in(self, text: str) -> Sequence[int]:
        """Return the positions of the patterns that match anywhere in the text, in order."""
        self._searches += 1
        if self._searches > _FEW_TEXTS:
            self._single = {}
            return sorted(self._all.Match(_plain(text)) or ())
        low = text.casefold()
        possible = sorted({at for literal, at in self._literals if literal in low})
        single, plain = self._single, _plain(text)
        single |= {at: _compiled([self._patterns[at]]) for at in possible if at not in single}
        return [at for at in possible if single[at].Match(plain)]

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
        return _compiled(self._patterns)

    @cached_property
    def _literals(self) -> list[tuple[str, int]]:
        return [(one, at) for at, pattern in enumerate(self._patterns) for one in literals(pattern)]


def literals(pattern: str) -> list[str]:
    """Return texts, in small letters, of which every match contains one; "" if none is known."""
    bare, groups = _ESCAPE_OR_CLASS.sub(".", pattern), 1
    while groups and "(" in bare:
        bare, groups = _INNERMOST_GROUP.subn(".", bare)
    return [max(_LITERAL.findall(one), key=len, default="") for one in bare.casefold().split("|")]


def _compiled(patterns: Sequence[str]) -> re2.Set:
    options = re2.Options()
    options.log_errors = False
    options.max_mem = max(options.max_mem, _BYTES_EACH * len(patterns))
    compiled = re2.Set.SearchSet(options)
    for pattern in patterns:
        compiled.Add(pattern)
    compiled.Compile()
    return compiled


def _plain(text: str) -> str:
    """Return the text without halves of characters, which JSON may hold and UTF-8 may not."""
    return text if text.isascii() else text.encode(errors="replace").decode()
