"""Reports members that are slow in themselves: for lack of CPU, or for an unknown cause."""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import EVERY_EVALUATION, Advice, detector, without_none
from etcdscope.core.detect.facts.cpu import LOGIN, kernel_wait, own_work
from etcdscope.core.detect.facts.host import (
    MOSTLY_THROTTLED_RATIO,
    PERIOD_SECONDS,
    cpu_evidence,
    disk_evidence,
    throttled_ratio,
)
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import PortState, port_state
from etcdscope.core.detect.facts.responses import (
    LATE_RESPONSE_SECONDS,
    delay_beyond_others,
    response_delay,
)
from etcdscope.core.detect.facts.shortage import unnamed_processes
from etcdscope.core.detect.facts.silence import seconds_since_response
from etcdscope.core.detect.facts.waits import LARGE_SHARE, MemberWaits, waits
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, Inquiry
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.service import latest_reads
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Alternative, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.thresholds import SLOW_REQUEST_SECONDS, SLOW_STEP_SECONDS
from etcdscope.model.remedy import Procedure, remedy, restart
from etcdscope.model.signal import (
    GRPC_STARTED,
    PROC_STATE,
    PROCESS_CPU,
    RAFT_STATUS_SECONDS,
    WAL_FSYNC,
    Unit,
)
from etcdscope.model.status import Condition, Service
from etcdscope.model.text.formatting import duration, host, share
from etcdscope.model.timeseries.window import Window

# A slow member that paused within this time has not recovered.
PAUSE_LOOKBACK_SECONDS: Final = 8.0
# One that does not respond at all for longer than this counts as frozen.
MAX_PAUSE_SECONDS: Final = 30.0
# A slow member has recovered once its delay has fallen to this share of the threshold.
RECOVERED_SHARE: Final = 0.5
# A member that waits this long at each step, as when it is always throttled, may seem silent.
SILENCING_SECONDS: Final = 0.9 * PERIOD_SECONDS

_EFFECTS: Final = (
    GENERAL_SYMPTOMS,
    on_any_subject("apply-lag", within=15),
    on_same_subject("member-frozen", "member-isolated", within=15),
    on_member_or_its_links(*LINKS, within=15),
)
_IMPACT: Final = "Requests through this member can be slow."
_IF_IT_LEADS: Final = "Its heartbeats are late, and it may lose its leadership."
_MOVE_LEADER: Final = remedy(
    Procedure.MOVE_LEADER_AWAY, "Until then, move leadership to another member."
)
_THROTTLING: Final = Step(
    "Check for CPU throttling.",
    # Under cgroups v1, the controller's name is a part of the path.
    "cat /sys/fs/cgroup/$(grep -Em1 '^0::|[:,]cpu[:,]' /proc/$(pidof etcd)/cgroup"
    " | cut -d: -f2- | sed s/://)/cpu.stat",
)
_LOGINS: Final = Advice(
    "Other requests through this member wait behind the logins, and can time out.",
    (
        Step(
            "Find the clients that log in again and again, by their many connections.",
            "ss -Htan state all '( sport = :{client_port} )' | awk '{{print $5}}'"
            " | sed 's/:[0-9]*$//' | sort | uniq -c | sort -rn | head   # on the host of {member}",
        ),
        Step(
            "Make them reuse their token instead of logging in for each request, or let them log"
            " in with a client certificate, which needs no password hash."
        ),
    ),
)


def _awaits_host(inquiry: Inquiry) -> Iterator[float]:
    """A local etcd may run without ever having answered."""
    window = inquiry.window
    if inquiry.is_single_poll or any(one.subject.kind == "endpoint" for one in inquiry.incidents):
        return
    states = (window.string(url, PROC_STATE) for url in unnamed_processes(window))
    if any(one not in (None, "T", "gone") for one in states):
        yield inquiry.after(10.0)  # its host shows within a few polls what it lacks


