"""Chooses the member from which the agent reads changes."""

from etcdscope.agent.sources.registry.source import least_busy
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.timeseries.window import Window


def member_to_read(window: Window) -> str:
    """Return the endpoint of the least busy follower, of any follower, of the leader, or ""."""
    followers_first = sorted(
        window.voters,
        key=lambda voter: (leader_reported_by(window, voter.id) == "", voter.id == leader(window)),
    )
    others = (window.polled_url(m.id) for m in followers_first if responds(window, m.id))
    return least_busy(window) or next(filter(None, others), "")
