"""Detects slow commits of the backend database (bbolt)."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import SLOW_REQUESTS, WRITES, on_any_subject, on_same_subject
from etcdscope.core.detect.detector import EVERY_EVALUATION, detector, without_none
from etcdscope.core.detect.facts.disk import (
    DISK_LOOKBACK_SECONDS,
    MIN_FSYNC_SAMPLES,
    DiskDoubt,
    is_fast_again,
    is_single_outlier,
    recent_quantile,
)
from etcdscope.core.detect.facts.waits import waits
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge import thresholds
from etcdscope.model.remedy import Procedure, alternative, offer_fix, remedy
from etcdscope.model.signal import (
    BACKEND_COMMIT,
    COMMIT_REBALANCE,
    COMMIT_SPILL,
    COMMIT_WRITE,
    COMPACT_REVISION,
    DEFRAG_INFLIGHT,
    WAL_FSYNC,
    Signal,
    Unit,
)
from etcdscope.model.text.formatting import duration
from etcdscope.model.timeseries.measurements import Quantile
from etcdscope.model.timeseries.window import Window

# A slow disk delays commits and WAL fsyncs alike. Above this ratio, the backend itself is slow.
MIN_COMMIT_TO_FSYNC_RATIO = 3.0
# bbolt syncs the pages of a commit, and then its meta page.
WRITES_PER_COMMIT = 2
# A compaction deletes in batches between commits and slows them down.
COMPACTION_LOOKBACK_SECONDS = 30.0
_PHASES: tuple[tuple[Signal, str, str], ...] = (
    (COMMIT_SPILL, "spill", "a large, fragmented free-list"),
    (COMMIT_WRITE, "write", "a slow disk under the database"),
    (COMMIT_REBALANCE, "rebalance", "many deletes"),
)


def _compacted_recently(window: Window, member: str, over: float) -> bool:
    """Return whether a compaction was seen on the member in the last ``over`` seconds."""
    revisions = window.numbers(member, COMPACT_REVISION, over=over)
    return len(set(revisions)) > 1


@detector(
    "backend-commit-slow",
    period=EVERY_EVALUATION,
    traits=Trait.AFTER_OUTAGE | Trait.EPISODIC,
    needs=(BACKEND_COMMIT, WAL_FSYNC),
    # etcd's documentation recommends a p99 under 25 ms, and the etcd-mixin alerts at ten times
    # that. etcd commits every 100 ms, so a commit of 250 ms delays writes.
    limits={"warning": thresholds.COMMIT_SLOW_SECONDS, "critical": 2.0},
    hysteresis={"warning": 0.5},  # one bucket of the histogram
    opens_after=1.0,
    closes_after=4.0,
    one_incident_per_cluster=True,
    explains=(
        on_any_subject(*WRITES, *SLOW_REQUESTS, within=15),
        on_same_subject("link-lossy", within=15),
    ),
    kubernetes="writes are slow",
    impact="Writes and many reads can wait for the commit. The WAL is fast, so fio and the usual"
    " disk alerts show nothing.",
    runbook=(
        offer_fix(Procedure.MOVE_LEADER_AWAY),
        remedy(Procedure.MOVE_LEADER_AWAY, "If this member leads, move leadership to another one."),
        *alternative(
            remedy(Procedure.DEFRAGMENT, "If the time is mostly spill, defragment:", heading=True)
        ),
        Step(
            "If the time is mostly write, measure the disk that holds the database.",
            "iostat -xd 1 5   # on the host of {member}",
        ),
        Step(
            "If the time is mostly rebalance, wait for the compaction, or delete in smaller steps."
        ),
    ),
)
def backend_commit_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member commits to its database slowly, although its WAL disk is fast.

    Signal:  the p90 of backend commits compared with the p90 of WAL fsyncs of the same member, and
             the slowest phase of the commit: spill, write or rebalance.
    Source:  etcd_disk_backend_commit_duration_seconds, etcd_disk_wal_fsync_duration_seconds,
             etcd_debugging_disk_backend_commit_{spill,write,rebalance}_duration_seconds.
    Means:   A slow spill phase points to a large freelist, a slow write phase to a slow disk under
             the database file, and a slow rebalance phase to many deletes.
    """
    for member in window.evaluable_members:
        if isinstance(result := _check_commits(window, member, limits), Finding):
            yield result


def doubt_about_commits(window: Window, member: str, limits: Limits) -> DiskDoubt | None:
    """Return why ``backend_commit_slow`` does not report the member, or None if it does."""
    if member not in window.evaluable_members:
        return DiskDoubt.IMPRECISE
    return (
        result if isinstance(result := _check_commits(window, member, limits), DiskDoubt) else None
    )


