"""PromQL that counts members instead of series, for rules and dashboards.

A member has several series if replicas of Prometheus write to one store, and none if its target
has left service discovery.
"""

from dataclasses import dataclass
from typing import Final

from etcdscope.model.knowledge.scrape_labels import REPLICA_LABELS

REPLICAS: Final = ", ".join(REPLICA_LABELS)
# One of these grows for each present peer, even a dead one. Keep lists often have only the last.
_PEER_COUNTERS: Final = (
    "etcd_network_peer_sent_bytes_total{%s}",
    "etcd_network_peer_sent_failures_total{%s}",
    'etcd_network_peer_round_trip_time_seconds_bucket{%s, le="+Inf"}',
)


def without_replicas(expr: str) -> str:
    return f"max without ({REPLICAS}) ({expr})"


def with_member_label(expr: str) -> str:
    """Add the label ``member``: the pod, which outlasts an address, or else the instance."""
    for label in ("instance", "pod"):
        expr = f'label_replace({expr}, "member", "$1", "{label}", "(.+)")'
    return expr


@dataclass(frozen=True, slots=True)
class MemberQueries:
    """``selector``: the matchers of etcd's series. ``by``: the labels of a cluster."""

    selector: str
    by: str

    def each(self, expr: str) -> str:
        """Return one series for each member, with the highest value of its targets."""
        return f"max by ({self.by}, member) ({with_member_label(expr)})"

    def total(self, metric: str) -> str:
        return f"sum by ({self.by}) ({self.each(f'{metric}{{{self.selector}}}')})"

    def with_target(self) -> str:
        return f"count by ({self.by}) ({self.each(f'up{{{self.selector}}}')})"

    def size(self, with_target: str = "") -> str:
        """Return the number of members by their peers, or by their targets if that is higher."""
        with_target = with_target or self.with_target()
        matchers, member = f'{self.selector}, To!="0"', f"{self.by}, instance, pod"
        contacted = " or ".join(f"rate({name % matchers}[3m]) > 0" for name in _PEER_COUNTERS)
        peers = f"count by ({member}) (count by ({member}, To) ({contacted}))"
        return f"(max by ({self.by}) ({peers}) + 1 > {with_target} or {with_target})"
