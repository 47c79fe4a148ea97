"""How late a member responds to requests that need neither its disk nor a peer.

That shows how long its process waits, but not what it waits for.
"""

from collections.abc import Sequence
from math import inf
from operator import countOf
from statistics import fmean, median_high, median_low
from typing import Final, NamedTuple

from etcdscope.core.detect.facts.agent_lag import (
    OVERLOADED_MAX_AGE_SECONDS,
    range_widths,
    timing_error,
    upper_ends,
)
from etcdscope.core.detect.facts.distance import latency
from etcdscope.core.detect.facts.liveness import silence_duration
from etcdscope.model.knowledge.thresholds import SLOW_STEP_SECONDS
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    CONNECT_SECONDS,
    METRICS_SECONDS,
    RAFT_STATUS_SECONDS,
    RESOURCE_USE,
    STATUS_SECONDS,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Sample, Window, cached_per_window
from etcdscope.model.usage import CPU

# etcd responds from memory in 1 to 3 ms. A slow disk, or a storm of lists, adds up to 34 ms.
LATE_RESPONSE_SECONDS, VERY_LATE_RESPONSE_SECONDS = 0.015, 0.04
LOOKBACK_SECONDS: Final = 5.0
# Over a long distance, a lost packet can explain one slow response, and jitter a second one.
MIN_RESPONSES: Final = 3
# If so many in a row are quick, the earlier ones are no longer a burst of the present.
_LATEST_RESPONSES: Final = 4
# Most polls of a very slow member time out, so its few responses count for longer.
SPARSE_LOOKBACK_SECONDS: Final = 15.0
# A slow member that is silent for longer than clients wait is as good as frozen.
LONGEST_PAUSE_SECONDS: Final = 5.0
# The agent's lag seldom adds more than so many times as much for one member as for another.
_LAG_FACTOR: Final = 3.0
# A scrape is about so many times the work of a small request.
_STEPS_PER_SCRAPE: Final = 3.0


class ResponseDelay(NamedTuple):
    """Seconds beyond the way to the member. The agent's own lag lies between the two.

    ``least``: what many responses took, which can prove that the member is slow. ``most``: the
    mean, which can prove that it is not. ``by_lag``: the part of that which may be the agent's lag.
    """

    least: float
    most: float
    by_lag: float = 0.0


@cached_per_window
def response_delay(window: Window, member: str) -> ResponseDelay | None:
    """Time /debug/vars, or else /metrics. Maintenance.Status can wait for the database."""
    if window.through_pod(member):
        return None
    poll = window.targets_of(member).get(SourceName.RAFTVARS)
    is_gone = poll is not None and poll.failure is Failure.UNSUPPORTED
    has_few = is_gone or len(_ranges(window, member, RAFT_STATUS_SECONDS)) < MIN_RESPONSES
    has_scrapes = len(_ranges(window, member, METRICS_SECONDS)) >= MIN_RESPONSES
    # Scrapes have a longer timeout, so a very slow member may complete only those.
    if not (has_few and has_scrapes) and (delay := _delay(window, member, RAFT_STATUS_SECONDS)):
        return delay
    delay = _delay(window, member, METRICS_SECONDS)
    return delay and ResponseDelay(*(seconds / _STEPS_PER_SCRAPE for seconds in delay))


@cached_per_window
def delay_beyond_others(window: Window, member: str) -> float:
    """Return how much later than the quickest member it seems to respond, without a proof."""
    timed = [m.id for m in window.members if len(_ranges(window, m.id, RAFT_STATUS_SECONDS)) > 1]
    delays = {one: _mean_at_most(window, one, RAFT_STATUS_SECONDS) for one in timed}
    return max(delays.get(member, 0.0) - _LAG_FACTOR * min(delays.values(), default=0.0), 0.0)


def earlier_delay(window: Window, member: str, over: float) -> float:
    """Return what several responses in this time took at least, if that is slow, and else 0.

    Unnoticed lag of the agent excuses none of it if the member's host was last seen short of CPU.
    """
    slowest = sorted(window.numbers(member, RAFT_STATUS_SECONDS, over=over))[-MIN_RESPONSES:]
    was_short = bool(
        window.points(member, RESOURCE_USE, CPU, over=over + OVERLOADED_MAX_AGE_SECONDS)
    )
    excused = _way_of_a_page(window, member) + (0.0 if was_short else timing_error(window, member))
    seconds = slowest[0] - excused if len(slowest) == MIN_RESPONSES else 0.0
    return seconds if seconds >= SLOW_STEP_SECONDS else 0.0


