"""Detects full data and WAL file systems, oversized quotas, and leftover snapshot files."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts import logs
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import restart, restart_each, start
from etcdscope.model.signal import (
    DB_BYTES,
    DB_IN_USE_BYTES,
    DEFRAG_INFLIGHT,
    FS_BYTES,
    FS_FREE,
    FS_INODES,
    FS_INODES_FREE,
    LEFTOVER_BYTES,
    LEFTOVER_FILES,
    QUOTA_BYTES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import mib
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import DISK_FULL, SERVER_READY

BYTES_PER_MIB = 1 << 20
BYTES_PER_GIB = 1 << 30
# The fill rate is measured separately in both halves of this period, and the results must agree.
FILL_RATE_LOOKBACK_SECONDS = 60.0
# A running member that cannot write logs the error with every attempt.
MAX_LOG_ERROR_AGE_SECONDS = 60.0


@detector(
    "disk-full",
    depends_on=(SourceName.HOST, SourceName.LOGS),
    needs=(FS_FREE,),
    limits={
        # etcd allocates each WAL segment of 64 MiB as a whole (SegmentSizeBytes in
        # server/storage/wal/wal.go), and exits if it cannot.
        "critical_bytes": 80.0 * BYTES_PER_MIB,
        "share": 0.1,
        # Do not warn while this much is free, even if it is less than a tenth of a large disk.
        "warning_bytes": 5.0 * BYTES_PER_GIB,
        "inodes": 100.0,
        # Forecast at most five times the measured period, because bulk writes do not go on for
        # ever.
        "lasts": 5 * FILL_RATE_LOOKBACK_SECONDS,  # forecast seconds until the disk is full
    },
    # A cleanup frees enough space to pass these margins, but log rotation does not.
    hysteresis={
        "critical_bytes": 1.25,
        "share": 1.2,
        "warning_bytes": 1.2,
        "inodes": 1.5,
        "lasts": 1.5,
    },
    opens_after=1.0,
    closes_after=3.0,
    one_incident_per_cluster=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("apply-lag", within=15),
        on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS, within=30),
        on_same_subject("member-isolated", "member-unreachable", "wal-fsync-slow", within=30),
        on_same_subject("member-down", "member-restarting", before=UNLIMITED_SECONDS, within=30),
        on_member_or_its_links(*LINKS, within=30),
    ),
    kubernetes="one API server",
    impact="When etcd cannot write, it exits and cannot start again: the cluster loses this member."
    " This is not etcd's quota; etcd raises no NOSPACE alarm.",
    runbook=(
        Step("See what fills the disk.", "df -h; df -i; du -xsh DATA_DIR/* | sort -h"),
        Step("Free space outside etcd's `member` directory: logs, snapshots, images."),
        start("Never delete WAL files. If the member has stopped, start it once there is space."),
    ),
)
def disk_full(window: Window, limits: Limits) -> Iterator[Finding]:
    """The file system of a member's data or WAL is full, or soon will be.

    Signal:  free bytes and inodes compared with what the next WAL segment needs, and when they run
             out at the rate of the last minute; or "no space left on device" in etcd's log.
    Source:  statvfs of the data directory; node_filesystem_*; the member's log.
    Means:   Logs, images, snapshots or another tenant fill the disk; or etcd's database does.
    """
    log_findings = {finding.subject: finding for finding in _findings_from_logs(window)}
    for member in window.members:
        shortages = [
            s
            for directory in ("wal", "data")
            if (s := _find_shortage(window, member.id, directory, limits))
        ]
        if not shortages:
            continue
        worst = max(shortages, key=lambda s: s.severity)
        if worst.latent and worst.subject in log_findings:
            continue
        log_findings.pop(worst.subject, None)
        yield worst
    # The logs cover hosts that are not monitored, and disks that were full only between two polls.
    yield from log_findings.values()


def _findings_from_logs(window: Window) -> Iterator[Finding]:
    """Yield findings for members that logged "no space left on device" recently or on exit."""
    for log_source in logs.writers(window):
        fatal_event = logs.fatal_event(window, log_source, DISK_FULL)
        event = fatal_event or logs.last_event(
            window, log_source, DISK_FULL, within=MAX_LOG_ERROR_AGE_SECONDS
        )
        ready_event = logs.last_event(window, log_source, SERVER_READY)
        if event is None or (ready_event is not None and ready_event.at > event.at):
            continue
        yield Finding(
            logs.writer_subject(window, log_source),
            Severity.WARNING if len(window.voters) > 1 else Severity.CRITICAL,
            f"{logs.writer_label(window, log_source)} cannot write: the file system"
            " of its data is full",
            (logs.event_evidence(window, log_source, event),),
            ruled_out=(RuledOut("quota-exhausted", "the file system is full, not etcd's quota"),),
            confidence=0.95,
        )


def _find_shortage(window: Window, member: str, directory: str, limits: Limits) -> Finding | None:
    """Return the shortage on the file system of ``directory``, which is "wal" or "data"."""
    free, size = (
        window.number(member, FS_FREE, directory),
        window.number(member, FS_BYTES, directory),
    )
    if free is None or not size:
        return None
    disk_label = f"The {'WAL' if directory == 'wal' else 'data'} disk of {window.label(member)}"
    evidence = (
        window.evidence(
            member, FS_FREE, free, limit=limits["critical_bytes"], says=f"of {mib(size)}"
        ),
    )
    free_inodes, total_inodes = (
        window.number(member, FS_INODES_FREE, directory),
        window.number(member, FS_INODES, directory),
    )
    if free_inodes is not None and total_inodes and free_inodes < limits["inodes"]:
        inode_evidence = window.evidence(
            member, FS_INODES_FREE, free_inodes, limit=limits["inodes"]
        )
        return _shortage(
            member, Severity.CRITICAL, f"{disk_label} has no inodes left", (inode_evidence,)
        )
    if free < limits["critical_bytes"]:
        summary = f"{disk_label} is full: {mib(free)} left, but the next WAL segment needs 64 MiB"
        return _shortage(member, Severity.CRITICAL, summary, evidence)
    if free < limits["share"] * size and free < limits["warning_bytes"]:
        summary = f"{disk_label} is almost full: {mib(free)} of {mib(size)} left"
        return _shortage(member, Severity.WARNING, summary, evidence)
    seconds_left = (
        None
        if _defrag_copy_fits(window, member, free)
        else _seconds_until_full(window, member, directory, free, limits)
    )
    if seconds_left is not None and seconds_left < limits["lasts"] and free < 0.5 * size:
        minutes = max(seconds_left / 60, 1)
        summary = f"{disk_label} will be full in {minutes:.0f} min at this rate: {mib(free)} left"
        return _shortage(member, Severity.WARNING, summary, evidence)
    return None


def _shortage(
    member: str, severity: Severity, summary: str, evidence: tuple[Evidence, ...]
) -> Finding:
    return Finding(
        Subject.member(member),
        severity,
        summary,
        evidence,
        ruled_out=(RuledOut("quota-exhausted", "it is the file system, not etcd's quota"),),
        confidence=0.95,
        latent=severity < Severity.CRITICAL,
    )


def _defrag_copy_fits(window: Window, member: str, free: float) -> bool:
    """Return whether a defragmentation is filling the disk, and its copy of the data will fit."""
    used = window.number(member, DB_IN_USE_BYTES, within=60.0)
    return window.number(member, DEFRAG_INFLIGHT) == 1 and used is not None and used < free


def _seconds_until_full(
    window: Window, member: str, directory: str, free: float, limits: Limits
) -> float | None:
    """Return the seconds until the disk is full, or None if it is not filling steadily.

    Once reported, a forecast uses the mean rate, so that a pause in the writes does not end the
    finding.
    """
    samples = window.samples(member, FS_FREE, directory, over=FILL_RATE_LOOKBACK_SECONDS)
    span = samples[-1][0] - samples[0][0] if samples else 0.0
    if limits.hysteresis_applied and span:
        used = samples[0][1] - samples[-1][1]
        return free * span / used if used > 0 else None
    if len(samples) < 4 or span < 0.8 * FILL_RATE_LOOKBACK_SECONDS:
        return None
    middle = samples[len(samples) // 2]
    rates = [
        (start[1] - end[1]) / (end[0] - start[0])
        for start, end in ((samples[0], middle), (middle, samples[-1]))
    ]
    slowest = min(rates)
    return free / slowest if slowest > 0 and max(rates) < 4 * slowest else None


@detector(
    "quota-exceeds-disk",
    period=SLOW_PERIOD_SECONDS,
    needs=(FS_BYTES, QUOTA_BYTES),
    # The finding cannot flap: quota and disk size are fixed, and the usage changes slowly.
    limits={"warning": 0.5},
    hysteresis={"warning": 0.9},
    opens_after=5.0,
    explained_by=(on_same_subject("disk-full"),),
    kubernetes="quota fills up",
    impact="If the database grows, the disk is full before the quota. etcd then exits on every such"
    " member, instead of raising NOSPACE and staying readable.",
    runbook=(
        Step("Compare the file system with the database.", "df -h DATA_DIR   # on {member}"),
        restart_each(
            "Enlarge the file system, or restart the members one by one with a smaller"
            " --quota-backend-bytes. Leave space for the WAL and for the copy that a"
            " defragmentation writes."
        ),
    ),
)
def quota_exceeds_disk(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member's quota is larger than the file system of its database.

    Signal:  the quota compared with the size of the file system, and the database's share of it.
    Source:  etcd_server_quota_backend_bytes; statvfs of the data directory; node_filesystem_*.
    Means:   The quota cannot protect this member. Info, until the database takes half of the disk.
    Not:     a disk that others fill, which disk-full reports.
    """
    for member in window.evaluable_members:
        quota, disk_size = (
            window.number(member, QUOTA_BYTES),
            window.number(member, FS_BYTES, "data"),
        )
        if not quota or not disk_size or quota <= disk_size:
            continue
        used = window.number(member, DB_BYTES) or 0.0
        yield Finding(
            Subject.member(member),
            Severity.WARNING if used > limits["warning"] * disk_size else Severity.INFO,
            f"{window.label(member)} has a quota of {mib(quota)},"
            f" but a disk of only {mib(disk_size)}",
            (
                window.evidence(member, QUOTA_BYTES, quota, limit=disk_size),
                window.evidence(member, DB_BYTES, used, says=f"of {mib(disk_size)}"),
            ),
            confidence=0.95,
            latent=True,
        )


