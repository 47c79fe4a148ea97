"""All charts. The limit line of a chart is the threshold of a detector."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from etcdscope.agent.store.series import How
from etcdscope.agent.views.shapes import LimitObject, UnitWord
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.model import signal as signals
from etcdscope.model.finding import Limits
from etcdscope.model.signal import Signal

Family = Literal["disk", "network", "clients", "raft", "space", "process", "kubernetes"]
_LIMITS: Mapping[str, Limits] = {d.id: d.limits for d in DETECTORS}


@dataclass(frozen=True, slots=True)
class Chart:
    """One chart with one line per member, or with ``each`` one per member and key, such as a peer.

    Without ``each`` the keys are summed. ``less``: signal to subtract; ``of``: signal to divide by.
    ``limit``: a detector and the name of its limit. ``by``: with "method", a line is the sum of a
    group of gRPC methods over all members. ``zero_with``: etcd leaves the signal out until it first
    counts something, so it is zero where this other one has a value.
    ``needs``: why the chart may be empty.
    """

    id: str
    family: Family
    title: str
    unit: UnitWord
    signal: Signal
    how: How
    each: bool = False
    less: Signal | None = None
    of: Signal | None = None
    limit: tuple[str, str] | None = None
    by: Literal["member", "method"] = "member"
    zero_with: Signal | None = None
    needs: str | None = None

    @property
    def signals(self) -> tuple[Signal, ...]:
        return tuple(s for s in (self.signal, self.less, self.of, self.zero_with) if s)


CHARTS: tuple[Chart, ...] = (
    Chart("wal-fsync-p99", "disk", "WAL fsync, p99", "s", signals.WAL_FSYNC, "p99",
          limit=("wal-fsync-slow", "warning")),
    Chart("backend-commit-p99", "disk", "Backend commit, p99", "s", signals.BACKEND_COMMIT, "p99",
          limit=("backend-commit-slow", "warning")),
    Chart("wal-fsyncs", "disk", "WAL fsyncs", "1/s", signals.WAL_FSYNC, "rate"),
    Chart("disk-busy", "disk", "WAL disk utilization", "ratio", signals.DISK_BUSY, "rate"),
    Chart("disk-written", "disk", "WAL disk writes", "B/s", signals.DISK_WRITTEN, "rate"),
    Chart("disk-free", "disk", "Free disk space", "B", signals.FS_FREE, "min", each=True),
    Chart("peer-rtt", "network", "Peer round-trip time", "s", signals.PEER_RTT, "mean", each=True),
    Chart("peer-failures", "network", "Failed messages to peers", "1/s", signals.PEER_SENT_FAILURES,
          "rate", each=True, zero_with=signals.PEER_SENT_BYTES),
    Chart("peer-sent", "network", "Sent to peers", "B/s", signals.PEER_SENT_BYTES, "rate",
          each=True),
    Chart("peer-received", "network", "Received from peers", "B/s", signals.PEER_RECEIVED_BYTES,
          "rate", each=True),
    Chart("connect", "network", "TCP connect time", "s", signals.CONNECT_SECONDS, "max"),
    Chart("retransmitted", "network", "TCP retransmits", "1/s", signals.TCP_RETRANSMITTED, "rate"),
    Chart("requests", "clients", "Requests by gRPC method", "1/s", signals.GRPC_STARTED, "rate",
          by="method"),
    Chart("errors", "clients", "gRPC errors", "1/s", signals.GRPC_ERRORS, "rate",
          limit=("errors-rising", "server_rate"), zero_with=signals.GRPC_STARTED),
    Chart("linearizable-read", "clients", "Read latency, linearizable", "s",
          signals.LINEARIZABLE_SECONDS, "max", limit=("read-index-slow", "warning")),
    Chart("watchers", "clients", "Watchers", "count", signals.WATCHERS, "max"),
    Chart("write-latency", "clients", "Write latency, p99", "s", signals.WRITE_SECONDS, "p99",
          each=True, needs="It needs writes, direct scrapes, and etcd 3.7 or --metrics=extensive."),
    Chart("calls", "clients", "gRPC requests by member", "1/s", signals.GRPC_STARTED, "rate"),
    Chart("puts", "clients", "Puts", "1/s", signals.PUTS, "rate"),
    Chart("watch-streams", "clients", "Watch streams", "count", signals.WATCH_STREAMS, "max"),
    Chart("leases-granted", "clients", "Leases granted", "1/s", signals.LEASES_GRANTED, "rate"),
    Chart("leases-expired", "clients", "Leases expired", "1/s", signals.LEASES_EXPIRED, "rate"),
    Chart("serializable-read", "clients", "Read latency, serializable", "s",
          signals.SERIALIZABLE_SECONDS, "max"),
    Chart("answers", "clients", "Status response time", "s", signals.STATUS_SECONDS, "max"),
    Chart("client-received", "clients", "Received from clients", "B/s",
          signals.CLIENT_RECEIVED_BYTES, "rate"),
    Chart("client-sent", "clients", "Sent to clients", "B/s", signals.CLIENT_SENT_BYTES, "rate"),
    Chart("watchers-behind", "clients", "Slow watchers", "count", signals.SLOW_WATCHERS, "max"),
    Chart("events-pending", "clients", "Pending watch events", "count", signals.EVENTS_PENDING,
          "max"),
    Chart("commits", "raft", "Committed entries", "1/s", signals.PROPOSALS_COMMITTED, "rate"),
    Chart("proposals-pending", "raft", "Pending proposals", "count", signals.PROPOSALS_PENDING,
          "max", limit=("proposals-piling", "pending")),
    Chart("proposals-failed", "raft", "Failed proposals", "1/s", signals.PROPOSALS_FAILED, "rate"),
    Chart("apply-lag", "raft", "Apply lag in entries", "count", signals.COMMITTED_INDEX, "last",
          less=signals.APPLIED_INDEX, limit=("apply-lag", "warning")),
    Chart("term", "raft", "Term", "count", signals.RAFT_TERM, "last"),
    Chart("heartbeats-late", "raft", "Late heartbeats", "1/s", signals.HEARTBEAT_SEND_FAILURES,
          "rate"),
    Chart("slow-applies", "raft", "Slow applies (> 100 ms)", "1/s", signals.SLOW_APPLIES, "rate"),
    Chart("slow-reads", "raft", "Slow read indexes", "1/s", signals.SLOW_READ_INDEXES, "rate"),
    Chart("db-size", "space", "Database size", "B", signals.DB_BYTES, "last"),
    Chart("db-in-use", "space", "Database size in use", "B", signals.DB_IN_USE_BYTES, "last"),
    Chart("quota-used", "space", "Quota usage", "ratio", signals.DB_BYTES, "last",
          of=signals.QUOTA_BYTES, limit=("quota-near", "warning")),
    Chart("keys", "space", "Keys", "count", signals.KEYS, "last"),
    Chart("revisions-kept", "space", "Revisions since compaction", "count",
          signals.CURRENT_REVISION, "last", less=signals.COMPACT_REVISION),
    Chart("open-reads", "space", "Open read transactions", "count", signals.OPEN_READS, "max"),
    Chart("cpu", "process", "CPU cores in use", "count", signals.PROCESS_CPU, "rate"),
    Chart("memory", "process", "Resident memory", "B", signals.RESIDENT_BYTES, "max"),
    Chart("descriptors", "process", "File descriptor usage", "ratio", signals.FDS_USED, "max",
          of=signals.FDS_LIMIT, limit=("file-descriptors-exhausted", "share")),
    Chart("cpu-throttled", "process", "CPU throttling", "ratio", signals.CPU_THROTTLED, "rate"),
)  # fmt: skip
BY_ID: Mapping[str, Chart] = {chart.id: chart for chart in CHARTS}


def limit(chart: Chart, state: State) -> LimitObject | None:
    """Return the value of the limit line and its label; configured limits override defaults."""
    if chart.id == "db-size":
        return _quota(state)
    if chart.limit is None:
        return None
    cause, name = chart.limit
    value = (state.limits.get(cause) or _LIMITS[cause]).values.get(name)
    if value is None:
        return None
    return LimitObject(value=float(value), say=f"threshold of {cause}")


def _quota(state: State) -> LimitObject | None:
    members = state.verdict.members if state.verdict else ()
    quota = min((m.quota_bytes for m in members if m.quota_bytes), default=None)
    say = "quota: etcd rejects writes above it"
    return LimitObject(value=float(quota), say=say) if quota else None
