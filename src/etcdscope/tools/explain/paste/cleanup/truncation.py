"""Completes etcd messages that a pager, a terminal or an issue title has truncated.

It also corrects one or two typos in a message that was retyped from a screen.

The known texts come from the catalog in ``core/reference/``. A template is a log message with Go
format verbs. A phrase is the text of an error, or a literal part of the pattern for a known problem
(a situation).
"""

from collections.abc import Iterator
from functools import cache
from os.path import commonprefix
from typing import Final

from etcdscope.clients.etcd.logs.messages import literal_parts, recognise
from etcdscope.clients.etcd.logs.wrappings import ParsedLine
from etcdscope.core.reference import errors, messages, situations
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import UNKNOWN

# The minimum length of a fragment, without its values. A shorter one could start any other text.
_MIN_CHARS, _MIN_WORDS = 30, 4
_UNKNOWN_VALUE: Final = "…"
_TRUNCATION_MARKS: Final = ">…. "
# Go wraps errors as "operation: cause: root cause".
_MAX_ERROR_PARTS: Final = 4
# A shorter fragment identifies a phrase if the line ends inside a word. After one of the error
# prefixes below, a few characters are enough.
_MIN_MID_WORD_CHARS, _MIN_AFTER_PREFIX_CHARS = 16, 7
_PREFIXES: Final = ("etcdserver: ", "x509: ", "tls: ")
_LOOKUP_CHARS: Final = 9  # phrases are looked up by this many trailing characters of a line
_REGEX_SYNTAX: Final = regex(r"\\.|\[[^\]]{0,60}+\]|.?[?*]|[.^$+{}()|]")
_WORD_SUFFIX: Final = regex(r"(?:e?[sd]|ing)\b")  # a word is complete without such a suffix
_MIN_SIMILARITY_RATIO: Final = 0.95
_JSON_TOKEN: Final = regex(r'"(?>(?:[^"\\\n]++|\\.)*)"?|[\[\]{},]')


def complete_line(line: ParsedLine) -> ParsedLine:
    """Complete the message or error of a line, if it is the start of a known one."""
    if isinstance(error := line.fields.get("error"), str):
        return line._replace(fields={**line.fields, "error": _complete_text(error)})
    return (
        line if line.fields.keys() - {"caller"} else line._replace(text=_complete_text(line.text))
    )


def correct_typos(text: str) -> str:
    """Return the one known message with the same word count and nearly the same text, or ""."""
    from difflib import get_close_matches  # needed only for unknown text

    words = text.split()
    known = {*errors(), *(message for entry in messages().values() for message in entry.messages)}
    candidates = [
        message for message in known if message.count(" ") + 1 == len(words) >= _MIN_WORDS
    ]
    similar = get_close_matches(" ".join(words), candidates, 2, _MIN_SIMILARITY_RATIO)
    return similar[0] if len(similar) == 1 else ""


def close_json(text: str) -> str:
    """Cut truncated JSON after its last complete value, and add the missing brackets."""
    closers, end = list[str](), 0
    for token in _JSON_TOKEN.finditer(text):
        if token[0] in "[{":
            closers.append("]" if token[0] == "[" else "}")
        elif token[0] in "]}":
            del closers[-1:]
            end = token.end()
        elif token[0] == "," and closers:
            end = token.start()
    # Brackets opened after the last complete value are cut off, and need no closing.
    dropped = sum(symbol in "[{" for symbol in _JSON_TOKEN.findall(text, end))
    return text[:end] + "".join(reversed(closers[: len(closers) - dropped]))


def drop_truncated_index(row: dict[str, str]) -> dict[str, str]:
    """Blank a Raft index that may be truncated, so that it is not reported as lag."""
    index, applied = row.get("raft_index", ""), row.get("raft_applied_index", "")
    if not applied:
        return row | {"raft_index": ""}
    is_truncated = len(applied) < len(index) and index.startswith(applied[:3])
    return row | {"raft_applied_index": ""} if is_truncated else row


