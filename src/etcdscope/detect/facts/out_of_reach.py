"""Members that have no address to poll, and what their peers show of them.

In k0s, for example, every member advertises the same loopback URL. The silence of such a member is
no evidence, because nobody has asked it.
"""

from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.liveness import is_up
from etcdscope.detect.facts.reachability import PeerReachability
from etcdscope.model.signal import ACTIVE_PEERS, HAS_LEADER, LINEARIZABLE_OK, PROCESS_START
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
def peer_connections(window: Window, member: str) -> PeerReachability:
    """Return the responding members that are connected to this one, and those that are not."""
    peers = (m.id for m in window.members if m.id != member and is_up(window, m.id))
    connected = {peer: _is_connected(window, peer, member) for peer in peers}
    return PeerReachability(
        tuple(peer for peer, state in connected.items() if state),
        tuple(peer for peer, state in connected.items() if state is False),
    )


def _is_connected(window: Window, peer: str, member: str) -> bool | None:
    scrape = window.last(peer, HAS_LEADER)
    if scrape is None:
        confirms_reads = member == leader(window) and window.number(peer, LINEARIZABLE_OK) == 1
        return True if confirms_reads else None
    # The series appears with the first connection.
    active = window.columns(peer, ACTIVE_PEERS, member).newest
    if active.at >= scrape.at and active.value == 1:
        return True
    started_at = window.number(peer, PROCESS_START)
    return False if started_at and scrape.at - started_at > CONNECT_TO_PEERS_SECONDS else None


def is_seen_by_peers(window: Window, member: str) -> bool:
    """Return whether the member is out of reach, and a responding member is connected to it."""
    return is_out_of_reach(window, member) and bool(peer_connections(window, member).reached)
