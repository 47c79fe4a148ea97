"""Detects slow WAL disks, on one member or on a quorum of members at the same time."""

from collections.abc import Iterator, Mapping, Sequence
from statistics import median

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import EVERY_EVALUATION, detector, without_none
from etcdscope.core.detect.facts.disk import (
    DISK_LOOKBACK_SECONDS,
    MIN_FSYNC_SAMPLES,
    SLOW_FSYNC_SECONDS,
    SUSTAINED_STALL_SECONDS,
    DiskDoubt,
    has_slow_fsyncs,
    is_fast_again,
    is_single_outlier,
    latest_quantile,
    recent_fsync,
    recent_quantile,
    scrapes_are_aligned,
    slow_since,
)
from etcdscope.core.detect.facts.host import disk_evidence
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.member_lists import is_new
from etcdscope.core.detect.facts.raft_loop import (
    RAFT_HANG_SECONDS,
    STALL_GRACE_SECONDS,
    blocked_raft_loop,
)
from etcdscope.core.detect.facts.responses import earlier_delay
from etcdscope.core.detect.facts.waits import waits
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import (
    CLUSTER,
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
from etcdscope.model.remedy import Procedure, offer_fix, remedy, restart
from etcdscope.model.signal import RAFT_APPLIED, WAL_FSYNC, Unit
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.measurements import Quantile
from etcdscope.model.timeseries.window import Window

# An fsync counts as fast below a quarter of the warning threshold.
FAST_FSYNC_SECONDS = 0.025
_OR_CPU = "or-cpu"
_CPU_ALTERNATIVE = Alternative("cpu-starved", 0.2, "a wait for a CPU lengthens fsyncs too")


@detector(
    "wal-fsync-slow",
    period=EVERY_EVALUATION,
    traits=Trait.STORAGE | Trait.DURING_RECOVERY | Trait.EPISODIC,
    needs=(WAL_FSYNC,),
    # The thresholds apply to the p90, so that a single latency spike on a busy machine is ignored.
    limits={
        "warning": SLOW_FSYNC_SECONDS,
        "critical": 2.0,
        "times_others": 4.0,  # this member's p90, relative to the median of the other members
    },
    hysteresis={"warning": 0.5},  # one bucket of the histogram
    opens_after=0.5,
    closes_after=4.0,
    independent_fault=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("apply-lag", within=15),
        # The database and the WAL share a disk. A commit that started while the disk was slow
        # finishes after the slow fsyncs.
        on_same_subject("backend-commit-slow", within=15),
        on_member_or_its_links(*LINKS, within=15),
    ),
    kubernetes="writes are slow",
    impact="Requests through this member can wait for its disk.",
    impact_if={
        "it leads": "While it leads, any write can wait for that disk.",
        "it follows": "If another member fails, all writes wait for it.",
    },
    runbook=(
        offer_fix(Procedure.MOVE_LEADER_AWAY),
        remedy(Procedure.MOVE_LEADER_AWAY, "If this member leads, move leadership to a fast disk."),
        Step("Find out what else writes to the disk.", "iotop -obn3   # on the host of {member}"),
        Step(
            "Measure the disk.",
            "fio --rw=write --ioengine=sync --fdatasync=1 --size=22m --bs=2300 --name=etcd"
            " --unlink=1 --directory=DATA_DIR   # on the host of {member}",
        ),
        restart(
            "Stop what else writes to that disk, unless the control plane needs it. Otherwise"
            " repair the disk, or move etcd's data to a faster one."
        ),
    ),
)
def wal_fsync_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member's WAL disk is slow.

    Signal:  the p90 of the WAL fsyncs of the last seconds, and of the newest of them, compared with
             the other members. What the member waits, or may wait, for a CPU is deducted.
    Source:  etcd_disk_wal_fsync_duration_seconds.
    Means:   The disk is slow or shared. On the leader it slows down every write. If nothing limits
             the wait for a CPU, as through pods without the kubelet, the finding names both.
    """
    p90s = _recent_p90s(window, limits)
    for member, p90 in p90s.items():
        severity = limits.severity_for(p90.value)
        if severity and not _doubt(window, member, p90s, limits):
            others = _fsyncs_of_others(window, member, p90s)
            yield _slow_disk_finding(window, member, severity, p90, others, limits["warning"])


def doubt_about_disk(window: Window, member: str, limits: Limits) -> DiskDoubt | None:
    """Return why ``wal_fsync_slow`` does not report the member, or None if it does."""
    p90s = _recent_p90s(window, limits)
    if member not in p90s:
        return DiskDoubt.FEW_SAMPLES if member in window.evaluable_members else DiskDoubt.IMPRECISE
    if limits.severity_for(p90s[member].value) is None:
        return DiskDoubt.P90_FAST
    return _doubt(window, member, p90s, limits)


def _recent_p90s(window: Window, limits: Limits) -> Mapping[str, Quantile]:
    """Fewer fsyncs are enough if they take so long that there is no time for more."""
    return {
        m: q
        for m in window.evaluable_members
        if (q := recent_quantile(window, m, WAL_FSYNC, 0.9, limits["warning"]))
        and (q.count >= MIN_FSYNC_SAMPLES or q.count * q.value > SUSTAINED_STALL_SECONDS)
    }


def _doubt(
    window: Window, member: str, p90s: Mapping[str, Quantile], limits: Limits
) -> DiskDoubt | None:
    """Return why a p90 above the threshold does not prove that the member's disk is slow."""
    if not scrapes_are_aligned(window, member):
        return DiskDoubt.IMPRECISE
    if is_fast_again(window, member, WAL_FSYNC, limits["warning"]):
        return DiskDoubt.FAST_AGAIN
    if observed(window, member).is_catching_up and is_new(window, member):
        return DiskDoubt.CATCHING_UP  # it saves the whole log in large batches
    # An existing finding must not end just because the machine has become busy as well.
    if not limits.hysteresis_applied and (
        doubt := _doubt_about_new_finding(window, member, p90s[member], limits["warning"])
    ):
        return doubt
    others = _fsyncs_of_others(window, member, p90s)
    # If the other disks are slow too, that points to a busy machine or shared storage.
    are_alike = others and p90s[member].value < limits["times_others"] * median(others)
    return DiskDoubt.OTHERS_SLOW if are_alike else None


