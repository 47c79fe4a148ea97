"""Detects a full or nearly full quota, fragmentation, and uneven database sizes."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.core.detect.causality import (
    SLOW_REQUESTS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.database import member_quota_forecast, merge_findings
from etcdscope.core.detect.facts.keyspace import top_resource_evidence
from etcdscope.core.detect.facts.old_revisions import (
    TURN_ON_COMPACTION,
    UNCOMPACTED,
    describe_history,
    is_never_compacted,
    runbook_variant,
)
from etcdscope.core.detect.traits import Trait
from etcdscope.model.cluster import Alarm
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge import thresholds
from etcdscope.model.remedy import Procedure, alternative, offer_fix, remedy, restart_each
from etcdscope.model.signal import (
    ALARMS,
    DB_BYTES,
    DB_IN_USE_BYTES,
    DEFRAG_INFLIGHT,
    OPEN_READS,
    PROCESS_START,
    QUOTA_BYTES,
    STATUS_ERRORS,
)
from etcdscope.model.text.formatting import mib, rough_duration
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.timeseries.window import Window

_WRITES_REFUSED = (
    "Until the alarm is disarmed, the whole cluster refuses writes, and allows only"
    " reads and deletes."
)
# A large write raises NOSPACE somewhat below the quota. A database below this fraction has been
# defragmented since, or has got a larger quota.
SHRUNK_QUOTA_RATIO = 0.6
_RECLAIM = offer_fix(Procedure.RECLAIM_SPACE), remedy(Procedure.RECLAIM_SPACE)
_IF_TOO_LITTLE = alternative(
    Step("If that frees too little, live data fills the database:", heading=True),
    Step("See what takes the space.", "etcdscope registry --endpoints {endpoints}"),
    Step("Save a snapshot.", "etcdscope backup save . --endpoints {endpoints}"),
    restart_each(
        "Delete what nobody needs, through the application that owns it, or raise"
        " --quota-backend-bytes on all members, to 8 GiB at most. Then free the space again."
    ),
)
_SHRINK = offer_fix(Procedure.DEFRAGMENT), remedy(Procedure.SHRINK), *_IF_TOO_LITTLE


@detector(
    "quota-exhausted",
    vital_sign="writes",
    traits=Trait.STOPS_WRITES,
    needs=(STATUS_ERRORS,),
    closes_after=1.0,
    one_incident_per_cluster=True,
    explains=(
        on_any_subject("proposals-failing"),
        on_any_subject(
            "db-fragmented",
            "db-size-uneven",
            "quota-forecast",
            "quota-near",
            before=UNLIMITED_SECONDS,
        ),
        on_any_subject(*SLOW_REQUESTS, within=15),
        # Members free their pages at different times, so the last one appears to pin old pages.
        on_any_subject("read-transaction-long", within=15),
    ),
    kubernetes="writes stop",
    etcd_impact=_WRITES_REFUSED,
    impact=f"{_WRITES_REFUSED} In Kubernetes, nothing can be deployed and node leases expire.",
    runbook=(*_RECLAIM, *_IF_TOO_LITTLE),
    runbook_variants={UNCOMPACTED: (*_RECLAIM, *_IF_TOO_LITTLE, TURN_ON_COMPACTION)},
)
def quota_exhausted(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member's database has reached its quota: the cluster refuses writes (alarm NOSPACE).

    Signal:  the NOSPACE alarm. The size in use compared with the file size shows whether data or
             free pages fill the quota.
    Source:  Status.errors.
    Means:   The cluster is read-only until somebody compacts, defragments and disarms the alarm.
    """
    reporting = [m for m in window.evaluable_members if _has_nospace_alarm(window, m)]
    if not reporting:
        return
    named = {
        a.member for m in reporting for a in _alarms(window, m) if a.kind == "NOSPACE" and a.member
    }
    fullest = max(window.evaluable_members, key=lambda m: window.number(m, DB_BYTES) or 0.0)
    full_member = next(iter(sorted(named)), fullest)
    size = window.number(full_member, DB_BYTES, within=960.0)
    used = window.number(full_member, DB_IN_USE_BYTES, within=960.0)
    yield Finding(
        Subject.member(full_member) if named else CLUSTER,
        Severity.CRITICAL,
        f"The cluster refuses writes: {_nospace_reason(window, full_member, size, used)}",
        without_none(
            window.evidence(reporting[0], STATUS_ERRORS, "NOSPACE", says="alarm raised"),
            window.evidence(
                full_member,
                DB_BYTES,
                size,
                limit=window.number(full_member, QUOTA_BYTES, within=960.0),
            )
            if size
            else None,
            window.evidence(full_member, DB_IN_USE_BYTES, used) if used is not None else None,
            *top_resource_evidence(window),
        ),
        confidence=0.98,
        variant=runbook_variant(window, full_member),
    )


