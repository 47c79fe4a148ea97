"""Recorded series, which alerts and dashboards of many clusters share.

``instance:etcd_raft_blocked:bool`` exists for a member that claims to have a leader, but writes
nothing and sends only keepalives while the cluster has work. Its disk hangs, and its gauges of
leadership keep their old values, so ``cluster:etcd_has_leader:max`` leaves it out.
``cluster:etcd_peer_connected:min`` is 0 if some member is connected to none of its peers.
``cluster:etcd_members:count`` includes the members that have no target.
``cluster:etcd_margin:count`` is how many more members can fail before etcd refuses writes.
"""

from collections import defaultdict
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from etcdscope.core.detect.facts.keepalive_sizes import KeepaliveSizes
from etcdscope.core.detect.facts.scrapes import lowest_raft_rate
from etcdscope.model.knowledge.behaviours import KEEPALIVE_BYTES, NEWEST_KNOWN_SERIES
from etcdscope.tools.rules.members import MemberQueries, with_member_label

_SENT = "max by ($cluster, instance, pod) (irate(etcd_network_peer_sent_bytes_total{$etcd}[3m]))"
_COMMITS = "idelta(etcd_server_proposals_committed_total{$etcd}[3m])"
_FAILS = "irate(etcd_server_proposals_failed_total{$etcd}[3m])"


def _sends_only_keepalives() -> str:
    """Return the members that send less than Raft would, on the series whose keepalives we know."""
    major, newest = NEWEST_KNOWN_SERIES
    minors = defaultdict[int, list[str]](list)
    for minor in range(newest + 1):
        if size := KEEPALIVE_BYTES.of((major, minor, 0)):
            minors[size].append(str(minor))
    return "\n  or ".join(
        f"{_SENT} < {lowest_raft_rate(KeepaliveSizes(size)):g} and on ($cluster, instance, pod)"
        f' etcd_server_version{{$etcd, server_version=~"{major}[.]({"|".join(some)})[.].*"}}'
        for size, some in minors.items()
    )


# A leader that sends nothing at all has no peers: then only its own failing writes show it.
_RAFT_BLOCKED = f"""\
etcd_server_has_leader{{$etcd}} == 1
and irate(etcd_disk_wal_fsync_duration_seconds_count{{$etcd}}[3m]) == 0
and {_COMMITS} == 0
and on ($cluster) ({_COMMITS} > 0 or {_FAILS} > 0 or etcd_server_has_leader{{$etcd}} == 0)
and on ($cluster, instance, pod) (
  {_SENT} > 0
  or {_FAILS} > 0 and etcd_server_proposals_pending{{$etcd}} > 0
)
unless on ($cluster, instance, pod) (
  {_SENT} > 0 unless ({_sends_only_keepalives()})
)"""

_MEMBERS = MemberQueries("$etcd", "$cluster")
_LEADERS = _MEMBERS.each(
    "etcd_server_is_leader{$etcd}"
    " unless on ($cluster, instance, pod) instance:etcd_raft_blocked:bool"
)
# VictoriaMetrics does not return the same decimals every time.
_STARTS = "round(process_start_time_seconds{$etcd} + 0.005)"

RECORDED: Final[Mapping[str, str]] = MappingProxyType({
    "instance:etcd_up:max": f"max without ($replicas) ({with_member_label('up{$etcd}')})",
    "member:etcd_process_start:max": _MEMBERS.each(_STARTS),
    "cluster:etcd_members_with_target:count": _MEMBERS.with_target(),
    "cluster:etcd_members:count": _MEMBERS.size("cluster:etcd_members_with_target:count"),
    "cluster:etcd_members_up:sum": _MEMBERS.total("up"),
    "cluster:etcd_margin:count": (
        "cluster:etcd_members_up:sum - floor(cluster:etcd_members:count / 2) - 1"
    ),
    "instance:etcd_raft_blocked:bool": _RAFT_BLOCKED,
    "cluster:etcd_raft_blocked:count": (
        f"count by ($cluster) ({_MEMBERS.each('instance:etcd_raft_blocked:bool')})"
    ),
    "cluster:etcd_leaders:sum": f"sum by ($cluster) ({_LEADERS})",
    "cluster:etcd_has_leader:max": (
        "max by ($cluster) (etcd_server_has_leader{$etcd}"
        " unless on ($cluster, instance, pod) instance:etcd_raft_blocked:bool)"
        " or 0 * max by ($cluster) (etcd_server_has_leader{$etcd})"
    ),
    "cluster:etcd_peer_connected:min": (
        "min by ($cluster) (max by ($cluster, Remote) (etcd_network_active_peers{$etcd}))"
    ),
    "cluster:etcd_db_quota:ratio": (
        "max by ($cluster) (etcd_mvcc_db_total_size_in_bytes{$etcd}"
        " / (etcd_server_quota_backend_bytes{$etcd} > 0))"
    ),
})  # fmt: skip
