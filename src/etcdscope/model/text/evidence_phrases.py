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
    "apiserver_db_bytes": "the API server reports a database of {}",
    "backup_age": "the last backup is {} old",
    "backup_bytes": "the backup has {}",
    "bytes_a_refusal": "{} received for each refused request",
    "commits_per_second": "{} commits/s",
    "compaction_seconds": "a compaction takes {}",
    "db_bytes": "database size {}",
    "db_growth_per_second": "the database grows by {}/s",
    "db_in_use_bytes": "{} of the database in use",
    "errors_a_second": "{} errors/s",
    "events_pending": "{} watch events pending",
    "fs_free": "{} free on its disk",
    "fs_inodes_free": "{} inodes free",
    "grpc_errors": "{} failed requests",
    "grpc_started": "{} requests",
    "hash_kv": "hash of the keys {}",
    "heartbeat_send_failures": "{} heartbeats sent late",
    "in_memory_answer": "responds from memory in {}",
    "in_memory_answer_others": "others respond from memory in {}",
    "late_answers": "{} of its responses are late",
    "leases_expired": "{} leases expired",
    "linearizable_seconds": "a linearizable read takes {}",
    "loop_lag": "etcdscope itself lags by {}",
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
    "reads_hang": "reads hang for {}",
    "received_bytes_per_s": "receives {}/s",
    "resident_bytes": "{} of memory",
    "revisions_kept": "{} revisions since the last compaction",
    "seconds_since_compaction": "the last compaction was {} ago",
    "sent_again": "{} of TCP segments are retransmitted",
    "sent_bytes_per_s": "sends {}/s",
    "silence": "no response for {}",
    "slow_watchers": "{} slow watchers",
    "status_errors": "Status reports {}",
    "wal_fsync_p90_others": "WAL fsync p90 of the others {}",
    "writer_rate": "another process writes {}/s",
}
