"""Detects etcd processes that are starved of CPU."""

from collections.abc import Iterator
from statistics import median

from etcdscope.detect.causality import (
    LINKS,
    LOSS,
    SLOW_REQUESTS,
    WRITES,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.detect.detector import detector, without_none
from etcdscope.detect.facts.cpu import (
    ALWAYS_THROTTLED_RATIO,
    RESPONSE_LOOKBACK_SECONDS,
    SLOW_READ_SECONDS,
    SLOW_RESPONSE_RATIO,
    SLOW_RESPONSE_SECONDS,
    SLOWER_THAN_PEERS_FACTOR,
    LatencyOutlier,
    ResponseTimes,
    debug_vars_times,
    fsync_waits_for_cpu,
    is_cpu_overloaded,
    is_cpu_starved,
    is_mild,
    is_throttled,
    latency_outlier,
    response_times,
    starved_on_host,
)
from etcdscope.detect.facts.disk import has_fsync_samples
from etcdscope.detect.facts.distance import connect_times, latency
from etcdscope.detect.facts.host import cpu_evidence, disk_evidence, throttled_ratio
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.liveness import PortState, port_state
from etcdscope.detect.facts.shortage import (
    STARVING_WAIT_RATIO,
    silenced_by_cores,
    unnamed_processes,
)
from etcdscope.detect.facts.silence import seconds_since_response
from etcdscope.detect.observed import observed
from etcdscope.detect.status.members import status
from etcdscope.detect.traits import Trait
from etcdscope.model.finding import (
    Alternative,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, remedy, restart
from etcdscope.model.signal import (
    HEARTBEAT_SEND_FAILURES,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PEER_SENT_FAILURES,
    PROCESS_CPU,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
    WAL_FSYNC,
    Unit,
)
from etcdscope.model.status import Condition
from etcdscope.model.text.formatting import duration, host, share
from etcdscope.model.timeseries.measurements import Unknown
from etcdscope.model.timeseries.window import Window
from etcdscope.model.usage import ResourceUse

EVIDENCE_SECONDS = 8.0
# The share of the lowest network latency to a member that is assumed to be constant.
CONSTANT_LATENCY_RATIO = 0.75
# A member that paused within this time still counts as pausing.
PAUSE_LOOKBACK_SECONDS = 8.0
# A starved member that does not respond at all for longer than this counts as frozen.
MAX_PAUSE_SECONDS = 30.0
_CONFIRMING_EVIDENCE = frozenset({"cpu_throttled", "cpu_stolen", "agent_cpu_wait"})


@detector(
    "cpu-starved",
    traits=Trait.AFTER_OUTAGE | Trait.EPISODIC,
    needs=(STATUS_SECONDS, PROCESS_CPU),
    limits={
        "late_share": SLOW_RESPONSE_RATIO,  # share of responses that are slow
    },
    hysteresis={"late_share": 1.0},  # keeps the threshold, but enables the check for recovery
    opens_after=1.0,
    closes_after=4.0,
    independent_fault=True,
    one_incident_per_cluster=True,
    explains=(
        on_any_subject(*LOSS, *WRITES, *SLOW_REQUESTS, within=15),
        on_same_subject("member-frozen", "member-isolated", "wal-fsync-slow", within=15),
        on_member_or_its_links(*LINKS, "link-slow", within=15),
    ),
    kubernetes="writes are slow",
    impact="Requests through this member can be slow.",
    impact_if={"it leads": "Its heartbeats are late, and it may lose its leadership."},
    runbook=(
        Step(
            "Check for CPU throttling.",
            # Under cgroups v1, the controller's name is a part of the path.
            "cat /sys/fs/cgroup/$(grep -Em1 '^0::|[:,]cpu[:,]' /proc/$(pidof etcd)/cgroup"
            " | cut -d: -f2- | sed s/://)/cpu.stat",
        ),
        restart("Raise the CPU limit, or move other CPU-heavy processes to another host."),
        remedy(Procedure.MOVE_LEADER_AWAY, "Until then, move leadership to another member."),
    ),
)
def cpu_starved(window: Window, limits: Limits) -> Iterator[Finding]:
    """The etcd process gets too little CPU.

    Signal:  the member answers slowly even from memory, while the others answer quickly and its
             kernel still accepts connections quickly; late heartbeats if it is the leader. Or
             several members answer very slowly. etcdscope's own lag is subtracted first. Where too
             few answers were timed, as through pods: throttling in nine of ten periods. On a
             busy machine: answers that take over 100 ms, and five times as long as those of any
             other member. On the member's own host: slow fsyncs on an idle disk, while etcdscope
             waits for a CPU too. With its host, its kubelet or cAdvisor's series: answers or fsyncs
             over 100 ms, while its cores are busy and it waits for one half of the time. The
             finding stays while the member answers only now and then.
    Source:  latencies of Maintenance.Status and /debug/vars, process_cpu_seconds_total,
             etcd_server_heartbeat_send_failures_total.
    Means:   A cgroup limit, a noisy neighbour, or CPU steal time. etcd's own log blames a slow disk
             ("likely overloaded from slow disk"), which is wrong.
    Not:     a delay under 40 ms without throttling. With a slow disk or large reads it is their
             symptom, and otherwise a note, unless reads through the member take over 100 ms. Nor
             fsyncs that take four times as long as answers from memory, however busy the host is.
    """
    check = _check_not_recovered if limits.hysteresis_applied else _check_response_times
    findings = {finding.subject.name: finding for finding in check(window, limits)}
    for finding in starved_on_their_hosts(window, limits):
        known = findings.get(finding.subject.name)
        if known is None or known.severity < finding.severity:
            findings[finding.subject.name] = finding
    yield from findings.values()
    for member in window.members:
        outlier = latency_outlier(window, member.id)
        is_outlier = outlier is not None and outlier.slow_ratio >= limits["late_share"]
        fsync_seconds = fsync_waits_for_cpu(window, member.id)
        if member.id in findings or not (is_outlier or fsync_seconds):
            continue
        if observed(window, member.id).is_catching_up:
            continue
        if outlier and is_outlier:
            yield _outlier_finding(window, member.id, outlier)
        elif fsync_seconds:
            yield _starved_host_finding(window, member.id, fsync_seconds)


def starved_on_their_hosts(window: Window, _: Limits) -> Iterator[Finding]:
    """Yield the slow or silent members whose hosts show that they hardly get a core."""
    for member in window.members:
        subject = Subject.member(member.id)
        if starved := starved_on_host(window, member.id):
            symptom = f"it takes {duration(starved[1])} to respond or to sync"
            yield _waiting_finding(window, subject, member.label, starved[0], symptom)
        elif status(window, member.id).condition is Condition.FROZEN and (
            use := silenced_by_cores(window, member.id)
        ):
            yield _waiting_finding(window, subject, member.label, use, "it does not respond")
    for url in unnamed_processes(window):
        if use := silenced_by_cores(window, url):
            label, symptom = f"etcd at {host(url)}", "it does not respond"
            finding = _waiting_finding(window, Subject.endpoint(url), label, use, symptom)
            yield finding if window.members else replace(finding, severity=Severity.CRITICAL)


def _waiting_finding(
    window: Window, subject: Subject, label: str, use: ResourceUse, symptom: str
) -> Finding:
    waits = Evidence("run_queue_wait", round(use.stalls or 0, 2), "s", STARVING_WAIT_RATIO)
    is_measured = bool(use.stalls or use.limit)
    return Finding(
        subject,
        Severity.WARNING,
        f"{label} is CPU-starved: {symptom}",
        (
            *([replace(waits, source=use.source, member=subject.name)] if use.stalls else ()),
            *cpu_evidence(window, subject.name),
        ),
        confidence=0.93 if is_measured else 0.8,
        alternatives=() if is_measured else _ALTERNATIVE_CAUSES,
    )


def _check_response_times(window: Window, limits: Limits) -> Iterator[Finding]:
    for m in window.members:
        untimed = response_times(window, m.id) is None
        if untimed and (throttled_ratio(window, m.id) or 0.0) > ALWAYS_THROTTLED_RATIO:
            yield _throttled_finding(window, m.id)
    times = {m: timing for m in window.evaluable_members if (timing := response_times(window, m))}
    settled = {m: timing for m, timing in times.items() if not observed(window, m).is_catching_up}
    slow = {
        m
        for m, timing in settled.items()
        if _process_is_slow(window, m, timing, limits["late_share"])
    }
    # If several members are slow, none is an outlier, so each must exceed a higher threshold.
    very_slow = {m for m in slow if is_cpu_overloaded(window, m)}
    for member, timing in settled.items():
        is_outlier = is_cpu_starved(window, member) and (
            member in slow or is_throttled(window, member)
        )
        if is_outlier or (member in very_slow and len(very_slow) > 1):
            others = [other.median for m, other in times.items() if m != member]
            yield _starved_finding(window, member, timing, median(others) if others else None)


def _check_not_recovered(window: Window, limits: Limits) -> Iterator[Finding]:
    """Yield the members that have not recovered, although they would open no new incident."""
    times = {m.id: timing for m in window.members if (timing := response_times(window, m.id))}
    for member in (m.id for m in window.members):
        others = [other.median for m, other in times.items() if m != member]
        timing = times.get(member)
        if _barely_responds(window, member, limits["late_share"]):
            yield _pausing_finding(window, member)
        elif timing and not others and is_cpu_overloaded(window, member):
            yield _starved_finding(window, member, timing, None)
        elif others and _is_much_slower(window, member, median(others)):
            yield (
                _starved_finding(window, member, timing, median(others))
                if timing
                else _pausing_finding(window, member)
            )


def _is_much_slower(window: Window, member: str, others_seconds: float) -> bool:
    """Return whether the member is much slower than the others, even with few samples."""
    responses = debug_vars_times(window, member)
    return bool(responses) and median(responses) > SLOWER_THAN_PEERS_FACTOR * max(
        others_seconds, 2 * SLOW_RESPONSE_SECONDS
    )


def _barely_responds(window: Window, member: str, late_share: float) -> bool:
    """Return whether the member pauses for seconds, and responds slowly or rarely in between."""
    timing, silent_seconds = response_times(window, member), seconds_since_response(window, member)
    return (
        silent_seconds is not None
        and silent_seconds < MAX_PAUSE_SECONDS
        and port_state(window, member) is PortState.OPEN
        and status(window, member).was_away(PAUSE_LOOKBACK_SECONDS)
        and (timing is None or timing.slow_ratio >= late_share)
    )


def _pausing_finding(window: Window, member: str) -> Finding:
    responses = float(len(window.numbers(member, STATUS_SECONDS, over=MAX_PAUSE_SECONDS)))
    description = f"in {MAX_PAUSE_SECONDS:.0f} s"
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} is CPU-starved: it responds late and intermittently",
        (
            window.evidence(
                member, STATUS_SECONDS, responses, name="answers", unit=Unit.COUNT, says=description
            ),
            *cpu_evidence(window, member),
        ),
        confidence=0.8,
        alternatives=(Alternative("member-frozen", 0.15, "it may not answer again"),),
    )


