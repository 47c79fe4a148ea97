"""Takes away what stands before each line of a command's output: a time, a pod, a host."""

from collections.abc import Callable, Iterator
from typing import Final

from etcdscope.etcd.logs.wrappings import peeled
from etcdscope.model.regex import regex

_MOST_WORDS: Final = 8
_WORD: Final = regex(r"\s*+\S++\s?")
_DIGITS: Final = str.maketrans("", "", "0123456789")


def without_margin(lines: list[str], is_output: Callable[[str], bool]) -> Iterator[list[str]]:
    """Yield the lines without the prefixes that are known, then without more and more words.

    Words are a margin if several lines begin with them, but for their digits.
    """
    yield list(map(_peeled, lines))
    sample = next(filter(is_output, lines), "")
    for _ in range(_MOST_WORDS):
        word, sample = _first_word(sample)
        split = [_first_word(line) for line in lines]
        if not sample or sum(first == word for first, _ in split) < 2:
            return
        lines = [
            rest if first == word else line
            for line, (first, rest) in zip(lines, split, strict=True)
        ]
        yield list(map(_peeled, lines))


def _peeled(line: str) -> str:
    # A table's first cell looks like a prefix.
    if line.rstrip().endswith(("|", "│")) or line.count("│") > 2:
        return line
    text = peeled(line).text
    return line if text == line.strip() else text  # indentation tells where JSON ends


def _first_word(line: str) -> tuple[str | None, str]:
    found = _WORD.match(line)
    return (found[0].strip().translate(_DIGITS), line[found.end() :]) if found else (None, "")