def _complete_text(text: str) -> str:
    fragment = text.rstrip(_TRUNCATION_MARKS)
    parts = fragment.split(": ")
    for start in sorted({0, *range(len(parts))[-_MAX_ERROR_PARTS:]}):
        part = ": ".join(parts[start:])
        if len(part) < _MIN_CHARS or part in errors() or _is_known(part):
            continue
        ends = {
            name: rest
            for first, message, name in _templates()
            if first in part and (rest := _rest_of_message(part, literal_parts(message)))
        }
        if len(ends) == 1:
            return fragment + ends.popitem()[1]
    rest = _rest_of_phrase(fragment, has_truncation_mark=text.endswith((">", "…", "...")))
    return fragment + rest if rest and not any(map(_is_complete, (text, parts[-1]))) else text


def _is_complete(text: str) -> bool:
    return text in errors() or (_is_known(text) and ": " not in text)


def _rest_of_phrase(text: str, *, has_truncation_mark: bool) -> str:
    """Return the continuation shared by the known phrases whose start ends the text."""
    tail, endings = text[-_LOOKUP_CHARS:], dict[int, list[str]]()
    for phrase in _phrases_with(tail) if len(tail) == _LOOKUP_CHARS else ():
        fragment, _, rest = phrase.partition(tail)
        if not text.endswith(fragment := fragment + tail):
            continue
        prefix = next((known for known in _PREFIXES if fragment.startswith(known)), "")
        within_word = fragment[-1].isalpha() and rest[:1].isalpha() and not _WORD_SUFFIX.match(rest)
        is_cut = has_truncation_mark or prefix or within_word
        min_chars = len(prefix) + _MIN_AFTER_PREFIX_CHARS if prefix else _MIN_MID_WORD_CHARS
        if not rest or (is_cut and len(fragment) >= min_chars):
            clause = rest.partition(": ")[0].partition(", ")[0]  # any reason may follow
            endings.setdefault(len(fragment), []).append(clause)
    return commonprefix(endings[max(endings)]) if endings else ""  # noqa: RUF071  # not paths


def _phrases_with(tail: str) -> Iterator[str]:
    texts, patterns = _phrases()
    yield from (text for text in texts if tail in text)
    for pattern in (candidate for candidate in patterns if tail in candidate):
        words = _REGEX_SYNTAX.split(pattern.replace("(?:", "("))
        yield from (phrase.strip() for phrase in words if tail in phrase.strip())


@cache
def _phrases() -> tuple[list[str], list[str]]:
    """Return the texts of all errors, and the patterns of all situations."""
    texts = [text for name, entry in errors().items() for text in (name, *entry.also)]
    return texts, [pattern for entry in situations().values() for pattern in entry.lines]


def _is_known(text: str) -> bool:
    return recognise(text)[0] != UNKNOWN


def _rest_of_message(text: str, pieces: tuple[str, ...]) -> str:
    """Return the missing end of a message, or "" unless the text is clearly its start."""
    offset = 0
    for number, piece in enumerate(pieces):
        found = text.find(piece, offset, None if number else len(piece))
        if found < 0:
            starts = range(max(offset, len(text) - len(piece)), len(text) + 1) if number else (0,)
            matched_chars = next((len(text) - i for i in starts if piece.startswith(text[i:])), 0)
            seen = "".join((*pieces[:number], piece[:matched_chars]))
            unambiguous = len(seen) >= _MIN_CHARS and len(seen.split()) >= _MIN_WORDS
            return (
                _UNKNOWN_VALUE.join((piece[matched_chars:], *pieces[number + 1 :]))
                if unambiguous
                else ""
            )
        offset = found + len(piece)
    return ""


@cache
def _templates() -> tuple[tuple[str, str, str], ...]:
    """Return a leading literal, the template and the entry name of each long message."""
    texts = {text: name for name, entry in messages().items() for text in entry.messages}
    texts |= {name: name for name, entry in errors().items() if entry.said_by == "etcd"}
    return tuple(
        (text[:_MIN_CHARS].partition("%")[0] or literal_parts(text)[1][:_MIN_CHARS], text, name)
        for text, name in texts.items()
        if len(text) > _MIN_CHARS
    )
