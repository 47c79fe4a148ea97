"""Compares each member's disk with its own past."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.baseline import baseline
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import BASELINE
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.hourly import WEEK_DAYS
from etcdscope.model.timeseries.window import Window

_DAYS_AGO = {1: "yesterday", WEEK_DAYS: "last week"}


@detector(
    "disk-slower",
    period=SLOW_PERIOD_SECONDS,
    # etcd's FAQ recommends a p99 below 10 ms. Each bucket of the histogram is twice as wide as the
    # one before, so a factor of two can be a small change.
    limits={"seconds": 0.01, "times_usual": 3.0},
    hysteresis={"seconds": 0.8, "times_usual": 0.7},
    closes_after=20.0,
    one_incident_per_cluster=True,
    impact="Writes that wait for this disk can take longer than they did, and it has less reserve"
    " for a burst.",
    runbook=(
        Step("See when it began.", "etcdscope report --data-dir DIR --since 14d -o report.html"),
        Step("Find out what else writes to the disk.", "iotop -obn3   # on the host of {member}"),
        Step("Check the volume's IOPS limit and burst credits, or the drive and its write cache."),
    ),
)
def disk_slower(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member's WAL disk is several times slower than last week, and too slow for etcd.

    Signal:  the p99 of the WAL fsyncs in each of the last three full hours, compared with the same
             hours a week ago, or on the oldest day of a shorter history.
    Source:  etcd_disk_wal_fsync_duration_seconds, in the agent's history or in Prometheus.
    Means:   The disk wears out, is throttled or has more work. This is a note. It ends after a
             fast hour, or once last week was as slow.
    Not:     a disk that was always slow; a backup that slows it at the same time each night.
    """
    for disk in baseline(window).disks:
        member = window.endpoints.get(disk.member, disk.member)
        threshold = max(limits["seconds"], limits["times_usual"] * disk.before)
        if disk.recent <= threshold or not disk.before or window.member(member) is None:
            continue
        then = _DAYS_AGO.get(disk.days, f"{disk.days} days ago")
        yield Finding(
            Subject.member(member),
            Severity.INFO,
            f"The disk of {window.label(member)} is {disk.recent / disk.before:.0f} times slower"
            f" than {then}: WAL fsync p99 {duration(disk.recent)}, up from {duration(disk.before)}",
            (Evidence("wal_fsync_p99", disk.recent, "s", threshold, BASELINE.source, member),),
            latent=True,
        )
