"""Detects from a member's log why it does not start: damaged files or invalid settings."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.member_lists import still_listed
from etcdscope.core.detect.facts.starts import failed_starts
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy, start
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import (
    BACKEND_CORRUPT,
    PANIC,
    RAFT_STATE_LOST,
    START_FAILED,
    WAL_CORRUPT,
    LogEvent,
)

_REPLACE_STEPS = (
    remedy(Procedure.REPLACE_MEMBER),
    Step("Find the cause before another member is damaged.", "dmesg -T | grep -iE 'error|mce|ecc'"),
)
# etcd may have logged the reason long before etcdscope reads the log.
_MEMBER_DOWN_EFFECTS = (
    GENERAL_SYMPTOMS,
    on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS, within=15),
    on_same_subject("member-isolated", "member-unreachable", within=15),
    on_same_subject("member-down", "member-restarting", before=UNLIMITED_SECONDS, within=15),
    on_member_or_its_links(*LINKS, within=15),
)


@detector(
    "wal-corrupt",
    needs=(LOG_EVENT,),
    closes_after=2.0,
    explains=_MEMBER_DOWN_EFFECTS,
    kubernetes="one API server",
    impact="The member cannot start. A cluster of one has lost what came after its last snapshot.",
    impact_if={"the cluster serves": "The other members have the same entries, and a quorum."},
    runbook=_REPLACE_STEPS,
)
def wal_corrupt(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member does not start because its write-ahead log is damaged.

    Signal:  the member's last process ended with a WAL error, and the member has not answered
             since.
    Source:  etcd's log: a checksum mismatch, or records that do not fit together.
    Means:   Data on the disk was corrupted or overwritten. A torn last record alone is repaired by
             etcd.
    Next:    Search the kernel's log of that host for I/O and memory errors.
    """
    yield from _check_corruption(window, WAL_CORRUPT, "its WAL", "backend-corrupt")


