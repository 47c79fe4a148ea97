"""Finds the longest duration in the log lines that are counted but not parsed."""

import re
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Final

from etcdscope.clients.etcd.logs.quantities import parse_go_duration

# The text that precedes each duration of interest. A pattern with a literal prefix is fast.
_DURATION_PREFIXES: Final = (
    b"slow fdatasync",
    b"sync duration of",
    b"took too long",
    b"clock-drift",
    b"is too high",
    b"exceeded-duration",
)
_DURATION: Final = rb"\W{1,8}+(?:took\W{1,5}+)?(\d[\d.hm]{0,24}+s)"


class DurationPeaks:
    """Tracks the longest duration of each message that has appeared in a log."""

    def __init__(self) -> None:
        self._longest: dict[bytes, float] = {}

    def track(self, line: bytes) -> None:
        """Track the message of this line from now on, if it has a duration."""
        for prefix in _DURATION_PREFIXES:
            if prefix in line:
                self._longest.setdefault(prefix, 0.0)

    def find_new_peaks(self, lines: Sequence[bytes]) -> Iterator[tuple[bytes, int]]:
        """Yield each message that has a new peak in these lines, and the index of that line."""
        text = b"".join(lines) if self._longest else b""
        for prefix, longest in self._longest.items():
            pattern = re.compile(prefix + _DURATION)
            worst = _longest_of(pattern.findall(text))
            if _seconds(worst) > longest:
                self._longest[prefix] = _seconds(worst)
                offset = next(
                    match.start() for match in pattern.finditer(text) if match[1] == worst
                )
                yield prefix, bisect_right(list(accumulate(map(len, lines))), offset)


def _longest_of(durations: list[bytes]) -> bytes:
    """Return the longest duration, skipping smaller units first because parsing is slow."""
    whole_seconds = [text for text in durations if not text.endswith(b"ms")]
    if whole_seconds:
        return max(set(whole_seconds), key=_seconds)
    # Go writes milliseconds with at most three digits before the point.
    return max(durations, key=lambda text: (len(text[:-2].partition(b".")[0]), text), default=b"")


def _seconds(text: bytes) -> float:
    return parse_go_duration(text.decode()) or 0.0
