"""What tomllib does not report: the line of a key, and the reason for a syntax error."""

import re
import tomllib
from bisect import bisect_left
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

_HINTS: Final = {
    "\xa0": "replace the non-breaking space with an ordinary one",
    "[“”‘’]": "replace the typographic quotes with straight ones",
    r"^\s*+```": "remove the Markdown fence",
    r"^\s*+[\w-]++:": "write KEY = VALUE, since this is not YAML",
    r"\\": "put text with backslashes between single quotes",
}


def syntax_hint(text: str, error: str) -> str:
    """Return advice to append to an error of tomllib. It never quotes the line."""
    at = re.search(r"at line (\d+)", error)
    line = text.split("\n")[int(at[1]) - 1] if at else ""
    return next((f"; {hint}" for pattern, hint in _HINTS.items() if re.search(pattern, line)), "")


def line_of(text: str, keys: Sequence[str]) -> int | None:
    """Return the line, from 1, on which a nested key is first set; None if it is not.

    It bisects for the shortest beginning of the file that has the key, so that dotted keys, inline
    tables and multi-line values need no parser of our own.
    """
    lines = text.split("\n")
    end = bisect_left(
        range(len(lines) + 1), True, key=lambda n: value_at(_parsed(lines, n)[1], keys) is not None
    )
    return _parsed(lines, end - 1)[0] + 1 if 0 < end <= len(lines) else None


def value_at(document: Mapping[str, Any], keys: Sequence[str]) -> object:
    value: object = document
    for key in keys:
        value = value.get(key) if isinstance(value, Mapping) else None
    return value


def _parsed(lines: Sequence[str], count: int) -> tuple[int, dict[str, Any]]:
    """Parse the whole statements in the first ``count`` lines; also return how many they fill."""
    for whole in range(count, 0, -1):
        with suppress(tomllib.TOMLDecodeError):
            return whole, tomllib.loads("\n".join(lines[:whole]))
    return 0, {}
