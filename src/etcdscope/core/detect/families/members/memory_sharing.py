"""Detects members that stall because other processes have taken their memory."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.responses import LATE_RESPONSE_SECONDS, response_delay
from etcdscope.core.detect.facts.shortage import (
    THRASHING_FAULTS_PER_SECOND,
    thrashing,
    unnamed_processes,
)
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.traits import Trait
from etcdscope.model.culprit import ResourceShortage, ShortageReason
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import restart
from etcdscope.model.text.formatting import host, size
from etcdscope.model.text.shortages import shortage_evidence, shortage_sentence
from etcdscope.model.timeseries.window import Window

_LOOKALIKES = (
    *("backend-commit-slow", "cpu-starved", "disk-hung", "disk-shared", "member-frozen"),
    *("member-isolated", "memory-exhausted", "wal-fsync-slow"),
)


@detector(
    "memory-shared",
    traits=Trait.EPISODIC,
    opens_after=1.0,
    closes_after=4.0,
    one_incident_per_cluster=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("apply-lag", within=15),
        on_same_subject(*_LOOKALIKES, before=60, within=15),
        on_member_or_its_links(*LINKS, "link-slow", within=15),
    ),
    kubernetes="writes are slow",
    impact="Requests through this member stall, and the kernel may kill etcd.",
    runbook=(
        Step(
            "See which processes hold the memory.",
            "ps -eo rss,pid,comm --sort -rss | head   # on the host of {member}",
        ),
        restart("Reserve memory for etcd (systemd: MemoryMin=), or give it a host of its own."),
    ),
)
def memory_shared(window: Window, _: Limits) -> Iterator[Finding]:
    """Other processes have taken the member's memory, so it waits for its own pages.

    Signal:  the member is slow or silent; 95 % of the memory of its host, or of a cgroup that it
             shares, cannot be reclaimed; and it has major page faults. The finding names who has
             grown most, or else who holds most.
    Source:  /proc/meminfo, memory.stat of its cgroups, /proc/PID/stat; cAdvisor's metrics.
    Means:   Linux drops etcd's program and database from the page cache, and reads them again for
             each request. From outside, etcd looks frozen, or short of CPU.
    Not:     full memory beside a member that responds quickly; etcd's own limit.
    """
    for member in window.members:
        if shortage := _taken_memory(window, member.id):
            one, delay = status(window, member.id), response_delay(window, member.id)
            is_late = delay is not None and delay.most > LATE_RESPONSE_SECONDS
            if not one.responds or one.fails_clients or is_late:
                yield _finding(Subject.member(member.id), member.label, Severity.WARNING, shortage)
    for url in unnamed_processes(window):
        if shortage := _taken_memory(window, url):
            severity = Severity.WARNING if window.members else Severity.CRITICAL
            yield _finding(Subject.endpoint(url), f"etcd at {host(url)}", severity, shortage)


def _taken_memory(window: Window, subject: str) -> ResourceShortage | None:
    shortage = thrashing(window, subject)
    return None if shortage is None or shortage.reason is ShortageReason.OWN_LIMIT else shortage


def _finding(
    subject: Subject, label: str, severity: Severity, shortage: ResourceShortage
) -> Finding:
    use = shortage.use
    faults = Evidence(
        "major_faults",
        round(use.stalls or 0.0, 1),
        limit=THRASHING_FAULTS_PER_SECOND,
        source=use.source,
        member=subject.name,
    )
    return Finding(
        subject,
        severity,
        f"{label} stalls for lack of memory: {size(use.used)} of {size(use.capacity)} are in use."
        f" {shortage_sentence(shortage)}",
        (faults, shortage_evidence(shortage)),
        ruled_out=(RuledOut("member-frozen", "it runs, and waits for its pages"),),
        confidence=0.9,
        shortage=shortage,
    )
