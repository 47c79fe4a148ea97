"""Detects from scrapes that the link between two followers is cut.

Followers exchange only keepalives, which etcd counts for all peers together, and it may call a
silent follower active for minutes. But both ends then hear one peer fewer than the leader does.
"""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.facts.arrivals import KEEPALIVE_SENDER_ID, SHORTEST_PERIOD_SECONDS
from etcdscope.core.detect.facts.keepalive_sizes import STREAMS_PER_PEER, KeepaliveSizes, Streams
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.peer_traffic import sizes_at
from etcdscope.core.detect.facts.shutdown import process_restarts
from etcdscope.model.finding import Finding, RuledOut, Severity, Subject
from etcdscope.model.signal import LEADER_CHANGES, PEER_RECEIVED_BYTES, RAFT_LEAD
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# In this time each peer sends so many keepalives that one more or less does not matter.
MIN_COUNTING_SECONDS: Final = 30.0
# The members are scraped at different moments, so the loss of a third member can make their counts
# differ by half a peer.
MIN_MISSING_PEERS: Final = 0.75


def cuts_between_followers(window: Window) -> Iterator[Finding]:
    leader_id = leader(window)
    if not responds(window, leader_id) or (of_leader := _peers_heard(window, leader_id)) is None:
        return
    followers = [m.id for m in window.members if m.id != leader_id and responds(window, m.id)]
    short = {
        member: heard
        for member in sorted(followers, key=window.label)
        if (heard := _peers_heard(window, member)) is not None
        and of_leader - heard >= MIN_MISSING_PEERS
        and _has_kept_following(window, member, leader_id)
    }
    if len(short) != 2:
        return
    name = window.label(leader_id)
    # Without a third follower, the keepalives that both miss may be the leader's.
    effect = (
        f"or neither reaches the peer port of leader {name}"
        if len(followers) == 2
        else f"with no effect while {name} leads"
    )
    says = f"peers whose keepalives arrive; {name} hears {of_leader:.0f}"
    yield Finding(
        Subject.link(*short),
        Severity.WARNING,
        f"Link between followers {window.labels(short)} is cut, or loses most packets, {effect}",
        tuple(
            window.evidence(
                member, PEER_RECEIVED_BYTES, round(heard, 1), name="keepalives", says=says
            )
            for member, heard in short.items()
        ),
        ruled_out=(RuledOut("member-isolated", f"both follow {name}"),),
        confidence=0.7,
        next_test="Run nc -vz -w 5 from both hosts to the peer ports of the other members.",
    )


def _counting_seconds(window: Window) -> float:
    return max(MIN_COUNTING_SECONDS, 2 * window.interval)


def _peers_heard(window: Window, member: str) -> float | None:
    """Return from how many peers keepalives have arrived, on average over the last scrapes."""
    over = _counting_seconds(window) + 2 * window.interval
    counts = window.samples(member, PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID, over=over)
    if not window.last(member, PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID) or not counts:
        return None
    last = counts[-1]
    start = last.at - _counting_seconds(window) + window.interval / 2
    first = next((one for one in reversed(counts) if one.at <= start), None)
    sizes = sizes_at(window, member)
    if first is None or last.value < first.value or sizes is None:
        return None
    periods = (last.at - first.at) / SHORTEST_PERIOD_SECONDS
    rate = (last.value - first.value) / periods
    peers = [m.id for m in window.members if m.id != member and responds(window, m.id)]
    streams = _likeliest(sizes, peers, rate, periods)
    return rate / sizes.bytes_per_period(streams) * streams.count / STREAMS_PER_PEER


def _likeliest(sizes: KeepaliveSizes, peers: list[str], rate: float, periods: float) -> Streams:
    """Return the most peers whose keepalives give this rate, or else those that come closest.

    That matters among mixed versions, whose keepalives differ in size. Each stream may have had
    one keepalive more or less.
    """

    def rank(streams: Streams) -> tuple[float, int]:
        octets = sizes.bytes_per_period(streams)
        return max(abs(rate - octets) - octets / periods, 0.0), -streams.count

    selections = (one for one in sizes.of_some(peers) if one.count)
    return min(selections, key=rank, default=Streams(STREAMS_PER_PEER))


def _has_kept_following(window: Window, member: str, leader_id: str) -> bool:
    """A member that was away or cut off for a part of that time has missed keepalives too."""
    over = _counting_seconds(window) + window.interval
    own, of_leader = (
        Measurements(window, one).increase(LEADER_CHANGES, over=over) or 0.0
        for one in (member, leader_id)
    )
    scrape = window.targets_of(member).get(SourceName.METRICS)
    return (
        window.string(member, RAFT_LEAD) == leader_id
        and own <= of_leader
        and not process_restarts(window, member, over)
        and scrape is not None
        and scrape.since <= window.now - _counting_seconds(window)
    )
