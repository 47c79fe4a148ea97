"""The one table of what differs between the versions of etcd, and of what may differ in the next.

etcd promises its API, and nothing else. A count of bytes or the order of its interceptors is known
only for the series whose source was read. Whatever is inferred from such a detail is a blind spot
on any other series: a detector declares it in ``relies_on``, and other code asks ``holds_for``.

docs/etcd-versions.md is generated from this table. Defects and advisories are not part of it.
"""

from collections.abc import Mapping
from typing import Final, Generic, TypeVar

from msgspec import Struct

from etcdscope.model.knowledge.version import Version

T = TypeVar("T")
NEWEST_KNOWN_SERIES: Final = (3, 7)


def is_newer_series(version: Version | None) -> bool:
    return version is not None and version[:2] > NEWEST_KNOWN_SERIES


class Behaviour(Struct, Generic[T], frozen=True):
    """``values``: how etcd behaves from each of these versions on, until the next one.

    ``about``: a statement that is true or false, or else what the value means.
    ``source``: the file of etcd that decides it, in the newest series that we know.
    ``carries_over``: a newer series is taken to behave as the newest that we know. That is so for
        the API and for defaults, and where a change would cost evidence but invent no fault.
    """

    about: str
    source: str
    values: Mapping[Version, T]
    carries_over: bool = False

    def of(self, version: Version | None) -> T | None:
        """Return None if it is not known how that version behaves."""
        if version is None or (is_newer_series(version) and not self.carries_over):
            return None
        since = max((one for one in self.values if one <= version), default=None)
        return None if since is None else self.values[since]

    def holds_for(self, version: Version | None) -> bool:
        """Return whether it can be relied on. Without a version, only if no versions differ."""
        if version is None:
            return len(self.values) == 1 and all(self.values.values())
        return bool(self.of(version))

    def first_after(self, version: Version = (0, 0, 0)) -> Version | None:
        """Return the next version from which it holds."""
        return min((v for v, value in self.values.items() if value and v > version), default=None)

    @property
    def constant(self) -> T:
        """Return the value of all known versions. Errors: ValueError if they differ."""
        (value,) = self.values.values()
        return value


_ANY: Final = (3, 0, 0)
_ALWAYS: Final = {_ANY: True}


def _since(version: Version) -> Mapping[Version, bool]:
    return {_ANY: False, version: True}


def _until(version: Version) -> Mapping[Version, bool]:
    return {_ANY: True, version: False}


# --- The API ---

STATUS_HAS_PROGRESS: Final = Behaviour(
    "Status has the applied index, the size in use and whether the member is a learner",
    "api/etcdserverpb/rpc.proto",
    _since((3, 4, 0)),
    carries_over=True,
)
STATUS_HAS_QUOTA: Final = Behaviour(
    "Status has the quota and the target of a downgrade",
    "api/etcdserverpb/rpc.proto",
    _since((3, 6, 0)),
    carries_over=True,
)
STATUS_LISTS_ALARMS: Final = Behaviour(
    "the errors in Status name each alarm, as in `alarm:NOSPACE`",
    "server/etcdserver/api/v3rpc/maintenance.go",
    _ALWAYS,
    carries_over=True,
)
HASH_NAMES_REVISION: Final = Behaviour(
    "HashKV names the revision of its hash",
    "api/etcdserverpb/rpc.proto",
    _since((3, 6, 0)),
    carries_over=True,
)
LINEARIZABLE_MEMBER_LIST: Final = Behaviour(
    "a quorum can confirm the member list",
    "api/etcdserverpb/rpc.proto",
    _since((3, 5, 0)),
    carries_over=True,
)
KEYS_ONLY_HAS_LEASES: Final = Behaviour(
    "a read of keys without values returns their leases",
    "server/storage/mvcc/kvstore_txn.go",
    _until((3, 7, 0)),
)
PROGRESS_FOLLOWS_EVENTS: Final = Behaviour(
    "a watch reports its progress only after all earlier events",
    "server/etcdserver/api/v3rpc/watch.go",
    {_ANY: False, (3, 4, 31): True, (3, 5, 0): False, (3, 5, 13): True},
    carries_over=True,
)
WATCH_BATCH_REVISIONS: Final = Behaviour(
    "the most revisions in one response to a watch of the history",
    "server/storage/mvcc/watcher_group.go",
    {_ANY: 1_000},
    carries_over=True,
)

# --- Counters of requests ---

