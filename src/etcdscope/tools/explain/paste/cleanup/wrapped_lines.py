"""Joins lines that a terminal, an email client or Terraform has wrapped.

A terminal wraps inside a word. The others wrap at a space and drop it. A short text does not show
how it was wrapped, if at all, so several candidates are returned.
"""

from collections.abc import Callable
from itertools import pairwise
from typing import Final

from etcdscope.clients.etcd.logs.messages import recognise
from etcdscope.clients.etcd.logs.wrappings import has_unclosed_json, parse, strip_prefixes
from etcdscope.model.values.logs import UNKNOWN
from etcdscope.tools.explain.paste.cleanup.prompts import PROMPT

_MAX_LINE_CHARS: Final = 16 * 1024
_TERMINAL_WIDTHS_CHARS: Final = range(60, 280)
_RAGGED_CHARS, _MAX_RAGGED_LINES = range(50, 130), 12


def unwrap_candidates(text: str) -> list[str]:
    """Return the possible original texts, starting with those that only rejoin JSON records."""
    lines = text.replace("\r\n", "\n").split("\n")
    width = max((len(line) for line in lines if " " in line.strip()), default=0)
    candidates = [
        _join_lines(lines, separator, lambda _line, _word: False) for separator in ("", " ")
    ]
    if width in _TERMINAL_WIDTHS_CHARS:
        candidates += [
            _join_lines(lines, "", lambda line, _: len(line) == width),
            _join_lines(lines, " ", lambda line, word: len(line) + len(word) >= width),
        ]
    # A person or an editor wraps at no fixed width.
    if len(lines) <= _MAX_RAGGED_LINES:
        candidates.append(_join_ragged(lines))
    return list(dict.fromkeys(candidates))


def _join_lines(lines: list[str], separator: str, is_full: Callable[[str, str], bool]) -> str:
    """Join continuation lines. ``is_full`` tests whether a line had no room for the next word."""
    joined = lines[:1]
    for previous, line in pairwise(lines):
        wrapped = is_full(previous, line.partition(" ")[0]) and not previous.endswith((">", "…"))
        if (
            line
            and len(joined[-1]) < _MAX_LINE_CHARS
            and (wrapped or has_unclosed_json(joined[-1]))
            and not _starts_record(line)
        ):
            joined[-1] += separator + line
        else:
            joined.append(line)
    return "\n".join(joined)


def _join_ragged(lines: list[str]) -> str:
    """Join each long line of a log record with the next, unless that has a log format itself."""
    joined = lines[:1]
    for previous, line in pairwise(lines):
        is_full = len(previous) in _RAGGED_CHARS and not previous.endswith((">", "…"))
        if line and is_full and _continues(joined[-1], line):
            joined[-1] += f" {line.lstrip()}"
        else:
            joined.append(line)
    return "\n".join(joined)


def _continues(record: str, line: str) -> bool:
    """In a log without prefixes, what looks like one, such as an address, is part of a message."""
    both_prefixed = _has_prefix(record) and _has_prefix(line)
    is_record = bool(parse(record).level) or "rpc error: " in record
    return is_record and not (both_prefixed or _has_own_format(line))


def _starts_record(line: str) -> bool:
    is_message = '":' not in line and '"}' not in line and recognise(line)[0] != UNKNOWN
    return _has_own_format(line) or _has_prefix(line) or is_message


def _has_own_format(line: str) -> bool:
    return (
        line.startswith(('{"', "panic:", "goroutine ", 'time="'))
        or PROMPT.match(line) is not None
        or ('"' not in line[:24] and bool(parse(line).level))
    )


def _has_prefix(line: str) -> bool:
    return strip_prefixes(line).text != line.strip()
