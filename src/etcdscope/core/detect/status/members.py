"""Advances the status of every member. ``step`` keeps the result in the window."""

from collections.abc import Mapping
from math import inf
from typing import Final

from etcdscope.core.detect.facts.leader import has_quorum, leader
from etcdscope.core.detect.facts.liveness import failed_by, has_never_started, responds
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach, peer_connections
from etcdscope.core.detect.status import direct, scraped
from etcdscope.core.detect.status.absence import next_absence
from etcdscope.core.detect.status.machine import INDICATED, next_condition
from etcdscope.core.detect.status.service import ServiceSince, latest_reads, served_by
from etcdscope.core.detect.status.slowness import with_slowness
from etcdscope.model.episode import EPISODE_GAP_SECONDS
from etcdscope.model.records import replace
from etcdscope.model.signal import APPLIED_INDEX
from etcdscope.model.status import Condition, Indication, MemberStatus, Service, Sighting
from etcdscope.model.timeseries.window import Window, cached_per_window

# The time in these conditions is planned work, and does not count as the duration of a fault.
PLANNED: Final = frozenset(
    {Condition.NEVER_STARTED, Condition.JOINING, Condition.DRAINING, Condition.STOPPED}
)
# If a member in one of these conditions fails its clients, the fault may be another member's.
FOLLOWING: Final = frozenset({Condition.SERVING, Condition.CATCHING_UP})
# A member that can be reached again has answered a read within this time, if it serves.
_NEW_READ_SECONDS: Final = 3.0
_NO_STATUS: Final = MemberStatus()
_GONE: Final = frozenset({Condition.DOWN, Condition.FROZEN, Condition.STARTING})


def status(window: Window, member: str) -> MemberStatus:
    """Return a member's status. One that is not listed has the condition "unknown"."""
    return statuses(window).get(member, _NO_STATUS)


@cached_per_window
def statuses(window: Window) -> Mapping[str, MemberStatus]:
    """Return the status of each listed member at the window's time, by member id."""
    earlier = {m.id: window.statuses.get(m.id, _NO_STATUS) for m in window.members}
    if all(before.at == window.now for before in earlier.values()):
        return earlier
    present = {member: _with_condition(window, member, one) for member, one in earlier.items()}
    lost_at = _quorum_lost_at(window, present)
    served = {
        member: _with_service(one, before, _served(window, member, one, before, lost_at))
        for member, one in present.items()
        for before in (earlier[member],)
    }
    return with_slowness(window, served)


def _with_condition(window: Window, member: str, before: MemberStatus) -> MemberStatus:
    if has_never_started(window, member):
        seen = Sighting(Indication.NEVER_JOINED)
    else:
        seen = (scraped if window.through_prometheus else direct).sighting(window, member)
    is_responding = responds(window, member)
    absence = next_absence(window, member, before, seen.indication, responds=is_responding)
    if absence.catches_up and seen.indication is Indication.FOLLOWS:
        seen = Sighting(Indication.HAS_RETURNED)
    condition = next_condition(before.condition, seen.indication)
    unchanged = condition is before.condition and before.since > -inf
    return MemberStatus(
        at=window.now,
        condition=condition,
        since=before.since if unchanged else window.now,
        seen=seen,
        stale=condition is not INDICATED[seen.indication],
        responds=is_responding,
        absence=absence,
    )


def _may_follow_unseen(window: Window, member: str) -> bool:
    """Nobody can poll it, and only followers have lost it. Their own link to it may be cut."""
    if not is_out_of_reach(window, member) or leader(window) in ("", member):
        return False
    return leader(window) not in peer_connections(window, member).lost


def _quorum_lost_at(window: Window, present: Mapping[str, MemberStatus]) -> float:
    """Return by when so many voters had gone that the rest is no quorum, or infinity."""
    gone = [
        voter.id
        for voter in window.voters
        if (one := present[voter.id]).is_observed(one.condition)
        and one.condition in (*_GONE, Condition.STOPPED)
        and not one.seen.may_vote
    ]
    if window.through_prometheus or len(window.voters) - len(gone) >= window.quorum:
        return inf
    # A member that nobody can poll has always been silent.
    times = (present[m].since if is_out_of_reach(window, m) else failed_by(window, m) for m in gone)
    return max(times, default=inf)