def _outlier_finding(window: Window, member: str, outlier: LatencyOutlier) -> Finding:
    role = " (leader)" if leader(window) == member else ""
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)}{role} is CPU-starved: answers from memory take"
        f" {duration(outlier.seconds)}",
        (
            window.evidence(
                member,
                RAFT_STATUS_SECONDS,
                round(outlier.seconds, 4),
                name="in_memory_answer",
                says="median",
            ),
            window.evidence(
                "",
                RAFT_STATUS_SECONDS,
                round(outlier.others_seconds, 4),
                name="in_memory_answer_others",
                says="median of the faster half of the other members",
            ),
            *cpu_evidence(window, member),
        ),
        confidence=0.8,
        alternatives=_ALTERNATIVE_CAUSES,
    )


def _starved_host_finding(window: Window, member: str, fsync_seconds: float) -> Finding:
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} is CPU-starved: its host has no CPU to spare, and its fsyncs take"
        f" {duration(fsync_seconds)} on an idle disk",
        (
            *cpu_evidence(window, member),
            window.evidence(member, WAL_FSYNC, round(fsync_seconds, 4), says="mean"),
            *disk_evidence(window, member),
        ),
        ruled_out=(RuledOut("wal-fsync-slow", "the disk is idle, and completes writes quickly"),),
        confidence=0.8,
        alternatives=_ALTERNATIVE_CAUSES[1:],
    )


