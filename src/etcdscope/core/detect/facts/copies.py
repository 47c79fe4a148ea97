"""Several processes that answer with one member id, each at an endpoint of its own."""

from itertools import permutations
from typing import Final

from msgspec import Struct

from etcdscope.model.signal import LONE_MEMBER_AT, PROCESS_AT, Signal
from etcdscope.model.timeseries.series import Columns, Point
from etcdscope.model.timeseries.window import Window, cached_per_window

# The second endpoint of a member is polled once a minute.
COPY_MAX_AGE_SECONDS: Final = 150.0
# The clocks of two hosts may differ by this much. clock-skewed reports larger offsets.
CLOCK_TOLERANCE_SECONDS: Final = 2.0
# No etcd stops and serves again within this time.
_SIMULTANEOUS_SECONDS: Final = 0.5


class Copies(Struct, frozen=True):
    """``seen_at``: when two of the processes at these URLs were last seen to run together."""

    urls: tuple[str, ...]
    seen_at: float


@cached_per_window
def copies_of(window: Window, member: str) -> Copies | None:
    """Return the endpoints of a member's id that were seen to lead to different processes."""
    pairs = [
        (first, second, at)
        for signal in (PROCESS_AT, LONE_MEMBER_AT)
        for first, second in permutations(window.keys(member, signal), 2)
        if (at := _ran_together_at(window, member, signal, first, second))
    ]
    if not pairs:
        return None
    urls = sorted({url for first, second, _ in pairs for url in (first, second)})
    return Copies(tuple(urls), max(at for _, _, at in pairs))


def running_copies(window: Window) -> dict[str, Copies]:
    """Return the members that currently run more than once, by id."""
    return {
        member.id: copies
        for member in window.members
        if (copies := copies_of(window, member.id))
        and window.now - copies.seen_at <= COPY_MAX_AGE_SECONDS
        and sum(window.endpoints.get(url, member.id) == member.id for url in copies.urls) > 1
    }


def are_separate_clusters(window: Window) -> bool:
    """Return whether enough voters run twice for the copies to accept writes of their own."""
    copies = running_copies(window)
    return bool(copies) and sum(voter.id in copies for voter in window.voters) >= window.quorum


def had_copies_at(window: Window, at: float) -> bool:
    """Return whether answers of that time may have come from different processes with one id."""
    found = (copies_of(window, member.id) for member in window.members)
    return any(copies and at <= copies.seen_at + COPY_MAX_AGE_SECONDS for copies in found)


def _ran_together_at(window: Window, member: str, signal: Signal, first: str, second: str) -> float:
    """Return the time of the second URL's last answer if another process ran at the first, or 0."""
    series, other = window.columns(member, signal, first), window.columns(member, signal, second)
    if signal is PROCESS_AT and _started_before_its_last_answer(series.newest, other.newest):
        return min(series.newest.at, other.newest.at)
    value = _value_around(series, other.newest.at)
    if value is None or value == other.newest.value:
        return 0.0
    if isinstance(value, float) and isinstance(other.newest.value, float):
        # A start time is computed from the boot time, which moves by a second with the clock.
        is_clock_step = abs(abs(value - other.newest.value) - 1.0) < 0.001
        return 0.0 if is_clock_step else other.newest.at
    return other.newest.at


def _started_before_its_last_answer(first: Point, second: Point) -> bool:
    """Return whether the second process started later than the first, and while that still ran."""
    if not isinstance(first.value, float) or not isinstance(second.value, float):
        return False
    return first.value + CLOCK_TOLERANCE_SECONDS < second.value < first.at - CLOCK_TOLERANCE_SECONDS


def _value_around(series: Columns, at: float) -> object:
    """Return the value at that time, or the one that the series had before and after it."""
    index = series.first_from(at - _SIMULTANEOUS_SECONDS)
    if index == len(series):
        return None
    is_simultaneous = series.times[index] <= at + _SIMULTANEOUS_SECONDS
    has_lasted = index > 0 and series.values[index - 1] == series.values[index]
    return series.values[index] if is_simultaneous or has_lasted else None
