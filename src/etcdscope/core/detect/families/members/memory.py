"""Detects memory shortage and out-of-memory kills."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.host import host_rate
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.shutdown import graceful_shutdowns, max_shutdown_seconds
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import restart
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
from etcdscope.model.text.formatting import mib
from etcdscope.model.timeseries.window import Window

CGROUP, HOST = "cgroup", "host"
# A kill is reported until the member has run again for this long.
REPORT_AFTER_RESTART_SECONDS = 20.0
# While the member stays down, the kill is reported for this long.
KILL_LOOKBACK_SECONDS = 300.0
# A kill and an exit this close together are the same event. The host is polled every five seconds,
# or every second once a member is unresponsive.
KILL_TOLERANCE_SECONDS = 8.0


@detector(
    "memory-exhausted",
    needs=(MEMORY_USED,),
    limits={
        # Only unreclaimable memory counts. One large range request can use the remaining 10 %.
        "cgroup_share": 0.9,
        # Growth in two minutes, as a share of the limit. Constant use up to "none_left" is fine.
        "growth": 0.02,
        "none_left": 0.97,  # share of the limit that is reported even without growth
        # High memory use on the host counts only if tasks also stall on memory.
        "host_share": 0.95,
        "pressure": 0.05,
    },
    hysteresis={"cgroup_share": 0.95, "growth": 0.5, "host_share": 0.97, "pressure": 0.5},
    opens_after=1.0,
    closes_after=4.0,
    one_incident_per_cluster=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_same_subject("apply-lag", "cpu-starved", "member-down", "member-restarting", within=30),
        on_same_subject("wal-fsync-slow", within=30),
        on_member_or_its_links(*LINKS, within=30),
    ),
    kubernetes="one API server",
    impact="When memory runs out, etcd stalls, or the kernel kills it and its clients reconnect.",
    impact_if={"the cluster serves": "The cluster then tolerates one failure less."},
    runbook=(
        Step("Check for out-of-memory kills.", "dmesg -T | grep -i 'killed process'"),
        Step("Find the client that reads large ranges: etcd logs it as `request stats`."),
        restart("Raise etcd's memory limit, or make that client paginate its lists (--limit)."),
    ),
)
def memory_exhausted(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member is short of memory, or the kernel killed it for that reason.

    Signal:  memory that cannot be reclaimed compared with the limit of etcd's cgroup, while it
             grows; memory of the host, while tasks wait for it; an out-of-memory kill when the
             process ended.
    Source:  memory.stat, memory.max, memory.high and memory.events of the cgroup;
             /proc/meminfo, /proc/vmstat; node_memory_*, node_vmstat_oom_kill.
    Means:   Large reads without pagination, many of them at once, or a limit that is too low.
    Not:     the kill of another process on its host, while etcd exits with a fatal line.
    """
    for member in window.members:
        killed_at = _oom_kill_time(window, member.id)
        if killed_at is not None:
            yield _oom_kill_finding(window, member.id, killed_at)
        else:
            yield from _check_memory_usage(window, member.id, limits)


def _oom_kill_time(window: Window, member: str) -> float | None:
    """Return when the kernel killed this etcd for lack of memory, if that was recent."""
    if not (
        kills := observed(window, member).increases(OOM_KILLS, HOST, over=KILL_LOOKBACK_SECONDS)
    ):
        return None
    begin, end, _ = kills[-1]
    ran_until = window.now if responds(window, member) else window.last_response_at(member) or 0.0
    recent = ran_until - end < REPORT_AFTER_RESTART_SECONDS
    crashed = _crashed_between(
        window, member, begin - KILL_TOLERANCE_SECONDS, end + KILL_TOLERANCE_SECONDS
    )
    return end if recent and crashed and not _exited_by_itself(window, member, begin, end) else None


def _exited_by_itself(window: Window, member: str, begin: float, end: float) -> bool:
    """Return whether etcd logged its own exit, and its cgroup counted no kill.

    A member in a crash loop exits so often that the kill of any other process on the host coincides
    with one of its exits.
    """
    exit_events = logs.exit_events_since(window, member, begin - KILL_TOLERANCE_SECONDS)
    cgroup_kills = observed(window, member).increase(OOM_KILLS, CGROUP, over=KILL_LOOKBACK_SECONDS)
    return not cgroup_kills and any(
        event.at <= end + logs.EXIT_DELAY_SECONDS for event in exit_events
    )


