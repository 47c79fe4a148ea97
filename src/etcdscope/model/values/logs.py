"""One event from a member's log, with the time at which the member wrote it."""

from typing import Final

from msgspec import Struct

# Kinds that detectors use. src/etcdscope/core/reference/messages/ explains all kinds.
UNKNOWN: Final = "unknown"
SKIPPED: Final = "log-skipped"
SERVER_STARTING: Final = "server-starting"
SERVER_READY: Final = "server-ready"
SERVER_STOPPING: Final = "server-stopping"
START_FAILED: Final = "start-failed"
PANIC: Final = "panic"
PEER_NAME_UNRESOLVED: Final = "peer-name-unresolved"
CLUSTER_ID_MISMATCH: Final = "cluster-id-mismatch"
SELF_REMOVED: Final = "self-removed"
PEER_WAS_REMOVED: Final = "peer-was-removed"
WAL_CORRUPT: Final = "wal-corrupt"
BACKEND_CORRUPT: Final = "backend-corrupt"
RAFT_STATE_LOST: Final = "raft-state-lost"
DISK_FULL: Final = "disk-full"
REQUEST_SLOW: Final = "request-slow"
APPLY_SLOW: Final = "apply-slow"
TRACE: Final = "trace"
REVISION_COMPACTED: Final = "revision-compacted"
HEARTBEAT_LATE: Final = "heartbeat-late"
FSYNC_SLOW: Final = "fsync-slow"
CONNECTION_REJECTED: Final = "connection-rejected"
CLOCK_DRIFT: Final = "clock-drift"

# zap's levels; capnslog's letters are converted to them.
ERROR_LEVELS: Final = frozenset({"error", "dpanic", "panic", "fatal"})
FATAL_LEVELS: Final = frozenset({"panic", "fatal"})  # the process exits after such a line


class TraceStep(Struct, frozen=True):
    """One step of a traced request. ``stage``: our name for it; ``says``: etcd's text."""

    stage: str
    seconds: float
    says: str


class LogEvent(Struct, frozen=True):
    """One log event, or ``count`` similar events merged into one.

    ``since``, ``at``: the times of the first and last event, in Unix seconds by the member's clock.
    ``member``: the hex id, if the line contains it.
    ``text``: etcd's message, truncated. For an unknown message, its pattern without numbers.
    ``seconds``, ``bytes``, ``entries``: the maximum over the merged events.
    ``host``: a name that did not resolve, or a peer's address.
    ``prefix``: the key prefix up to the Kubernetes resource, never a whole key.
    ``means``: a plain explanation of why the process exited, if the line reports an exit.
    """

    at: float
    kind: str
    level: str = "info"
    member: str = ""
    text: str = ""
    peer: str = ""
    term: int | None = None
    index: int | None = None
    seconds: float | None = None
    bytes: float | None = None
    entries: float | None = None
    error: str = ""
    host: str = ""
    client: str = ""
    operation: str = ""
    prefix: str = ""
    limit: int | None = None
    steps: tuple[TraceStep, ...] = ()
    count: int = 1
    since: float | None = None
    means: str = ""

    @property
    def ends(self) -> bool:
        """Return whether the process exits after this line."""
        return self.level in FATAL_LEVELS or self.kind == START_FAILED

    @property
    def began(self) -> float:
        """Return the time of the first merged event."""
        return self.at if self.since is None else self.since

    @property
    def slowest(self) -> TraceStep | None:
        """Return the slowest step of a trace; None without steps.

        The time between the logged steps counts as one step: etcd omits fast ones.
        """
        if not self.steps:
            return None
        unlogged_seconds = (self.seconds or 0.0) - sum(step.seconds for step in self.steps)
        largest = max(self.steps, key=lambda step: step.seconds)
        if unlogged_seconds > largest.seconds:
            return TraceStep("between", unlogged_seconds, "between the steps that were logged")
        return largest
