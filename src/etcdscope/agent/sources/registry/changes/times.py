"""When a cluster was at which revision. etcd itself stores no times."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from typing import Final

from etcdscope.model.signal import CURRENT_REVISION, REVISION
from etcdscope.model.timeseries.window import Window

_SAMPLE_SECONDS: Final = 2.0
_MAX_OBSERVED: Final = 3600  # two hours or more


class RevisionTimes:
    """Samples of a cluster's current revision, in the order of their times."""

    def __init__(self) -> None:
        self._times, self._revisions = array("d"), array("q")
        self._observed_at = 0.0

    def add(self, at: float, revision: int) -> None:
        if self._times and at <= self._times[-1]:
            return
        # A sample before a restore is about other changes with the same revisions.
        kept = bisect_right(self._revisions, revision)
        del self._times[kept:], self._revisions[kept:]
        self._times.append(at)
        self._revisions.append(revision)

    def add_earlier(self, samples: Iterable[tuple[float, int]]) -> None:
        """Add the samples of a previous run, oldest first."""
        own = [*zip(self._times, self._revisions, strict=True)]
        del self._times[:], self._revisions[:]
        for at, revision in (*(one for one in samples if not own or one[0] < own[0][0]), *own):
            self.add(at, revision)

    def observe(self, window: Window) -> None:
        """Add the new samples of the member that is furthest ahead."""
        if window.now - self._observed_at < _SAMPLE_SECONDS:
            return
        self._observed_at = window.now
        for signal in (CURRENT_REVISION, REVISION):
            if ahead := [(n, m.id) for m in window.members if (n := window.number(m.id, signal))]:
                for at, revision in window.samples(max(ahead)[1], signal, over=signal.keep):
                    if not self._times or at - self._times[-1] >= _SAMPLE_SECONDS:
                        self.add(at, int(revision))
                break
        del self._times[:-_MAX_OBSERVED], self._revisions[:-_MAX_OBSERVED]

    def revision_at(self, at: float) -> int:
        """Return the last revision that is known to have existed at a time, or 0."""
        index = bisect_right(self._times, at)
        return self._revisions[index - 1] if index else 0

    def not_before(self, revision: int) -> tuple[float, float]:
        """Return the last time at which a revision did not exist yet, or 0.

        The second number is the last revision for which the answer is the same.
        """
        index = bisect_left(self._revisions, revision)
        same_until = self._revisions[index] if index < len(self._revisions) else float("inf")
        return (self._times[index - 1] if index else 0.0), same_until
