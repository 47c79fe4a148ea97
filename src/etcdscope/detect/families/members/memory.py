"""Memory: how much is free, and out-of-memory kills."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.detect.causality import LINKS, LOSS, SLOW_REQUESTS, anywhere, same, touching
from etcdscope.detect.detector import detector, present
from etcdscope.detect.facts import logs
from etcdscope.detect.facts.host import share
from etcdscope.detect.facts.shutdown import graceful_shutdowns, stops_within
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.formatting import mib
from etcdscope.model.incident import Step
from etcdscope.model.signal import (
    CGROUP_PRESSURE,
    LIVENESS,
    MEMORY_LIMIT,
    MEMORY_USED,
    OOM_KILLS,
    PRESSURE,
    PROC_PID,
    PROCESS_START,
    RESIDENT_BYTES,
)
from etcdscope.model.window import Window

CGROUP, HOST = "cgroup", "host"
# A kill is reported for this long: after the member's return, and while it is away.
REPORTED_BACK, REPORTED_AWAY = 20.0, 300.0
# The host is polled every five seconds, or every second after a member fell silent.
NEAR = 8.0


@detector(
    "memory-exhausted",
    needs=(MEMORY_USED,),
    limits={
        # Only memory that cannot be reclaimed counts: one large range request fills the last tenth.
        "cgroup_share": 0.9,
        # Growth in two minutes, as a share of the limit. Constant use up to "none_left" is fine.
        "growth": 0.02,
        "none_left": 0.97,
        # On a host, tasks must already wait for memory.
        "host_share": 0.95,
        "pressure": 0.05,
    },
    eases={"cgroup_share": 0.95, "growth": 0.5, "host_share": 0.97, "pressure": 0.5},
    opens_after=1.0,
    closes_after=4.0,
    single=True,
    explains=(
        anywhere(*SLOW_REQUESTS, within=15),
        anywhere(*LOSS, "proposals-failing", within=30),
        same("apply-lag", "cpu-starved", "member-down", "member-restarting", within=30),
        same("wal-fsync-slow", within=30),
        touching(*LINKS, within=30),
    ),
    kubernetes="one API server",
    impact="When memory runs out, the kernel kills etcd. All its clients reconnect at once, and the"
    " cluster tolerates one failure less until etcd is back.",
    runbook=(
        Step("Check for out-of-memory kills.", "dmesg -T | grep -i 'killed process'"),
        Step("Find the client that reads large ranges: etcd logs it as `request stats`."),
        Step("Raise etcd's memory limit, or make that client paginate its lists (--limit)."),
    ),
)
def memory_exhausted(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member is short of memory, or the kernel killed it for that reason.

    Signal:  memory that cannot be reclaimed compared with the limit of etcd's cgroup, while it
             grows; memory of the host, while tasks wait for it; an out-of-memory kill when the
             process ended.
    Source:  memory.stat, memory.max and memory.events of the cgroup, /proc/meminfo, /proc/vmstat;
             node_memory_*, node_vmstat_oom_kill.
    Means:   Large reads without pagination, many of them at once, or a limit that is too low.
    Not:     the kill of another process on its host, while etcd exits with a fatal line.
    """
    for member in window.members:
        killed_at = _killed_at(window, member.id)
        if killed_at is not None:
            yield _killed(window, member.id, killed_at)
        else:
            yield from _nearly_full(window, member.id, limits)


def _killed_at(window: Window, member: str) -> float | None:
    """Return when the kernel killed this etcd for lack of memory, if that was recent."""
    counted = window.samples(member, OOM_KILLS, HOST, over=REPORTED_AWAY)
    for (begin, before), (end, after) in reversed(tuple(pairwise(counted))):
        if after > before:
            ran_until = window.now if window.reachable(member) else window.answered(member) or 0.0
            recent = ran_until - end < REPORTED_BACK
            crashed = _crashed(window, member, begin - NEAR, end + NEAR)
            return end if recent and crashed and not _exited(window, member, begin, end) else None
    return None


