"""Finds packet loss from keepalives that arrive in bursts, which needs neither writes nor a leader.

Every peer sends the same few bytes at a fixed interval. If more arrive between two scrapes than all
peers can have sent in that time, TCP has held them back to resend a lost packet. A cut link
delivers nothing, and after its repair one backlog.
"""

from collections.abc import Iterator
from math import ceil
from typing import Final

from etcdscope.detect.facts.agent_lag import total_lag
from etcdscope.detect.facts.raft_loop import KEEP_ALIVE_BYTES
from etcdscope.detect.facts.streams import HEARTBEAT_SECONDS, JITTER_SECONDS, KEEPALIVE_SENDER_ID
from etcdscope.model.signal import METRICS_SECONDS, PEER_RECEIVED_BYTES
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# Both streams of a repaired link, and the links to several peers, recover within this time.
SAME_BACKLOG_SECONDS: Final = 3.0


def keepalive_bursts(window: Window, member: str, over: float) -> list[float]:
    """Return when the member received a backlog of keepalives, oldest first."""
    bursts: list[float] = []
    for at in _backlogs(window, member, over):
        if not bursts or at - bursts[-1] > SAME_BACKLOG_SECONDS:
            bursts.append(at)
    return bursts


def _backlogs(window: Window, member: str, over: float) -> Iterator[float]:
    durations = dict(window.samples(member, METRICS_SECONDS, over=2 * over))
    peers = [m.id for m in window.members if m.id != member]
    steps = Measurements(window, member).steps(PEER_RECEIVED_BYTES, KEEPALIVE_SENDER_ID, over=over)
    for step in steps:
        # etcd read the counter at some moment of the earlier scrape.
        doubt = durations.get(
            step.start, JITTER_SECONDS + total_lag(window, step.start - 1, step.end)
        )
        beats = ceil((step.end - step.start + doubt + JITTER_SECONDS) / HEARTBEAT_SECONDS)
        senders = sum((window.last_response_at(peer) or 0.0) > step.start - over for peer in peers)
        if step.increase > beats * max(senders, 1) * KEEP_ALIVE_BYTES:
            yield step.end
