"""Parses unsigned integers from untrusted input."""

import re

# 2^64 has 20 digits. ``isdigit`` is not enough: it accepts "²" and numbers of more than 4,300
# digits, both of which ``int`` rejects.
_UINT = re.compile(r"[0-9]{1,20}")


def parse_uint(text: str) -> int | None:
    """Return the text as an unsigned integer, or None if it is not one."""
    return int(text) if _UINT.fullmatch(text) else None