def _throttled_finding(window: Window, member: str) -> Finding:
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{window.label(member)} is CPU-starved: the kernel throttles it nearly all the time",
        tuple(cpu_evidence(window, member)),
        confidence=0.93,
    )


def _process_is_slow(window: Window, member: str, timing: ResponseTimes, limit: float) -> bool:
    """Return whether the delay comes from the process, and not from etcdscope or the network.

    Response times exclude the usual network latency, but still contain its jitter.
    """
    connects = connect_times(window, member)
    jitter = median(connects) - CONSTANT_LATENCY_RATIO * min(connects) if connects else 0.0
    exact = jitter <= timing.median / 2 and observed(window, member).is_timed_within(
        timing.median / 2
    )
    port_closed = port_state(window, member) is PortState.REFUSED
    return timing.slow_ratio >= limit and exact and not port_closed


def _starved_finding(
    window: Window, member: str, timing: ResponseTimes, others: float | None
) -> Finding:
    sends_failed = any(
        observed(window, member).increase(PEER_SENT_FAILURES, key, over=30.0)
        for key in window.keys(member, PEER_SENT_FAILURES)
    )
    fsync = observed(window, member).quantile(WAL_FSYNC, 0.5, over=EVIDENCE_SECONDS)
    host_evidence = cpu_evidence(window, member)
    host_confirms = any(e.signal in _CONFIRMING_EVIDENCE for e in host_evidence)
    role = " (leader)" if leader(window) == member else ""
    # Until the first scrapes have measured the disk, slow reads may be its fault.
    too_early = window.now - window.began < EVIDENCE_SECONDS and not has_fsync_samples(
        window, member
    )
    harmless = is_mild(window, member, timing) and (
        too_early or not _reads_are_slow(window, member)
    )
    return Finding(
        Subject.member(member),
        Severity.INFO if harmless else Severity.WARNING,
        f"{window.label(member)}{role} is CPU-starved: {_describe_symptom(window, member, timing)}",
        (*_latency_evidence(window, member, timing, others), *host_evidence),
        ruled_out=without_none(
            RuledOut("member-frozen", "it still answers"),
            RuledOut("wal-fsync-slow", f"median fsync is {max(fsync.value, 0.001) * 1000:.0f} ms")
            if fsync and fsync.value < timing.median
            else None,
            None if sends_failed else RuledOut("link-lossy", "no message to a peer failed"),
        ),
        confidence=0.97 if host_confirms else 0.88,
        alternatives=() if host_confirms else _ALTERNATIVE_CAUSES,
        latent=harmless,
    )