COUNTS_REFUSALS: Final = Behaviour(
    "a member counts the calls that it refuses as a learner",
    "server/etcdserver/api/v3rpc/grpc.go",
    {_ANY: False, (3, 5, 28): True, (3, 6, 0): False, (3, 6, 9): True},
)
LEARNER_REFUSAL_CODE: Final = Behaviour(
    "the gRPC code with which a learner refuses a call",
    "api/v3rpc/rpctypes/error.go",
    {_ANY: "Unavailable", (3, 6, 0): "FailedPrecondition"},
)
CANCELLED_READ_CODE: Final = Behaviour(
    "the gRPC code that is counted for a read which its client has given up",
    "server/etcdserver/api/v3rpc/grpc.go",
    {_ANY: "Unknown", (3, 6, 0): "Canceled"},
    carries_over=True,
)
CANCELLED_WRITE_CODE: Final = Behaviour(
    "the gRPC code that is counted for a write which its client has given up",
    "server/etcdserver/api/v3rpc/util.go",
    {_ANY: "Unknown", (3, 7, 0): "Canceled"},
    carries_over=True,
)
COUNTS_REFUSED_BYTES: Final = Behaviour(
    "a member counts the bytes of a request before it refuses that request as too large",
    "server/etcdserver/api/v3rpc/codec.go",
    _ALWAYS,
)
FAILED_TXN_IS_ENTRY: Final = Behaviour(
    "a transaction whose compare fails is a Raft entry without a new revision",
    "server/etcdserver/v3_server.go",
    _ALWAYS,
)
WATCH_RESPONSES_ADD_UP: Final = Behaviour(
    "a watch gets responses only for its requests, its events, its progress and its cancellation",
    "server/etcdserver/api/v3rpc/watch.go",
    _ALWAYS,
)
COUNTS_SLOW_WATCHERS: Final = Behaviour(
    "a watcher counts as slow while it reads the history, or while its events are not sent",
    "server/storage/mvcc/watchable_store.go",
    _ALWAYS,
)
SNAPSHOT_CHUNK_BYTES: Final = Behaviour(
    "the bytes in each message of a snapshot for a client",
    "server/etcdserver/api/v3rpc/maintenance.go",
    {_ANY: 32 * 1024},
)
TIMES_APPLIES: Final = Behaviour(
    "a histogram times the applied entries by operation",
    "server/etcdserver/txn/metrics.go",
    _since((3, 5, 0)),
    carries_over=True,
)

# --- Storage ---

SKIPPED_FSYNCS_ARE_UNCOUNTED: Final = Behaviour(
    "with `--unsafe-no-fsync`, a member counts only the fsync of a new WAL",
    "server/storage/wal/wal.go",
    _ALWAYS,
)
DISK_BUCKETS: Final = Behaviour(
    "the buckets of the histograms of fsyncs and commits, which double from 1 ms",
    "server/storage/wal/metrics.go",
    {_ANY: 14},
    carries_over=True,
)
COUNTS_OPEN_READS: Final = Behaviour(
    "a member counts the read transactions that are open at each commit",
    "server/storage/backend/backend.go",
    _ALWAYS,
)
AUTH_REVISION_IS_SHARED: Final = Behaviour(
    "members that have applied the same entries have the same revision of users and roles",
    "server/auth/store.go",
    _ALWAYS,
)
STORES_HASHES: Final = Behaviour(
    "a member keeps the hashes of its last ten compactions",
    "server/storage/mvcc/hash.go",
    _since((3, 5, 5)),
)
STORES_ONLY_RIGHT_HASHES: Final = Behaviour(
    "a member keeps no hash after an interrupted compaction, which would be wrong",
    "server/storage/mvcc/kvstore.go",
    _since((3, 5, 10)),
)
COMPACTION_YIELDS: Final = Behaviour(
    "a compaction pauses after each batch, so that requests get through",
    "server/storage/mvcc/kvstore_compaction.go",
    _since((3, 5, 19)),
    carries_over=True,
)

# --- Starting and stopping ---

KNOWN_START_CHECKS: Final = Behaviour(
    "a start checks the flags and files as etcdscope's dry run does",
    "server/embed/config.go",
    _ALWAYS,
)
KNOWN_FILE_FORMATS: Final = Behaviour(
    "the WAL and the database have the formats that etcdscope reads",
    "server/storage/wal/decoder.go",
    _ALWAYS,
)
REFUSES_LONG_RECORDS: Final = Behaviour(
    "a start refuses a torn record of 10 MiB or more in the WAL, instead of removing it",
    "server/storage/wal/decoder.go",
    _until((3, 5, 0)),
    carries_over=True,
)
REFUSES_FIELD_OVERRUN: Final = Behaviour(
    "a start refuses a last record with a field that runs beyond its end, instead of removing it",
    "server/storage/wal/decoder.go",
    _since((3, 7, 0)),
    carries_over=True,
)
CHECKS_KEY_ORDER: Final = Behaviour(
    "a start fails if the keys in the database are out of order",
    "server/go.mod",  # the version of bbolt
    _since((3, 5, 0)),
    carries_over=True,
)
READS_CLUSTER_FROM_DATABASE: Final = Behaviour(
    "a start reads the members from the database, not from the v2 store",
    "server/etcdserver/bootstrap.go",
    _since((3, 6, 0)),
    carries_over=True,
)
IGNORES_SNAPSHOT_FILES: Final = Behaviour(
    "a start needs no `.snap` file",
    "server/etcdserver/bootstrap.go",
    _since((3, 7, 0)),
    carries_over=True,
)
RESERVED_DESCRIPTORS: Final = Behaviour(
    "the file descriptors that a member withholds from its clients",
    "server/embed/etcd.go",
    {_ANY: 150},
    carries_over=True,
)
ANNOUNCES_SHUTDOWN: Final = Behaviour(
    "a member without peers closes its ports in another way at a shutdown than at a crash",
    "server/embed/etcd.go",
    _since((3, 5, 0)),
    carries_over=True,
)
KNOWN_LOG_MESSAGES: Final = Behaviour(
    "the log words exits, slow requests and unreachable peers as etcdscope expects",
    "server/etcdserver/server.go",
    _ALWAYS,
    carries_over=True,
)