def _exited(window: Window, member: str, begin: float, end: float) -> bool:
    """Return whether it logged why it exits, while only its host counted a kill.

    A member that exits at every start ends near the kill of any other process on its host.
    """
    said = logs.endings_since(window, member, begin - NEAR)
    own = window.increase(member, OOM_KILLS, CGROUP, over=REPORTED_AWAY)
    return not own and any(event.at <= end + logs.ENDS_WITHIN for event in said)


def _crashed(window: Window, member: str, begin: float, end: float) -> bool:
    """Return whether the process ended in that time without a graceful shutdown."""
    stops = graceful_shutdowns(window, member, window.now - begin + stops_within(window, member))
    own = window.increase(member, OOM_KILLS, CGROUP, over=window.now - begin)
    if not own and any(at <= end for at in stops):
        return False
    pids = window.points(member, PROC_PID, over=REPORTED_AWAY + NEAR)
    if pids:
        changes = (b.at for a, b in pairwise(pids) if a.value not in (0, b.value))
        return any(begin <= at <= end for at in changes)
    gone = (p.at for p in window.points(member, LIVENESS) if p.value == "gone")
    starts = window.points(member, PROCESS_START)
    again = (b.value for a, b in pairwise(starts) if a.value != b.value)
    moments = [*gone, *(at for at in again if isinstance(at, float))]
    return any(begin <= at <= end for at in moments)


def _killed(window: Window, member: str, at: float) -> Finding:
    used = [
        s.value for s in window.samples(member, RESIDENT_BYTES, over=REPORTED_AWAY) if s.at <= at
    ]
    own = window.increase(member, OOM_KILLS, CGROUP, over=REPORTED_AWAY)
    limit = window.number(member, MEMORY_LIMIT, CGROUP, within=REPORTED_AWAY)
    in_cgroup = "kills in its cgroup" + (f", memory limit {mib(limit)}" if limit else "")
    ago, says = round(window.now - at, 1), "since the kernel's out-of-memory kill"
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} was killed by the OOM killer"
        + ("" if window.reachable(member) else " and is still down"),
        present(
            Evidence("oom_kills", ago, "s", None, OOM_KILLS.source, member, says=says),
            window.evidence(member, OOM_KILLS, own, name="cgroup_oom_kills", says=in_cgroup)
            if own
            else None,
            window.evidence(member, RESIDENT_BYTES, used[-1], says="in the last poll before")
            if used
            else None,
        ),
        ruled_out=(RuledOut("member-restarting", "the kernel counted a kill at that moment"),),
        confidence=0.95,
    )


def _nearly_full(window: Window, member: str, limits: Limits) -> Iterator[Finding]:
    for of, signal in ((CGROUP, CGROUP_PRESSURE), (HOST, PRESSURE)):
        used = window.numbers(member, MEMORY_USED, of, over=120.0)
        limit = window.number(member, MEMORY_LIMIT, of)
        if len(used) < 2 or not limit or min(used[-2:]) / limit < limits[f"{of}_share"]:
            continue
        waited = share(window, member, signal, "memory") or 0.0
        grown = (used[-1] - min(used)) / limit
        full = used[-1] / limit
        if of == CGROUP:
            tight = grown > limits["growth"] or full > limits["none_left"]
        else:
            tight = waited > limits["pressure"]
        if not tight:
            continue
        whose = "its cgroup's limit" if of == CGROUP else "its host's memory"
        part, waits = round(waited, 2), "of the time some task waited for memory"
        name = f"{signal.name}_memory"
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{window.label(member)} is running out of memory: {mib(used[-1])} of {mib(limit)} used"
            f" ({full:.0%} of {whose})",
            present(
                window.evidence(
                    member, MEMORY_USED, used[-1], limit=limit, says=f"{full:.0%} of {whose}"
                ),
                Evidence(name, part, "ratio", None, signal.source, member, True, waits)
                if waited
                else None,
            ),
            ruled_out=(RuledOut("quota-near", "memory is full, not the database"),),
            confidence=0.9,
        )
        return
