"""Maintenance that somebody requested. It is often over between two polls, but etcd counts it."""

from itertools import pairwise

from etcdscope.model.signal import GRPC_STARTED, METRICS_SECONDS
from etcdscope.model.window import Window

# Between a request and the poll that shows its effect.
DELAY = 3.0
_SERVICE = "etcdserverpb.Maintenance"


def ever_requested(window: Window, member: str, method: str) -> bool:
    """Return whether the member has had such a request since it started."""
    return bool(window.points(member, GRPC_STARTED, f"{_SERVICE}/{method}"))


def requests_between(window: Window, member: str, method: str) -> list[tuple[float, float]]:
    """Return the times of each two scrapes between which the member got such a request."""
    key = f"{_SERVICE}/{method}"
    counts = {point.at: point.value for point in window.points(member, GRPC_STARTED, key)}
    if not counts:
        return []
    # The series is missing while it is 0.
    scrapes = window.points(member, METRICS_SECONDS, over=GRPC_STARTED.keep)
    return [
        (before.at, after.at)
        for before, after in pairwise(scrapes)
        if after.at in counts and counts[after.at] != counts.get(before.at)
    ]


def transfer_requested(window: Window, leader: str, at: float) -> bool:
    """Return whether a leader was asked to hand over at about this time."""
    spans = requests_between(window, leader, "MoveLeader")
    return any(before - DELAY <= at <= after + DELAY for before, after in spans)