# --- Restores and upgrades ---

HAS_ETCDUTL: Final = Behaviour(
    "the release has `etcdutl`", "etcdutl/main.go", _since((3, 5, 0)), carries_over=True
)
ETCDCTL_RESTORES: Final = Behaviour(
    "`etcdctl` has `snapshot restore`",
    "etcdctl/ctlv3/command/snapshot_command.go",
    _until((3, 6, 0)),
    carries_over=True,
)
BUMPS_REVISION: Final = Behaviour(
    "`snapshot restore` has `--bump-revision` and `--mark-compacted`",
    "etcdutl/etcdutl/snapshot_command.go",
    {_ANY: False, (3, 4, 27): True, (3, 5, 0): False, (3, 5, 10): True},
    carries_over=True,
)
HAS_STORAGE_VERSION: Final = Behaviour(
    "the database records the version of its schema",
    "server/storage/schema/schema.go",
    _since((3, 6, 0)),
    carries_over=True,
)

# --- Membership ---

CHECKS_NEW_MEMBERS: Final = Behaviour(
    "a member can be added only if enough voters have started and are connected",
    "server/etcdserver/server.go",
    _ALWAYS,
)
ADDING_NEEDS_ALL_VOTERS: Final = Behaviour(
    "adding a member needs all voters connected, not only the quorum of the larger cluster",
    "server/etcdserver/server.go",
    {_ANY: True, (3, 5, 30): False, (3, 6, 0): True, (3, 6, 11): False},
)
LEARNER_READY_RATIO: Final = Behaviour(
    "the share of the leader's log that a learner needs to be promoted",
    "server/etcdserver/server.go",
    {_ANY: 0.9},
)
REPAIRS_MEMBER_LIST: Final = Behaviour(
    "a start leaves no outdated copy of the member list in the database",
    "server/etcdserver/api/membership/cluster.go",
    _since((3, 5, 26)),
    carries_over=True,
)

# --- Raft ---

PUBLISHES_RAFT_STATUS: Final = Behaviour(
    "`/debug/vars` has Raft's role, term, leader and indexes, and the progress of each peer",
    "server/etcdserver/raft.go",
    _ALWAYS,
    carries_over=True,
)
ONE_RAFT_LOOP: Final = Behaviour(
    "one goroutine writes the WAL, sends Raft's messages and updates the indexes in Status",
    "server/etcdserver/raft.go",
    _ALWAYS,
)
OWN_MATCH_IS_UNSAVED: Final = Behaviour(
    "a leader's own progress includes the entries that it has not saved yet",
    "server/go.mod",  # the version of raft: appendEntry in its raft.go
    _until((3, 6, 0)),
)
PRE_VOTE_BY_DEFAULT: Final = Behaviour(
    "pre-vote is on by default",
    "server/embed/config.go",
    _since((3, 5, 0)),
    carries_over=True,
)
APPLY_BACKLOG_ENTRIES: Final = Behaviour(
    "the committed entries that may wait to be applied before a member refuses writes",
    "server/etcdserver/v3_server.go",
    {_ANY: 5_000},
    carries_over=True,
)
CATCH_UP_ENTRIES: Final = Behaviour(
    "the entries that a leader keeps by default for a follower that lags",
    "server/etcdserver/server.go",
    {_ANY: 5_000},
    carries_over=True,
)
KEEPS_ENTRIES_UNTIL_SNAPSHOT: Final = Behaviour(
    "a member keeps all entries since its last Raft snapshot in memory",
    "server/etcdserver/server.go",
    _until((3, 6, 0)),
    carries_over=True,
)
READ_RETRY_SECONDS: Final = Behaviour(
    "the seconds after which a member asks the leader again to confirm a read",
    "server/etcdserver/read/read.go",
    {_ANY: 0.5},
    carries_over=True,
)
KEEPALIVE_BYTES: Final = Behaviour(
    "the bytes that a member counts for each keepalive on a stream to or from a peer",
    "server/etcdserver/api/rafthttp/stream.go",
    {(3, 0, 0): 30, (3, 6, 0): 20, (3, 7, 0): 2},
)
KEEPALIVE_BYTES_FROM_OLDER: Final = Behaviour(
    "the same for one of the two streams from a peer that runs the series before",
    "server/etcdserver/api/rafthttp/msg_codec.go",
    {(3, 0, 0): 30, (3, 6, 0): 32, (3, 7, 0): 20},
)
