"""The cut links between followers that a window shows. They do no harm until the leader fails."""

from collections.abc import Collection

from etcdscope.detect.facts.leader import followed_for, leader
from etcdscope.detect.facts.links import LINK_RECONNECT_SECONDS, in_tcp_backoff
from etcdscope.detect.facts.recovery import was_unresponsive
from etcdscope.detect.facts.replication import was_behind
from etcdscope.detect.facts.streams import (
    KEEPALIVE_SENDER_ID,
    MIN_SILENCE_SECONDS,
    SCRAPE_TOLERANCE_SECONDS,
    StreamCounters,
    follower_links,
    rate_span,
)
from etcdscope.model.margin import Link, links_among
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    RAFT_LEAD,
    Signal,
)
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# etcdscope has polled every member within this time after it starts.
INITIAL_POLL_SECONDS = 2.0
# If it lacks CPU, that can take this long.
SLOW_START_SECONDS = 8.0
# A follower must not have lagged at any of these times in the past, because TCP backs off for that
# long after heavy packet loss.
LAG_CHECK_OFFSETS_SECONDS = range(0, 31, 5)


@cached_per_window
def cut_follower_links(window: Window) -> frozenset[Link]:
    """Return the links on which both followers miss the other's heartbeats.

    A member that was down causes missing heartbeats on every peer. So a follower counts only if it
    has followed the leader for as long as heartbeats are counted, plus the time that streams need
    to reconnect, or since etcdscope's start.
    """
    leader_id, span = leader(window), rate_span(window)
    others = [m.id for m in window.members if m.id != leader_id]
    if not leader_id or sum(_may_miss_a_peer(window, m, others, span) for m in others) < 2:
        return frozenset()
    known_since = _all_polled_at(window)
    stable = min(span + LINK_RECONNECT_SECONDS, window.now - known_since - INITIAL_POLL_SECONDS)
    following = {m.id for m in window.members if _follows(window, m.id, leader_id, stable)}
    if leader_id not in following:
        return frozenset()
    scrapes = {
        member: [one for one in _scrapes(window, member, leader_id, span) if one.at >= known_since]
        for member in following - {leader_id}
    }
    recovering = {
        member
        for member in scrapes
        if in_tcp_backoff(window, member, window.now - stable)
        or any(
            was_behind(window, leader_id, member, window.now - s) for s in LAG_CHECK_OFFSETS_SECONDS
        )
    }
    # Count only these members' heartbeats as due: another one may have failed within the span.
    cut = follower_links(scrapes, len(following)).cut
    cut |= {link for link in links_among(scrapes) if _both_gave_up(window, link)}
    return frozenset(link for link in cut if recovering.isdisjoint(link))


def _both_gave_up(window: Window, link: Link) -> bool:
    """Return whether each end counts the other as inactive. No third member can blur that."""
    reports = (
        window.samples(member, ACTIVE_PEERS, peer, over=rate_span(window))
        for member, peer in (link, link[::-1])
    )
    return all(
        points
        and points[-1].at - points[0].at >= MIN_SILENCE_SECONDS
        and not any(point.value for point in points)
        for points in reports
    )


def _all_polled_at(window: Window) -> float:
    """Return etcdscope's start, or a later time if it was slow to find the members."""
    first_polls = (t for m in window.members for t in window.columns(m.id, RAFT_LEAD).times[:1])
    last = max((t for t in first_polls if t < window.began + SLOW_START_SECONDS), default=0.0)
    return last if last > window.began + INITIAL_POLL_SECONDS else window.began


def link_in_doubt(window: Window) -> bool:
    """Return whether two followers seem to miss a peer, but too few scrapes show it so far."""
    leader_id, span = leader(window), rate_span(window)
    others = [m.id for m in window.members if m.id != leader_id]
    scrapes = {m: _scrapes(window, m, leader_id, span) for m in others}
    short = [
        member
        for member in others
        if len(scrapes[member]) > 1
        and (heard := _roughly_heard(window, member, others, span)) is not None
        and heard < len(others) - 0.5
    ]
    unseen = follower_links(scrapes, len(window.members)).unseen
    return not unseen.isdisjoint(links_among(short))


def _may_miss_a_peer(window: Window, member: str, followers: Collection[str], span: float) -> bool:
    """A cheap test, which spares a healthy cluster the exact count."""
    return (_roughly_heard(window, member, followers, span) or 0.0) < len(followers) - 0.1


def _roughly_heard(
    window: Window, member: str, followers: Collection[str], span: float
) -> float | None:
    counters = Measurements(window, member)
    received = counters.increase(PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID, over=span) or 0.0
    sent = (counters.increase(PEER_SENT_BYTES, m, over=span) for m in followers if m != member)
    share = min((octets or 0.0 for octets in sent), default=0.0)
    return received / share if share else None


def _follows(window: Window, member: str, leader_id: str, seconds: float) -> bool:
    """A member that was just cut off or frozen still names its leader, but does not reply to it."""
    return (
        window.string(member, RAFT_LEAD) == leader_id
        and followed_for(window, member, leader_id, seconds)
        and Measurements(window, leader_id).latest_rate(PEER_RECEIVED_BYTES, member) != 0
        and not was_unresponsive(window, member, over=max(seconds, 0.0))
    )


def _scrapes(window: Window, member: str, leader_id: str, span: float) -> list[StreamCounters]:
    """Return the scrapes that cover the span. A counter without a series is still 0."""
    # A follower always receives from its leader, so a Prometheus has dropped this metric.
    if not window.keys(member, PEER_RECEIVED_BYTES):
        return []
    over = span + STEADY_SCRAPE_SECONDS + 1.0

    def values(signal: Signal, key: str) -> dict[float, float]:
        return {one.at: one.value for one in window.samples(member, signal, key, over=over)}

    sent = {peer: values(PEER_SENT_BYTES, peer) for peer in window.keys(member, PEER_SENT_BYTES)}
    received = values(PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID)
    times = sorted(sent.get(leader_id, ()))  # a follower always sends to its leader
    start = max(
        (at for at in times if at <= times[-1] - span + SCRAPE_TOLERANCE_SECONDS), default=0.0
    )
    return [
        StreamCounters(at, received.get(at, 0.0), {m: one.get(at, 0.0) for m, one in sent.items()})
        for at in times
        if at >= start
    ]