def _reads_are_slow(window: Window, member: str) -> bool:
    reads = window.numbers(member, LINEARIZABLE_SECONDS, over=RESPONSE_LOOKBACK_SECONDS)
    seconds = median(reads) - latency(window, member).upper_seconds if reads else 0.0
    return seconds > SLOW_READ_SECONDS or window.number(member, LINEARIZABLE_OK) == 0


def _describe_symptom(window: Window, member: str, timing: ResponseTimes) -> str:
    """Describe the abnormal measurement. The median can be low although many responses are slow."""
    if timing.median > SLOW_RESPONSE_SECONDS:
        return f"answers from memory take {duration(timing.median)}"
    if is_throttled(window, member):
        return (
            "the kernel throttles it in"
            f" {share(throttled_ratio(window, member) or 0.0, 1)} of periods"
        )
    return (
        f"{share(timing.slow_ratio, 1)} of its answers from memory take over"
        f" {duration(SLOW_RESPONSE_SECONDS)}"
    )


_ALTERNATIVE_CAUSES = (
    Alternative("wal-fsync-slow", 0.06, "a stalling disk may delay answers as well"),
    Alternative("memory-exhausted", 0.04, "a process that swaps is slow as well"),
)


def _latency_evidence(
    window: Window, member: str, timing: ResponseTimes, others: float | None
) -> tuple[Evidence, ...]:
    cpu = observed(window, member).rate(PROCESS_CPU, over=EVIDENCE_SECONDS)
    late_heartbeats = observed(window, member).increase(HEARTBEAT_SEND_FAILURES, over=30.0)
    source = f"{STATUS_SECONDS.source}, {RAFT_STATUS_SECONDS.source}"
    description = f"of the answers from memory took over {SLOW_RESPONSE_SECONDS * 1000:.0f} ms"
    median_seconds = round(timing.median, 4)
    limit = SLOW_RESPONSE_RATIO / 2 if is_throttled(window, member) else SLOW_RESPONSE_RATIO
    return without_none(
        Evidence(
            "late_answers",
            round(timing.slow_ratio, 2),
            "ratio",
            limit,
            source,
            member,
            True,
            description,
        ),
        window.evidence(
            member, STATUS_SECONDS, median_seconds, name="in_memory_answer", says="median"
        ),
        window.evidence(
            "",
            STATUS_SECONDS,
            round(others, 4),
            name="in_memory_answer_others",
            says="median of the other members",
        )
        if others is not None
        else None,
        window.evidence(
            member,
            PROCESS_CPU,
            round(cpu, 3),
            name="cpu_cores",
            unit=Unit.NONE,
            says="in use",
        )
        if not isinstance(cpu, Unknown)
        else None,
        window.evidence(
            member, HEARTBEAT_SEND_FAILURES, late_heartbeats, says="late heartbeats in 30 s"
        )
        if late_heartbeats
        else None,
    )
