"""Network latency from the agent to a member, to adapt thresholds that were measured on loopback.

Like TCP (RFC 6298), the agent waits for the typical round trip plus four times its mean deviation.
Round trips are measured with TCP probes, which the kernel accepts however busy the member is.

A busy machine delays some probes too, but not all of them. A delay of many times the shortest round
trip is therefore not counted as network latency.
"""

from collections.abc import Sequence
from math import inf
from statistics import fmean, median

from msgspec import Struct

from etcdscope.core.detect.facts.agent_lag import upper_ends
from etcdscope.model.signal import CONNECT_SECONDS, PORT_STATE, RAFT_STATUS_SECONDS, STATUS_SECONDS
from etcdscope.model.timeseries.window import Window, cached_per_window

# This is 20 s of probes. They remain in the window while the member is down.
MAX_PROBE_SAMPLES = 40
DEVIATION_FACTOR = 4.0
MAX_DELAY_FACTOR = 4.0
# Response times are compared with the network latency of the same period.
LATENCY_LOOKBACK_SECONDS = 5.0
# In a healthy or rationed cluster, ports are probed rarely, so the last three of any age count.
MIN_PROBE_SAMPLES = 3
LATENCY_QUANTILE = 0.9
MAX_JITTER_FACTOR = 2.0
# If no response was ever faster than this, the member is distant, even if a nearby tunnel accepts
# its connections.
DISTANT_RESPONSE_SECONDS = 0.5


class Latency(Struct, frozen=True):
    """Round-trip times in seconds: the minimum, and an upper bound for most connections."""

    min_seconds: float = 0.0
    upper_seconds: float = 0.0


def connect_times(window: Window, member: str) -> Sequence[float]:
    """Return the seconds that the last TCP probes took."""
    times = window.numbers(member, CONNECT_SECONDS, over=LATENCY_LOOKBACK_SECONDS)
    if len(times) >= MIN_PROBE_SAMPLES:
        return times
    return window.numbers(member, CONNECT_SECONDS, over=inf)[-MIN_PROBE_SAMPLES:]


@cached_per_window
def fastest_response(window: Window, member: str) -> float | None:
    """Return the seconds of the member's fastest response in the window."""
    times = (upper_ends(window, member, s, inf) for s in (RAFT_STATUS_SECONDS, STATUS_SECONDS))
    return min((min(samples) for samples in times if samples), default=None)


def _tunnel_time(window: Window, member: str) -> float:
    """Return the round trip if all responding members are distant, and 0 otherwise."""
    for other in window.members:
        recent = window.number(other.id, STATUS_SECONDS)
        if window.through_pod(other.id) or (
            recent is not None and recent < DISTANT_RESPONSE_SECONDS
        ):
            return 0.0
    fastest = fastest_response(window, member) or 0.0
    return fastest if fastest >= DISTANT_RESPONSE_SECONDS else 0.0


@cached_per_window
def latency(window: Window, member: str) -> Latency:
    """Return the recent network latency, with its jitter capped. It is 0 if unknown."""
    if tunnel_seconds := _tunnel_time(window, member):
        return Latency(tunnel_seconds, MAX_JITTER_FACTOR * tunnel_seconds)
    connects = sorted(connect_times(window, member))
    if not connects:
        # If its only probes were lost, all of its fastest response may be the way there.
        is_lost = window.columns(member, PORT_STATE, "client").newest.value == "silent"
        at_most = (fastest_response(window, member) or 0.0) if is_lost else 0.0
        return Latency(at_most, MAX_JITTER_FACTOR * at_most)
    best = connects[0]
    return Latency(
        best, min(connects[int(LATENCY_QUANTILE * len(connects))], MAX_JITTER_FACTOR * best)
    )


@cached_per_window
def travel_time(window: Window, member: str) -> float:
    """Return how many seconds a response may be in transit, or 0 if no probe ever succeeded.

    This is 0.5 ms on loopback, and 0.25 s with a delay of 60 ± 20 ms in each direction. For a
    member that is polled through its pod, it is the interval between commands, which is several
    seconds.
    """
    if poll_interval := window.pod_poll_interval(member):
        return poll_interval
    if tunnel_seconds := _tunnel_time(window, member):
        return MAX_JITTER_FACTOR * tunnel_seconds
    times = window.numbers(member, CONNECT_SECONDS, over=inf)[-MAX_PROBE_SAMPLES:]
    if not times:
        return 0.0
    typical = median(times)
    timeout = typical + DEVIATION_FACTOR * fmean(abs(t - typical) for t in times)
    return min(timeout, MAX_DELAY_FACTOR * min(times))