@detector(
    "cpu-starved",
    period=EVERY_EVALUATION,
    undecided=_awaits_host,
    traits=Trait.AFTER_OUTAGE | Trait.EPISODIC,
    limits={"late_share": LARGE_SHARE},  # of the member's delay, which the CPU must explain
    hysteresis={"late_share": RECOVERED_SHARE},
    opens_after=1.0,
    closes_after=4.0,
    independent_fault=True,
    one_incident_per_cluster=True,
    explains=(*_EFFECTS, on_same_subject("member-slow", before=60, within=15)),
    kubernetes="writes are slow",
    impact=_IMPACT,
    impact_if={"it leads": _IF_IT_LEADS},
    runbook=(
        _THROTTLING,
        restart("Raise the CPU limit, or move other CPU-heavy processes to another host."),
        _MOVE_LEADER,
    ),
    advice_by_variant={"logins": _LOGINS},
)
def cpu_starved(window: Window, limits: Limits) -> Iterator[Finding]:
    """The etcd process waits for a CPU.

    Signal:  the member takes over 100 ms to respond from memory or to sync, or does not respond,
             and a measured wait for a CPU explains much of that: throttling, the wait of its
             threads for a core, or steal time. Where only the use of the cores is known, they are
             used up and the member responds slowly from memory. Or its logins alone need half of
             the CPU time that it uses. Throttling in most periods counts once it responds late.
    Source:  the member's host, its kubelet or cAdvisor's series; the latency of /debug/vars;
             process_cpu_seconds_total, grpc_server_started_total.
    Means:   A cgroup limit, a noisy neighbour, steal time, or a storm of logins. etcd's own log
             blames a slow disk ("likely overloaded from slow disk"), which is wrong.
    Not:     slow responses alone, which are `member-slow`; a busy host on which etcd is quick.
    """
    for member in window.members:
        if symptom := _symptom_of_shortage(window, member.id, limits):
            yield _starved(window, member.id, symptom)
    for url in unnamed_processes(window):
        if _is_silenced(window, url):
            yield _silent_endpoint(window, url)


def _symptom_of_shortage(window: Window, member: str, limits: Limits) -> str:
    """Return how the member suffers from a measured wait for a CPU, or "" if it does not."""
    own, work = waits(window, member), own_work(window, member)
    if status(window, member).condition is Condition.FROZEN and (
        _is_silenced(window, member) or (work and work.method == LOGIN)
    ):
        return "it does not respond in time"
    if port_state(window, member) is PortState.REFUSED:
        return ""
    if observed(window, member).is_catching_up and not limits.hysteresis_applied:
        return ""
    if own.cpu_share >= limits["late_share"]:
        return _delay_clause(own)
    throttled, delay = throttled_ratio(window, member) or 0.0, response_delay(window, member)
    is_late = delay.most > LATE_RESPONSE_SECONDS if delay else _is_silenced(window, member)
    if throttled > MOSTLY_THROTTLED_RATIO and is_late:
        return f"the kernel throttles it in {share(throttled, 1)} of periods"
    return "it responds late" if limits.hysteresis_applied and _goes_on(window, member, own) else ""


def _goes_on(window: Window, member: str, own: MemberWaits) -> bool:
    """A late agent reads the host rarely, and that is no sign of a recovery."""
    is_unread = own.cpu is None and status(window, member).service is not Service.WELL
    is_slow = (is_unread and status(window, member).responds) or _has_not_recovered(
        window, member, own
    )
    return is_slow and not own.cpu_ruled_out


def _is_silenced(window: Window, subject: str) -> bool:
    kernel = kernel_wait(window, subject)
    return bool(kernel and (kernel.seconds or 0.0) >= SILENCING_SECONDS)