@detector(
    "backend-corrupt",
    needs=(LOG_EVENT,),
    closes_after=2.0,
    explains=_MEMBER_DOWN_EFFECTS,
    kubernetes="one API server",
    impact="The member cannot start. A cluster of one needs its last snapshot.",
    impact_if={"the cluster serves": "The other members have the same data, and a quorum."},
    runbook=_REPLACE_STEPS,
)
def backend_corrupt(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member does not start, or panics, because its database file is damaged.

    Signal:  the member's last process ended with a database error, and the member has not answered
             since.
    Source:  etcd's log: a panic in bbolt, an invalid database, or a file that does not fit the
             snapshot.
    Means:   Pages on the disk were corrupted, or the disk lost confirmed writes in a power failure.
    Not:     another process that holds the file; etcd then waits and does not exit.
    Next:    Run bbolt check on the stopped member's file, and on a fresh snapshot of another
             member.
    """
    yield from _check_corruption(window, BACKEND_CORRUPT, "its database file", "wal-corrupt")


@detector(
    "raft-state-rolled-back",
    needs=(LOG_EVENT,),
    closes_after=2.0,
    explains=_MEMBER_DOWN_EFFECTS,
    kubernetes="one API server",
    impact="The member lost entries that it had acknowledged. If a quorum lost them, confirmed"
    " writes are lost.",
    runbook=(Step("Do not start it again with this data: it must not vote."), *_REPLACE_STEPS),
)
def raft_state_rolled_back(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member's disk is older than the state that the member had acknowledged.

    Signal:  raft panics because the leader knows of entries that the member no longer has.
    Source:  etcd's log: tocommit is out of range.
    Means:   Somebody restored a VM snapshot or a copy of the data directory, or the disk confirms
             fsyncs that it has not done.
    Next:    Find out who restored the disk. Check for --unsafe-no-fsync and for a write cache
             without battery.
    """
    for writer in logs.writers(window):
        if (event := logs.fatal_event(window, writer, RAFT_STATE_LOST)) is None:
            continue
        lost = f" (up to entry {event.index:.0f})" if event.index is not None else ""
        yield Finding(
            logs.writer_subject(window, writer),
            Severity.CRITICAL,
            f"{logs.writer_label(window, writer)} lost raft entries that it had acknowledged{lost}:"
            " its disk was reset to an older state",
            (logs.event_evidence(window, writer, event),),
            ruled_out=(RuledOut("wal-corrupt", "its files are readable"),),
            confidence=0.95,
        )


@detector(
    "start-failed",
    needs=(LOG_EVENT,),
    closes_after=2.0,
    one_incident_per_cluster=True,
    explains=_MEMBER_DOWN_EFFECTS,
    # Damaged files and full disks end a start as well.
    explained_by=(
        on_same_subject(
            "backend-corrupt",
            "disk-full",
            "raft-state-rolled-back",
            "wal-corrupt",
            before=UNLIMITED_SECONDS,
        ),
    ),
    kubernetes="one API server",
    impact="The member stays down until somebody fixes the cause: another start does not help.",
    impact_if={"the cluster serves": "The cluster tolerates one failure less."},
    runbook=(
        Step(
            "Read what the error means and how to fix it.",
            "journalctl -u etcd -n 100 | etcdscope explain   # on the host of {member}",
        ),
        Step("Compare its flags with the member list.", "etcdctl member list -w table"),
        start("Start it again once the reason is gone."),
    ),
)
def start_failed(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member exits at every start, and its log says why.

    Signal:  the member's last process ended with an error at its start or a panic, and it has not
             answered since.
    Source:  etcd's log.
    Means:   An empty data directory under the name of a member that had data, a flag that etcd does
             not accept, an --initial-cluster that does not fit, or a port that is in use.
    Not:     damaged files: wal-corrupt and backend-corrupt report those.
    """
    for writer in logs.writers(window):
        if (event := logs.fatal_event(window, writer, START_FAILED, PANIC)) is None:
            continue
        if _may_be_removed(window, writer, event.at):
            continue
        failures = failed_starts(window, writer)
        single_failure = "crashed" if event.kind == PANIC else "does not start"
        description = str(failures) if failures and failures.times > 1 else single_failure
        reason = event.error if event.kind == PANIC else event.means
        yield Finding(
            logs.writer_subject(window, writer),
            Severity.WARNING if len(window.voters) > 1 else Severity.CRITICAL,
            f"{logs.writer_label(window, writer)} {description}:"
            f" {reason or event.error or event.text}",
            (logs.event_evidence(window, writer, event),),
            ruled_out=(RuledOut("wal-corrupt", "etcd's error is not about its files"),),
            confidence=0.95,
        )


def _may_be_removed(window: Window, member: str, crashed_at: float) -> bool:
    """Return whether the member has just crashed, and its peers have not listed it since.

    A member that applies its own removal may crash at the next request.
    """
    was_running = (window.last_response_at(member) or 0.0) > crashed_at - logs.EXIT_DELAY_SECONDS
    if (
        not was_running
        or window.now - crashed_at > logs.EXIT_DELAY_SECONDS
        or len(window.members) < 2
    ):
        return False
    return not still_listed(window, member, crashed_at)


def _check_corruption(
    window: Window, kind: str, file: str, ruled_out_cause: str
) -> Iterator[Finding]:
    has_peers = len(window.voters) > 1
    suffix = "; the other members have the same data" if has_peers else ""
    for writer in logs.writers(window):
        if (event := logs.fatal_event(window, writer, kind)) is None:
            continue
        yield Finding(
            logs.writer_subject(window, writer),
            Severity.WARNING if has_peers else Severity.CRITICAL,
            f"{logs.writer_label(window, writer)} cannot start: {file} is"
            f" damaged{_corruption_detail(event)}{suffix}",
            (logs.event_evidence(window, writer, event), *_start_count_evidence(window, writer)),
            ruled_out=(RuledOut(ruled_out_cause, f"etcd's error is about {file}"),),
            confidence=0.95,
        )


def _corruption_detail(event: LogEvent) -> str:
    for text, detail in (
        ("crc mismatch", " (checksum mismatch)"),
        ("invalid database", " (invalid meta pages)"),
        ("freepages", " (invalid free-list)"),
        ("does not match with snapshot", " (older than its snapshot)"),
        ("is missing", " (file missing)"),
    ):
        if text in event.error or text in event.text:
            return detail
    return ""


def _start_count_evidence(window: Window, writer: str) -> Iterator[Evidence]:
    if (starts := logs.count_starts(window, writer, 600.0)) > 1:
        yield Evidence(
            "starts", float(starts), source=LOG_EVENT.source, says="in the last ten minutes"
        )