@detector(
    "snapshot-files-orphaned",
    period=SLOW_PERIOD_SECONDS,
    needs=(LEFTOVER_BYTES,),
    limits={"bytes": 64.0 * BYTES_PER_MIB},
    opens_after=2.0,
    closes_after=70.0,  # the directory is read once a minute
    impact="They waste disk space.",
    runbook=(
        Step("List them.", "ls -la DATA_DIR/member/snap   # on the host of {member}"),
        restart(
            "Restart the member when convenient: etcd deletes them when it starts. Never delete"
            " them by hand while etcd runs."
        ),
    ),
)
def snapshot_files_orphaned(window: Window, limits: Limits) -> Iterator[Finding]:
    """Failed transfers or defragmentations left files in the snapshot directory.

    Signal:  the size of db.tmp.*, *.snap.db, tmp* and *.broken files that nobody has written to for
             ten minutes.
    Source:  the data directory, once a minute, if etcdscope may read it.
    Means:   A transfer or a defragmentation was interrupted, or etcd set a damaged snapshot aside.
    """
    for member in window.evaluable_members:
        kinds = window.keys(member, LEFTOVER_BYTES)
        sizes = {k: window.number(member, LEFTOVER_BYTES, k) or 0.0 for k in kinds}
        total = sum(sizes.values())
        if total < limits["bytes"] or window.number(member, DEFRAG_INFLIGHT):
            continue
        count = sum(window.number(member, LEFTOVER_FILES, k) or 0.0 for k in kinds)
        yield Finding(
            Subject.member(member),
            Severity.INFO,
            f"{window.label(member)} has {mib(total)} of leftover snapshot files",
            (
                window.evidence(member, LEFTOVER_FILES, count, says="files older than ten minutes"),
                *(
                    window.evidence(member, LEFTOVER_BYTES, size, name=f"leftover_{kind}")
                    for kind, size in sizes.items()
                    if size
                ),
            ),
            confidence=0.9,
        )