def _has_not_recovered(window: Window, member: str, own: MemberWaits) -> bool:
    """A very slow member pauses for seconds, and few of its responses can be timed."""
    silent_seconds = seconds_since_response(window, member)
    if silent_seconds is None or silent_seconds >= MAX_PAUSE_SECONDS or window.through_prometheus:
        return False
    one = status(window, member)
    if one.was_away(PAUSE_LOOKBACK_SECONDS) and port_state(window, member) is PortState.OPEN:
        return True
    is_late = own.response >= RECOVERED_SHARE * SLOW_STEP_SECONDS
    return one.responds and (is_late or delay_beyond_others(window, member) > SLOW_STEP_SECONDS)


def _starved(window: Window, member: str, symptom: str) -> Finding:
    work = own_work(window, member)
    is_by_logins = work is not None and work.method == LOGIN
    kernel = kernel_wait(window, member)
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{_name(window, member)} is CPU-starved: {symptom}{_work_sentence(window, member)}",
        (*_delay_evidence(window, member), *_kernel_evidence(window, member)),
        confidence=0.93 if is_by_logins or (kernel and kernel.seconds) else 0.8,
        variant="logins" if is_by_logins else "",
    )


def _silent_endpoint(window: Window, url: str) -> Finding:
    return Finding(
        Subject.endpoint(url),
        Severity.WARNING if window.members else Severity.CRITICAL,
        f"etcd at {host(url)} is CPU-starved: it does not respond",
        _kernel_evidence(window, url),
        confidence=0.93,
    )


def _awaits_timings(inquiry: Inquiry) -> Iterator[float]:
    """A member is suspect if a step is slow, or no linearizable read has been quick so far."""
    window = inquiry.window
    for voter in () if inquiry.has_fault else window.voters:
        fastest = min((read.seconds for read in latest_reads(window, voter.id)), default=0.0)
        is_slow = fastest >= SLOW_REQUEST_SECONDS or waits(window, voter.id).is_slow
        if is_slow and status(window, voter.id).responds:
            yield inquiry.after(DIAGNOSIS_SECONDS)


