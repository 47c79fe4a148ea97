"""Keeps each answer within a budget of tokens, and says how to get the rest."""

import re
from collections.abc import Iterable
from typing import Final

MAX_TOKENS: Final = 3500  # by the estimate below, which leaves a margin to the promised 4,000
_MAX_LINE_TOKENS: Final = 1500
# An overestimate for prose: three letters, or one digit, symbol or byte of UTF-8.
_TOKEN: Final = re.compile(rb" ?[A-Za-z][a-z]{0,2}|.", re.DOTALL)
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029]")


def paged(heading: str, lines: Iterable[str], offset: int = 0) -> str:
    """Return the heading and as many lines from ``offset`` on as the budget allows."""
    rest = list(lines)[offset:]
    first, used = bounded(heading)
    shown = [first]
    for done, (line, tokens) in enumerate(map(bounded, rest)):
        used += tokens + 1
        if used > MAX_TOKENS:
            shown.append(f"{len(rest) - done} more lines: call again with offset={offset + done}.")
            break
        shown.append(line)
    return "\n".join(shown)


def bounded(text: str) -> tuple[str, int]:
    """Return the text as one line of limited length, and its estimated number of tokens."""
    tokens = _TOKEN.findall(_CONTROL.sub(" ", text).encode(errors="replace"))
    kept = tokens[:_MAX_LINE_TOKENS]
    return b"".join(kept).decode(errors="ignore") + " [truncated]" * (kept != tokens), len(kept)
