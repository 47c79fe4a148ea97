"""Finds errors and gRPC codes in pasted text: an error, a number, a whole log line."""

import re
from functools import cache
from typing import Final, NamedTuple

from etcdscope.core.reference import errors
from etcdscope.model.knowledge.grpc_codes import CODES, Code
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex

# Shorter errors are too common to identify within a longer line.
_SPECIFIC: Final = 12
# Errors of the v2 API: {"errorCode":100,…} and "100: Key not found (/foo) [12]".
_V2_LINE: Final = regex(r"errorcode\D{1,4}(\d{3})\b|^(?:error:\s*)?(\d{3}):\s")
# The operating system's words for a file are etcd's words for a key.
_DENIED_FILE: Final = regex(r"\b[a-z]++ /[^:\s]*+: permission denied")


def error_in(text: str) -> str | None:
    """Return the most specific, then the longest error in a text.

    Case, quotes and the prefixes "etcdserver: " and "mvcc: " do not matter.
    """
    text = _DENIED_FILE.sub("", text)
    bare, whole = _bare(text), _tidy(text)
    if (v2 := _V2_LINE.search(whole)) and (known := error_of(int(v2[1] or v2[2]))):
        return known
    texts = _texts()
    exact = [t for t in texts if t.tidy == whole] + [t for t in texts if t.bare == bare]
    if exact:
        return exact[0].error
    quoted = [
        t
        for t in texts
        if (len(t.bare) >= _SPECIFIC and t.bare in bare) or (t.tidy != t.bare and t.tidy in whole)
    ]
    found = max(quoted, key=lambda t: (-t.vague, len(t.bare), t.tidy in whole), default=None)
    return found.error if found else None


def error_of(number: int) -> str | None:
    return next((text for text, error in errors().items() if error.number == number), None)


def errors_with(code: str) -> list[str]:
    return [
        text
        for text, error in errors().items()
        if code in (error.code, error.code_before) and error.said_by == "etcd"
    ]


def code_called(word: str) -> Code | None:
    """Return a gRPC code by its name, its name in metrics, or its number."""
    if (number := parse_uint(word.strip())) is not None:
        return next((c for c in CODES if c.number == number), None)
    tidy = re.sub(r"[^a-z]", "", word.lower().removeprefix("codes."))
    tidy = {"canceled": "cancelled"}.get(tidy, tidy)
    return next((c for c in CODES if tidy and tidy == re.sub("_", "", c.name).lower()), None)


class _Text(NamedTuple):
    """A text of an error, as it stands in a tidied and in a bare line."""

    error: str
    tidy: str
    bare: str
    vague: int


@cache
def _texts() -> tuple[_Text, ...]:
    return tuple(
        _Text(name, _tidy(text), _bare(text), error.vague)
        for name, error in errors().items()
        for text in (name, *error.also)
    )


def _bare(text: str) -> str:
    """Return the text in lower case without etcd's prefixes."""
    small = _tidy(text)
    for prefix in ("etcdserver: ", "mvcc: ", "raft: "):
        small = small.removeprefix(prefix).replace(f" {prefix}", " ")
    return small.strip(" .'")


def _tidy(text: str) -> str:
    return " ".join(text.lower().replace("\\", "").replace('"', "").split())
