"""Measures by how much an agent that lacks CPU must slow down."""

from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.facts.agent_lag import STARVED_SHARE

# The lag must last this long, because every agent lags for a second or two when it starts.
OVERLOAD_AFTER_SECONDS: Final = 3.0
# The clock measures its lag ten times a second, so a shorter span would show none.
MIN_LAG_SPAN_SECONDS: Final = 0.2
MAX_SLOWDOWN_FACTOR: Final = 6.0


class Overload(Struct, frozen=True):
    """``slowdown``: the factor by which intervals are lengthened. ``seconds``: it has lasted."""

    slowdown: float = 1.0
    seconds: float = 0.0
    measured_at: float = -inf
    total_lag: float = 0.0

    def measured(self, total_lag: float, now: float) -> "Overload":
        """Return the overload after the lag that the event loop has had since the last call."""
        if (elapsed := now - self.measured_at) < MIN_LAG_SPAN_SECONDS:
            return self
        lag_ratio = (total_lag - self.total_lag) / elapsed
        seconds = self.seconds + elapsed if lag_ratio > STARVED_SHARE else 0.0
        slowdown = self.slowdown
        if seconds > OVERLOAD_AFTER_SECONDS:
            slowdown = min(2 * slowdown, MAX_SLOWDOWN_FACTOR)
        elif lag_ratio < STARVED_SHARE / 2:
            slowdown = max(0.8 * slowdown, 1.0)
        return Overload(slowdown, seconds, now, total_lag)
