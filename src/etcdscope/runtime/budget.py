"""Limits the CPU time that the data of one log or endpoint may take."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from msgspec import Struct


class CpuBudget(Struct):
    """A leaky bucket: ``burst`` CPU seconds at once, then ``share`` of a core."""

    share: float
    burst: float
    _paid_at: float = 0.0

    @contextmanager
    def spending(self, now: float) -> Iterator[None]:
        """Count the CPU time of a block that does not wait."""
        began = time.thread_time()
        try:
            yield
        finally:
            self._paid_at = max(self._paid_at, now) + (time.thread_time() - began) / self.share

    def rest(self, now: float) -> float:
        """Return for how many seconds nothing more may be spent."""
        return max(self._paid_at - now - self.burst / self.share, 0.0)
