"""What tomllib does not report: the lines of keys, and the reason for a syntax error."""

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

# tomllib takes quadratic time for the parts of a dotted key. No valid key has more than five.
MAX_KEY_PARTS: Final = 16
# An unfinished string matches too, so that no text is scanned twice.
_STRING_OR_COMMENT: Final = re.compile(
    r'"""(?>(?:[^"\\]++|\\.|"(?!""))*)"{0,5}'
    r"|'{3}(?>(?:[^']++|'(?!''))*)'{0,5}"
    r'|"(?>(?:[^"\\\n]++|\\[^\n])*)"?'
    r"|'[^'\n]*+'?"
    r"|#[^\n]*+",
    re.DOTALL,
)
_DEEP_KEY: Final = re.compile(rf"(?:\.[\w \t-]++){{{MAX_KEY_PARTS}}}")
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


def line_of_deep_key(text: str) -> int | None:
    """Return the line of the first dotted key with too many parts. The text need not be valid."""
    found = _DEEP_KEY.search(_masked(text))
    return text.count("\n", 0, found.start()) + 1 if found else None


def line_of(text: str, keys: Sequence[str]) -> int | None:
    """Return the line, from 1, on which a nested key is first set; None if it is not."""
    table: list[str] = []
    for line, statement in _statements(text):
        if statement.startswith("["):
            table = _table_keys(statement)
            if table[: len(keys)] == [*keys]:
                return line
        elif table == [*keys[: len(table)]]:
            value = value_at(tomllib.loads(statement), keys[len(table) :])
            if value is not None:
                return line
    return None


def value_at(document: Mapping[str, Any], keys: Sequence[str]) -> object:
    value: object = document
    for key in keys:
        value = value.get(key) if isinstance(value, Mapping) else None
    return value


def _masked(text: str) -> str:
    """Replace strings and comments with letters, so that all remaining punctuation is syntax."""
    return _STRING_OR_COMMENT.sub(lambda found: "x" * len(found[0]), text)


def _statements(text: str) -> Iterator[tuple[int, str]]:
    """Yield the headers and assignments of a valid document, each with its first line."""
    line, start, depth = 1, 0, 0
    for mark in re.finditer(r"[\[\]{}\n]", _masked(text) + "\n"):
        if mark[0] != "\n":
            depth += 1 if mark[0] in "[{" else -1
        elif depth == 0:
            if statement := text[start : mark.start()].strip():
                yield line, statement
            line += text.count("\n", start, mark.end())
            start = mark.end()


def _table_keys(header: str) -> list[str]:
    keys, table = [], tomllib.loads(header)
    while table and isinstance(table, dict):
        key, table = table.popitem()
        keys.append(key)
    return keys
