"""Chooses the member from which the agent reads changes."""

from etcdscope.model.timeseries.window import Window
from etcdscope.sources.registry.source import least_busy


def member_to_read(window: Window) -> str:
    """Return the least busy follower's endpoint, else that of any voter that responds, else ""."""
    others = (window.polled_url(m.id) for m in window.voters if window.reachable(m.id))
    return least_busy(window) or next(filter(None, others), "")