def _crashed_between(window: Window, member: str, begin: float, end: float) -> bool:
    """Return whether the process ended in that time without a graceful shutdown."""
    stops = graceful_shutdowns(
        window, member, window.now - begin + max_shutdown_seconds(window, member)
    )
    cgroup_kills = observed(window, member).increase(OOM_KILLS, CGROUP, over=window.now - begin)
    if not cgroup_kills and any(at <= end for at in stops):
        return False
    pids = window.points(member, PROC_PID, over=KILL_LOOKBACK_SECONDS + KILL_TOLERANCE_SECONDS)
    if pids:
        changes = (b.at for a, b in pairwise(pids) if a.value not in (0, b.value))
        return any(begin <= at <= end for at in changes)
    disconnect_times = (p.at for p in window.points(member, LIVENESS) if p.value == "gone")
    starts = window.points(member, PROCESS_START)
    restart_times = (b.value for a, b in pairwise(starts) if a.value != b.value)
    exit_times = [*disconnect_times, *(at for at in restart_times if isinstance(at, float))]
    return any(begin <= at <= end for at in exit_times)


def _oom_kill_finding(window: Window, member: str, killed_at: float) -> Finding:
    used = [
        s.value
        for s in window.samples(member, RESIDENT_BYTES, over=KILL_LOOKBACK_SECONDS)
        if s.at <= killed_at
    ]
    cgroup_kills = observed(window, member).increase(OOM_KILLS, CGROUP, over=KILL_LOOKBACK_SECONDS)
    limit = window.number(member, MEMORY_LIMIT, CGROUP, within=KILL_LOOKBACK_SECONDS)
    cgroup_text = "kills in its cgroup" + (f", memory limit {mib(limit)}" if limit else "")
    age_seconds, description = (
        round(window.now - killed_at, 1),
        "since the kernel's out-of-memory kill",
    )
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} was killed by the OOM killer"
        + ("" if responds(window, member) else " and is still down"),
        without_none(
            Evidence(
                "oom_kills", age_seconds, "s", None, OOM_KILLS.source, member, says=description
            ),
            window.evidence(
                member, OOM_KILLS, cgroup_kills, name="cgroup_oom_kills", says=cgroup_text
            )
            if cgroup_kills
            else None,
            window.evidence(member, RESIDENT_BYTES, used[-1], says="in the last poll before")
            if used
            else None,
        ),
        ruled_out=(RuledOut("member-restarting", "the kernel counted a kill at that moment"),),
        confidence=0.95,
    )


def _check_memory_usage(window: Window, member: str, limits: Limits) -> Iterator[Finding]:
    for scope, signal in ((CGROUP, CGROUP_PRESSURE), (HOST, PRESSURE)):
        used = window.numbers(member, MEMORY_USED, scope, over=120.0)
        limit = window.number(member, MEMORY_LIMIT, scope)
        if len(used) < 2 or not limit or min(used[-2:]) / limit < limits[f"{scope}_share"]:
            continue
        pressure = host_rate(window, member, signal, "memory") or 0.0
        growth_ratio = (used[-1] - min(used)) / limit
        used_ratio = used[-1] / limit
        if scope == CGROUP:
            is_short = growth_ratio > limits["growth"] or used_ratio > limits["none_left"]
        else:
            is_short = pressure > limits["pressure"]
        if not is_short:
            continue
        limit_name = "its cgroup's limit" if scope == CGROUP else "its host's memory"
        stall_ratio, stall_text = round(pressure, 2), "of the time some task waited for memory"
        name = f"{signal.name}_memory"
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{window.label(member)} is running out of memory: {mib(used[-1])} of {mib(limit)} used"
            f" ({used_ratio:.0%} of {limit_name})",
            without_none(
                window.evidence(
                    member,
                    MEMORY_USED,
                    used[-1],
                    limit=limit,
                    says=f"{used_ratio:.0%} of {limit_name}",
                ),
                Evidence(name, stall_ratio, "ratio", None, signal.source, member, True, stall_text)
                if pressure
                else None,
            ),
            ruled_out=(RuledOut("quota-near", "memory is full, not the database"),),
            confidence=0.9,
        )
        return
