"""Distinguishes a line that reports a failure from one that only reports progress."""

import re
from typing import Final

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.reading.evidence import SeenLine

_FAILS: Final = regex(
    r"(?<!\bno )\b(?:fail\w*|errors?|cannot|can't|unable|unhealthy|\w*exception|lost"
    r"|refused|time[d-]? ?out|not|invalid|missing|mismatch|different|killed|denied)\b",
    re.IGNORECASE,
)
_WAITS: Final = regex(r"(?i)\bwait(?:ing)? (?:for|on|to)\b")


def mentions_failure(text: str) -> bool:
    return bool(_FAILS.search(text))


def only_waits(line: SeenLine) -> bool:
    """Return whether a line announces a wait, as it does in every successful run too."""
    is_routine = line.parsed.level in ("", "info", "debug") and not mentions_failure(line.full_text)
    return is_routine and bool(_WAITS.search(line.full_text))
