"""Detects members in a crash loop, or in a loop of graceful restarts."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    UNLIMITED_SECONDS,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.liveness import loss_severity, responds
from etcdscope.core.detect.facts.restart_loops import RestartLoop, crash_times, restart_loop
from etcdscope.core.detect.facts.shutdown import (
    disconnects,
    exits_look_alike,
    graceful_shutdowns,
    process_restarts,
)
from etcdscope.core.detect.facts.sources import fails_handshake
from etcdscope.core.detect.facts.starts import FailedStarts, failed_starts
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import Alternative, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import DATA_MISSING, LIVENESS, PORT_STATE, PROCESS_START, Unit
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window

# systemd restarts a process within seconds, while Kubernetes backs off to minutes. Restarts are
# therefore counted both over this period and over ten minutes.
FAST_LOOP_SECONDS = 30.0
# A member that has been unresponsive for longer is down, not restarting.
MAX_DOWNTIME_SECONDS = 10.0
# The crash loop has ended if no process has started for this many average restart intervals.
LOOP_END_INTERVALS = 3.0


@detector(
    "member-restarting",
    limits={
        "quick": 3,  # crashes within FAST_LOOP_SECONDS, or failed starts in a row
        "warning": 6,  # crashes within ten minutes
    },
    closes_after=5.0,
    independent_fault=True,
    one_incident_per_cluster=True,
    explains=(
        GENERAL_SYMPTOMS,
        # A member that stays down after the loop has ended is down, not recovering.
        on_same_subject("member-down", before=UNLIMITED_SECONDS, within=5),
        on_member_or_its_links(*LINKS, within=30),
    ),
    kubernetes="one API server",
    impact="When it restarts, its clients are disconnected.",
    impact_if={"the cluster serves": "The cluster tolerates one failure less."},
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
    """The member exits again and again, and a supervisor restarts it.

    Signal:  a second crash or a third graceful shutdown, each within two minutes of the start. Or
             three crashes within 30 s, or six within ten minutes; or three starts that ended before
             the member answered. member-down reports a single crash.
    Source:  liveness connection, TCP probes, process_start_time_seconds; the member's log and the
             kubelet.
    Means:   Crashes, the out-of-memory killer, or a liveness probe that kills. If it never answers:
             an empty data directory, a wrong flag, or a member that was removed.
    Not:     a rolling restart, in which the members shut down gracefully in turn.
    Next:    start-failed names the reason if etcdscope reads the member's log.
    """
    for member in window.members:
        failures = failed_starts(window, member.id)
        if failures and failures.times >= limits["quick"] and _loop_continues(window, failures):
            yield _failed_starts_finding(window, member.id, failures)
            continue
        restarts = _count_crashes(window, member.id, 600.0)
        recent_restarts = _count_crashes(window, member.id, FAST_LOOP_SECONDS)
        frequent = recent_restarts >= limits["quick"] or restarts >= limits["warning"]
        if (
            not frequent
            or _seconds_since_crash(window, member.id) > 120.0
            or observed(window, member.id).silent_for > MAX_DOWNTIME_SECONDS
        ):
            if loop := restart_loop(window, member.id):
                yield _loop_finding(window, member.id, loop)
            continue
        if failures and failures.times > 1:  # only the first crash hit a serving process
            yield _failed_starts_finding(window, member.id, failures)
            continue
        seen = len(crash_times(window, member.id, 600.0))
        yield Finding(
            Subject.member(member.id),
            Severity.WARNING,
            f"{member.label} crashed and restarted {restarts} times in 10 minutes"
            if seen >= restarts and not exits_look_alike(window, member.id)
            else f"{member.label} restarted {restarts} times in 10 minutes; only its log shows"
            " whether it was stopped or has crashed each time",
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


def _loop_finding(window: Window, member: str, loop: RestartLoop) -> Finding:
    crashes = 0 if exits_look_alike(window, member) else loop.crashes
    kind = "crash loop" if crashes > 1 else "restart loop"
    verb = "was stopped" if not loop.crashes else "crashed" if crashes == loop.exits else "exited"
    runs = responds(window, member) or fails_handshake(window, member)
    now = "" if runs else "; it is down now"
    return Finding(
        Subject.member(member),
        loss_severity(window),
        f"{window.label(member)} is in a {kind}: it {verb} {loop.exits} times in"
        f" {elapsed(loop.seconds)}, and serves for at most {elapsed(loop.longest_life)}"
        f" each time{now}",
        (window.evidence(member, LIVENESS, float(loop.exits), name="exits", unit=Unit.COUNT),),
        confidence=0.9,
    )


def _loop_continues(window: Window, failures: FailedStarts) -> bool:
    mean_interval = (failures.last - failures.since) / (failures.times - 1)
    return window.now - failures.last < max(LOOP_END_INTERVALS * mean_interval, FAST_LOOP_SECONDS)


def _failed_starts_finding(window: Window, member: str, failures: FailedStarts) -> Finding:
    empty = window.number(member, DATA_MISSING) == 1
    description = "its data directory has no WAL"
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} {failures}{': its data directory is empty' if empty else ''}",
        (
            failures.by,
            *([window.evidence(member, DATA_MISSING, 1.0, says=description)] if empty else []),
        ),
        confidence=0.95 if empty else 0.9,
        alternatives=() if empty else _ALTERNATIVE_CAUSES,
    )


_ALTERNATIVE_CAUSES = (
    Alternative("start-failed", 0.07, "etcd refuses its data directory or a flag, as its log says"),
    Alternative("wal-corrupt", 0.02, "etcd exits as well if its files are damaged"),
)


def _count_crashes(window: Window, member: str, over: float) -> int:
    """Count the restarts without a graceful shutdown. A lost connection alone does not count."""
    graceful = len(graceful_shutdowns(window, member, over))
    by_start = process_restarts(window, member, over) - graceful
    if not disconnects(window, member, over):
        return by_start
    # Over a slow network, a short-lived process exits before etcdscope can connect or scrape it.
    probes = (v for v in window.values(member, PORT_STATE, "peer", over=over) if v != "silent")
    by_port = [*pairwise(probes)].count(("open", "refused")) - graceful
    return max(by_start, len(crash_times(window, member, over)), by_port)


def _seconds_since_crash(window: Window, member: str) -> float:
    """Return how many seconds ago the member last crashed or started."""
    times = disconnects(window, member, 600.0)
    starts = window.points(member, PROCESS_START, over=600.0)
    times += [b.at for a, b in pairwise(starts) if a.value != b.value]
    return window.now - max(times, default=0.0)
