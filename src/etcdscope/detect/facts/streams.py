"""Counts the peers that a member still receives from, using rafthttp's stream heartbeats.

Every stream carries a heartbeat each 1.7 s (ConnReadTimeout / 3 in etcd's rafthttp). etcd counts
them as received bytes with From="0", summed over all peers, which send at the same rate. On etcd
3.5.30 a heartbeat has 30 bytes, and each peer has two streams. If the link between two followers is
cut, their rates fall at once by one peer's share, while active_peers stays 1 for over a minute.
"""

from etcdscope.model.signal import PEER_RECEIVED_BYTES
from etcdscope.model.timeseries.measurements import Measurements, Unknown
from etcdscope.model.timeseries.window import Window, cached_per_window

KEEPALIVE_SENDER_ID = "0"
# This span has three or four heartbeats of each peer, so that one more or less does not matter.
SECONDS_PER_PEER = 5.0
# The tolerance for the time of the oldest scrape.
SCRAPE_TOLERANCE_SECONDS = 0.5
# With three or four heartbeats per peer, the rate varies by a third. A larger rise is a backlog.
BACKLOG_FACTOR = 1.5


def rate_span(window: Window) -> float:
    """Return the seconds over which the rate is measured."""
    return max(SECONDS_PER_PEER * (len(window.members) - 1), 10.0)


@cached_per_window
def peers_lost(window: Window, member: str) -> float | None:
    """Estimate the number of peers from which the member receives nothing.

    The baseline is the member that receives the most. Return None if any rate is unknown.
    """
    rates = {m.id: _rate(window, m.id) for m in window.members}
    known = {m: rate for m, rate in rates.items() if not isinstance(rate, Unknown)}
    own_rate = known.get(member)
    if own_rate is None or len(known) < len(rates):
        return None
    busiest = max(known, key=lambda m: known[m])
    if known[busiest] <= 0 or _has_backlog(window, busiest, known[busiest]):
        return None
    return (len(rates) - 1) * (1 - own_rate / known[busiest])


def _has_backlog(window: Window, member: str, rate: float) -> bool:
    """Return whether the rate has jumped, as when TCP delivers queued data after a repair."""
    before = _rate(window, member, ago=rate_span(window))
    return not isinstance(before, Unknown) and rate > BACKLOG_FACTOR * before


def _rate(window: Window, member: str, ago: float = 0.0) -> float | Unknown:
    cover = rate_span(window) - SCRAPE_TOLERANCE_SECONDS
    return Measurements(window, member).earlier_rate(
        PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID, ago=ago, cover=cover
    )
