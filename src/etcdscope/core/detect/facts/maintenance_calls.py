"""Maintenance requests, from etcd's gRPC counters. The work often ends between two polls."""

from etcdscope.model.signal import GRPC_STARTED
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# The longest delay between a request and the poll that shows its effect.
EFFECT_DELAY_SECONDS = 3.0
_SERVICE = "etcdserverpb.Maintenance"


def ever_requested(window: Window, member: str, method: str) -> bool:
    """Return whether the member has had such a request since it started."""
    return bool(window.points(member, GRPC_STARTED, f"{_SERVICE}/{method}"))


def requests_between(window: Window, member: str, method: str) -> list[tuple[float, float]]:
    """Return the start and end of each scrape interval in which the method was called."""
    steps = Measurements(window, member).increases(GRPC_STARTED, f"{_SERVICE}/{method}")
    return [(step.start, step.end) for step in steps]


def recently_requested(window: Window, member: str, method: str) -> bool:
    """Return whether the member may have received such a request in the last two minutes.

    The age of a request that the first scrape already counts is unknown, so it counts as recent.
    """
    if window.now - window.began < GRPC_STARTED.keep:
        return ever_requested(window, member, method)
    return bool(requests_between(window, member, method))


def transfer_requested(window: Window, leader: str, at: float) -> bool:
    """Return whether a leader was asked to hand over at about this time."""
    spans = requests_between(window, leader, "MoveLeader")
    return any(
        before - EFFECT_DELAY_SECONDS <= at <= after + EFFECT_DELAY_SECONDS
        for before, after in spans
    )
