"""Whether the agent's own timings can be trusted. No other module interprets its lag.

Lag is time in which the agent's event loop was delayed, so that it could not process responses. A
duration that was measured meanwhile is too long, and a response may only seem to be missing.
"""

from math import inf
from typing import Final

from etcdscope.model.signal import LOOP_LAG
from etcdscope.model.timeseries.window import Window, cached_per_window

# An agent that lags for this share of the time lacks CPU. It then polls less often, and does not
# trust a timeout.
STARVED_SHARE: Final = 0.3
# If it lags for less than this share of a poll, the durations that it measured are trusted.
NEGLIGIBLE_SHARE: Final = 0.1
# After a longer lag, the time without a response restarts at zero.
LONG_LAG_SECONDS: Final = 0.5
# An agent that has lagged this much within the lookback may still poll less often.
SLOWED_LAG_SECONDS, SLOWED_LOOKBACK_SECONDS = 1.0, 30.0
# Every member gets a linearizable read once a second, and every 6 s from an agent that lacks CPU.
READ_MAX_AGE_SECONDS, SLOWED_READ_MAX_AGE_SECONDS = 3.0, 8.0


def lags(window: Window, over: float) -> tuple[float, ...]:
    """Return the lag of about each second in that time."""
    return window.numbers("", LOOP_LAG, over=over)


@cached_per_window
def longest_lag(window: Window, over: float = 5.0) -> float:
    """Return by how much a single recent response can have been delayed."""
    return max(lags(window, over), default=0.0)


def total_lag(window: Window, since: float, until: float = inf) -> float:
    samples = window.samples("", LOOP_LAG, over=window.now - since)
    return sum(lag.value for lag in samples if lag.at <= until)


def untrusted_seconds(window: Window, since: float) -> float:
    """Return how many seconds after ``since`` are no evidence that a member was silent.

    Short lags add up. After a long lag, all the time before it is discounted.
    """
    samples = window.samples("", LOOP_LAG, over=window.now - since)
    start = max((lag.at for lag in samples if lag.value > LONG_LAG_SECONDS), default=since)
    return start - since + sum(lag.value for lag in samples if lag.at > start)


@cached_per_window
def may_poll_less(window: Window) -> bool:
    return total_lag(window, window.now - SLOWED_LOOKBACK_SECONDS) > SLOWED_LAG_SECONDS


def max_read_age(window: Window) -> float:
    """Return for how long a linearizable read is the latest at the agent's present pace."""
    return SLOWED_READ_MAX_AGE_SECONDS if may_poll_less(window) else READ_MAX_AGE_SECONDS
