"""How far a member is from etcdscope, so that limits measured on loopback hold anywhere.

TCP waits for an answer for the usual round trip plus four times its mean deviation (RFC 6298), and
so does etcdscope. The kernel answers a TCP probe, however busy the member is.

On a busy machine probes are late as well. But there some are as fast as ever: a delay that is many
times the shortest one is not the way to the member.
"""

from collections.abc import Sequence
from math import inf
from statistics import fmean, median

from msgspec import Struct

from etcdscope.model.signal import CONNECT_SECONDS, RAFT_STATUS_SECONDS, STATUS_SECONDS
from etcdscope.model.window import Window, once

# The last 20 s of probes. They stay known while the member is gone.
PROBES = 40
DEVIATIONS = 4.0
TIMES_SHORTEST = 4.0
# Response times are compared with the latency of the same seconds.
SPAN = 5.0
# In calm, ports are probed with each scrape: then with that of the last three.
FEWEST, CALM_SPAN = 3, 16.0
MOST = 0.9
VARIES = 2.0
# If no response was ever faster, that is distance, even where a tunnel accepts connections nearby.
FAR = 0.5


class Latency(Struct, frozen=True):
    """Seconds to the member and back: at best, and at most for most connections."""

    best: float = 0.0
    usual: float = 0.0


def connect_times(window: Window, member: str) -> Sequence[float]:
    """Return the seconds that the last TCP probes took."""
    times = window.numbers(member, CONNECT_SECONDS, over=SPAN)
    if len(times) >= FEWEST:
        return times
    return window.numbers(member, CONNECT_SECONDS, over=CALM_SPAN)[-FEWEST:]


@once
def fastest_response(window: Window, member: str) -> float | None:
    """Return the seconds of the member's fastest response in the window."""
    times = (window.numbers(member, s, over=inf) for s in (RAFT_STATUS_SECONDS, STATUS_SECONDS))
    return min((min(some) for some in times if some), default=None)


def _tunnel_time(window: Window, member: str) -> float:
    """Return the round trip if all members that answer are that far away, otherwise 0."""
    for one in window.members:
        recent = window.number(one.id, STATUS_SECONDS)
        if window.through_pod(one.id) or (recent is not None and recent < FAR):
            return 0.0
    fastest = fastest_response(window, member) or 0.0
    return fastest if fastest >= FAR else 0.0


@once
def latency(window: Window, member: str) -> Latency:
    """Return the latency of the last seconds; it varies by a part of itself. 0 if not known."""
    if far := _tunnel_time(window, member):
        return Latency(far, VARIES * far)
    connects = sorted(connect_times(window, member))
    if not connects:
        return Latency()
    best = connects[0]
    return Latency(best, min(connects[int(MOST * len(connects))], VARIES * best))


@once
def travel_time(window: Window, member: str) -> float:
    """Return the seconds that an answer of the member may travel; 0 if it never accepted a probe.

    Half a millisecond on loopback; 0.25 s over 60 ± 20 ms each way. Where the member is asked
    through its pod it is some seconds, since the next answer comes with the next command.
    """
    if seldom := window.asked_every(member):
        return seldom
    if far := _tunnel_time(window, member):
        return VARIES * far
    times = window.numbers(member, CONNECT_SECONDS, over=inf)[-PROBES:]
    if not times:
        return 0.0
    usual = median(times)
    late = usual + DEVIATIONS * fmean(abs(t - usual) for t in times)
    return min(late, TIMES_SHORTEST * min(times))