def _doubt_about_new_finding(
    window: Window, member: str, p90: Quantile, threshold: float
) -> DiskDoubt | None:
    if is_single_outlier(window, member, WAL_FSYNC, threshold) or _p90_is_outlier(
        window, member, p90
    ):
        return DiskDoubt.FEW_SLOW
    own = waits(window, member)
    if not own.is_slow_without_disk:  # rare scrapes have fsyncs from before its process recovered
        over = window.now - window.columns(member, WAL_FSYNC).newest.at + p90.span
        own = replace(
            own, cpu_at_most=max(own.cpu_at_most or 0.0, earlier_delay(window, member, over))
        )
    seconds = own.fsync if own.fsync >= threshold else p90.value / 2  # the bucket's lower end
    return None if own.is_disk_time(seconds) else DiskDoubt.BUSY_HOST


def _fsyncs_of_others(window: Window, member: str, p90s: Mapping[str, Quantile]) -> list[float]:
    """Include the newest fsyncs: after many fast ones, a stall takes longer to show in the p90."""
    return [
        max(q.value, latest_quantile(window, m, WAL_FSYNC, 0.5) or 0.0)
        for m, q in p90s.items()
        if m != member
    ]


def _p90_is_outlier(window: Window, member: str, p90: Quantile) -> bool:
    """Return whether one or two slow fsyncs determine the p90.

    This happens when a follower saves a large batch, for example.
    """
    p50 = recent_quantile(window, member, WAL_FSYNC, 0.5, SLOW_FSYNC_SECONDS)
    mostly_fast = isinstance(p50, Quantile) and p50.value < FAST_FSYNC_SECONDS
    return (
        p90.count < 10 * MIN_FSYNC_SAMPLES
        and mostly_fast
        and not has_slow_fsyncs(window, member, DISK_LOOKBACK_SECONDS)
    )


