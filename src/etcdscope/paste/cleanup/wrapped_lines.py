"""Joins lines that a terminal, a mail or Terraform has broken at its width.

A terminal breaks within a word, the others at a space, which they drop. A short text does not show
which happened, or whether anything did: so there are several readings.
"""

from collections.abc import Callable
from itertools import pairwise
from typing import Final

from etcdscope.etcd.logs.messages import recognise
from etcdscope.etcd.logs.wrappings import is_open, parse, peeled
from etcdscope.model.logs import UNKNOWN

_LONGEST: Final = 16 * 1024  # characters of a line that a terminal may have broken
_WIDTHS: Final = range(60, 280)  # of terminals


def readings(text: str) -> list[str]:
    """Return the text with its JSON lines whole, then what else it may have been."""
    lines = text.replace("\r\n", "\n").split("\n")
    width = max((len(line) for line in lines if " " in line.strip()), default=0)
    found = [_joined(lines, glue, lambda _line, _word: False) for glue in ("", " ")]
    if width in _WIDTHS:
        found += [
            _joined(lines, "", lambda line, _: len(line) == width),
            _joined(lines, " ", lambda line, word: len(line) + len(word) >= width),
        ]
    return list(dict.fromkeys(found))


def _joined(lines: list[str], glue: str, is_full: Callable[[str, str], bool]) -> str:
    """``is_full``: whether a line had no room for the next word."""
    done = lines[:1]
    for before, line in pairwise(lines):
        broken = is_full(before, line.partition(" ")[0]) and not before.endswith((">", "…"))
        if (
            line
            and len(done[-1]) < _LONGEST
            and (broken or is_open(done[-1]))
            and not _begins(line)
        ):
            done[-1] += glue + line
        else:
            done.append(line)
    return "\n".join(done)


def _begins(line: str) -> bool:
    return (
        line.startswith(('{"', "panic:", "goroutine ", 'time="'))
        or peeled(line).text != line.strip()
        or ('"' not in line[:24] and bool(parse(line).level))
        or ('":' not in line and '"}' not in line and recognise(line)[0] != UNKNOWN)
    )
