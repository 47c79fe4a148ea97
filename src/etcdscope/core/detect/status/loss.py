"""Finds the leader's lossy links from replication and TCP, seconds before ``delays.py`` can.

Measured on etcd 3.4 and 3.5 under load: over a lossy link, the follower's match index lags by
seconds, and advances in bursts. Over a slow link it advances steadily, and over a cut one it stops.
"""

from collections.abc import Iterator, Mapping
from itertools import pairwise
from math import inf
from typing import Final

from etcdscope.core.detect.facts.arrivals import Flow
from etcdscope.core.detect.facts.disk import has_slow_fsyncs
from etcdscope.core.detect.facts.leader import followed_for, leader
from etcdscope.core.detect.facts.links import (
    LINK_SILENCE_SECONDS,
    LOSSY_RETRANSMIT_RATIO,
    retransmit_share,
    tcp_is_clean,
)
from etcdscope.core.detect.facts.member_lists import recently_removed
from etcdscope.core.detect.facts.reachability import LINK_CUT_SECONDS, not_following
from etcdscope.core.detect.facts.replication import (
    BURST_LOOKBACK_SECONDS,
    MIN_LAG_SECONDS,
    THROUGHPUT_SETTLE_SECONDS,
    ReplicationLag,
    late_arrivals,
    longest_progress_gap,
    receives_in_time,
    replication_lag,
)
from etcdscope.core.detect.facts.round_trips import own_delay, process_delay
from etcdscope.core.detect.facts.shutdown import graceful_shutdown_age
from etcdscope.core.detect.facts.traffic import has_steady_low_throughput, receives_less
from etcdscope.core.detect.facts.waits import LARGE_SHARE
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.service import BAD_READS, latest_reads
from etcdscope.core.detect.status.transitions import MAX_STALL_SECONDS, RECONNECT_SECONDS
from etcdscope.model.knowledge.thresholds import SLOW_REQUEST_SECONDS
from etcdscope.model.links import Direction, Link, LinkLoss, LinkState, LossSign, both_ways, link_of
from etcdscope.model.signal import RAFT_LEAD, TCP_RETRANSMITTED
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# A repaired cut delivers late too, but only once or twice.
MIN_BURSTS, MIN_LEADER_LOSSES = 3, 2
# A sign counts for this long. Within the longer time, a single further one shows that loss goes on.
SIGN_SECONDS, QUIET_SECONDS = 3.0, 15.0
# A follower may fall behind once more after it was away. This was observed nine seconds later.
RECOVERY_SECONDS: Final = 12.0
# Over a cut link TCP backs off: it retransmits 10 to 20 times per peer in each of the first four
# six-second intervals, and 1 to 5 times after that. With 30 % packet loss the count stays at 10 to
# 17. The two faults can therefore be distinguished after half a minute.
MIN_RETRANSMITS_PER_PEER: Final = 8.0
RETRANSMIT_LOOKBACKS_SECONDS: Final = (0.0, 6.0, 12.0, 18.0, 24.0, 30.0)
# The fault is on one follower's link if its retransmit ratio is this multiple of the others'.
RETRANSMIT_OUTLIER_FACTOR: Final = 3.0
# The removal of an unreachable member can stop replication to the others for this long. Their hosts
# also retransmit to the removed one, so that the stall looks like packet loss.
REMOVAL_STALL_SECONDS: Final = 5.0


def replication_losses(
    window: Window, messages: Mapping[Direction, Flow]
) -> Iterator[tuple[Link, LinkLoss]]:
    """Yield the leader's links that lose packets, each with its clearest sign."""
    leader_id = leader(window)
    for member in (m.id for m in window.voters if leader_id and m.id != leader_id):
        if _can_be_judged(window, leader_id, member) and (
            loss := next(_signs(window, leader_id, member, messages), None)
        ):
            yield link_of(leader_id, member), loss


def _can_be_judged(window: Window, leader_id: str, member: str) -> bool:
    ends = (leader_id, member)
    before = window.network.direction(*ends)
    of_members = own_delay(window, member) + process_delay(window, leader_id)
    return (
        status(window, member).responds
        and not (before.awaits_retry or before.state is LinkState.CUT)
        and graceful_shutdown_age(window, member) is None
        and of_members < LARGE_SHARE * MIN_LAG_SECONDS
        and not has_slow_fsyncs(window, member, BURST_LOOKBACK_SECONDS)
        and not tcp_is_clean(window, ends)
        and not recently_removed(window, over=REMOVAL_STALL_SECONDS + BURST_LOOKBACK_SECONDS)
    )