def _nospace_reason(window: Window, member: str, size: float | None, used: float | None) -> str:
    """Describe the member's database, which may have shrunk since it raised the alarm."""
    name, ratio = window.label(member), _quota_ratio(window, member)
    if ratio is not None and ratio < SHRUNK_QUOTA_RATIO:
        return (
            f"the NOSPACE alarm is still set, although the database of {name} is at {ratio:.0%} of"
            " its quota"
        )
    suffix = _usage_suffix(window, member, size, used) if size and used is not None else ""
    quota = window.number(member, QUOTA_BYTES, within=960.0)
    return f"{name} reached its {f'{mib(quota)} ' if quota else ''}quota{suffix}"


def _usage_suffix(window: Window, member: str, size: float, used: float) -> str:
    """Return a summary suffix that says whether free pages or data fill the database."""
    history = describe_history(window, member)
    usage = (
        f". Its file now has {mib(size)}, of which {mib(size - used)} are free pages, so"
        " defragmenting helps"
        if used < size / 2
        else f". Its file now has {mib(size)}, of which {used / size:.0%} is live data and history"
        + (f": {history}" if history else "")
    )
    return (_pinned_pages_suffix(window, member, used) or usage) + _other_members_suffix(
        window, member
    )


def _pinned_pages_suffix(window: Window, member: str, used: float) -> str:
    """Return a summary suffix if an open read transaction, such as a snapshot, pins old pages."""
    others = [
        u
        for m in window.evaluable_members
        if m != member and (u := window.number(m, DB_IN_USE_BYTES))
    ]
    if (window.number(member, OPEN_READS) or 0.0) <= 1 or not others or used < 1.5 * max(others):
        return ""
    return f". An open read transaction pins {mib(used - max(others))} of old pages"


def _other_members_suffix(window: Window, member: str) -> str:
    """Return a summary suffix if the other members use far less of their quotas."""
    shares = {m: s for m in window.evaluable_members if (s := _quota_ratio(window, m)) is not None}
    member_ratio = shares.pop(member, None)
    if member_ratio is None or not shares or max(shares.values()) > member_ratio / 2:
        return ""
    quota = window.number(member, QUOTA_BYTES, within=960.0) or 0.0
    largest_quota = max(window.number(m, QUOTA_BYTES, within=960.0) or 0.0 for m in shares)
    suffix = (
        f"; its quota is only {mib(quota)}, theirs {mib(largest_quota)}"
        if quota < 0.9 * largest_quota
        else ""
    )
    return f"; the others use at most {max(shares.values()):.0%} of their quotas{suffix}"


def _quota_ratio(window: Window, member: str) -> float | None:
    size = window.number(member, DB_BYTES, within=960.0)
    quota = window.number(member, QUOTA_BYTES, within=960.0)
    return size / quota if size and quota else None


def _has_nospace_alarm(window: Window, member: str) -> bool:
    return any(
        "NOSPACE" in str(text) for text in window.typed_value(member, STATUS_ERRORS, tuple) or ()
    )


