"""Judges the election timeout by the measured round trips and fsyncs."""

from collections.abc import Iterator
from math import ceil
from typing import Final

from etcdscope.core.detect.facts.flags import (
    DEFAULT_ELECTION_SECONDS,
    ROUND_TRIPS_PER_ELECTION,
    election_timeout,
)
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.round_trips import round_trips
from etcdscope.model.public.audit import AuditLine
from etcdscope.model.reading import Histogram, quantile
from etcdscope.model.signal import PEER_RTT, WAL_FSYNC, Signal
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.window import Window

# A leader sends no heartbeat while it waits for an fsync, and two may follow each other.
_FSYNCS_PER_ELECTION: Final = 2.0
# Below this, an ordinary pause of the process or its host starts an election.
_SHORTEST_SECONDS: Final = 0.5
_LONGEST_MS: Final = 50_000  # etcd refuses more
# A longer timeout slows down every failover, which a rare stall of a disk does not justify.
_USUAL_FSYNCS: Final = 0.99
_MIN_FSYNCS: Final = 100


def timeout_lines(window: Window, known: set[str]) -> Iterator[AuditLine]:
    """``known``: the members of which all settings were read."""
    timeouts = [
        seconds
        for voter in window.voters
        for seconds, is_set in [election_timeout(window, voter.id)]
        if is_set or voter.id in known
    ]
    timeout = min(timeouts, default=DEFAULT_ELECTION_SECONDS)
    value = f"The election timeout is {duration(timeout)}"
    value += "." if timeouts else ", unless a variable or a file sets another."
    if timeout < max(_SHORTEST_SECONDS, _needed_seconds(window, timeout)):
        basis = measurements(window, timeout)
        if timeout >= _needed_seconds(window, timeout):
            basis = f"Any pause of the leader that long starts an election. {basis}".strip()
        yield AuditLine("election-timeout", "advice", value, basis, timeout_change(window))
    elif timeouts:
        yield AuditLine("election-timeout", "fine", value, measurements(window, timeout))


def needs_its_timeout(window: Window) -> bool:
    """Return whether the measurements justify at least half of the shortest timeout."""
    shortest = min(election_timeout(window, voter.id)[0] for voter in window.voters)
    return 2 * _needed_seconds(window, shortest) >= shortest


def timeout_change(window: Window) -> str:
    seconds = max(DEFAULT_ELECTION_SECONDS, _needed_seconds(window, DEFAULT_ELECTION_SECONDS))
    milliseconds = min(500 * ceil(2 * seconds), _LONGEST_MS)
    return (
        f"Set --election-timeout={milliseconds} and --heartbeat-interval={milliseconds // 10} on"
        " all members."
    )


def measurements(window: Window, timeout: float) -> str:
    trip, fsync = _longest_round_trip(window), _fsync_seconds(window, timeout)
    which = "The slowest fsync" if timeout < DEFAULT_ELECTION_SECONDS else "One fsync in 100"
    sentences = (
        f"{which} took {duration(fsync)} or more." if fsync else "",
        f"The longest round trip takes {duration(trip)}." if trip else "",
    )
    return " ".join(filter(None, sentences))


def _needed_seconds(window: Window, timeout: float) -> float:
    return max(
        ROUND_TRIPS_PER_ELECTION * _longest_round_trip(window),
        _FSYNCS_PER_ELECTION * _fsync_seconds(window, timeout),
    )


def _longest_round_trip(window: Window) -> float:
    """etcd's own metric is slow to follow a change, so it counts only if no reads were timed."""
    if trips := round_trips(window, leader(window)):
        return max([trips.quorum, *trips.followers.values()])
    return max((quantile(one, 0.5) for one in _since_start(window, PEER_RTT)), default=0.0)


def _fsync_seconds(window: Window, timeout: float) -> float:
    """Return the lower bound of a bucket: of the slowest fsync if the timeout was shortened."""
    part, least = (1.0, 1) if timeout < DEFAULT_ELECTION_SECONDS else (_USUAL_FSYNCS, _MIN_FSYNCS)
    exceeded = (
        bound
        for one in _since_start(window, WAL_FSYNC)
        for bound, count in zip(one.bounds, one.counts, strict=True)
        if one.count >= least and count < part * one.count
    )
    return max(exceeded, default=0.0)


def _since_start(window: Window, signal: Signal) -> Iterator[Histogram]:
    for voter in window.voters:
        for key in window.keys(voter.id, signal):
            if (one := window.typed_value(voter.id, signal, Histogram, key)) and one.count:
                yield one
