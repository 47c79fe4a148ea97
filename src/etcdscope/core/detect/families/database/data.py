"""Detects members whose data differs, and etcd's CORRUPT alarm."""

from collections.abc import Iterator, Sequence

from etcdscope.core.detect.causality import STOPPED_FOR_REPAIR, UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.hashes import (
    Comparison,
    confirmed_minority,
    corrupt_alarms,
    differed_twice,
    difference_unconfirmed,
    group_by_value,
    hash_of,
    hashes_pending,
    latest_hash_comparison,
    present_hashes_pending,
    under_corrupt_alarm,
)
from etcdscope.core.detect.facts.leader import READ_IN_FLIGHT_SECONDS, dual_leader_seconds
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.replication import has_applied
from etcdscope.core.detect.facts.sources import (
    DENIED,
    MIN_CONSECUTIVE_FAILURES,
    refused_as_learner,
    responding_since,
)
from etcdscope.core.detect.facts.stored_hashes import stored_hashes_pending
from etcdscope.core.detect.inquiry import LOOK_SECONDS, Inquiry
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, BlindSpot, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import AUTH_REVISION_IS_SHARED
from etcdscope.model.reading import Failure
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import (
    APPLIED_INDEX,
    AUTH_REVISION,
    HASHED,
    REVISION,
    STATUS_ERRORS,
    VERSION,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# A member is idle if its applied index is unchanged for this many polls and seconds.
IDLE_POLLS, IDLE_SECONDS = 4, 2.0
# This covers three scrapes. Members are scraped at different moments, so their auth revisions are
# comparable only while they do not change.
AUTH_STABLE_SECONDS = 11.0
# Probe reads run every second and time out after one. After this time they have shown whether two
# leaders both serve clients.
SPLIT_BRAIN_CONFIRM_SECONDS = READ_IN_FLIGHT_SECONDS + 3.0
# A stored hash is read after a member's first or second scrape, and the present one after 3 s.
# A second round shows which member is damaged.
FIRST_HASHES_SECONDS, TWO_ROUNDS_SECONDS = 8.0, 20.0
REPLACE_STEPS = (
    remedy(Procedure.SAVE_ALL_MEMBERS, "Save a snapshot of every member first, the wrong one too."),
    remedy(
        Procedure.REPLACE_DIVERGED,
        "Only if you know which member has the wrong data, replace it:",
        heading=True,
    ),
)


def _awaits_hashes(inquiry: Inquiry) -> Iterator[float]:
    window = inquiry.window
    if difference_unconfirmed(window) or (under_corrupt_alarm(window) and hashes_pending(window)):
        yield inquiry.after(TWO_ROUNDS_SECONDS)
    compares = inquiry.seconds >= LOOK_SECONDS and not inquiry.has_fault
    if stored_hashes_pending(window) or (compares and present_hashes_pending(window)):
        yield inquiry.after(FIRST_HASHES_SECONDS)


@detector(
    "data-diverged",
    undecided=_awaits_hashes,
    traits=Trait.WRONG_DATA | Trait.BY_MAJORITY,
    needs=(HASHED,),
    closes_after=1.0,
    explains=(
        on_any_subject("proposals-failing"),
        on_any_subject("alarm-corrupt", before=UNLIMITED_SECONDS),
        STOPPED_FOR_REPAIR,
    ),
    kubernetes="data differ",
    impact="Clients can get different answers from different members, and write based on them. In"
    " Kubernetes, objects can flicker and controllers undo each other's work.",
    etcd_impact="Clients can get different answers from different members, and write based on"
    " them.",
    runbook=(
        Step(
            "Compare the hashes, while no compaction runs.",
            "etcdctl --endpoints {endpoints} endpoint hashkv -w table",
        ),
        *REPLACE_STEPS,
    ),
)
def data_diverged(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
    """Members hold different data, although they have applied the same log.

    Signal:  the hash of all keys at one revision and one compact revision, twice in a row; or the
             revision at the same applied index while nobody writes.
    Source:  Maintenance.HashKV; Maintenance.Status. Since etcd 3.5.5, members keep a hash from each
             compaction, which is compared at any size. Otherwise they have to compute one.
    Means:   A bug in etcd (3.5.0 to 3.5.2 lose writes in a crash), a flipped bit, or a file that
             was edited or copied. etcd itself detects it only with corruption checks switched on.
    Not:     a member that lags, whose hash at the same revision is the same. etcd commits nothing
             on a member while it computes a hash (35 to 40 ms for 100,000 keys), so etcdscope asks
             one member at a time, and above 1 GiB only at the time of --compare-data-at.
    """
    comparison = latest_hash_comparison(window)
    hash_findings = list(_check_hashes(window, comparison)) if comparison else []
    if not _may_be_split(window):
        yield from hash_findings or _check_revisions(window)
    yield from _blind_spots(window, comparison)


def _may_be_split(window: Window) -> bool:
    """Return whether the hashes were taken during a possible, still unconfirmed split brain."""
    seconds = dual_leader_seconds(window)
    if seconds is None or seconds > SPLIT_BRAIN_CONFIRM_SECONDS:
        return False
    return (
        window.now - _last_hash_time(window, [m.id for m in window.members])
        <= seconds + READ_IN_FLIGHT_SECONDS
    )


def _check_hashes(window: Window, comparison: Comparison) -> Iterator[Finding]:
    first = comparison.groups[0][0]
    others = [m for group in comparison.groups[1:] for m in group]
    confirmed = [m for m in others if differed_twice(window, first, m)]
    hashed = comparison.at
    compacted = f" (compacted at {hashed.compact_revision})" if hashed.compact_revision > 0 else ""
    where = f"at revision {hashed.revision}{compacted}"
    evidence = tuple(
        window.evidence(m, HASHED, f"{hash_of(window, m):08x}", name="hash_kv", says=where)
        for group in comparison.groups
        for m in group
    )
    ruled_out = (RuledOut("apply-lag", "all hashes are of the same revision"),)
    if comparison.minority:
        for m in comparison.minority:
            if m in confirmed:
                majority = window.labels(comparison.groups[0])
                yield Finding(
                    Subject.member(m),
                    Severity.CRITICAL,
                    f"{window.label(m)} has different data from {majority}: hash mismatch {where}",
                    evidence,
                    ruled_out,
                    confidence=0.98,
                )
    elif confirmed:
        groups_text = " against ".join(window.labels(group) for group in comparison.groups)
        yield Finding(
            CLUSTER,
            Severity.CRITICAL,
            f"The members have different data ({groups_text}): hash mismatch {where}, and"
            " no majority"
            " shows which is right",
            evidence,
            ruled_out,
            confidence=0.95,
            next_test="Compare snapshots of the members key by key.",
        )


def _check_revisions(window: Window) -> Iterator[Finding]:
    idle = {m.id: position for m in window.members if (position := _idle_position(window, m.id))}
    if len(idle) < 2:
        return
    index = max(applied for applied, _ in idle.values())
    revisions = {m: revision for m, (applied, revision) in idle.items() if applied == index}
    groups, minority = group_by_value(window, revisions)
    if len(groups) < 2:
        return
    evidence = tuple(
        window.evidence(m, REVISION, revision, says=f"at applied index {index:.0f}")
        for m, revision in revisions.items()
    )
    majority = window.labels(groups[0])
    for m in minority or ("",):
        yield Finding(
            Subject.member(m) if m else CLUSTER,
            Severity.CRITICAL,
            f"{window.label(m)} has different data from {majority}: revision {revisions[m]:.0f},"
            f" not {revisions[groups[0][0]]:.0f}, at the same applied index"
            if m
            else "The members have different revisions at the same applied index, and no majority"
            " shows which is right",
            evidence,
            (RuledOut("apply-lag", f"all have applied index {index:.0f}"),),
            confidence=0.95,
        )


def _idle_position(window: Window, member: str) -> tuple[float, float] | None:
    """Return applied index and revision of a member that has applied nothing for two seconds."""
    points = window.points(member, APPLIED_INDEX, over=IDLE_SECONDS + 1.0)
    if len(points) < IDLE_POLLS or points[0].value != points[-1].value:
        return None
    pairs = tuple(window.paired(member, APPLIED_INDEX, REVISION, over=IDLE_SECONDS + 1.0))
    if len(pairs) < IDLE_POLLS or len(set(pairs)) > 1:
        return None
    return pairs[0] if points[-1].at - points[0].at >= IDLE_SECONDS - 0.5 else None


def _blind_spots(window: Window, comparison: Comparison | None) -> Iterator[BlindSpot]:
    """Yield a blind spot for hashes that could not be read or compared.

    Denied calls are left to monitor-permission-denied.
    """
    for target in window.targets.values():
        persistent = (
            target.failures >= MIN_CONSECUTIVE_FAILURES or target.failure is Failure.TOO_LARGE
        )
        failing = target.source is SourceName.HASHES and persistent and target.failure not in DENIED
        should_respond = responds(window, target.member) and not refused_as_learner(window, target)
        if failing and should_respond and target.at > responding_since(window, target.member):
            yield BlindSpot(SourceName.HASHES, Subject.member(target.member), target.detail)
    hashed = [m.id for m in window.members if window.fresh(m.id, HASHED)]
    versions = sorted({*filter(None, (window.string(m, VERSION, within=900.0) for m in hashed))})
    waited = window.now - max(window.began, _last_hash_time(window, hashed))
    if len(versions) > 1:  # even if the members of one version were compared
        reason = f"hashes of different versions ({', '.join(versions)}) cannot be compared"
        yield BlindSpot(SourceName.HASHES, CLUSTER, reason, "run one version on all members")
    elif len(hashed) > 1 and not comparison and waited > INCOMPARABLE_GRACE_SECONDS:
        reason = "each hash was taken after another compaction, so none can be compared"
        yield BlindSpot(SourceName.HASHES, CLUSTER, reason, "etcdscope tries again every minute")


# Hashes may be incomparable for this long, which covers the restart of a member.
INCOMPARABLE_GRACE_SECONDS = 30.0


def _last_hash_time(window: Window, members: Sequence[str]) -> float:
    return max((p.at for m in members if (p := window.last(m, HASHED))), default=0.0)


@detector(
    "alarm-corrupt",
    vital_sign="writes",
    traits=Trait.STOPS_WRITES,
    needs=(STATUS_ERRORS,),
    closes_after=1.0,
    explains=(on_any_subject("proposals-failing"),),
    kubernetes="writes stop",
    impact='Until the alarm is disarmed, writes, compactions and leases fail with "corrupt'
    ' cluster". Clients that only read may notice nothing.',
    runbook=(
        Step("Do not just disarm the alarm: first find the member with the wrong data."),
        *REPLACE_STEPS,
        remedy(
            Procedure.DISARM_CORRUPT, "If the alarm remains, disarm it once all hashes are equal."
        ),
    ),
)
def alarm_corrupt(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcd has raised its CORRUPT alarm and refuses writes.

    Signal:  the alarm in Status.errors. Only the hashes show which member is damaged: if it is the
             leader, the alarm names a healthy follower.
    Source:  Maintenance.Status; Maintenance.HashKV.
    Means:   A corruption check of etcd found different data, or somebody raised the alarm by hand.
    Next:    data-diverged names the member. If all hashes are the same, the alarm may be old.
    """
    reporting = [m for m in window.evaluable_members if corrupt_alarms(window, m)]
    if not reporting:
        return
    named = {a.member for m in reporting for a in corrupt_alarms(window, m) if a.member}
    comparison = latest_hash_comparison(window)
    damaged = confirmed_minority(window, comparison) if comparison else ()
    if damaged:
        detail = f"the hash of {window.label(damaged[0])} differs"
    elif named:
        detail = f"it names {window.labels(named)}, but the leader may be the damaged member"
    elif comparison and len(comparison.groups) == 1:
        detail = "the compared hashes are equal"
    else:
        detail = "neither the alarm nor the hashes show on which member"
    yield Finding(
        Subject.member(damaged[0]) if damaged else CLUSTER,
        Severity.CRITICAL,
        f"etcd has raised the alarm CORRUPT and refuses writes: {detail}",
        tuple(window.evidence(m, STATUS_ERRORS, "CORRUPT", says="alarm raised") for m in reporting),
        confidence=0.98,
        next_test="" if damaged else "Compare etcdctl endpoint hashkv of the members.",
    )


@detector(
    "auth-diverged",
    relies_on=(AUTH_REVISION_IS_SHARED,),
    traits=Trait.WRONG_DATA | Trait.BY_MAJORITY,
    needs=(AUTH_REVISION,),
    closes_after=15.0,
    explains=(STOPPED_FOR_REPAIR,),
    kubernetes="data differ",
    impact="A user's permissions differ from member to member; clients can fail on some endpoints"
    " only.",
    runbook=(
        Step(
            "Compare the roles of each member.",
            "for e in $(echo {endpoints} | tr , ' '); do etcdctl --endpoints $e role list; done",
        ),
        *REPLACE_STEPS,
    ),
)
def auth_diverged(window: Window, limits: Limits) -> Iterator[Finding]:
    """Members hold different users and roles, although they have applied the same log.

    Signal:  the revision of the auth store, unchanged over three scrapes, on members that have
             since applied everything that the others had.
    Source:  /metrics (etcd_debugging_auth_revision).
    Means:   A bug in etcd (fixed in 3.5.6), or an edited database.
    Not:     a member that lags and has not applied the change yet.
    """
    revisions = {
        m.id: revision
        for m in window.members
        if (revision := _stable_auth_revision(window, m.id)) is not None
        and window.fresh(m.id, APPLIED_INDEX)
        and has_applied(window, m.id, window.now, AUTH_STABLE_SECONDS)
    }
    groups, minority = group_by_value(window, revisions)
    if len(groups) < 2:
        return
    evidence = tuple(window.evidence(m, AUTH_REVISION, r) for m, r in revisions.items())
    for m in minority or ("",):
        summary = (
            f"Users and roles of {window.label(m)} are at revision {revisions[m]:.0f}, those of"
            f" {window.labels(groups[0])} at {revisions[groups[0][0]]:.0f}"
            if m
            else "The members hold different revisions of users and roles"
        )
        yield Finding(
            Subject.member(m) if m else CLUSTER,
            Severity.CRITICAL,
            summary,
            evidence,
            (RuledOut("apply-lag", "the member has applied all that the others had"),),
            confidence=0.9,
        )


def _stable_auth_revision(window: Window, member: str) -> float | None:
    values = observed(window, member).recent_values(AUTH_REVISION, cover=AUTH_STABLE_SECONDS)
    return values[0] if values and len(set(values)) == 1 else None
