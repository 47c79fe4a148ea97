"""Strips a per-line prefix, such as a timestamp, pod or host, from a command's output."""

from collections.abc import Callable, Iterator
from typing import Final

from etcdscope.clients.etcd.logs.wrappings import strip_prefixes
from etcdscope.model.text.regex import regex

_MAX_PREFIX_WORDS: Final = 8
_WORD: Final = regex(r"\s*+\S++\s?")
_DELETE_DIGITS: Final = str.maketrans("", "", "0123456789")


def without_prefixes(lines: list[str], is_output: Callable[[str], bool]) -> Iterator[list[str]]:
    """Yield the lines without known prefixes, then with one more leading word removed each time.

    A word counts as a prefix if several lines start with it, ignoring digits.
    """
    yield list(map(_strip_known_prefix, lines))
    sample = next(filter(is_output, lines), "")
    for _ in range(_MAX_PREFIX_WORDS):
        word, sample = _first_word(sample)
        split = [_first_word(line) for line in lines]
        if not sample or sum(first == word for first, _ in split) < 2:
            return
        lines = [
            rest if first == word else line
            for line, (first, rest) in zip(lines, split, strict=True)
        ]
        yield list(map(_strip_known_prefix, lines))


def _strip_known_prefix(line: str) -> str:
    # A table's first cell looks like a prefix.
    if line.rstrip().endswith(("|", "│")) or line.count("│") > 2:
        return line
    text = strip_prefixes(line).text
    return line if text == line.strip() else text  # indentation shows where JSON ends


def _first_word(line: str) -> tuple[str | None, str]:
    match = _WORD.match(line)
    return (
        (match[0].strip().translate(_DELETE_DIGITS), line[match.end() :]) if match else (None, "")
    )