@detector(
    "member-slow",
    period=EVERY_EVALUATION,
    undecided=_awaits_timings,
    traits=Trait.AFTER_OUTAGE | Trait.EPISODIC,
    limits={"seconds": SLOW_STEP_SECONDS},
    hysteresis={"seconds": RECOVERED_SHARE},
    opens_after=3.0,  # in this time the member's host has been read three times
    closes_after=4.0,
    independent_fault=True,
    one_incident_per_cluster=True,
    explains=_EFFECTS,
    explained_by=(
        on_same_subject("backend-commit-slow", "disk-hung", "wal-fsync-slow", before=60, within=15),
        on_same_subject("defrag-blocking", "member-stopped", "memory-exhausted", within=15),
        on_member_or_its_links("disk-shared", "memory-shared", before=60, within=15),
        on_any_subject("storage-stalled-together", before=60, within=15),
    ),
    kubernetes="writes are slow",
    impact=_IMPACT,
    impact_if={"it leads": _IF_IT_LEADS},
    runbook=(
        Step(
            "See what its host is short of: the resource with the highest avg10.",
            "grep some /proc/pressure/cpu /proc/pressure/io /proc/pressure/memory"
            "   # on the host of {member}",
        ),
        _THROTTLING,
        restart("Give etcd more of that resource, or move what takes it to another host."),
        _MOVE_LEADER,
    ),
)
def member_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member is slow, and no measurement shows what it waits for.

    Signal:  it takes over 100 ms to respond from memory, without the way to it and etcdscope's own
             lag, or to sync its WAL. Neither a measured wait for a CPU nor its disk explains much
             of that. The finding stays while the member responds only now and then.
    Source:  the latency of /debug/vars, etcd_disk_wal_fsync_duration_seconds.
    Means:   It lacks CPU or memory, or its disk is slow as well. A lack of CPU lengthens fsyncs
             too. With access to the member's host or kubelet, etcdscope names the resource.
    """
    for member in window.members:
        own = waits(window, member.id)
        # A slow scrape may also mean that Prometheus is far away.
        seconds = own.fsync if window.through_prometheus else own.total
        if own.is_unexplained and seconds >= limits["seconds"]:
            is_gone = port_state(window, member.id) is PortState.REFUSED
            is_excused = (
                observed(window, member.id).is_catching_up and not limits.hysteresis_applied
            )
            if not (is_gone or is_excused):
                yield _unexplained(window, member.id, own, _delay_clause(own))
        elif (
            limits.hysteresis_applied
            and not own.is_slow
            and _has_not_recovered(window, member.id, own)
        ):
            yield _unexplained(window, member.id, own, "it responds late")


def _unexplained(window: Window, member: str, own: MemberWaits, symptom: str) -> Finding:
    candidates = {
        "cpu-starved": ("CPU", own.cpu is None, "its wait for a CPU is not measured"),
        "wal-fsync-slow": ("its disk", own.fsync >= SLOW_STEP_SECONDS, "its fsyncs are slow"),
        "memory-shared": ("memory", True, "a process that waits for its pages is slow too"),
    }
    possible = {cause: one for cause, one in candidates.items() if one[1]}
    *others, last = (resource for resource, _, _ in possible.values())
    resources = f"{', '.join(others)} or {last}" if others else last
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{_name(window, member)} is slow: {symptom}. The cause is not known; it may wait for"
        f" {resources}{_work_sentence(window, member)}",
        (
            *_delay_evidence(window, member),
            *_kernel_evidence(window, member),
            *disk_evidence(window, member),
        ),
        ruled_out=without_none(own.cpu_ruled_out),
        confidence=0.5,
        alternatives=tuple(
            Alternative(cause, 0.3 / rank, why)
            for rank, (cause, (_, _, why)) in enumerate(possible.items(), 1)
        ),
    )


def _name(window: Window, member: str) -> str:
    return window.label(member) + (" (leader)" if leader(window) == member else "")


def _delay_clause(own: MemberWaits) -> str:
    if own.response >= SLOW_STEP_SECONDS:
        return f"answers from memory take {duration(own.response)}"
    if own.cpu and own.cpu >= SLOW_STEP_SECONDS:
        return f"it waits about {duration(own.cpu)} for a core at each step"
    return f"its fsyncs take {duration(own.fsync)}"


def _work_sentence(window: Window, member: str) -> str:
    if (work := own_work(window, member)) is None:
        return ""
    rate = f"{work.calls_per_second:.0f}"
    if work.method == LOGIN:
        return f". It gets {rate} logins a second, each of which costs a password hash"
    return f". etcd uses {work.cores:.1f} cores, and gets mostly {work.method} calls ({rate}/s)"


def _delay_evidence(window: Window, member: str) -> Iterator[Evidence]:
    own = waits(window, member)
    for signal, name, seconds in (
        (RAFT_STATUS_SECONDS, "in_memory_answer", own.response),
        (WAL_FSYNC, "wal_fsync", own.fsync),
    ):
        if seconds:
            limit = SLOW_STEP_SECONDS if seconds >= SLOW_STEP_SECONDS else None
            yield window.evidence(member, signal, round(seconds, 4), name=name, limit=limit)
    if work := own_work(window, member):
        rate, says = round(work.calls_per_second, 1), f"{work.method} calls per second"
        yield window.evidence(member, GRPC_STARTED, rate, says=says)
        cores = round(work.cores, 3)
        yield window.evidence(
            member, PROCESS_CPU, cores, name="cpu_cores", unit=Unit.NONE, says="in use"
        )


def _kernel_evidence(window: Window, subject: str) -> tuple[Evidence, ...]:
    kernel, others = kernel_wait(window, subject), cpu_evidence(window, subject)
    if kernel is None or not kernel.waiting_threads:
        return others
    seconds = round(kernel.waiting_threads, 2)
    return (Evidence("run_queue_wait", seconds, "s", None, kernel.source, subject), *others)
