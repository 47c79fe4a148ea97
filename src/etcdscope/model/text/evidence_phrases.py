"""How evidence reads whose name is no plain English. ``{}`` stands for the value with its unit."""

import re
from collections.abc import Mapping
from typing import Final

SPELLINGS: Final[Mapping[str, str]] = {
    "apiserver": "API server",
    "cpu": "CPU",
    "db": "database",
    "fds": "descriptors",
    "fs": "file system",
    "grpc": "gRPC",
    "oom": "OOM",
    "proc": "process",
    "rtt": "RTT",
    "wal": "WAL",
}
# The remark of ``errors_a_second``, which is also in stored incidents.
FAILING_METHOD: Final = re.compile(r"(\S{1,64}) (\S{1,64}), (\d{1,3}) ?% of its calls")
# The value and the remark of these are a whole sentence (``shortages.py``).
SHORTAGE_REASON: Final = re.compile(
    r"(?:cpu|disk|lists|memory)_(?:device|neighbour|nobody|own_limit|shared_limit)"
)
# Numbers of members whose remark names these members, and so says it all.
NAMED_IN_REMARK: Final = frozenset({"others", "peers_that_hear_it", "peers_that_lost_it"})
# Counters whose remark says that the value is per second.
RATES: Final[Mapping[str, str]] = {
    "client_sent_bytes": "sends {}/s to clients",
    "entries_without_revision": "{}/s change no key",
    "etcd_writes": "writes {}/s",
    "grpc_started": "{} requests/s",
    "slow_applies": "{} slow applies/s",
}
PHRASES: Final[Mapping[str, str]] = {
    "agent_cpu_wait": "etcdscope waits for a CPU {}",
    "also": "also: {}",
    "answers_lost": "{} unacknowledged",
    "apiserver_db_bytes": "the API server reports a database of {}",
    "apiserver_events_p99": "p99 of requests for events {}",
    "apiserver_others_p99": "p99 of other requests {}",
    "backup_age": "the last backup is {} old",
    "backup_bytes": "the backup has {}",
    "bytes_a_refusal": "{} received for each refused request",
    "certificate_issuer_peer": "its peer certificate is from {}",
    "commits_per_second": "{} commits/s",
    "compaction_seconds": "a compaction takes {}",
    "db_bytes": "database size {}",
    "db_growth_per_second": "the database grows by {}/s",
    "db_in_use_bytes": "{} of the database in use",
    "errors_a_second": "{} errors/s",
    "events_pending": "{} watch events pending",
    "fell_behind": "lag episodes {}",
    "fs_free": "{} free on its disk",
    "fs_inodes_free": "{} inodes free",
    "grpc_errors": "{} failed requests",
    "grpc_started": "{} requests",
    "hash_kv": "hash of the keys {}",
    "heartbeat_send_failures": "{} heartbeats sent late",
    "in_memory_answer": "responds from memory in {}",
    "in_memory_answer_others": "others respond from memory in {}",
    "late_answers": "{} of its responses are late",
    "leases_alive": "{} active leases",
    "leases_expired": "{} leases expired",
    "linearizable_seconds": "a linearizable read takes {}",
    "loop_lag": "etcdscope itself lags by {}",
    "lost_sight_of_leader": "leader losses {}",
    "major_faults": "{} major page faults/s",
    "newest_renewal": "the last lease renewal was {} ago",
    "out_of_range": "{} OutOfRange errors",
    "pinned_bytes": "{} of pinned pages",
    "process_at": "process started {}",
    "progress_match": "has replicated {}",
    "proposals_failed": "{} proposals failed",
    "proposals_pending": "{} proposals pending",
    "puts_a_txn": "{} puts per transaction",
    "quota_bytes": "quota {}",
    "quota_full_in": "the quota is full in {}",
    "raft_lead": "leader {}",
    "raft_stands_still": "raft has made no progress for {}",
    "range_bytes": "a Range response has {}",
    "range_entries": "a Range response has {}",
    "range_seconds": "a Range request takes {}",
    "read_transaction_open": "a read transaction has been open for {}",
    "reads_hang": "reads hang for {}",
    "received_bytes_per_s": "receives {}/s",
    "repair": "the repair: {}",
    "resident_bytes": "{} of memory",
    "revisions_kept": "{} revisions since the last compaction",
    "seconds_since_compaction": "the last compaction was {} ago",
    "run_queue_wait": "its threads wait {} a second for a core",
    "sent_again": "{} of TCP segments are retransmitted",
    "sent_bytes_per_s": "sends {}/s",
    "silence": "no response for {}",
    "slow_watchers": "{} slow watchers",
    "status_errors": "etcd reports {}",
    "takes_part": "available for the quorum: {}",
    "terms_raised_alone": "raised its term by {}",
    "unknown_for": "the state has been unknown for {}",
    "unready_for": "not ready for {}",
    "waiting_to_be_saved": "{} not yet written to the WAL",
    "wal_fsync_p90_others": "WAL fsync p90 of the others {}",
    "writer_rate": "another process writes {}/s",
}