def _signs(
    window: Window, leader_id: str, member: str, messages: Mapping[Direction, Flow]
) -> Iterator[LinkLoss]:
    """Retransmits make fewer bursts enough, and so does a loss that is known already."""
    ends, lag = (leader_id, member), replication_lag(window, leader_id, member)
    share = retransmit_share(window, ends)
    resends = share >= LOSSY_RETRANSMIT_RATIO
    resends_alone = _retransmits_alone(window, leader_id, member)
    goes_on = _goes_on(window, link_of(*ends))

    def loss(sign: LossSign, times: int = 0) -> LinkLoss:
        return LinkLoss(sign, member, times, share * resends, is_confirmed=resends or goes_on)

    back_at = _recovered_at(window, ends, RECOVERY_SECONDS * (not resends))
    bursts = [at for at in late_arrivals(window, leader_id, member) if at > back_at]
    is_recent = bool(bursts) and bursts[-1] > window.now - SIGN_SECONDS
    is_enough = goes_on or len(bursts) >= MIN_BURSTS - resends - resends_alone
    if not _may_be_saturated(window, leader_id, member):
        if is_recent and is_enough:
            yield loss(LossSign.FALLS_BEHIND, len(bursts))
        if lag and lag.since > back_at and _stalls_without_a_cut(window, ends, lag, messages):
            yield loss(LossSign.STAYS_BEHIND)
    if (losses := _leader_losses(window, leader_id, member)) >= MIN_LEADER_LOSSES:
        yield loss(LossSign.LOSES_LEADER, losses)
    # On a repaired link, the retransmits stop within two intervals after the member has a leader.
    lags = lag and followed_for(window, member, leader_id, RETRANSMIT_LOOKBACKS_SECONDS[2])
    is_stuck = lags or not_following(window, member, leader_id)
    # As TCP backs off, the bursts that first showed the loss turn into long stalls.
    stalls = lag and longest_progress_gap(window, lag) >= MIN_LAG_SECONDS
    if (stalls and goes_on) or (is_stuck and _retransmits_continuously(window, member)):
        yield loss(LossSign.STAYS_BEHIND)
    # In a cluster with few writes, replication hardly lags.
    reads = latest_reads(window, member)
    stalled = [read.at for read in reads if read.bad]
    excess = len(stalled) - sum(read.bad for read in latest_reads(window, leader_id))
    varies = any(read.seconds < SLOW_REQUEST_SECONDS for read in reads)
    is_recent = bool(stalled) and stalled[-1] > window.now - SIGN_SECONDS
    if is_recent and excess >= BAD_READS and (resends_alone or (goes_on and varies)):
        yield loss(LossSign.READS_WAIT, len(stalled))


def _recovered_at(window: Window, ends: Direction, seconds: float) -> float:
    """Return from when late entries are no backlog of a member that was away, or of a cut."""
    before = window.network.direction(*ends)
    away_until = max(status(window, end).away.until for end in ends)
    return max(away_until + seconds, min(before.since + RECONNECT_SECONDS, before.retry_by))


def _stalls_without_a_cut(
    window: Window, ends: Direction, lag: ReplicationLag, messages: Mapping[Direction, Flow]
) -> bool:
    """Return whether the follower gets its entries late, although both ends still hear each other.

    One that gets them in time only has its replies lost, which is a cut in one direction.
    """
    down, up = messages.get(ends), messages.get(ends[::-1])
    if not (down and up) or min(down.heard_after, up.heard_by) < window.now - LINK_CUT_SECONDS:
        return False
    return (
        lag.seconds >= LINK_SILENCE_SECONDS
        and down.heard_after > lag.since
        and not lag.catching_up
        and longest_progress_gap(window, lag) >= MIN_LAG_SECONDS
        and (
            up.heard_after > lag.since or not receives_in_time(window, *ends, LINK_SILENCE_SECONDS)
        )
    )


def _goes_on(window: Window, link: Link) -> bool:
    """Return whether the link was lossy, and has not been cut since."""
    directions = (window.network.direction(*direction) for direction in both_ways(link))
    is_cut = any(one.is_silent and window.now - one.since > MAX_STALL_SECONDS for one in directions)
    return window.now - window.network.lost_at.get(link, -inf) < QUIET_SECONDS and not is_cut


def _retransmits_alone(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the member's host retransmits much more than the other followers' hosts.

    A cut of a few seconds also causes retransmits and one burst, so a recent outage is excluded.
    """
    others = tuple(m.id for m in window.voters if m.id not in (leader_id, member))
    own = retransmit_share(window, (member,))
    return (
        own >= LOSSY_RETRANSMIT_RATIO
        and own > RETRANSMIT_OUTLIER_FACTOR * retransmit_share(window, others)
        and not status(window, member).was_leaderless(BURST_LOOKBACK_SECONDS)
    )


def _retransmits_continuously(window: Window, member: str) -> bool:
    """Two short cuts do not match, because the retransmits pause between them."""
    least = MIN_RETRANSMITS_PER_PEER * (len(window.voters) - 1)
    totals = (
        Measurements(window, member).increase(TCP_RETRANSMITTED, over=over) or 0.0
        for over in RETRANSMIT_LOOKBACKS_SECONDS
    )
    return retransmit_share(window, (member,)) >= LOSSY_RETRANSMIT_RATIO and all(
        longer - shorter >= least for shorter, longer in pairwise(totals)
    )


def _may_be_saturated(window: Window, leader_id: str, member: str) -> bool:
    """TCP may pause when a link's queue first overflows, but then only the leader retransmits."""
    lag = replication_lag(window, leader_id, member)
    if lag is None or window.now - lag.since >= THROUGHPUT_SETTLE_SECONDS:
        return False
    return has_steady_low_throughput(window, leader_id, member) or (
        receives_less(window, leader_id, member)
        and not _retransmits_alone(window, leader_id, member)
    )


def _leader_losses(window: Window, leader_id: str, member: str) -> int:
    """Count how often a member that kept running has lately lost and regained the same leader."""
    points = window.points(member, RAFT_LEAD, over=BURST_LOOKBACK_SECONDS)
    regained_at = [b.at for a, b in pairwise(points) if (a.value, b.value) == ("", leader_id)]
    if (
        not regained_at
        or regained_at[-1] < window.now - SIGN_SECONDS
        or {point.value for point in points} - {"", leader_id}
        or "" in window.values(leader_id, RAFT_LEAD, over=BURST_LOOKBACK_SECONDS)
        or status(window, member).was_away(BURST_LOOKBACK_SECONDS)
    ):
        return 0
    return len(regained_at)
