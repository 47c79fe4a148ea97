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

from etcdscope.model.signal import CONNECT_SECONDS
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
def latency(window: Window, member: str) -> Latency:
    """Return the latency of the last seconds; it varies by a part of itself. 0 if not known."""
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
    times = window.numbers(member, CONNECT_SECONDS, over=inf)[-PROBES:]
    if not times:
        return 0.0
    usual = median(times)
    late = usual + DEVIATIONS * fmean(abs(t - usual) for t in times)
    return min(late, TIMES_SHORTEST * min(times))
