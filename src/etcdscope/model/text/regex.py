"""Regular expressions that are compiled on first use.

``explain`` imports 250 patterns, but one run uses far fewer. Compiling the unused ones would take
13 to 31 ms.
"""

import re
from typing import AnyStr, cast


class LazyPattern:
    """A proxy with the methods of ``re.Pattern``. The functions of ``re`` do not accept it."""

    def __init__(self, pattern: str | bytes, flags: int) -> None:
        self.pattern = pattern
        self.flags = flags

    def __getattr__(self, name: str) -> object:
        method = getattr(re.compile(self.pattern, self.flags), name)
        setattr(self, name, method)  # cached, so later lookups bypass __getattr__
        return method


def regex(pattern: AnyStr, flags: int = 0) -> re.Pattern[AnyStr]:
    """Return a lazily compiled pattern. An invalid pattern raises ``re.error`` on first use."""
    return cast("re.Pattern[AnyStr]", LazyPattern(pattern, flags))