def _may_lack_cpu(window: Window, member: str) -> bool:
    """Return whether nothing separates the disk's share in an fsync from a wait for a CPU."""
    own = waits(window, member)
    return own.cpu_at_most is None and not own.device


def _slow_disk_finding(
    window: Window,
    member: str,
    severity: Severity,
    p90: Quantile,
    others: Sequence[float],
    threshold: float,
) -> Finding:
    def fsync_evidence(member: str, value: float, name: str, note: str = "") -> Evidence:
        return window.evidence(member, WAL_FSYNC, round(value, 4), name=name, says=note)

    p99 = observed(window, member).quantile(WAL_FSYNC, 0.99, over=DISK_LOOKBACK_SECONDS)
    # Try the shorter period first, because most fsyncs in the longer one may predate the fault.
    means = (
        observed(window, member).mean(WAL_FSYNC, over=over)
        for over in (SUSTAINED_STALL_SECONDS, DISK_LOOKBACK_SECONDS)
    )
    mean = next(
        (candidate for candidate in means if candidate and candidate.value >= threshold), p90
    )
    label = window.label(member)
    leader_prefix = "Writes are slow: leader " if leader(window) == member else ""
    are_fine = len(others) == len(window.members) - 1 > 0 and max(others) < threshold
    others_note = (
        f"; the other disk{'s are' if len(others) > 1 else ' is'} fine" if are_fine else ""
    )
    own = waits(window, member)
    may_be_cpu = _may_lack_cpu(window, member)
    reason = "for an fsync: its disk is slow, or it lacks CPU" if may_be_cpu else "for its WAL disk"
    return Finding(
        Subject.member(member),
        severity,
        f"{leader_prefix}{label} waits {duration(mean.value)} {reason}{others_note}",
        without_none(
            replace(
                fsync_evidence(member, p90.value, "wal_fsync_p90", f"of {p90.count:.0f} fsyncs"),
                limit=threshold,
            ),
            fsync_evidence(member, p99.value, "wal_fsync_p99") if p99 else None,
            fsync_evidence(
                "", median(others), "wal_fsync_p90_others", "median of the other members"
            )
            if others
            else None,
            *disk_evidence(window, member),
        ),
        ruled_out=without_none(
            own.cpu_ruled_out,
            RuledOut("storage-stalled-together", "the other members' disks are fast")
            if are_fine
            else None,
        ),
        confidence=0.7 if may_be_cpu else 0.93,
        alternatives=(_CPU_ALTERNATIVE,) if may_be_cpu else (),
        variant=_OR_CPU if may_be_cpu else "",
    )


# --- slow disks on a quorum of members ------------------------------------------------------------

# Metrics are scraped every 5 s: stalls that begin within two scrapes may have begun together.
SIMULTANEOUS_ONSET_SECONDS = 10.0


@detector(
    "storage-stalled-together",
    period=EVERY_EVALUATION,
    traits=Trait.STORAGE | Trait.EPISODIC,
    needs=(WAL_FSYNC,),
    # These are the thresholds of wal-fsync-slow, applied to the median. When all disks are slow,
    # only the median distinguishes a stall from the latency spikes of a busy machine.
    limits={"warning": 0.1, "critical": 2.0},
    hysteresis={"warning": 0.5},
    opens_after=1.0,
    closes_after=4.0,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("apply-lag", "backend-commit-slow", within=15),
        on_any_subject(*LINKS, before=STALL_GRACE_SECONDS, within=15),
        on_any_subject("member-isolated", "wal-fsync-slow", within=15),
        on_any_subject("disk-hung", before=UNLIMITED_SECONDS, within=15),
    ),
    kubernetes="writes are slow",
    impact="Every write can wait, since a quorum must save it first. Moving the leader does not"
    " help.",
    runbook=(
        Step("Check what these disks share: datastore, SAN, volume quota, hypervisor."),
        Step("Stop any backup, snapshot or scrub that runs on that storage."),
        Step("Measure the disks on each host.", "iostat -xd 1 5   # on each host"),
    ),
)
def storage_stalled_together(window: Window, limits: Limits) -> Iterator[Finding]:
    """The WAL disks of a quorum are slow at the same time.

    Signal:  a median WAL fsync over the threshold on at least a quorum, which a wait for a CPU does
             not explain; or several disks hang, and no quorum is left.
    Source:  etcd_disk_wal_fsync_duration_seconds; the latency of /debug/vars.
    Means:   The storage that they share stalls or is throttled.
    """
    if finding := _check_hung_disks(window) or _check_slow_quorum(window, limits):
        yield finding