def responds_slowly(window: Window, member: str) -> bool:
    delay = response_delay(window, member)
    return delay is not None and delay.least >= SLOW_STEP_SECONDS


def seems_slow(window: Window, member: str) -> bool:
    """Return whether its last responses were slow, unless the agent had lag that it missed."""
    times = window.numbers(member, RAFT_STATUS_SECONDS, over=inf)[-MIN_RESPONSES:]
    slow = SLOW_STEP_SECONDS + _way_of_a_page(window, member)
    return len(times) == MIN_RESPONSES and median_low(times) >= slow


def may_answer_late(window: Window, member: str) -> bool:
    """Return whether a silent member was so slow that its silence does not show a freeze yet."""
    is_brief = silence_duration(window, member) < LONGEST_PAUSE_SECONDS
    return is_brief and responds_slowly(window, member)


def _delay(window: Window, member: str, signal: Signal) -> ResponseDelay | None:
    if not (ranges := _ranges(window, member, signal)):
        return None
    most, by_lag = _mean_at_most(window, member, signal), fmean(b - a for a, b in ranges)
    if window.through_prometheus:  # the earlier scrapes may be from before the slow fsyncs
        most = max(most, ranges[-1][1])
    elif len(ranges) < MIN_RESPONSES:
        return ResponseDelay(0.0, most, by_lag)
    excused = _way_of_a_page(window, member) + timing_error(window, member)
    times = [max(seconds - excused, 0.0) for seconds, _ in ranges]
    # A throttled process answers most requests at once, and the others very late.
    slow = [seconds >= SLOW_STEP_SECONDS for seconds in times]
    recurs = sum(slow) >= MIN_RESPONSES and any(slow[-_LATEST_RESPONSES:])
    least = max(median_low(times), fmean(times) * recurs)
    return ResponseDelay(least, max(most, least), by_lag)


def _way_of_a_page(window: Window, member: str) -> float:
    """A page spans several packets, and takes two or three round trips for long after a loss.

    The third could hide a slow process, so it counts only if Status, which is one packet, is quick.
    """
    way = latency(window, member)
    statuses = window.numbers(member, STATUS_SECONDS, over=SPARSE_LOOKBACK_SECONDS)
    typical = median_low(statuses[-MIN_RESPONSES:]) if statuses else inf
    is_quick = typical < way.upper_seconds + VERY_LATE_RESPONSE_SECONDS
    return way.upper_seconds * (1 + is_quick) + way.min_seconds


def _mean_at_most(window: Window, member: str, signal: Signal) -> float:
    nearest = min(window.numbers(member, CONNECT_SECONDS, over=inf), default=0.0)
    return max(fmean(most for _, most in _ranges(window, member, signal)) - nearest, 0.0)


@cached_per_window
def _ranges(window: Window, member: str, signal: Signal) -> list[tuple[float, float]]:
    """Return the latest response times, each without and with the agent's lag."""
    over = max(SPARSE_LOOKBACK_SECONDS, STALE_AFTER_SCRAPES * window.interval)
    polls = _one_at_a_time(window, member, window.samples(member, signal, over=over))
    recent = sum(poll.at > window.now - LOOKBACK_SECONDS for poll in polls)
    widths = range_widths(window, member, signal)
    return [(took, took + widths.get(at, 0.0)) for at, took in polls[-max(recent, MIN_RESPONSES) :]]


def _one_at_a_time(window: Window, member: str, polls: Sequence[Sample]) -> Sequence[Sample]:
    """Count simultaneous polls of a member's several URLs once, since one delay affects them all.

    The first poll goes to every URL, and is often slow because the agent is still starting.
    """
    if countOf(window.endpoints.values(), member) < 2:
        return polls
    counted, busy_until = [], -inf
    for poll in polls:
        if poll.at >= busy_until:
            counted.append(poll)
            busy_until = poll.at + poll.value
    return counted


def may_have_been_slow(window: Window, member: str) -> bool:
    """Return whether its last responses were slow, or the agent was too late to exclude that."""
    times = upper_ends(window, member, STATUS_SECONDS, 12.0)
    return bool(times) and median_high(times) > 0.15
