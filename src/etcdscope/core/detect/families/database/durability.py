"""Detects a member that confirms writes which are not on its disk."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.durability import fsync_off_evidence
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.remedy import restart
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


@detector(
    "fsync-off",
    period=SLOW_PERIOD_SECONDS,
    depends_on=(SourceName.RAFTVARS, SourceName.METRICS),
    one_incident_per_cluster=True,
    impact="A power cut or a crash of its host can lose writes that the member has confirmed, and"
    " can destroy its database.",
    runbook=(
        restart(
            "Remove --unsafe-no-fsync from the member's flags, variables or configuration file, and"
            " restart it."
        ),
    ),
)
def fsync_off(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member runs with --unsafe-no-fsync.

    Signal:  the flag on its command line; or a member that accepts writes, and has synced its WAL
             at most once since its start.
    Source:  cmdline at /debug/vars; etcd_disk_wal_fsync_duration_seconds.
    Means:   Somebody turned fsync off, often to hide a slow disk. etcdscope never moves the
             leadership to such a member.
    """
    for member in window.members:
        if evidence := fsync_off_evidence(window, member.id):
            yield Finding(
                Subject.member(member.id),
                Severity.WARNING,
                f"{member.label} runs with --unsafe-no-fsync, so a power cut can lose writes",
                (evidence,),
                confidence=1.0,
                latent=True,
            )
