"""What the review checks. An id that a detector has too stands for that detector's findings."""

from typing import Final

from etcdscope.tools.audit.rules import RULES, AuditRule


def _rules(*rows: tuple[str, str, str]) -> dict[str, AuditRule]:
    return {name: AuditRule(name, "", title, fix) for name, title, fix in rows}


_FIND_GROWTH: Final = (
    "To see what takes the space, run etcdscope registry. For its writer, run etcdscope registry"
    " changes."
)
_SAVE: Final = "Save backups on a schedule: etcdscope backup save DIRECTORY"
RESTART: Final = _rules(("restart-would-fail", "Each member would start again", ""))
RECOVERY: Final = _rules(
    ("backup-stale", "There is a recent backup", _SAVE),
    (
        "restore-test",
        "A backup was restored as a test",
        "Run etcdscope backup verify DIRECTORY --latest --restore.",
    ),
    ("voters", "The cluster survives the loss of a voter", "Add members until there are three."),
    ("voters-even", "The number of voters is odd", "Add a member, or remove one if three remain."),
    ("voters-too-many", "There are at most seven voters", "Remove members until five are left."),
    ("shared-host", "Voters have their own host addresses", "Move each voter to its own host."),
    ("shared-zone", "The cluster survives the loss of a zone", "Spread the voters over 3 zones."),
)
CAPACITY: Final = _rules(
    ("quota-exhausted", "The quota is not exhausted", "Run etcdscope fix."),
    ("quota-near", "The database is well below its quota", f"Run etcdscope fix. {_FIND_GROWTH}"),
    ("quota-forecast", "The quota will not be reached soon", _FIND_GROWTH),
    ("db-fragmented", "Most of the database file is in use", "Run etcdscope defrag."),
    ("registry-growing", "No resource grows steadily", _FIND_GROWTH),
    ("events-flood", "Events do not fill the database", _FIND_GROWTH),
    ("disk-full", "The disks have space", "Free space outside etcd's member directory."),
    (
        "quota-exceeds-disk",
        "The quota fits on the disk",
        "Enlarge the file system, or lower --quota-backend-bytes.",
    ),
    ("memory-exhausted", "The members have enough memory", "Give the member more memory."),
)
SETTINGS: Final = _rules(
    ("fsync-off", "Members sync their writes", "Remove --unsafe-no-fsync."),
    ("election-timeout", "The election timeout outlasts round trips and fsyncs", ""),
    ("failover-slow", "A failed leader is replaced quickly", ""),
    ("timeouts-differ", "All members have the same timeouts", ""),
    ("pre-vote-off", "Pre-vote is on", "Set --pre-vote=true on all members."),
    ("quota-size", "The quota is at most 8 GiB", ""),
    ("compaction", "Old revisions are compacted, and not too early", ""),
    (
        "compaction-stalled",
        "Compaction still runs",
        "To find out why, run etcdscope explain compaction-stalled.",
    ),
    ("snapshot-count", "Raft snapshots are neither too rare nor too frequent", ""),
    ("force-new-cluster", "No member forces a new cluster", "Remove --force-new-cluster."),
    (
        "strict-reconfig-check",
        "etcd refuses membership changes that lose the quorum",
        "Set --strict-reconfig-check=true on all members.",
    ),
    (
        "max-request-bytes",
        "Requests are limited to 10 MiB",
        "Set --max-request-bytes=10485760 or less, once no client writes larger values.",
    ),
    ("flags-drift", "All members have the same settings", "Set the same values on all members."),
    (
        "config-file-changed",
        "Each member runs with its present configuration file",
        "Restart one member at a time, each after etcdscope ok-to-stop. Then run the audit again.",
    ),
    (
        "version-skew",
        "All members run the same version",
        "Finish the upgrade. etcdscope upgrade checks what must come first.",
    ),
    ("version-known-bad", "The version has no known defect", "Upgrade to the newest patch."),
    (
        "end-of-life",
        "The version still gets patches",
        "To plan the upgrade, run etcdscope upgrade --to VERSION.",
    ),
)
REVIEW_RULES: Final = RESTART | RECOVERY | CAPACITY | SETTINGS
ALL_RULES: Final = REVIEW_RULES | RULES
SETS_FLAGS: Final = frozenset({*SETTINGS, "quota-exceeds-disk"}) - {
    *("compaction-stalled", "config-file-changed"),
    *("end-of-life", "version-known-bad", "version-skew"),
}