def _check_commits(window: Window, member: str, limits: Limits) -> Finding | DiskDoubt:
    commit = recent_quantile(window, member, BACKEND_COMMIT, 0.9, limits["warning"])
    wal = observed(window, member).quantile(WAL_FSYNC, 0.9, over=DISK_LOOKBACK_SECONDS)
    if not commit or not wal or min(commit.count, wal.count) < MIN_FSYNC_SAMPLES:
        return DiskDoubt.FEW_SAMPLES
    if (severity := limits.severity_for(commit.value)) is None:
        return DiskDoubt.P90_FAST
    return _doubt(window, member, (commit, wal), limits) or _slow_commit_finding(
        window, member, severity, (commit, wal), limits["warning"]
    )


def _doubt(
    window: Window, member: str, p90s: tuple[Quantile, Quantile], limits: Limits
) -> DiskDoubt | None:
    """Return why a p90 above the threshold does not prove that the member's backend is slow."""
    commit, wal = p90s
    # Check the newest fsyncs too. If the disk has only just become slow, earlier fast fsyncs still
    # dominate the p90.
    fast = min(commit.value / MIN_COMMIT_TO_FSYNC_RATIO, thresholds.SLOW_REQUEST_SECONDS)
    if wal.value > fast or not is_fast_again(window, member, WAL_FSYNC, fast):
        return DiskDoubt.WAL_SLOW
    if not limits.hysteresis_applied and (
        doubt := _doubt_about_new_finding(window, member, limits["warning"])
    ):
        return doubt
    if is_fast_again(window, member, BACKEND_COMMIT, limits["warning"]):
        return DiskDoubt.FAST_AGAIN
    return DiskDoubt.DEFRAGMENTING if window.number(member, DEFRAG_INFLIGHT) else None


def _doubt_about_new_finding(window: Window, member: str, threshold: float) -> DiskDoubt | None:
    if is_single_outlier(window, member, BACKEND_COMMIT, threshold):
        return DiskDoubt.FEW_SLOW
    commit = recent_quantile(window, member, BACKEND_COMMIT, 0.9, threshold)
    seconds = commit.value / 2 / WRITES_PER_COMMIT if commit else 0.0  # its bucket's lower end
    return None if waits(window, member).is_disk_time(seconds) else DiskDoubt.BUSY_HOST


def _slow_commit_finding(
    window: Window,
    member: str,
    severity: Severity,
    p90s: tuple[Quantile, Quantile],
    threshold: float,
) -> Finding:
    (commit, wal), label = p90s, window.label(member)
    fsync = round(wal.value, 4)
    compacting = _compacted_recently(window, member, COMPACTION_LOOKBACK_SECONDS)
    phase, cause, share = _slowest_phase(window, member)
    return Finding(
        Subject.member(member),
        Severity.INFO if compacting else severity,
        f"Backend commits of {label} are slow (p90 {duration(commit.value)}), but its WAL is fast"
        + (f"; the {phase} phase takes {share:.0%}: {cause}" if phase else "")
        + (" (a compaction is running)" if compacting else ""),
        without_none(
            window.evidence(
                member,
                BACKEND_COMMIT,
                round(commit.value, 4),
                limit=threshold,
                name="backend_commit_p90",
                says=f"of {commit.count:.0f} commits",
            ),
            window.evidence(member, WAL_FSYNC, fsync, name="wal_fsync_p90", says="the WAL"),
            window.evidence(
                member,
                next(s for s, name, _ in _PHASES if name == phase),
                round(share, 2),
                name=f"commit_{phase}_share",
                unit=Unit.RATIO,
                says=f"of the commit time is {phase}",
            )
            if phase
            else None,
        ),
        ruled_out=without_none(
            RuledOut("wal-fsync-slow", f"its WAL fsyncs take {duration(wal.value)}"),
            waits(window, member).cpu_ruled_out,
        ),
        confidence=0.9,
    )


def _slowest_phase(window: Window, member: str) -> tuple[str, str, float]:
    """Return the commits' slowest phase, its cause and its share of the time."""
    seconds = {
        (name, cause): increase.total
        for signal, name, cause in _PHASES
        if (increase := observed(window, member).histogram(signal, over=DISK_LOOKBACK_SECONDS))
    }
    if not any(seconds.values()):
        return "", "", 0.0
    phase, cause = max(seconds, key=lambda p: seconds[p])
    return phase, cause, seconds[phase, cause] / sum(seconds.values())