def _check_hung_disks(window: Window) -> Finding | None:
    hung = {m.id: hang for m in window.voters if (hang := blocked_raft_loop(window, m.id))}
    if len(hung) < 2 or len(window.voters) - len(hung) >= window.quorum:
        return None
    seconds = {member: round(window.now - hang.since, 1) for member, hang in hung.items()}
    # The last disk to hang has stopped the writes.
    last = max(hung.values(), key=lambda hang: hang.since)
    return Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"The disks of {window.labels(hung)} hang: nothing written for"
        f" {last.duration_text(window.now)}, so every write waits",
        tuple(
            window.evidence(
                m,
                RAFT_APPLIED,
                hung_seconds,
                limit=RAFT_HANG_SECONDS,
                name="raft_stands_still",
                unit=Unit.SECONDS,
            )
            for m, hung_seconds in seconds.items()
        ),
        ruled_out=(RuledOut("member-frozen", "/debug/vars still answers on all of them"),),
        confidence=0.9,
    )


def _check_slow_quorum(window: Window, limits: Limits) -> Finding | None:
    voters = [m.id for m in window.voters]
    slow = {
        m: q.value
        for m in voters
        if m in window.evaluable_members
        and (q := recent_quantile(window, m, WAL_FSYNC, 0.5, limits["warning"]))
        and q.count >= MIN_FSYNC_SAMPLES
        and q.value > limits["warning"]
        and not is_fast_again(window, m, WAL_FSYNC, limits["warning"], 0.5)
        and (limits.hysteresis_applied or waits(window, m).is_disk_time(recent_fsync(window, m)))
    }
    if len(voters) < 2 or len(slow) < max(window.quorum, 2):
        return None
    cpu_is_fine = [waits(window, m).cpu_ruled_out for m in slow]
    uncertain = any(_may_lack_cpu(window, m) for m in slow)
    start_times = [slow_since(window, m, WAL_FSYNC, limits["warning"]) for m in slow]
    simultaneous = max(start_times) - min(start_times) <= SIMULTANEOUS_ONSET_SECONDS
    names = window.labels(slow)
    return Finding(
        CLUSTER,
        # Writes wait for the fastest quorum, not for the slowest disk.
        limits.severity_for(sorted(slow.values())[window.quorum - 1 - (len(voters) - len(slow))])
        or Severity.WARNING,
        f"The disks of {names} stall{' together' if simultaneous else ''}"
        f"{', or these members lack CPU' if uncertain else ''}: half of their fsyncs take"
        f" over {duration(min(slow.values()))}, so every write waits",
        _median_fsync_evidence(window, slow, limits["warning"]),
        ruled_out=without_none(
            cpu_is_fine[0] if all(cpu_is_fine) else None,
            RuledOut("wal-fsync-slow", f"{len(slow)} of {len(voters)} disks are slow, not one"),
        ),
        confidence=0.9 if simultaneous and not uncertain else 0.75,
        alternatives=(_CPU_ALTERNATIVE,) if uncertain else (),
        variant=_OR_CPU if uncertain else "",
        next_test=""
        if simultaneous
        else "iostat on each host: do they share a device or a datastore?",
    )


def _median_fsync_evidence(
    window: Window, slow: Mapping[str, float], threshold: float
) -> tuple[Evidence, ...]:
    worst = max(slow.values())
    return tuple(
        window.evidence(
            m,
            WAL_FSYNC,
            round(value, 4),
            limit=threshold,
            name="wal_fsync_p50",
            says="the slowest" if value == worst else "",
        )
        for m, value in slow.items()
    )
