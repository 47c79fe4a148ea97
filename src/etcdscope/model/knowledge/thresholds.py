"""The default thresholds that apply to both live clusters and pasted text."""

from typing import Final

from etcdscope.model.knowledge.behaviours import APPLY_BACKLOG_ENTRIES

# Fractions of the limit. etcd itself warns at 80 % of its file descriptors.
QUOTA_NEAR_SHARE: Final = 0.8
DESCRIPTORS_NEAR_SHARE: Final = 0.8

# A database is fragmented if less than this share of its file is in use.
FRAGMENTED_IN_USE_SHARE: Final = 0.5
# Members have the same data if the smallest size is at least this share of the largest.
SAME_DATA_SHARE: Final = 0.75
# With the same data, a file this many times the size of another was not defragmented.
UNEVEN_FILES_RATIO: Final = 2.0

# Committed entries that are not applied. etcd refuses writes beyond so many.
APPLY_REFUSAL_ENTRIES: Final = APPLY_BACKLOG_ENTRIES.constant
APPLY_LAG_ENTRIES: Final = APPLY_REFUSAL_ENTRIES // 5

MAX_VOTERS: Final = 7  # etcd's FAQ

# etcd logs a step of a request, such as its apply, as slow from this duration on.
SLOW_STEP_SECONDS: Final = 0.1
# A request has at least two such steps. TCP, too, resends a lost packet after this at the earliest.
SLOW_REQUEST_SECONDS: Final = 2 * SLOW_STEP_SECONDS

# etcd's documentation: the p99 of a good disk is under 10 ms; over 100 ms is bad.
FSYNC_GOOD_SECONDS: Final = 0.01
# Disk latency has two thresholds. A detector sees the last seconds, and must not page for a burst.
# Pasted metrics cover the whole life of a process, where bursts are diluted.
FSYNC_SLOW_SECONDS: Final = SLOW_STEP_SECONDS
FSYNC_SLOW_LIFETIME_SECONDS: Final = 0.03
COMMIT_SLOW_SECONDS: Final = 0.25
COMMIT_SLOW_LIFETIME_SECONDS: Final = 0.1
# A healthy member may have this many committed entries that are not applied yet.
MAX_UNAPPLIED_ENTRIES: Final = 10