def _served(
    window: Window, member: str, one: MemberStatus, before: MemberStatus, quorum_lost_at: float
) -> ServiceSince:
    """Without a quorum, a member serves only if a later read says so. Its own take time to fail."""
    if one.condition is Condition.DOWN and _may_follow_unseen(window, member):
        return ServiceSince(Service.UNKNOWN)
    served = served_by(window, member, one)
    seems_back = before.service is Service.NOT_AT_ALL and served.service is Service.WELL
    is_settled = window.now - one.since > _NEW_READ_SECONDS  # else the read may be an old one
    reads = latest_reads(window, member) if seems_back and is_settled else ()
    if reads and reads[-1].failed:  # it answers again, but has completed no read yet
        served = ServiceSince(Service.NOT_AT_ALL, before.impaired_since)
    elif (
        one.condition is Condition.SERVING and _has_completed_nothing(window, member, before)
    ) or (served.service is Service.UNKNOWN and _returns_into_outage(window, one, before)):
        served = ServiceSince(Service.NOT_AT_ALL, before.unserved_since)
    if quorum_lost_at == inf or not one.responds or served.service is Service.NOT_AT_ALL:
        return served
    if has_quorum(window, member, quorum_lost_at):
        return served
    return ServiceSince(Service.NOT_AT_ALL, min(quorum_lost_at, window.now))


def _returns_into_outage(window: Window, one: MemberStatus, before: MemberStatus) -> bool:
    """Beside a silent voter, its first response would end an outage that no read has ended."""
    is_back = one.responds and window.now - one.away.until < _NEW_READ_SECONDS
    if not is_back or before.service is not Service.NOT_AT_ALL:
        return False
    earlier = [window.statuses.get(voter.id, _NO_STATUS) for voter in window.voters]
    is_undecided = any(other.condition is Condition.SILENT for other in earlier)
    return is_undecided and not any(other.completes_requests for other in earlier)


def _has_completed_nothing(window: Window, member: str, before: MemberStatus) -> bool:
    """Return whether a stall goes on, although its evidence has lapsed for a moment."""
    if before.service is not Service.NOT_AT_ALL or before.away.until >= before.unserved_since:
        return False
    reads = latest_reads(window, member)
    applied = window.numbers(member, APPLIED_INDEX, over=_NEW_READ_SECONDS)
    return bool(reads) and reads[-1].failed and len(set(applied)) == 1


def _failed_while_unreachable(
    one: MemberStatus, before: MemberStatus, served: ServiceSince
) -> bool:
    """Return whether the failed reads are from a time in which only etcdscope was cut off."""
    still_unknown = before.condition is one.condition and before.service is Service.UNKNOWN
    return (
        one.condition in FOLLOWING
        and (before.condition is Condition.UNREACHABLE or still_unknown)
        and served.since < one.since
        and one.at - one.since < _NEW_READ_SECONDS
    )


def _with_service(one: MemberStatus, before: MemberStatus, served: ServiceSince) -> MemberStatus:
    if _failed_while_unreachable(one, before, served):
        served = ServiceSince(Service.UNKNOWN)
    now, since = one.at, served.since
    if before.condition in PLANNED or one.condition in PLANNED:
        since, impaired_since = now, inf
    elif before.fails_clients or now - before.impaired_at <= EPISODE_GAP_SECONDS:
        impaired_since = before.impaired_since
    else:
        impaired_since = inf
    if served.service in (Service.WELL, Service.UNKNOWN):
        return replace(
            one,
            service=served.service,
            impaired_since=impaired_since,
            impaired_at=before.impaired_at,
        )
    unserved = served.service is Service.NOT_AT_ALL
    return replace(
        one,
        service=served.service,
        unserved_since=min(before.unserved_since, served.since) if unserved else inf,
        impaired_since=since if impaired_since == inf else impaired_since,
        impaired_at=now,
    )