def _alarms(window: Window, member: str) -> tuple[Alarm, ...]:
    """Return the alarms, including those in Status.errors.

    Before etcd 3.6, only Status.errors names the member: ``memberID:4029825426299138825
    alarm:NOSPACE``.
    """
    alarms = [a for a in window.typed_value(member, ALARMS, tuple) or () if isinstance(a, Alarm)]
    for text in window.typed_value(member, STATUS_ERRORS, tuple) or ():
        fields = dict(w.split(":", 1) for w in str(text).split() if ":" in w)
        if (
            fields.get("alarm")
            and (member_id := parse_uint(fields.get("memberID", ""))) is not None
        ):
            alarms.append(Alarm(fields["alarm"], f"{member_id:x}"))
    return tuple(alarms)


@detector(
    "quota-near",
    vital_sign="space",
    needs=(DB_BYTES, QUOTA_BYTES),
    # At 80 % the fix can wait for working hours. At 95 % it cannot.
    limits={"warning": thresholds.QUOTA_NEAR_SHARE, "critical": 0.95},
    hysteresis={"warning": 0.97, "critical": 0.98},
    opens_after=1.0,
    closes_after=5.0,
    one_incident_per_cluster=True,
    explains=(on_any_subject("quota-forecast", before=UNLIMITED_SECONDS),),
    kubernetes="quota fills up",
    impact="When the quota is full, the cluster refuses every write.",
    runbook=_SHRINK,
    runbook_variants={UNCOMPACTED: (*_SHRINK, TURN_ON_COMPACTION)},
)
def quota_near(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member's database file is close to its quota.

    Signal:  the file size divided by the quota; etcd checks the file size, on each member by
             itself.
    Source:  Maintenance.Status, etcd_server_quota_backend_bytes.
    Means:   At 100 % the whole cluster becomes read-only.
    Next:    The size in use shows whether a defragmentation helps. With more than five revisions
             for each key, old revisions fill the database, and it needs regular compaction.
    """
    yield from merge_findings(window, list(_check_quota_usage(window, limits)))


def _check_quota_usage(window: Window, limits: Limits) -> Iterator[Finding]:
    for member in window.evaluable_members:
        size, quota = window.number(member, DB_BYTES), window.number(member, QUOTA_BYTES)
        used = window.number(member, DB_IN_USE_BYTES)
        if not size or not quota or not (severity := limits.severity_for(size / quota)):
            continue
        suffix = ""
        if used is not None and used < size / 2:
            suffix = f"; {mib(size - used)} of it are free pages"
        elif history := describe_history(window, member):
            suffix = f"; {history}"
        elif used is not None and used > 0.8 * size:
            suffix = (
                "; nearly all of it is live data and history, and nothing was ever compacted"
                if is_never_compacted(window, member)
                else "; nearly all of it is in use"
            )
        if forecast := member_quota_forecast(window, member):
            suffix = f" and will be full in about {rough_duration(forecast.likely)}{suffix}"
        yield Finding(
            Subject.member(member),
            severity,
            f"The database of {window.label(member)} uses {size / quota:.0%} of its quota"
            f" ({mib(size)} of {mib(quota)}){suffix}",
            (
                window.evidence(member, DB_BYTES, size, limit=limits["warning"] * quota),
                window.evidence(member, QUOTA_BYTES, quota),
                *top_resource_evidence(window),
            ),
            confidence=0.98,
            variant=runbook_variant(window, member),
        )


# A defragmentation usually follows a deliberate compaction or mass deletion within this time.
RECENTLY_FREED_SECONDS = 600.0


@detector(
    "db-fragmented",
    needs=(DB_BYTES, DB_IN_USE_BYTES, QUOTA_BYTES),
    # A file is fragmented if less than half is in use and its free pages reach 5 % of the quota,
    # which for the default quota is etcd-mixin's 100 MB. etcd reuses free pages, so they matter
    # only near the quota. The finding is informational below a quarter of the quota, and a warning
    # above half. In between it is a warning unless the pages were freed recently, because a
    # defragmentation is then likely to follow.
    limits={
        "in_use": thresholds.FRAGMENTED_IN_USE_SHARE,
        "of_quota": 0.05,  # minimum reclaimable space, as a share of the quota
        "harmless": 0.25,  # share of the quota below which the finding is informational
        "harmful": 0.5,  # share of the quota from which it is always a warning
    },
    hysteresis={"in_use": 1.2, "of_quota": 0.8},
    opens_after=3.0,
    closes_after=3.0,
    one_incident_per_cluster=True,
    explains=(on_same_subject("quota-near", before=UNLIMITED_SECONDS),),
    kubernetes="quota fills up",
    impact="Free pages count towards the quota, and etcd does not return them by itself.",
    runbook=(offer_fix(Procedure.DEFRAGMENT), remedy(Procedure.DEFRAGMENT)),
)
def db_fragmented(window: Window, limits: Limits) -> Iterator[Finding]:
    """Most of a member's database file is free pages.

    Signal:  the size in use divided by the file size, and the free bytes as a share of the quota.
    Source:  Maintenance.Status, etcd_server_quota_backend_bytes.
    Means:   History was compacted or keys were deleted, and nobody has defragmented the file.
    Not:     the moments after a compaction.
    """
    yield from merge_findings(window, list(_check_fragmentation(window, limits)))


def _check_fragmentation(window: Window, limits: Limits) -> Iterator[Finding]:
    for member in window.evaluable_members:
        size, used = window.number(member, DB_BYTES), window.number(member, DB_IN_USE_BYTES)
        quota = window.number(member, QUOTA_BYTES)
        if not size or used is None or not quota or window.number(member, DEFRAG_INFLIGHT):
            continue
        if used / size >= limits["in_use"] or size - used < limits["of_quota"] * quota:
            continue
        share = size / quota
        peak_used = max(window.numbers(member, DB_IN_USE_BYTES, over=RECENTLY_FREED_SECONDS))
        recently_freed = used < 0.8 * peak_used
        is_harmless = share < limits["harmless"] or (recently_freed and share < limits["harmful"])
        yield Finding(
            Subject.member(member),
            Severity.INFO if is_harmless else Severity.WARNING,
            f"The database of {window.label(member)} is fragmented: only {mib(used)} of {mib(size)}"
            " are in use",
            (
                window.evidence(member, DB_IN_USE_BYTES, used, limit=limits["in_use"] * size),
                window.evidence(member, DB_BYTES, size),
            ),
            confidence=0.97,
            # A compaction is the first step in the repair of a database that is nearly full.
            aftermath=recently_freed and peak_used >= limits["in_use"] * size,
        )


# A rolling defragmentation, or a rolling restart to change the quota, finishes within this time.
ROLLING_MAINTENANCE_SECONDS = 600.0
# File sizes always differ by a few pages. A file of twice the size was not defragmented.
UNEVEN_SIZE_RATIO = thresholds.UNEVEN_FILES_RATIO


_QUOTAS_DIFFER = "quotas-differ"


@detector(
    "db-size-uneven",
    needs=(DB_BYTES, DB_IN_USE_BYTES, QUOTA_BYTES),
    # One full member stops writes in the whole cluster, so the largest file is a warning above half
    # of its quota, however small the others are.
    limits={
        "times": UNEVEN_SIZE_RATIO,  # size of the largest file, relative to the smallest
        "of_quota": 0.05,  # minimum reclaimable space, as a share of the quota
        "warning": 0.5,
        "round": ROLLING_MAINTENANCE_SECONDS,  # seconds allowed for rolling maintenance
    },
    hysteresis={"times": 0.9, "of_quota": 0.8},
    opens_after=5.0,
    closes_after=5.0,
    explains=(
        on_any_subject("db-fragmented", before=UNLIMITED_SECONDS),
        on_same_subject("quota-near", before=UNLIMITED_SECONDS),
    ),
    kubernetes="quota fills up",
    impact="When this member's quota is full, the whole cluster refuses writes, although the others"
    " have plenty of space.",
    runbook=(offer_fix(Procedure.DEFRAGMENT), remedy(Procedure.DEFRAGMENT)),
    runbook_variants={
        _QUOTAS_DIFFER: (restart_each("Set the same --quota-backend-bytes on all members."),)
    },
)
def db_size_uneven(window: Window, limits: Limits) -> Iterator[Finding]:
    """One member's database file is much larger than the others', or its quota differs.

    Signal:  file sizes that differ twofold at equal sizes in use; quotas that differ.
    Source:  Maintenance.Status, etcd_server_quota_backend_bytes.
    Means:   Somebody defragmented only some members, or changed the flag on one of them.
    Not:     defragmentations or restarts member by member, which may take ten minutes; a member
             that is catching up, whose size in use differs as well.
    """
    if len(window.evaluable_members) < 2:
        return
    findings = [*_check_quotas(window), *_check_file_sizes(window, limits)]
    if findings and not _in_rolling_maintenance(window, limits["round"]):
        yield from findings


def _check_file_sizes(window: Window, limits: Limits) -> Iterator[Finding]:
    sizes = {m: window.number(m, DB_BYTES) or 0.0 for m in window.evaluable_members}
    used = [window.number(m, DB_IN_USE_BYTES) or 0.0 for m in window.evaluable_members]
    largest = max(sizes, key=lambda m: sizes[m])
    min_size = min(sizes.values())
    quota = window.number(largest, QUOTA_BYTES)
    if not quota or not min_size or min(used) < thresholds.SAME_DATA_SHARE * max(used):
        return
    if (
        sizes[largest] <= limits["times"] * min_size
        or sizes[largest] - min_size < limits["of_quota"] * quota
    ):
        return
    share = sizes[largest] / quota
    yield Finding(
        Subject.member(largest),
        Severity.WARNING if share > limits["warning"] else Severity.INFO,
        f"The database of {window.label(largest)} takes {mib(sizes[largest])} ({share:.0%} of its"
        f" quota), another member needs {mib(min_size)} for the same data: it was not defragmented",
        tuple(
            window.evidence(
                m, DB_BYTES, size, limit=limits["times"] * min_size if m == largest else None
            )
            for m, size in sizes.items()
        ),
        ruled_out=(RuledOut("quota-forecast", "all have the same data, only the files differ"),),
        confidence=0.95,
    )


def _check_quotas(window: Window) -> Iterator[Finding]:
    quotas = {m: q for m in window.evaluable_members if (q := window.number(m, QUOTA_BYTES))}
    if len(set(quotas.values())) < 2:
        return
    smallest = min(quotas, key=lambda m: quotas[m])
    yield Finding(
        CLUSTER,
        Severity.WARNING,
        f"The quota of {window.label(smallest)} is {mib(quotas[smallest])}, of others up to"
        f" {mib(max(quotas.values()))}: the smallest one limits the whole cluster",
        tuple(window.evidence(m, QUOTA_BYTES, quota) for m, quota in quotas.items()),
        confidence=0.98,
        variant=_QUOTAS_DIFFER,
    )


def _in_rolling_maintenance(window: Window, seconds: float) -> bool:
    """Return whether a member was defragmented or restarted in the last ``seconds``."""
    for member in window.members:
        start = window.number(member.id, PROCESS_START)
        sizes = window.numbers(member.id, DB_BYTES, over=seconds)
        if start is not None and window.now - start < seconds:
            return True
        if any(b < 0.7 * a for a, b in pairwise(sizes)):
            return True
        if 1.0 in window.numbers(member.id, DEFRAG_INFLIGHT, over=seconds):
            return True
    return False
