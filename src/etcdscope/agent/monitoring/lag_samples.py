"""Divides the lag that one cluster has suffered into the samples that its window gets.

To a cluster, the wait for its turn is the same as a late event loop.
"""

from collections import deque
from typing import Final

from etcdscope.agent.monitoring.turns import Turn
from etcdscope.model.protocols import LoopClock

# A sample is taken about once a second, and at once for a lag of this length.
MIN_INTERVAL_SECONDS, NOTABLE_LAG_SECONDS = 0.8, 0.1
# Evaluations can be many seconds apart. The lag is sampled this often in between, because
# the sum of many short lags would otherwise look like one stall.
MAX_INTERVAL_SECONDS: Final = 1.5


class LagSamples:
    def __init__(self, clock: LoopClock, turn: Turn) -> None:
        self._clock, self._turn = clock, turn
        self._sampled_at = self._sampled_total = 0.0
        self._loop_totals = deque([0.0], maxlen=2)

    def begin(self) -> None:
        """Leave out the lag from before the cluster was monitored."""
        self._sampled_total = self._loop_totals[0] = self._clock.late()

    def is_overdue(self, now: float) -> bool:
        return now - self._sampled_at > MAX_INTERVAL_SECONDS

    def take(self) -> float | None:
        """Return the lag since the last sample, or None if it is too early for another."""
        now, of_loop = self._clock.now(), self._clock.late()
        total = of_loop + self._turn.waited()
        lag = max(total - self._sampled_total, 0.0)
        if now - self._sampled_at < MIN_INTERVAL_SECONDS and lag < NOTABLE_LAG_SECONDS:
            return None
        self._sampled_at, self._sampled_total = now, total
        self._loop_totals.append(of_loop)
        return lag

    def recent(self) -> float:
        """Return the event loop's lag since the sample before the last one."""
        return self._clock.late() - self._loop_totals[0]
