"""Reads the members' traffic counters from a window."""

from collections import defaultdict
from itertools import pairwise
from typing import Final

from etcdscope.core.detect.facts.agent_lag import range_widths, total_lag
from etcdscope.core.detect.facts.arrivals import KEEPALIVE_SENDER_ID, Traffic
from etcdscope.core.detect.facts.keepalive_sizes import KeepaliveSizes, keepalive_sizes
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    METRICS_SECONDS,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    Signal,
)
from etcdscope.model.timeseries.versions import member_version
from etcdscope.model.timeseries.window import Window, cached_per_window

# This has several stalls of a lossy link, and three scrapes of a healthy cluster.
LOOKBACK_SECONDS: Final = 45.0
# Recordings of early releases do not say how long a scrape took.
_USUAL_SCRAPE_SECONDS: Final = 0.05


@cached_per_window
def sizes_at(window: Window, member: str) -> KeepaliveSizes | None:
    """Return the sizes of keepalives, without which the member's counters show nothing.

    A peer that does not respond may have been restarted with another version.
    """
    of_peers = {
        peer.id: member_version(window, peer.id) if responds(window, peer.id) else None
        for peer in window.members
        if peer.id != member
    }
    return keepalive_sizes(member_version(window, member), of_peers)


def scraped_at(window: Window, member: str) -> float | None:
    """Return when the member's counters were last read, or None if they show nothing now."""
    if not window.fresh(member, PEER_RECEIVED_BYTES) or not sizes_at(window, member):
        return None
    peers = window.keys(member, PEER_RECEIVED_BYTES)
    return max(window.columns(member, PEER_RECEIVED_BYTES, peer).newest.at for peer in peers)


def scrapes_of(window: Window, member: str, over: float = LOOKBACK_SECONDS) -> list[Traffic]:
    """Return the scrapes of the member's present process. A counter without a series is 0."""
    if (sizes := sizes_at(window, member)) is None:
        return []
    sent, received, active = (
        _by_time(window, member, signal, over)
        for signal in (PEER_SENT_BYTES, PEER_RECEIVED_BYTES, ACTIVE_PEERS)
    )
    durations = dict(window.samples(member, METRICS_SECONDS, over=over))
    widths = range_widths(window, member, METRICS_SECONDS)
    scrapes = []
    for at in sorted({*sent, *received}):
        took = durations.get(at) or _USUAL_SCRAPE_SECONDS + total_lag(window, at - 1.0, at + 1.0)
        half = (took + widths.get(at, 0.0)) / 2
        keepalives = received[at].pop(KEEPALIVE_SENDER_ID, 0.0)
        inactive = frozenset(peer for peer, is_active in active[at].items() if not is_active)
        scrapes.append(
            Traffic(at - half, keepalives, received[at], sent[at], sizes, inactive, half)
        )
    restarts = (n for n, pair in enumerate(pairwise(scrapes), 1) if _has_restarted(*pair))
    return scrapes[max(restarts, default=0) :]


def _by_time(
    window: Window, member: str, signal: Signal, over: float
) -> defaultdict[float, dict[str, float]]:
    rows = defaultdict[float, dict[str, float]](dict)
    for key in window.keys(member, signal):
        for at, value in window.samples(member, signal, key, over=over):
            rows[at][key] = value
    return rows


def _has_restarted(before: Traffic, after: Traffic) -> bool:
    return any(after.sent.get(peer, 0.0) < octets for peer, octets in before.sent.items())
