"""Completes a message of etcd whose end a pager, a terminal or a title has cut off.

Also corrects one that somebody has typed from a screen, with a wrong letter or two.
"""

from collections.abc import Iterator
from functools import cache
from os.path import commonprefix
from typing import Final

from etcdscope.etcd.logs.messages import pieces_of, recognise
from etcdscope.etcd.logs.wrappings import ParsedLine
from etcdscope.model.logs import UNKNOWN
from etcdscope.model.regex import regex
from etcdscope.reference import errors, messages, situations

# Characters and words of a message, without its values. Fewer may begin any other text.
_ENOUGH, _ENOUGH_WORDS = 30, 4
_VALUE: Final = "…"
_MARKS: Final = ">…. "
# Go writes "what failed: why: why that".
_MOST_PARTS: Final = 4
# Where a line ends within a word, fewer characters of a phrase tell it; errors with these prefixes
# need only a few behind them.
_WITHIN_WORD, _BEHIND_PREFIX = 16, 7
_PREFIXES: Final = ("etcdserver: ", "x509: ", "tls: ")
_PROBE: Final = 9  # last characters of a line, by which phrases are looked up
_NO_WORDS: Final = regex(r"\\.|\[[^\]]{0,60}+\]|.?[?*]|[.^$+{}()|]")  # of a pattern
_ENDING: Final = regex(r"(?:e?[sd]|ing)\b")  # without it, the word is whole too
_ALIKE: Final = 0.95
_OF_JSON: Final = regex(r'"(?>(?:[^"\\\n]++|\\.)*)"?|[\[\]{},]')


def completed(line: ParsedLine) -> ParsedLine:
    """Return the line with its whole message or error, if it ends within one that is known."""
    if isinstance(error := line.fields.get("error"), str):
        return line._replace(fields={**line.fields, "error": _whole(error)})
    return line if line.fields.keys() - {"caller"} else line._replace(text=_whole(line.text))


def corrected(text: str) -> str:
    """Return the only message or error that has as many words and nearly the same letters."""
    from difflib import get_close_matches  # noqa: PLC0415  # only unknown texts come here

    words = text.split()
    known = {*errors(), *(message for one in messages().values() for message in one.messages)}
    as_long = [one for one in known if one.count(" ") + 1 == len(words) >= _ENOUGH_WORDS]
    near = get_close_matches(" ".join(words), as_long, 2, _ALIKE)
    return near[0] if len(near) == 1 else ""


def closed_json(text: str) -> str:
    """Return JSON up to its last whole value, with the brackets that a cut has taken."""
    lacking, end = list[str](), 0
    for token in _OF_JSON.finditer(text):
        if token[0] in "[{":
            lacking.append("]" if token[0] == "[" else "}")
        elif token[0] in "]}":
            del lacking[-1:]
            end = token.end()
        elif token[0] == "," and lacking:
            end = token.start()
    begun = sum(one in "[{" for one in _OF_JSON.findall(text, end))  # behind the last value
    return text[:end] + "".join(reversed(lacking[: len(lacking) - begun]))


def without_half_index(row: dict[str, str]) -> dict[str, str]:
    """Return a row that may be cut off without the index within which it ends: that is no lag."""
    index, applied = row.get("raft_index", ""), row.get("raft_applied_index", "")
    if not applied:
        return row | {"raft_index": ""}
    is_half = len(applied) < len(index) and index.startswith(applied[:3])
    return row | {"raft_applied_index": ""} if is_half else row


def _whole(text: str) -> str:
    begun = text.rstrip(_MARKS)
    parts = begun.split(": ")
    for start in sorted({0, *range(len(parts))[-_MOST_PARTS:]}):
        part = ": ".join(parts[start:])
        if len(part) < _ENOUGH or part in errors() or _is_known(part):
            continue
        ends = {
            name: rest
            for first, message, name in _templates()
            if first in part and (rest := _rest(part, pieces_of(message)))
        }
        if len(ends) == 1:
            return begun + ends.popitem()[1]
    rest = _rest_of_phrase(begun, marked=text.endswith((">", "…", "...")))
    return begun + rest if rest and not any(map(_is_whole, (text, parts[-1]))) else text


def _is_whole(text: str) -> bool:
    return text in errors() or (_is_known(text) and ": " not in text)


def _rest_of_phrase(text: str, *, marked: bool) -> str:
    """Return what all errors and phrases of situations add that the text ends within."""
    probe, rests = text[-_PROBE:], dict[int, list[str]]()
    for phrase in _phrases_with(probe) if len(probe) == _PROBE else ():
        begun, _, rest = phrase.partition(probe)
        if not text.endswith(begun := begun + probe):
            continue
        prefix = next((one for one in _PREFIXES if begun.startswith(one)), "")
        within_word = begun[-1].isalpha() and rest[:1].isalpha() and not _ENDING.match(rest)
        is_cut = marked or prefix or within_word
        least = len(prefix) + _BEHIND_PREFIX if prefix else _WITHIN_WORD
        if not rest or (is_cut and len(begun) >= least):
            clause = rest.partition(": ")[0].partition(", ")[0]  # what follows may be any reason
            rests.setdefault(len(begun), []).append(clause)
    return commonprefix(rests[max(rests)]) if rests else ""  # noqa: RUF071  # these are no paths


def _phrases_with(probe: str) -> Iterator[str]:
    texts, patterns = _phrases()
    yield from (one for one in texts if probe in one)
    for pattern in (one for one in patterns if probe in one):
        words = _NO_WORDS.split(pattern.replace("(?:", "("))
        yield from (one.strip() for one in words if probe in one.strip())


@cache
def _phrases() -> tuple[list[str], list[str]]:
    """Return the texts of all errors, and the patterns of all situations."""
    texts = [text for name, one in errors().items() for text in (name, *one.also)]
    return texts, [pattern for one in situations().values() for pattern in one.lines]


def _is_known(text: str) -> bool:
    return recognise(text)[0] != UNKNOWN


def _rest(text: str, pieces: tuple[str, ...]) -> str:
    """Return what the text lacks of a message; nothing if it is not clearly its beginning."""
    at = 0
    for number, piece in enumerate(pieces):
        found = text.find(piece, at, None if number else len(piece))
        if found < 0:
            starts = range(max(at, len(text) - len(piece)), len(text) + 1) if number else (0,)
            begun = next((len(text) - i for i in starts if piece.startswith(text[i:])), 0)
            seen = "".join((*pieces[:number], piece[:begun]))
            clear = len(seen) >= _ENOUGH and len(seen.split()) >= _ENOUGH_WORDS
            return _VALUE.join((piece[begun:], *pieces[number + 1 :])) if clear else ""
        at = found + len(piece)
    return ""


@cache
def _templates() -> tuple[tuple[str, str, str], ...]:
    """Return of each long message: letters that its beginning has, all of it, and its entry."""
    texts = {text: name for name, one in messages().items() for text in one.messages}
    texts |= {name: name for name, one in errors().items() if one.said_by == "etcd"}
    return tuple(
        (text[:_ENOUGH].partition("%")[0] or pieces_of(text)[1][:_ENOUGH], text, name)
        for text, name in texts.items()
        if len(text) > _ENOUGH
    )
