"""Finds the exported series that have ended, for the stale markers of remote write."""

from collections.abc import Hashable, Iterable
from typing import Final

from msgspec import Struct

# A series has ended when it is missing for this many of its longest intervals.
MISSED_INTERVALS: Final = 3
# Prometheus itself stops returning a series after five minutes, which are 60 sample steps.
LOOKBACK_STEPS: Final = 60


class _Series(Struct, gc=False):
    """``labels``: empty once it has ended. ``interval``: in steps, 0 until the second sample."""

    labels: bytes
    step: int
    interval: int = 0


class StalenessTracker:
    """The series of one cluster. Signals are polled at different intervals, which it learns."""

    def __init__(self) -> None:
        self._series: dict[Hashable, _Series] = {}

    def advance(self, step: int, present: Iterable[tuple[Hashable, bytes]]) -> list[bytes]:
        """Take the (key, labels) of one step, and return the labels of the series that ended.

        New labels under a known key, as when the leader becomes a follower, end the old series.
        """
        ended = []
        for key, labels in present:
            series = self._series.setdefault(key, _Series(labels, step))
            if series.labels and series.labels != labels:
                ended.append(series.labels)
            series.interval = max(series.interval, step - series.step)
            series.labels, series.step = labels, step
        for key, series in [item for item in self._series.items() if item[1].step != step]:
            missed = step - series.step
            if missed > LOOKBACK_STEPS:
                del self._series[key]
            elif series.labels and 0 < MISSED_INTERVALS * series.interval <= missed:
                ended.append(series.labels)
                series.labels = b""
        return ended

    def active(self) -> list[bytes]:
        return [series.labels for series in self._series.values() if series.labels]
