"""The names and properties of all data sources."""

from enum import StrEnum
from typing import Self


class SourceName(StrEnum):
    """The name of a source in readings, recordings and the public JSON.

    ``reads``: the metrics page, RPC or probe, as shown with evidence.
    ``fresh``: the seconds until a value is stale. This is six poll intervals for a fast source, and
        a little over two for a slow source.
    """

    reads: str
    fresh: float

    def __new__(cls, name: str, reads: str = "", fresh: float = 3.0) -> Self:
        source = str.__new__(cls, name)
        source._value_ = name
        source.reads, source.fresh = reads, fresh
        return source

    STATUS = "status", "Maintenance.Status"
    RAFTVARS = "raftvars", "/debug/vars raft.status"
    METRICS = "metrics", "/metrics", 12.0
    MEMBERS = "members", "Cluster.MemberList", 15.0
    PROBE = "probe", "active probe"
    HEARTBEAT = "heartbeat", "active probe"
    LIVENESS = "presence", "active probe"
    PORTS = "ports", "TCP probe"
    ADVERTISED = "advertised", "TCP probe"
    CERTIFICATE = "certificate", "certificate", 7200.0
    HASHES = "hashes", "Maintenance.HashKV", 7200.0
    ALARMS = "alarms", "/health or Maintenance.Alarm", 12.0
    HOST = "host", "host", 12.0

    LOGS = "logs", "etcd's log"
    KUBERNETES = "kubernetes", "Kubernetes API", 20.0
    APISERVER = "apiserver", "API server /readyz", 20.0
    APISERVER_CERTIFICATE = "apiserver-certificate", "--etcd-certfile", 7200.0
    BACKUP = "backup", "backup files", 7200.0
    REGISTRY = "registry", "registry", 8100.0
    DELETIONS = "deletions", "KV.Range", 1800.0
    CHANGES = "changes", "Watch.Watch", 1800.0
    SCOPES = "namespaces", "Watch.Watch", 1800.0
    NEIGHBOURS = "neighbours", "cAdvisor or the API servers", 20.0
    PEER_NAMES = "peer-names", "etcdscope's resolver", 600.0
    NEXT_START = "next-start", "dry run of the next start", 150.0
    PROMETHEUS = "prometheus", "Prometheus"

    SELF = "self", "etcdscope"
    HISTORY = "history", "history", 8100.0  # what the agent or Prometheus has stored earlier

    @property
    def proves_alive(self) -> bool:
        """Return whether a successful poll proves that etcd responds; a TCP probe does not."""
        return self in _LIVENESS_SOURCES

    @property
    def auxiliary(self) -> bool:
        """Return whether the source reads something other than a member's URL, such as a log."""
        return self in _AUXILIARY


# These sources are polled twice a second, so they detect a failure or recovery first.
FAST_POLL_SOURCES = (SourceName.STATUS, SourceName.RAFTVARS)
_LIVENESS_SOURCES = frozenset(
    {*FAST_POLL_SOURCES, SourceName.HEARTBEAT, SourceName.METRICS, SourceName.MEMBERS}
)
# While a heartbeat shows that a member has not changed, their latest readings stay fresh.
CONFIRMED_BY_HEARTBEAT = frozenset({*FAST_POLL_SOURCES, SourceName.PROBE, SourceName.MEMBERS})
# During a fault these have a new reading at almost every evaluation.
FREQUENT_SOURCES = frozenset(
    {
        *CONFIRMED_BY_HEARTBEAT,
        SourceName.HEARTBEAT,
        SourceName.LIVENESS,
        SourceName.PORTS,
        SourceName.SELF,
    }
)
# Each of their readings has new numbers, so it says nothing new about a setting or a trend.
MEASURING_SOURCES = FREQUENT_SOURCES | {SourceName.METRICS, SourceName.HOST, SourceName.HASHES}
RAFT_POLL_SECONDS = 0.5
HEARTBEAT_SECONDS = 1.0
# In a fleet, the members of a cluster get their heartbeats in turn, each one this often.
FLEET_HEARTBEAT_SECONDS = 3.0
DEFAULT_SCRAPE_SECONDS = 5.0
# An agent with many clusters scrapes a healthy one this often. Parsing, evaluating and storing a
# scrape every five seconds would be half of its work.
FLEET_SCRAPE_SECONDS = 10.0
# While heartbeats show that all is well, any agent scrapes no more often than a Prometheus does.
STEADY_SCRAPE_SECONDS = 15.0
_AUXILIARY = frozenset(
    {
        SourceName.ALARMS,
        SourceName.LOGS,
        SourceName.KUBERNETES,
        SourceName.APISERVER,
        SourceName.APISERVER_CERTIFICATE,
        SourceName.BACKUP,
        SourceName.REGISTRY,
        SourceName.DELETIONS,
        SourceName.CHANGES,
        SourceName.SCOPES,
        SourceName.NEIGHBOURS,
        SourceName.PEER_NAMES,
        SourceName.NEXT_START,
        SourceName.PROMETHEUS,
    }
)
