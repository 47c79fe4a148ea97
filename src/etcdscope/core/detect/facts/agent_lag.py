"""What the agent's own lag leaves of its timings. No other module reads the lag.

Lag is time in which the agent's event loop was delayed, so that it could not process responses. A
response time that was measured meanwhile is a range. The window has its lower end, which can prove
a fault. Only ``upper_ends`` can prove health, or serve as the baseline of a comparison.
"""

from collections.abc import Mapping
from math import inf
from typing import Final

from etcdscope.model.signal import LOOP_LAG, Signal
from etcdscope.model.timeseries.window import Window, cached_per_window

# An agent that lags for this share of the time lacks CPU. It then polls less often.
STARVED_SHARE: Final = 0.3
# The period over which that share is taken.
LAG_WINDOW_SECONDS: Final = 10.0
# A lag below this may go unnoticed, and so remain in the lower end of a response time.
UNNOTICED_LAG_SECONDS: Final = 0.1
# An agent that has lagged this much within the lookback may still poll less often.
SLOWED_LAG_SECONDS, SLOWED_LOOKBACK_SECONDS = 1.0, 30.0
# Every member gets a linearizable read once a second, and every 6 s from an agent that lacks CPU.
READ_MAX_AGE_SECONDS, SLOWED_READ_MAX_AGE_SECONDS = 3.0, 8.0
# It polls up to six times less often, so its values are evidence for this long.
OVERLOADED_MAX_AGE_SECONDS: Final = 40.0


def lags(window: Window, over: float) -> tuple[float, ...]:
    """Return the lag of about each second in that time."""
    return window.numbers("", LOOP_LAG, over=over)


@cached_per_window
def longest_lag(window: Window, over: float = 5.0) -> float:
    """Return by how much a single recent response can have been delayed."""
    return max(lags(window, over), default=0.0)


@cached_per_window
def recent_lags(window: Window) -> tuple[float, ...]:
    """Return the lags of the period, which reaches back further by the longest of them.

    A long delay would otherwise fill the period alone, and look like the only one.
    """
    return lags(window, LAG_WINDOW_SECONDS + longest_lag(window, LAG_WINDOW_SECONDS))


def late_share(window: Window) -> float:
    """Return the share of the period in which the agent was late, without its longest delay."""
    recent = recent_lags(window)
    return min((sum(recent) - max(recent, default=0.0)) / LAG_WINDOW_SECONDS, 1.0)


def total_lag(window: Window, since: float, until: float = inf) -> float:
    samples = window.samples("", LOOP_LAG, over=window.now - since)
    return sum(lag.value for lag in samples if lag.at <= until)


def last_pause(window: Window, since: float, at_least: float) -> tuple[float, float] | None:
    """Return the start and end of the agent's last long stall that ended after ``since``."""
    samples = reversed(window.samples("", LOOP_LAG, over=window.now - since))
    return next(((at - lag, at) for at, lag in samples if lag >= at_least and at > since), None)


def punctual_seconds(window: Window, since: float) -> float:
    """Return for how many seconds after ``since`` the agent could have received a response."""
    return window.now - since - total_lag(window, since)


def timing_error(window: Window, member: str, over: float = 5.0) -> float:
    """Return by how much the member's recent response times may still be too long.

    Recordings of earlier releases have no ranges, so any of the lag may be in theirs.
    """
    lag = longest_lag(window, over)
    return min(lag, UNNOTICED_LAG_SECONDS) if window.keys(member, LOOP_LAG) else lag


def range_widths(window: Window, member: str, signal: Signal) -> Mapping[float, float]:
    """Return the seconds between both ends of the response times that are ranges, by time."""
    return dict(window.samples(member, LOOP_LAG, signal.name))


def upper_ends(window: Window, member: str, signal: Signal, over: float) -> tuple[float, ...]:
    """Return the most that the responses of the last seconds can have taken."""
    if not (widths := dict(window.samples(member, LOOP_LAG, signal.name, over=over))):
        return window.numbers(member, signal, over=over)
    lower_ends = window.samples(member, signal, over=over)
    return tuple(least + widths.get(at, 0.0) for at, least in lower_ends)


@cached_per_window
def may_poll_less(window: Window) -> bool:
    return total_lag(window, window.now - SLOWED_LOOKBACK_SECONDS) > SLOWED_LAG_SECONDS


def lacks_cpu(window: Window) -> bool:
    """Return whether the agent is starved for this cluster. One cluster of a fleet reports that."""
    return (
        total_lag(window, window.now - LAG_WINDOW_SECONDS) > STARVED_SHARE * LAG_WINDOW_SECONDS
        or total_lag(window, window.now - SLOWED_LOOKBACK_SECONDS)
        > STARVED_SHARE / 2 * SLOWED_LOOKBACK_SECONDS
    )


def max_read_age(window: Window) -> float:
    """Return for how long a linearizable read is the latest at the agent's present pace."""
    if may_poll_less(window):
        return SLOWED_READ_MAX_AGE_SECONDS
    return READ_MAX_AGE_SECONDS + window.read_delay
