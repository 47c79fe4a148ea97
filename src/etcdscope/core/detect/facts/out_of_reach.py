"""Members that have no address to poll, and what their peers show of them.

In k0s, for example, every member advertises the same loopback URL. The silence of such a member is
no evidence, because nobody has asked it.
"""

from etcdscope.core.detect.facts.arrivals import (
    JITTER_SECONDS,
    flow,
    keepalive_period,
    peers_heard,
)
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.peer_traffic import scrapes_of
from etcdscope.core.detect.facts.reachability import PeerReachability
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    HAS_LEADER,
    LINEARIZABLE_OK,
    PROCESS_START,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import is_local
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
def unasked_majority(window: Window) -> tuple[str, ...]:
    """Return the voters that are out of reach, if they may have a leader that nobody else knows.

    A member that is cut off sees the same as one whose peers have all failed.
    """
    unasked = tuple(m.id for m in window.voters if is_out_of_reach(window, m.id))
    if len(unasked) < window.quorum:
        return ()
    responding = (m.id for m in window.members if responds(window, m.id))
    lost = [m for m in unasked if (peers := peer_connections(window, m)).lost and not peers.reached]
    # A member names its leader for a second longer than it is connected to a majority.
    has_majority = len(window.voters) - len(lost) >= window.quorum
    has_leader = any(leader_reported_by(window, m) for m in responding)
    return () if has_majority and has_leader else unasked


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
    """Return whether data arrives from the member. A stream to a frozen one stays open."""
    streams, scrapes = _open_streams(window, peer), scrapes_of(window, peer)
    if not scrapes:
        return None
    all_scrapes = {peer: scrapes, **dict.fromkeys(streams, ())}
    heard = peers_heard(scrapes, streams, keepalive_period(all_scrapes), JITTER_SECONDS)
    senders = [m for m in streams if flow(all_scrapes, m, peer).heard_by == scrapes[-1].at]
    if member in senders or heard.at_least >= len(streams):
        return True
    # If nobody is heard, it may be the peer that is cut off.
    return False if 0 < heard.at_most <= len(senders) else None


def awaits_keepalives(window: Window) -> bool:
    """Return whether further scrapes can show the state of a member that is out of reach."""
    return any(
        is_out_of_reach(window, m.id) and peer_connections(window, m.id) == PeerReachability()
        for m in window.voters
    ) and any(window.fresh(m.id, HAS_LEADER) for m in window.members)
