"""Detects WAL disks that another process keeps busy."""

from collections.abc import Iterator

from msgspec import Struct

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    on_any_subject,
    on_member_or_its_links,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.disk import MIN_FSYNC_SAMPLES
from etcdscope.core.detect.facts.host import HOST_LOOKBACK_SECONDS, disk_evidence, host_rate
from etcdscope.core.detect.facts.shortage import largest_writer
from etcdscope.core.detect.facts.waits import waits
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.culprit import ResourceShortage
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import restart
from etcdscope.model.signal import (
    DISK_BUSY,
    DISK_NAME,
    DISK_WRITES,
    DISK_WRITTEN,
    HOST_VIEW,
    PROC_WRITTEN,
    WAL_FSYNC,
    WRITER,
    WRITER_RATE,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import duration, size
from etcdscope.model.text.shortages import consumer_label, shortage_evidence
from etcdscope.model.timeseries.measurements import Unknown
from etcdscope.model.timeseries.window import Window
from etcdscope.model.usage import Consumer

BYTES_PER_MB = 1e6


class DiskContention(Struct, frozen=True):
    """A member's disk, and the neighbour that writes the most to it."""

    member: str
    disk: str
    shortage: ResourceShortage
    writer: Consumer
    fsync_p50_seconds: float


@detector(
    "disk-shared",
    depends_on=(SourceName.METRICS, SourceName.HOST),
    traits=Trait.EPISODIC,
    needs=(WAL_FSYNC, DISK_WRITES),
    limits={
        # These thresholds apply to the median fsync. etcd's documentation recommends a p99 under
        # 10 ms, and clients notice 50 ms.
        "info": 0.01,
        "warning": 0.05,
        # Other processes must write more than ordinary logging does, and more than etcd itself.
        "bytes": 2.0 * BYTES_PER_MB,
        "times_own": 3.0,  # write rate of other processes, relative to etcd's
        "busy": 0.5,  # minimum disk utilisation
    },
    opens_after=1.0,
    closes_after=5.0,
    one_incident_per_cluster=True,  # members on one disk cross the threshold at different moments
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("apply-lag", "storage-stalled-together", within=15),
        on_member_or_its_links("backend-commit-slow", "wal-fsync-slow", within=15),
    ),
    kubernetes="writes are slow",
    impact="etcd's writes can wait behind those of another process.",
    runbook=(
        Step("See what else writes to the disk.", "iotop -obn3   # on the host of {member}"),
        restart("Give etcd's WAL a disk of its own (--wal-dir)."),
    ),
)
def disk_shared(window: Window, limits: Limits) -> Iterator[Finding]:
    """Another process keeps the member's WAL disk busy.

    Signal:  a slow median fsync on a busy device to which others write most of the bytes. The
             finding names the pod, unit or program that stands out among them.
    Source:  etcd_disk_wal_fsync_duration_seconds; /proc/diskstats, /proc/PID/io.
    Means:   Logs, backups, image pulls or a database share the disk with etcd.
    """
    contentions = [
        c for m in window.evaluable_members if (c := _measure_contention(window, m, limits))
    ]
    for disk in dict.fromkeys(c.disk for c in contentions):
        yield _shared_disk_finding(window, [c for c in contentions if c.disk == disk], limits)


def _measure_contention(window: Window, member: str, limits: Limits) -> DiskContention | None:
    fsync = observed(window, member).quantile(WAL_FSYNC, 0.5, over=HOST_LOOKBACK_SECONDS)
    if not fsync or fsync.count < MIN_FSYNC_SAMPLES or fsync.value < limits["info"]:
        return None
    if (host_rate(window, member, DISK_BUSY) or 0.0) < limits["busy"]:
        return None
    if not waits(window, member).is_disk_time(fsync.value):
        return None
    shortage = largest_writer(window, member)
    if shortage is None or (writer := shortage.culprit) is None:
        return None
    etcd_write_rate = host_rate(window, member, PROC_WRITTEN) or 0.0
    other_write_rate = max(
        (host_rate(window, member, DISK_WRITTEN) or 0.0) - etcd_write_rate, writer.amount
    )
    if (
        other_write_rate < limits["bytes"]
        or other_write_rate < limits["times_own"] * etcd_write_rate
    ):
        return None
    return DiskContention(member, _disk_key(window, member), shortage, writer, fsync.value)


def _disk_key(window: Window, member: str) -> str:
    """Return a key for grouping members by disk. Each remote member gets a key of its own."""
    local = window.string(member, HOST_VIEW) == "proc"
    return (window.string(member, DISK_NAME) or "") if local else f"of {member}"


def _shared_disk_finding(
    window: Window, contentions: list[DiskContention], limits: Limits
) -> Finding:
    """Return one finding for all members on the same disk."""
    worst = max(contentions, key=lambda c: c.fsync_p50_seconds)
    process = "/".join((worst.writer.owner.name, *map(str, worst.writer.pids[:1])))
    disk = window.string(worst.member, DISK_NAME) or "the disk"
    members = window.labels(c.member for c in contentions)
    etcd_write_rate = host_rate(window, worst.member, PROC_WRITTEN)
    return Finding(
        Subject.member(worst.member) if len(contentions) == 1 else CLUSTER,
        limits.severity_for(worst.fsync_p50_seconds) or Severity.INFO,
        f"{members} wait{'s' if len(contentions) == 1 else ''} {duration(worst.fsync_p50_seconds)}"
        f" for {disk}:"
        f" {consumer_label(worst.writer)} writes {size(worst.writer.amount)}/s to it",
        without_none(
            shortage_evidence(worst.shortage),
            window.evidence(worst.member, WRITER, process, says=f"also writes to {disk}"),
            window.evidence(
                worst.member, WRITER_RATE, round(worst.writer.amount), limit=limits["bytes"]
            ),
            *(
                window.evidence(
                    c.member,
                    WAL_FSYNC,
                    round(c.fsync_p50_seconds, 4),
                    limit=limits["info"],
                    name="wal_fsync_p50",
                )
                for c in contentions
            ),
            Evidence(
                "etcd_writes",
                round(etcd_write_rate),
                "B",
                source=DISK_BUSY.source,
                member=worst.member,
                says="per second by etcd itself",
            )
            if not isinstance(etcd_write_rate, Unknown)
            else None,
            *disk_evidence(window, worst.member),
        ),
        ruled_out=without_none(
            RuledOut("wal-fsync-slow", "another process keeps the device busy"),
            waits(window, worst.member).cpu_ruled_out,
        ),
        confidence=0.92,
        shortage=worst.shortage,
    )
