"""A member that crashes and restarts again and again."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.detect.causality import (
    EVER,
    KUBERNETES,
    LINKS,
    LOSS,
    SLOW_REQUESTS,
    anywhere,
    same,
    touching,
)
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.liveness import silence
from etcdscope.detect.facts.shutdown import disconnects, graceful_shutdowns, process_restarts
from etcdscope.detect.facts.starts import FailedStarts, failed_starts
from etcdscope.model.finding import Alternative, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import DATA_MISSING, PORT_STATE, PROCESS_START, Unit
from etcdscope.model.window import Window

# systemd restarts within seconds, Kubernetes backs off to minutes: restarts are counted in 30 s and
# in ten minutes.
QUICK_LOOP = 30.0
# A member that has been silent for longer is down, not restarting.
AWAY = 10.0
# The loop is over when no process was started for so many times the usual pause.
PAUSES = 3.0


@detector(
    "member-restarting",
    limits={"quick": 3, "warning": 6},
    closes_after=5.0,
    single=True,
    explains=(
        anywhere(*SLOW_REQUESTS, within=15),
        anywhere("errors-rising", within=20),
        anywhere(*LOSS, within=30),
        anywhere(*KUBERNETES, within=60),
        same("member-down", before=EVER, within=30),
        touching(*LINKS, within=30),
    ),
    kubernetes="one API server",
    impact="Each restart disconnects its clients, and the cluster tolerates one failure less.",
    runbook=(
        Step(
            "Read the last log lines before it exited, and what they mean.",
            "journalctl -u etcd -n 100 | etcdscope explain   # on the host of {member}",
        ),
        Step(
            "'already been bootstrapped': its data directory is empty. Mount the right volume, or"
            " replace the member."
        ),
        Step("'permanently removed': somebody removed it. Stop its supervisor, or add it again."),
        Step("'flag' or 'invalid value': correct its command line or its environment."),
        Step(
            "No error in the log: the kernel or a liveness probe killed it.",
            "journalctl -k | grep -i oom",
        ),
    ),
)
def member_restarting(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member crashes again and again, and a supervisor restarts it.

    Signal:  a liveness connection lost without graceful shutdown, or a new process start time,
             three times within 30 s or six times within ten minutes; or three starts that ended
             before the member answered. member-down reports a single crash.
    Source:  liveness connection, TCP probes, process_start_time_seconds; the member's log and the
             kubelet.
    Means:   Crashes, the out-of-memory killer, or a liveness probe that kills. If it never answers:
             an empty data directory, a wrong flag, or a member that was removed.
    Not:     a rolling restart, in which each member shuts down gracefully once.
    Next:    start-failed names the reason if etcdscope reads the member's log.
    """
    for member in window.members:
        ended = failed_starts(window, member.id)
        if ended and ended.times >= limits["quick"] and _goes_on(window, ended):
            yield _never_up(window, member.id, ended)
            continue
        restarts = _crashes(window, member.id, 600.0)
        quick = _crashes(window, member.id, QUICK_LOOP)
        if quick < limits["quick"] and restarts < limits["warning"]:
            continue
        if _last_crash(window, member.id) > 120.0 or silence(window, member.id) > AWAY:
            continue
        if ended and ended.times > 1:  # the first crash ended the process that had answered
            yield _never_up(window, member.id, ended)
            continue
        yield Finding(
            Subject.member(member.id),
            Severity.WARNING,
            f"{member.label} crashed and restarted {restarts} times in 10 minutes",
            (
                window.evidence(
                    member.id,
                    PROCESS_START,
                    float(restarts),
                    limit=limits["warning"],
                    name="unannounced_restarts",
                    unit=Unit.COUNT,
                ),
            ),
            confidence=0.9,
        )


def _goes_on(window: Window, ended: FailedStarts) -> bool:
    pause = (ended.last - ended.since) / (ended.times - 1)
    return window.now - ended.last < max(PAUSES * pause, QUICK_LOOP)


def _never_up(window: Window, member: str, ended: FailedStarts) -> Finding:
    empty = window.number(member, DATA_MISSING) == 1
    says = "its data directory has no WAL"
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} {ended}{': its data directory is empty' if empty else ''}",
        (ended.by, *([window.evidence(member, DATA_MISSING, 1.0, says=says)] if empty else [])),
        confidence=0.95 if empty else 0.9,
        alternatives=() if empty else _REASONS,
    )


_REASONS = (
    Alternative("start-failed", 0.07, "etcd refuses its data directory or a flag, as its log says"),
    Alternative("wal-corrupt", 0.02, "etcd exits as well if its files are damaged"),
)


def _crashes(window: Window, member: str, over: float) -> int:
    """Return the restarts without graceful shutdown; a lost connection alone is none."""
    graceful = len(graceful_shutdowns(window, member, over))
    by_start = process_restarts(window, member, over) - graceful
    if not (lost := disconnects(window, member, over)):
        return by_start
    ports = window.points(member, PORT_STATE, "client", over=over)
    refused = [p.at for p in ports if p.value == "refused"]
    by_connection = sum(any(abs(at - closed) < 1.0 for closed in refused) for at in lost)
    # From far away a short life ends before etcdscope has connected or scraped.
    probes = (v for v in window.values(member, PORT_STATE, "peer", over=over) if v != "silent")
    by_port = [*pairwise(probes)].count(("open", "refused")) - graceful
    return max(by_start, by_connection, by_port)


def _last_crash(window: Window, member: str) -> float:
    """Return how many seconds ago the member last crashed or started."""
    moments = disconnects(window, member, 600.0)
    starts = window.points(member, PROCESS_START, over=600.0)
    moments += [b.at for a, b in pairwise(starts) if a.value != b.value]
    return window.now - max(moments, default=0.0)
