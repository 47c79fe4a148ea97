"""Measures the round trip of each of the leader's links, apart from the members' own delays.

Two things cross a link and can be timed: the agent's reads, and the leader's entries. A slow link
delays both alike, whereas a busy member delays some reads more, and a backlog delays only entries.
"""

from collections.abc import Collection, Iterator
from math import inf
from statistics import median
from typing import Final

from etcdscope.core.detect.facts.agent_lag import upper_ends
from etcdscope.core.detect.facts.distance import latency
from etcdscope.core.detect.facts.leader import leader, leader_changes
from etcdscope.core.detect.facts.links import LOSSY_RETRANSMIT_RATIO, retransmit_share
from etcdscope.core.detect.facts.replication import (
    MIN_LAG_SECONDS,
    apply_gaps,
    late_arrivals,
    longest_progress_gap,
    replication_delay,
    replication_lag,
)
from etcdscope.core.detect.facts.round_trips import (
    MIN_READ_SAMPLES,
    ROUND_TRIP_LOOKBACK_SECONDS,
    own_delay,
    round_trips,
    wakeup_delay,
)
from etcdscope.core.detect.facts.shutdown import graceful_shutdown_age
from etcdscope.core.detect.facts.traffic import receives_less
from etcdscope.core.detect.status.service import READ_LOOKBACK_SECONDS
from etcdscope.model.links import Link, LinkDelay, link_of
from etcdscope.model.signal import ACTIVE_PEERS, LINEARIZABLE_OK, LINEARIZABLE_SECONDS, RAFT_LEAD
from etcdscope.model.timeseries.window import Window

# A poll may find this many committed but unapplied entries on a healthy member.
MAX_UNAPPLIED_ENTRIES: Final = 3.0
# A slow link delivers late once, when its delay begins. Repeated bursts are packet loss.
MAX_BURSTS: Final = 1
# A log that has advanced so often without a pause lags by the round trip, if that is below this.
STEADY_ADVANCES, MAX_ROUND_TRIP_SECONDS = 5, 5.0
_SHUTDOWN_SECONDS: Final = 20.0


def link_delays(window: Window, lossy: Collection[Link]) -> Iterator[tuple[Link, LinkDelay]]:
    """Yield the leader's links whose round trip can be measured."""
    leader_id = leader(window)
    followers = [m.id for m in window.voters if leader_id and m.id != leader_id]
    lags = {
        m: lag for m in followers if (lag := replication_delay(window, leader_id, m)) is not None
    }
    for member in followers:
        link = link_of(leader_id, member)
        is_steady = link not in lossy and _is_steady(window, leader_id, member)
        if member in lags:
            # Whatever the leader adds, it adds to the lag of the nearest follower too.
            nearest = max(min(lags.values()), 0.0) + wakeup_delay(window, leader_id)
            of_members = own_delay(window, member) + min(own_delay(window, leader_id), nearest)
            is_proven = is_steady and _quickest_read(window, member) > lags[member] / 2
            yield link, LinkDelay(lags[member], of_members, is_proven)
        elif is_steady and (delay := _by_reads(window, leader_id, member)):
            yield link, delay


def _quickest_read(window: Window, member: str) -> float:
    """Return the most that the quickest of the latest reads can have taken; 0 after too few."""
    results = window.samples(member, LINEARIZABLE_OK, over=READ_LOOKBACK_SECONDS)
    if len(results) < MIN_READ_SAMPLES:
        return 0.0
    over = window.now - results[-MIN_READ_SAMPLES].at
    reads = upper_ends(window, member, LINEARIZABLE_SECONDS, over)
    return min(reads, default=inf) - latency(window, member).min_seconds


def _by_reads(window: Window, leader_id: str, member: str) -> LinkDelay | None:
    """A read through a follower crosses its link, and then the leader's links to a quorum."""
    if leader_changes(window, ROUND_TRIP_LOOKBACK_SECONDS):  # the reads took another way
        return None
    trips = round_trips(window, leader_id)
    if trips is None or not all(_applies_promptly(window, end) for end in (leader_id, member)):
        return None
    of_leader = own_delay(window, leader_id)
    of_followers = sorted(own_delay(window, m.id) for m in window.voters if m.id != leader_id)
    to_quorum = LinkDelay(trips.quorum, of_leader + of_followers[max(window.quorum - 2, 0)])
    direct = LinkDelay(trips.followers.get(member, 0.0), of_leader + own_delay(window, member))
    return max(to_quorum, direct, key=lambda one: one.of_network)


def _is_steady(window: Window, leader_id: str, member: str) -> bool:
    """Bursts, retransmits and missing bytes are signs of loss, and not of latency.

    Without its stream to a peer, a member sends each message as a POST request, which is slower.
    """
    ends, lag = (leader_id, member), replication_lag(window, leader_id, member)
    advances = lag is None or (
        not lag.catching_up
        and lag.seconds < MAX_ROUND_TRIP_SECONDS
        and len(lag.advanced_at) >= STEADY_ADVANCES
        and longest_progress_gap(window, lag) < MIN_LAG_SECONDS
    )
    return (
        advances
        and window.string(member, RAFT_LEAD) == leader_id
        and len(late_arrivals(window, *ends)) <= MAX_BURSTS
        and retransmit_share(window, ends) < LOSSY_RETRANSMIT_RATIO
        and all(window.number(end, ACTIVE_PEERS, peer) != 0 for end, peer in (ends, ends[::-1]))
        and not receives_less(window, *ends)
        and all(graceful_shutdown_age(window, m, within=_SHUTDOWN_SECONDS) is None for m in ends)
    )


def _applies_promptly(window: Window, member: str) -> bool:
    """Return whether the member applies committed entries without lag, or True if unknown."""
    gaps = apply_gaps(window, member, ROUND_TRIP_LOOKBACK_SECONDS)
    return not gaps or median(gaps) <= MAX_UNAPPLIED_ENTRIES
