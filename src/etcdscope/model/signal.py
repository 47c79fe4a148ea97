"""Signals: every value that etcdscope measures, declared once.

No other code contains metric names. ``kind`` is the metric's real behaviour, whatever its name
says: ``proposals_committed_total`` is a gauge. Versions and aliases come from etcd's source and
recorded scrapes of 3.4.23 to 3.7.1.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from operator import attrgetter
from typing import Any

from etcdscope.model.knowledge.behaviours import (
    STATUS_HAS_PROGRESS,
    STATUS_HAS_QUOTA,
    TIMES_APPLIES,
)
from etcdscope.model.source import SourceName


class Kind(StrEnum):
    """How a signal behaves over time."""

    GAUGE = "gauge"
    COUNTER = "counter"
    HISTOGRAM = "histogram"
    STATE = "state"  # a state name or a hex id; only equality matters
    FACT = "fact"  # a structured value, such as a member list


class Unit(StrEnum):
    NONE = ""
    SECONDS = "s"
    BYTES = "B"
    ENTRIES = "entries"
    COUNT = "count"
    RATIO = "ratio"
    UNIX = "unix s"


Labels = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Signal:
    """The declaration of one measured value.

    ``read_by``: the source that reads the signal.
    ``metrics``: its metric names, with the oldest alias last.
    ``by``: space-separated labels. Their values, joined with slashes, form the key of a series,
        such as the peer in ``To``.
    ``by_alias``: the label that holds the key in a metric that lacks ``by``.
    ``keys``: the only keys that are read. If empty, all are.
    ``where``, ``unless``: label values that a series must have, and must not have.
    ``keep``: the seconds of history that detectors need.
    ``first``: the etcd version that introduced the signal.
    ``sparse``: ignore series with the value 0, of which there are hundreds.
    ``every``: the minimum seconds between stored points, or 0 to store all.
    ``source``: the metrics page, RPC or probe, as shown with evidence.
    ``fresh``: the seconds until a value is stale.
    ``scraped``: equivalent metrics, for members that are monitored only through Prometheus.
    ``fallbacks``: the sources that are used, in this order, where ``read_by`` lacks the value.
    ``direct_only``: of no use without a connection to the member, so a Prometheus is not asked.
    """

    name: str
    unit: Unit
    kind: Kind
    read_by: SourceName
    metrics: tuple[str, ...] = ()
    by: str | None = None
    where: Labels = ()
    keep: float = 120.0
    first: tuple[int, int, int] | None = None
    unless: Labels = ()
    sparse: bool = False
    every: float = 0.0
    source: str = ""
    fresh: float = 0.0
    scraped: tuple[str, ...] = ()
    fallbacks: tuple[SourceName, ...] = ()
    direct_only: bool = False
    by_alias: str | None = None
    keys: tuple[str, ...] = ()

    @property
    def sources(self) -> tuple[SourceName, ...]:
        """Return all sources of the signal, the preferred one first."""
        return self.read_by, *self.fallbacks

    @property
    def names(self) -> tuple[str, ...]:
        """Return the names of all metrics that provide this signal."""
        return self.metrics + self.scraped

    def __repr__(self) -> str:
        return self.name


TABLE: dict[str, Signal] = {}


def declare(
    read_by: SourceName,
    unit_and_kind: tuple[Unit, Kind],
    name: str,
    *metrics: str,
    **options: Any,  # noqa: ANN401  # the other fields of a signal
) -> Signal:
    """Add a signal to the table. ``source`` and ``fresh`` default to those of ``read_by``."""
    options.setdefault("source", read_by.reads)
    options.setdefault("fresh", read_by.fresh)
    TABLE[name] = signal = Signal(name, *unit_and_kind, read_by, metrics, **options)
    return signal


# Unit and kind of a signal.
FLAG = Unit.NONE, Kind.GAUGE  # 1 or 0
NUMBER = Unit.COUNT, Kind.GAUGE
ENTRIES = Unit.ENTRIES, Kind.GAUGE
BYTES = Unit.BYTES, Kind.GAUGE
SECONDS = Unit.SECONDS, Kind.GAUGE
TIME = Unit.UNIX, Kind.GAUGE
COUNTER = Unit.COUNT, Kind.COUNTER
BYTES_TOTAL = Unit.BYTES, Kind.COUNTER
SECONDS_TOTAL = Unit.SECONDS, Kind.COUNTER
DURATIONS = Unit.SECONDS, Kind.HISTOGRAM
WORD = Unit.NONE, Kind.STATE
FACT = Unit.NONE, Kind.FACT

RETENTION_15M_SECONDS = 960.0  # 15 minutes plus a few slow scrapes of /metrics

# --- status: Maintenance.Status ------------------------------------------------------------------
_status = partial(declare, SourceName.STATUS)
_status_or_metric = partial(_status, fallbacks=(SourceName.METRICS,))
_status_or_alarms = partial(_status, fallbacks=(SourceName.ALARMS,))
CLUSTER_ID = _status(WORD, "cluster_id")
VERSION = _status_or_metric(WORD, "version")
DOWNGRADE_TARGET = _status(WORD, "downgrade_target", first=STATUS_HAS_QUOTA.first_after())
LEADER = _status(WORD, "leader")
APPLIED_TERM = _status(NUMBER, "applied_term")
COMMITTED_INDEX = _status_or_metric(
    ENTRIES, "committed_index", scraped=("etcd_server_proposals_committed_total",)
)
APPLIED_INDEX = _status_or_metric(
    ENTRIES,
    "applied_index",
    first=STATUS_HAS_PROGRESS.first_after(),
    scraped=("etcd_server_proposals_applied_total",),
)
# No fallback: members are compared by revision and index, which a scrape reads at different times.
REVISION = _status(NUMBER, "revision", scraped=("etcd_debugging_mvcc_current_revision",))
DB_BYTES = _status_or_metric(
    BYTES,
    "db_bytes",
    keep=RETENTION_15M_SECONDS,
    scraped=("etcd_mvcc_db_total_size_in_bytes", "etcd_debugging_mvcc_db_total_size_in_bytes"),
)
DB_IN_USE_BYTES = _status_or_metric(
    BYTES,
    "db_in_use_bytes",
    keep=RETENTION_15M_SECONDS,
    first=STATUS_HAS_PROGRESS.first_after(),
    scraped=("etcd_mvcc_db_total_size_in_use_in_bytes",),
)
IS_LEARNER = _status(
    FLAG, "is_learner", first=STATUS_HAS_PROGRESS.first_after(), scraped=("etcd_server_is_learner",)
)
STATUS_ERRORS = _status_or_alarms(FACT, "status_errors")
STATUS_SECONDS = _status(SECONDS, "status_seconds")
STATUS_DENIED = _status(WORD, "status_denied")
PASSWORD_WITHHELD = _status(WORD, "password_withheld")

# --- raftvars: /debug/vars -------------------------------------------------------------------
_raftvars = partial(declare, SourceName.RAFTVARS)
RAFT_STATE = _raftvars(WORD, "raft_state")
RAFT_TERM = _raftvars(NUMBER, "raft_term", keep=620.0)
RAFT_LEAD = _raftvars(WORD, "raft_lead", keep=620.0)
RAFT_COMMIT = _raftvars(ENTRIES, "raft_commit")
RAFT_APPLIED = _raftvars(ENTRIES, "raft_applied")
PROGRESS_MATCH = _raftvars(ENTRIES, "progress_match", by="peer")
PROGRESS_STATE = _raftvars(WORD, "progress_state", by="peer")
LEAD_TRANSFEREE = _raftvars(WORD, "lead_transferee", keep=620.0)
RAFT_STATUS_SECONDS = _raftvars(SECONDS, "raftvars_seconds")

# --- members, alarms -------------------------------------------------------------------------
MEMBER_LIST = declare(SourceName.MEMBERS, FACT, "member_list", keep=RETENTION_15M_SECONDS)
LONE_MEMBER_AT = declare(SourceName.MEMBERS, FACT, "lone_member_at", by="endpoint")
ALARMS = _status_or_alarms(FACT, "alarms")

# --- probe and liveness --------------------------------------------------------------------------
_probe = partial(declare, SourceName.PROBE)
_ports = partial(declare, SourceName.PORTS)
_liveness = partial(declare, SourceName.LIVENESS)
_certificate = partial(declare, SourceName.CERTIFICATE)
CONNECT_SECONDS = _ports(SECONDS, "connect_seconds")
PORT_STATE = _ports(WORD, "port_state", by="port", keep=620.0)
POD_POLL_INTERVAL = _ports(SECONDS, "asked_every")
HANDSHAKE_SECONDS = _ports(SECONDS, "handshake_seconds")
SERIALIZABLE_SECONDS = _probe(SECONDS, "serializable_seconds")
LINEARIZABLE_SECONDS = _probe(SECONDS, "linearizable_seconds")
LINEARIZABLE_OK = _probe(FLAG, "linearizable_ok")
CLOCK_OFFSET = _probe(SECONDS, "clock_offset")
CERTIFICATE_END = _certificate(TIME, "certificate_end", by="port", keep=7200.0)
DISCONNECT = _liveness(FLAG, "farewell", keep=RETENTION_15M_SECONDS)
LIVENESS = _liveness(WORD, "presence", keep=RETENTION_15M_SECONDS)

# --- metrics: /metrics ---------------------------------------------------------------------------
_metric = partial(declare, SourceName.METRICS)
_metric_15m = partial(_metric, keep=RETENTION_15M_SECONDS)
_counter, _counter_15m = partial(_metric, COUNTER), partial(_metric_15m, COUNTER)
_number, _bytes = partial(_metric, NUMBER), partial(_metric, BYTES)
_durations, _traffic = partial(_metric, DURATIONS), partial(_metric, BYTES_TOTAL)
HAS_LEADER = _metric(FLAG, "has_leader", "etcd_server_has_leader")
LEADER_CHANGES = _counter_15m("leader_changes", "etcd_server_leader_changes_seen_total")
HEARTBEAT_SEND_FAILURES = _counter_15m(
    "heartbeat_send_failures", "etcd_server_heartbeat_send_failures_total"
)
SLOW_APPLIES = _counter("slow_applies", "etcd_server_slow_apply_total")
SLOW_READ_INDEXES = _counter("slow_read_indexes", "etcd_server_slow_read_indexes_total")
PROPOSALS_COMMITTED = _metric(
    ENTRIES, "proposals_committed", "etcd_server_proposals_committed_total"
)
PROPOSALS_PENDING = _number("proposals_pending", "etcd_server_proposals_pending")
PROPOSALS_FAILED = _counter("proposals_failed", "etcd_server_proposals_failed_total")
QUOTA_BYTES = _bytes(
    "quota_bytes", "etcd_server_quota_backend_bytes", fallbacks=(SourceName.STATUS, SourceName.HOST)
)
WAL_FSYNC = _durations("wal_fsync", "etcd_disk_wal_fsync_duration_seconds")
BACKEND_COMMIT = _durations("backend_commit", "etcd_disk_backend_commit_duration_seconds")
DEFRAG_INFLIGHT = _metric_15m(FLAG, "defrag_inflight", "etcd_disk_defrag_inflight")
ACTIVE_PEERS = _metric_15m(FLAG, "active_peers", "etcd_network_active_peers", by="Remote")
DISCONNECTED_PEERS = _counter_15m(
    "disconnected_peers", "etcd_network_disconnected_peers_total", by="Remote"
)
PEER_SENT_BYTES = _traffic("peer_sent_bytes", "etcd_network_peer_sent_bytes_total", by="To")
PEER_RECEIVED_BYTES = _traffic(
    "peer_received_bytes", "etcd_network_peer_received_bytes_total", by="From"
)
PEER_SENT_FAILURES = _counter_15m(
    "peer_sent_failures", "etcd_network_peer_sent_failures_total", by="To"
)
PEER_RTT = _durations("peer_rtt", "etcd_network_peer_round_trip_time_seconds", by="To")
SNAPSHOT_SENDS = _number(
    "snapshot_sends_inflight", "etcd_network_snapshot_send_inflights_total", by="To"
)
CURRENT_REVISION = _number("current_revision", "etcd_debugging_mvcc_current_revision")
COMPACT_REVISION = _number("compact_revision", "etcd_debugging_mvcc_compact_revision")
KEYS = _number("keys", "etcd_debugging_mvcc_keys_total")
PROCESS_CPU = _metric_15m(SECONDS_TOTAL, "process_cpu_seconds", "process_cpu_seconds_total")
PROCESS_START = _metric_15m(TIME, "process_start", "process_start_time_seconds")
RESIDENT_BYTES = _bytes("resident_bytes", "process_resident_memory_bytes")
# etcd counts os_fd_used only every ten minutes (server/etcdserver/metrics.go).
FDS_USED = _number("fds_used", "process_open_fds", "os_fd_used")
FDS_LIMIT = _number("fds_limit", "process_max_fds", "os_fd_limit")
GRPC_HANDLED = _counter("grpc_handled", "grpc_server_handled_total", by="grpc_code")
METRICS_SECONDS = _metric(SECONDS, "metrics_seconds", scraped=("scrape_duration_seconds",))
IS_LEADER = _metric(FLAG, "is_leader", scraped=("etcd_server_is_leader",))

# --- logs ----------------------------------------------------------------------------------------
# Each value is a LogEvent (values/logs.py), keyed by its kind. An event's age is based on its log
# timestamp, not on when it was read. Events older than ``keep`` are dropped, except the last
# message of a process.
LOG_EVENT = declare(SourceName.LOGS, FACT, "log_event", by="kind", keep=620.0)

# --- clients ---------------------------------------------------------------------------------
# Long-lived streams do not count as requests. RangeStream (etcd 3.7) does.
_LONG_LIVED = (
    ("grpc_type", "bidi_stream"),
    *(("grpc_method", method) for method in ("Observe", "Snapshot", "Watch")),
)
GRPC_ERRORS = _counter_15m(
    "grpc_errors",
    "grpc_server_handled_total",
    by="grpc_service grpc_method grpc_code",
    unless=(*_LONG_LIVED, ("grpc_code", "OK")),
    sparse=True,
)
GRPC_STARTED = _counter(
    "grpc_started",
    "grpc_server_started_total",
    by="grpc_service grpc_method",
    unless=_LONG_LIVED,
    sparse=True,
)
SNAPSHOT_MESSAGES = _counter(
    "snapshot_messages", "grpc_server_msg_sent_total", where=(("grpc_method", "Snapshot"),)
)
_watch_messages = partial(_counter, where=(("grpc_method", "Watch"),), direct_only=True)
WATCH_REQUESTS = _watch_messages("watch_requests", "grpc_server_msg_received_total")
WATCH_RESPONSES = _watch_messages("watch_responses", "grpc_server_msg_sent_total")
CLIENT_RECEIVED_BYTES = _traffic(
    "client_received_bytes", "etcd_network_client_grpc_received_bytes_total"
)
CLIENT_SENT_BYTES = _traffic("client_sent_bytes", "etcd_network_client_grpc_sent_bytes_total")
PUTS = _counter("puts", "etcd_mvcc_put_total", "etcd_debugging_mvcc_put_total")
PUT_BYTES = _bytes("put_bytes", "etcd_debugging_mvcc_total_put_size_in_bytes")
EVENTS_SENT = _counter("events_sent", "etcd_debugging_mvcc_events_total")
EVENTS_PENDING = _number("events_pending", "etcd_debugging_mvcc_pending_events_total")
SLOW_WATCHERS = _number("slow_watchers", "etcd_debugging_mvcc_slow_watcher_total")
WATCHERS = _number("watchers", "etcd_debugging_mvcc_watcher_total")
WATCH_STREAMS = _number("watch_streams", "etcd_debugging_mvcc_watch_stream_total", keep=320.0)
# etcd 3.7 has the first metric from its first write on. The second needs --metrics=extensive.
# A quantile needs all buckets, and reading them from a Prometheus would slow every query.
WRITE_SECONDS = _durations(
    "write_seconds",
    "etcd_server_request_duration_seconds",
    "grpc_server_handling_seconds",
    by="grpc_method",
    by_alias="type",
    keys=("DeleteRange", "Put", "Txn"),
    direct_only=True,
)
LEASES_GRANTED = _counter("leases_granted", "etcd_debugging_lease_granted_total")
LEASES_REVOKED = _counter("leases_revoked", "etcd_debugging_lease_revoked_total")
LEASES_EXPIRED = _counter("leases_expired", "etcd_debugging_server_lease_expired_total")
LEASES_RENEWED = _counter(
    "leases_renewed", "etcd_debugging_lease_renewed_total", keep=320.0, direct_only=True
)
TXN_APPLIES = _durations(
    "txn_applies",
    "etcd_server_apply_duration_seconds",
    where=(("op", "Txn"),),
    first=TIMES_APPLIES.first_after(),
)


# --- hashes and certificates ---------------------------------------------------------------------
_hashes = partial(declare, SourceName.HASHES)
HASHED = _hashes(FACT, "hashed", keep=7200.0)
HASH_SECONDS = _hashes(SECONDS, "hash_seconds")
AUTH_ON = _hashes(FLAG, "auth_on")
# These show whether a member has kept the hash of its last compaction.
_direct_counter = partial(_counter_15m, direct_only=True)
COMPACTIONS_REQUESTED = _direct_counter(
    "compactions_requested",
    "etcd_server_apply_duration_seconds_count",
    where=(("op", "Compaction"), ("success", "true")),
    first=TIMES_APPLIES.first_after(),
)
COMPACTIONS_BEGUN = _direct_counter(
    "compactions_begun", "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count"
)
COMPACTIONS_FINISHED = _direct_counter(
    "compactions_finished", "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count"
)
SNAPSHOTS_RECEIVED = _direct_counter(
    "snapshots_received", "etcd_snap_db_save_total_duration_seconds_count"
)
AUTH_REVISION = _number("auth_revision", "etcd_debugging_auth_revision", keep=RETENTION_15M_SECONDS)
CERTIFICATE = _certificate(FACT, "certificate", by="port", keep=7200.0)
PROCESS_AT = _metric_15m(TIME, "process_at", by="endpoint")

# --- space, and its long series ------------------------------------------------------------------
COMMIT_REBALANCE = _durations(
    "commit_rebalance", "etcd_debugging_disk_backend_commit_rebalance_duration_seconds"
)
COMMIT_SPILL = _durations(
    "commit_spill", "etcd_debugging_disk_backend_commit_spill_duration_seconds"
)
COMMIT_WRITE = _durations(
    "commit_write", "etcd_debugging_disk_backend_commit_write_duration_seconds"
)
OPEN_READS = _number(
    "open_read_transactions", "etcd_mvcc_db_open_read_transactions", keep=RETENTION_15M_SECONDS
)
COMPACTION_MS = _metric_15m(
    (Unit.NONE, Kind.HISTOGRAM),
    "compaction_ms",
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
)
# For forecasts: half a day with one point per minute, 90 kB per member and signal.
LONG_TERM_SIGNALS: dict[Signal, Signal] = {}


def _declare_long_term(signal: Signal) -> Signal:
    """Declare a downsampled copy of a signal with long retention. ``slide`` fills it."""
    name, unit_and_kind = f"{signal.name}_long", (signal.unit, signal.kind)
    LONG_TERM_SIGNALS[signal] = declare(
        signal.read_by, unit_and_kind, name, keep=12 * 3600.0, every=60.0
    )
    return LONG_TERM_SIGNALS[signal]


DB_BYTES_LONG = _declare_long_term(DB_BYTES)
DB_IN_USE_BYTES_LONG = _declare_long_term(DB_IN_USE_BYTES)
COMPACT_REVISION_LONG = _declare_long_term(COMPACT_REVISION)
CURRENT_REVISION_LONG = _declare_long_term(CURRENT_REVISION)
WATCHERS_LONG = _declare_long_term(WATCHERS)
BASELINE = declare(SourceName.HISTORY, FACT, "baseline")


# --- network and raft: flags, snapshots, advertised URLs ---------------------------------------
FLAGS = _raftvars(FACT, "flags")
PLACE = _raftvars(WORD, "place", keep=RETENTION_15M_SECONDS)
DATA_DIR = _raftvars(WORD, "data_dir", keep=RETENTION_15M_SECONDS)
SNAPSHOTS_SENT = _counter_15m("snapshots_sent", "etcd_network_snapshot_send_success", by="To")
SNAPSHOT_SEND_FAILURES = _counter_15m(
    "snapshot_send_failures", "etcd_network_snapshot_send_failures", by="To"
)
ADVERTISED_STATE = declare(SourceName.ADVERTISED, WORD, "advertised_state", by="url", keep=620.0)
PEER_NAME_STATE = declare(SourceName.PEER_NAMES, WORD, "peer_name_state", by="host")
NEXT_START = declare(SourceName.NEXT_START, FACT, "next_start", by="peer")

# --- host: /proc of this machine, or a node_exporter ---------------------------------------------
_host = partial(declare, SourceName.HOST)
HOST_VIEW = _host(WORD, "host_view")
HOST_UNREADABLE = _host(FLAG, "host_unreadable", by="what")
PROC_PID = _host(FLAG, "proc_pid")
PROCESS_SETUP = _host(FACT, "process_setup")
PROC_STATE = _host(WORD, "proc_state")
THREADS_BLOCKED = _host(NUMBER, "threads_blocked")
PROC_FDS = _host(NUMBER, "proc_fds")
PROC_FDS_LIMIT = _host(NUMBER, "proc_fds_limit")
PROC_WRITTEN = _host(BYTES_TOTAL, "proc_written")
PROC_CPU = _host(SECONDS_TOTAL, "proc_cpu")
PRESSURE = _host(SECONDS_TOTAL, "pressure", by="resource")
CGROUP_PRESSURE = _host(SECONDS_TOTAL, "cgroup_pressure", by="resource")
CPU_THROTTLED = _host(SECONDS_TOTAL, "cpu_throttled")
CPU_PERIODS = _host(COUNTER, "cpu_periods")
CPU_PERIODS_THROTTLED = _host(COUNTER, "cpu_periods_throttled")
CPU_LIMIT = _host(NUMBER, "cpu_limit")
CPU_STOLEN = _host(SECONDS_TOTAL, "cpu_stolen")
CPU_IOWAIT = _host(SECONDS_TOTAL, "cpu_iowait")
CPUS = _host(NUMBER, "cpus")
MEMORY_USED = _host(BYTES, "memory_used", by="of")
MEMORY_LIMIT = _host(BYTES, "memory_limit", by="of")
OOM_KILLS = _host(COUNTER, "oom_kills", by="of", keep=320.0)
FS_FREE = _host(BYTES, "fs_free", by="of", keep=RETENTION_15M_SECONDS)
FS_BYTES = _host(BYTES, "fs_bytes", by="of")
FS_INODES_FREE = _host(NUMBER, "fs_inodes_free", by="of")
FS_INODES = _host(NUMBER, "fs_inodes", by="of")
FS_READ_ONLY = _host(FLAG, "fs_read_only", by="of")
DISK_NAME = _host(WORD, "disk_name")
DISK_WRITTEN = _host(BYTES_TOTAL, "disk_written")
DISK_WRITES = _host(COUNTER, "disk_writes")
DISK_WRITE_SECONDS = _host(SECONDS_TOTAL, "disk_write_seconds")
DISK_BUSY = _host(SECONDS_TOTAL, "disk_busy")
# Only recordings of releases up to 0.6 have these two.
WRITER = _host(WORD, "writer", by="rank")
WRITER_RATE = _host(BYTES, "writer_rate", by="rank")
# The kubelet, a Prometheus and the API servers provide these too (usage.py).
RESOURCE_USE = _host(FACT, "resource_use", by="of", keep=RETENTION_15M_SECONDS)
NEIGHBOUR_USE = {
    "cpu": _host(NUMBER, "neighbour_cores", by="neighbour"),
    "memory": _host(BYTES, "neighbour_memory", by="neighbour"),
    "disk": _host(BYTES, "neighbour_writes", by="neighbour"),
    "lists": _host(NUMBER, "client_lists", by="neighbour"),
}
NEIGHBOURS_UNSEEN = declare(SourceName.NEIGHBOURS, FACT, "neighbours_unseen")
UNIT_UNSEEN = declare(SourceName.NEIGHBOURS, FLAG, "unit_unseen")
CLOCK_SYNCED = _host(FLAG, "clock_synced")
CLOCK_ERROR = _host(SECONDS, "clock_error")
TCP_SENT = _host(COUNTER, "tcp_sent")
TCP_RETRANSMITTED = _host(COUNTER, "tcp_retransmitted")
NET_ERRORS = _host(COUNTER, "net_errors")
NET_DROPS = _host(COUNTER, "net_drops")
LEFTOVER_BYTES = _host(BYTES, "leftover_bytes", by="kind")
LEFTOVER_FILES = _host(NUMBER, "leftover_files", by="kind")
DATA_MISSING = _host(FLAG, "data_missing")
DB_FILE_DELETED = _host(FLAG, "db_file_deleted")

# --- registry: counts of the key space -----------------------------------------------------------
_registry = partial(declare, SourceName.REGISTRY, keep=8100.0)
REGISTRY = _registry(FACT, "registry")
REGISTRY_KEYS = _registry(NUMBER, "registry_keys", by="resource")
REGISTRY_BYTES = _registry(BYTES, "registry_bytes", by="resource")
KEY_DELETION = declare(SourceName.DELETIONS, FACT, "key_deletion", keep=1800.0)
CHANGES = declare(SourceName.CHANGES, FACT, "changes", keep=1800.0)
DELETED_SCOPES = declare(SourceName.SCOPES, FACT, "deleted_scopes", keep=1800.0)

# --- etcdscope itself ----------------------------------------------------------------------------
SCRAPE_INTERVAL = declare(SourceName.PROMETHEUS, SECONDS, "scrape_interval")

_self = partial(declare, SourceName.SELF)
# On a member, by the name of a duration: how much longer than its value that was measured.
LOOP_LAG = _self(SECONDS, "loop_lag", by="of")
READ_INTERVAL = _self(SECONDS, "read_interval")
UNANSWERED_SECONDS = _self(SECONDS, "unanswered_seconds", by="peer", keep=1.0)
SINK_FAILING = _self(SECONDS, "sink_failing", by="sink")
SINK_DROPPED = _self(NUMBER, "sink_dropped", by="sink")
PERSISTED = _self(FACT, "memory")
# The time of a start, and the incidents that the agent continues from its previous run.
RESUMED = _self(FACT, "resumed")
CLOSURE = _self(FACT, "closure", keep=3600.0)
STORE_FAILING = _self(SECONDS, "store_failing")
MONITORING_GAP = _self(SECONDS, "monitoring_gap", by="partner")
PARTNER_ABSENT = _self(SECONDS, "partner_absent", by="partner")
# The other agent of a pair polls this cluster too.
PARTNER_POLLS = _self(FLAG, "partner_polls")
PARTNER_UNEXPLAINED = _self(SECONDS, "partner_unexplained", by="partner")


def by_metric(
    signals: Iterable[Signal], names: Callable[[Signal], tuple[str, ...]] = attrgetter("metrics")
) -> tuple[dict[str, Signal], tuple[Signal, ...]]:
    """Return the first signal of each metric, and the other signals of the same metrics."""
    primary: dict[str, Signal] = {}
    pairs = [(signal, metric) for signal in signals for metric in names(signal)]
    secondary = dict.fromkeys(s for s, metric in pairs if primary.setdefault(metric, s) is not s)
    return primary, tuple(secondary)


BY_METRIC, SECONDARY_SIGNALS = by_metric(TABLE.values())

# --- through Prometheus --------------------------------------------------------------------------
SCRAPED, SECONDARY_SCRAPED_SIGNALS = by_metric(
    (signal for signal in TABLE.values() if not signal.direct_only), attrgetter("names")
)
# ``up`` shows whether the scrape succeeded. The other two metrics carry their value in a label.
UP = "up"
SERVER_ID = "etcd_server_id"
SERVER_VERSION = "etcd_server_version"
