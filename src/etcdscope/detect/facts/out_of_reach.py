"""Members that have no address to poll, and what their peers show of them.

In k0s, for example, every member advertises the same loopback URL. The silence of such a member is
no evidence, because nobody has asked it.
"""

from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.liveness import responds
from etcdscope.detect.facts.reachability import PeerReachability
from etcdscope.detect.facts.streams import KEEPALIVE_SENDER_ID, SCRAPE_TOLERANCE_SECONDS, rate_span
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    HAS_LEADER,
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROCESS_START,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import is_local
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import Window, cached_per_window

# A member that has just started connects to its peers within this time.
CONNECT_TO_PEERS_SECONDS = 5.0


@cached_per_window
def is_out_of_reach(window: Window, member: str) -> bool:
    """Return whether all its client URLs lead to another member, or to this host instead of it."""
    listed = window.member(member)
    if window.interval or listed is None or SourceName.STATUS in window.targets_of(member):
        return False
    polled = [url for source, url in window.targets if source is SourceName.STATUS]
    is_remote = bool(polled) and not any(map(is_local, polled))
    others = {url for other in window.members if other is not listed for url in other.client_urls}
    return bool(listed.client_urls) and all(
        url in others or (is_remote and is_local(url)) for url in listed.client_urls
    )


@cached_per_window
def peer_connections(window: Window, member: str) -> PeerReachability:
    """Return the responding members that are connected to this one, and those that are not."""
    peers = (m.id for m in window.members if m.id != member and responds(window, m.id))
    connected = {peer: _is_connected(window, peer, member) for peer in peers}
    return PeerReachability(
        tuple(peer for peer, state in connected.items() if state),
        tuple(peer for peer, state in connected.items() if state is False),
    )


def _is_connected(window: Window, peer: str, member: str) -> bool | None:
    scrape = window.last(peer, HAS_LEADER)
    if scrape and member not in _open_streams(window, peer):
        started_at = window.number(peer, PROCESS_START)
        return False if started_at and scrape.at - started_at > CONNECT_TO_PEERS_SECONDS else None
    if member == leader(window) and window.number(peer, LINEARIZABLE_OK) == 1:
        return True
    return _is_heard(window, peer, member) if scrape else None


def _open_streams(window: Window, peer: str) -> list[str]:
    """Return the members to which the last scrape shows a stream. Its series appears with it."""
    scraped_at = window.columns(peer, HAS_LEADER).newest.at
    points = {m.id: window.columns(peer, ACTIVE_PEERS, m.id).newest for m in window.members}
    return [m for m, active in points.items() if active.at >= scraped_at and active.value == 1]


def _is_heard(window: Window, peer: str, member: str) -> bool | None:
    """Return whether data arrives from the member. A stream to a frozen one stays open.

    Followers send each other only keepalives, which etcd sums over all senders. The peer sends them
    at the same rate, so what it sends to a silent member is the share of one sender.
    """
    counters, span = Measurements(window, peer), rate_span(window) - SCRAPE_TOLERANCE_SECONDS
    streams = _open_streams(window, peer)
    over = window.now - window.columns(peer, HAS_LEADER).newest.at + span
    senders = [m for m in streams if _has_sent(window, peer, m, over)]
    if member in senders:
        return True
    keepalives = counters.growth(PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID, over=over)
    share = counters.rate(PEER_SENT_BYTES, member, over=over)
    # If nobody is heard, it may be the peer that is cut off.
    if not senders or isinstance(keepalives, Unknown) or keepalives.seconds < span:
        return None
    if not share:  # with 0, the stream takes no more data
        return None if isinstance(share, Unknown) else False
    heard = round(keepalives.rate / share)
    return True if heard >= len(streams) else False if heard <= len(senders) else None


def _has_sent(window: Window, peer: str, member: str, over: float) -> bool:
    """Return whether a raft message has arrived. The series appears with the first one."""
    times = window.columns(peer, PEER_RECEIVED_BYTES, member).times
    scrapes = window.columns(peer, HAS_LEADER).times
    appeared = bool(times) and times[0] > scrapes[0] and times[0] >= window.now - over
    return appeared or bool(
        Measurements(window, peer).increase(PEER_RECEIVED_BYTES, member, over=over)
    )


def awaits_keepalives(window: Window) -> bool:
    """Return whether further scrapes can show the state of a member that is out of reach."""
    return any(
        is_out_of_reach(window, m.id) and peer_connections(window, m.id) == PeerReachability()
        for m in window.voters
    ) and any(window.fresh(m.id, HAS_LEADER) for m in window.members)


def is_seen_by_peers(window: Window, member: str) -> bool:
    """Return whether the member is out of reach, and a responding member is connected to it."""
    return is_out_of_reach(window, member) and bool(peer_connections(window, member).reached)
