"""When a target is polled next, and by which rule.

A covered member, and every member of a rationed cluster, is polled by the SPARING_RULES. All others
are polled by the FULL_RULES. The first rule that returns a time decides. The rules' docstrings are
the text of docs/scheduling.md. FAST_POLL_SOURCES are Status and the raft status.
"""

from collections.abc import Callable, Sequence
from enum import Enum, auto
from math import floor
from typing import Final

from msgspec import Struct

from etcdscope.core.scheduling.profile import FLEET, FLEET_CHECK
from etcdscope.core.scheduling.state import TRIAGE_SECONDS, ClusterPace, ClusterSchedule, MemberPace
from etcdscope.model.protocols import Schedule
from etcdscope.model.source import (
    FAST_POLL_SOURCES,
    FLEET_HEARTBEAT_SECONDS,
    HEARTBEAT_SECONDS,
    STEADY_SCRAPE_SECONDS,
    SourceName,
)

# Within this time the other members have applied what made one member fail, such as its removal.
APPLY_SECONDS: Final = 0.1
# A poll that a failure brought forward by at most this much replaces the one that is due.
EARLY_POLL_SECONDS: Final = 1.0
FAULT_INTERVAL_SECONDS: Final = 5.0
OVERLOAD_REVIEW_SECONDS: Final = 1.0
RETRY_SECONDS: Final = 3.0
MISSING_PORTS_SECONDS: Final = 1.0
MISSING_RAFT_STATUS_SECONDS: Final = 4.0
MISSING_STATUS_SECONDS: Final = 10.0
MISSING_OTHERS_SECONDS: Final = 30.0
SETTLED_QUORUM_SECONDS: Final = 2.5
SETTLED_OTHERS_SECONDS: Final = 60.0
# What Kubernetes and its API servers report would be stale for most of a longer interval.
_NEVER_SLOWED: Final = frozenset({*FAST_POLL_SOURCES, SourceName.KUBERNETES, SourceName.APISERVER})


class LastPoll(Struct, frozen=True):
    """The poll of one source at one endpoint that has just ended. Polls of a target never overlap.

    ``intervals``: as the source declares them. ``stagger``: its delay behind the first member's.
    ``failed``: it could not reach the member, or the member was missing.
    ``steady``: the member was covered then, and its cluster steady.
    """

    source: SourceName
    endpoint: str
    intervals: Schedule
    started: float
    stagger: float = 0.0
    failed: bool = False
    steady: bool = False


class Review(Enum):
    """What makes the rules be asked again before a poll is due.

    They are also asked again if the cluster is rationed when a time of the FULL_RULES has come.
    """

    NEVER = auto()
    ON_FAST_PACE = auto()
    ON_FAILURE = auto()  # and every OVERLOAD_REVIEW_SECONDS
    ON_CHANGE = auto()  # of anything that ``reviews`` compares


class NextPoll(Struct, frozen=True):
    """``at`` may have passed, which means at once. ``rule``: the name of the one that decided."""

    at: float
    rule: str
    review: Review
    alone: bool = False  # it is off the grid, on which polls share a timer


PollRule = Callable[[ClusterSchedule, LastPoll, float], float | None]


def next_poll(schedule: ClusterSchedule, last: LastPoll, now: float) -> NextPoll:
    covered = schedule.member(last.endpoint) is MemberPace.COVERED
    if covered or schedule.pace is ClusterPace.RATIONED:
        at, rule = _first(SPARING_RULES, schedule, last, now)
        return NextPoll(at, rule.__name__, Review.ON_CHANGE)
    at, rule = _first(FULL_RULES, schedule, last, now)
    if rule is overloaded:
        return NextPoll(at, rule.__name__, Review.ON_FAILURE)
    if rule is usual_interval and last.intervals.fast_interval is not None:
        return NextPoll(at, rule.__name__, Review.ON_FAST_PACE)
    return NextPoll(
        at, rule.__name__, Review.NEVER, alone=rule in (sweep_after_failure, fast_interval)
    )


def reviews(before: ClusterSchedule, after: ClusterSchedule) -> list[Review]:
    """Return which waiting polls a change of the schedule concerns."""
    changes = {
        Review.ON_FAST_PACE: after.suspects_fault and not before.suspects_fault,
        Review.ON_FAILURE: after.suspected_at != before.suspected_at,
        Review.ON_CHANGE: _sparing_inputs(after) != _sparing_inputs(before),
    }
    return [review for review, changed in changes.items() if changed]


def _sparing_inputs(schedule: ClusterSchedule) -> tuple[object, ...]:
    return (
        schedule.lacks_slot,
        schedule.is_steady,
        schedule.is_settled,
        schedule.uncovered_at,
        schedule.has_member(MemberPace.IN_TRIAGE),
        schedule.missing,
        schedule.needs_metrics,
        schedule.activity.needs_peer_metrics,
    )


def _first(
    rules: Sequence[PollRule], schedule: ClusterSchedule, last: LastPoll, now: float
) -> tuple[float, PollRule]:
    for rule in rules:
        if (at := rule(schedule, last, now)) is not None:
            return at, rule
    raise AssertionError("the last rule always applies")


# --- the full rules ------------------------------------------------------------------------------


def overloaded(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """A late agent multiplies all intervals but those of Status, raft status and Kubernetes.

    A failure still gets one poll of every source that has a fast interval. During a fault, their
    intervals count as at most FAULT_INTERVAL_SECONDS, because a certificate may be the cause.
    Reads show whether clients are served, so they keep their rate during a fault, and one follows
    at once when a heartbeat ends. In a fleet they always keep it, or no heartbeat could begin.
    """
    if schedule.overload.slowdown == 1.0 or last.source in _NEVER_SLOWED:
        return None
    in_doubt = schedule.pace is ClusterPace.FAST or last.started < schedule.uncovered_at
    if last.source is SourceName.PROBE and (in_doubt or schedule.profile is FLEET):
        return None
    interval = last.intervals.interval
    if last.intervals.fast_interval:
        if last.started < schedule.suspected_at:
            return None
        if schedule.pace is ClusterPace.FAST:
            interval = min(_usual(schedule, last), FAULT_INTERVAL_SECONDS)
    at = last.started + schedule.overload.slowdown * interval
    return at if at - now >= APPLY_SECONDS else None


def already_due(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """A poll that outlasted its interval is repeated at once, so no slow member seems silent."""
    at = usual_interval(schedule, last, now)
    return at if at <= now else None


def sweep_after_failure(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """APPLY_SECONDS after any poll fails, the sources with a fast interval show what else has."""
    fast = schedule.pace is ClusterPace.FAST and last.intervals.fast_interval is not None
    outdated = last.started < schedule.suspected_at
    return schedule.suspected_at + APPLY_SECONDS if fast and outdated else None


def fast_interval(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """A fast cluster is polled at the source's fast interval, if it has one."""
    if schedule.pace is not ClusterPace.FAST or last.intervals.fast_interval is None:
        return None
    return last.started + min(last.intervals.fast_interval, _usual(schedule, last))


def usual_interval(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float:
    """Otherwise the source's usual interval applies, or its interval for fleets.

    The check of a fleet scrapes in each round, because it needs three scrapes for a verdict.
    """
    return _on_grid(schedule, last, _usual(schedule, last))


# --- the sparing rules ---------------------------------------------------------------------------


def ports_in_triage(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """In triage, the ports are probed at their fast interval: they show if the process runs."""
    if last.source is not SourceName.PORTS or not _in_triage(schedule, last):
        return None
    at = last.started + (last.intervals.fast_interval or _usual(schedule, last))
    # A member that only waits for its leader responds to the raft poll meanwhile.
    return max(at, schedule.missing[last.endpoint] + APPLY_SECONDS)


def status_in_triage(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """In triage, Status and the raft status keep their usual interval, to confirm the silence."""
    if last.source not in FAST_POLL_SOURCES or not _in_triage(schedule, last):
        return None
    return usual_interval(schedule, last, now)


def settled_missing_member(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """In a settled cluster, one source looks for a member's return every FLEET_HEARTBEAT_SECONDS.

    That is the port probe if its process has exited, and otherwise the raft status, or Status where
    that is not served. The other of the first two is polled once a round, and the remaining sources
    every SETTLED_OTHERS_SECONDS.
    """
    if (since := schedule.missing.get(last.endpoint)) is None or not schedule.is_settled:
        return None
    has_exited = schedule.refused_at >= since - TRIAGE_SECONDS
    is_served = last.endpoint not in schedule.activity.without_raft_status
    of_process = SourceName.RAFTVARS if is_served else SourceName.STATUS
    if last.source is (SourceName.PORTS if has_exited else of_process):
        return _on_grid(schedule, last, FLEET_HEARTBEAT_SECONDS)
    if last.source in (SourceName.PORTS, SourceName.RAFTVARS, SourceName.HOST):
        return _on_grid(schedule, last, STEADY_SCRAPE_SECONDS)
    return _on_grid(schedule, last, max(SETTLED_OTHERS_SECONDS, _usual(schedule, last)))


def missing_member(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """Each poll of a missing member costs a connection, so it gets few.

    Detectors need its ports every MISSING_PORTS_SECONDS. The raft status, every
    MISSING_RAFT_STATUS_SECONDS, shows its return. Status waits MISSING_STATUS_SECONDS, and the
    other sources except the host at least MISSING_OTHERS_SECONDS.
    """
    if (since := schedule.missing.get(last.endpoint)) is None or last.source is SourceName.HOST:
        return None
    usual = _usual(schedule, last)
    match last.source:
        case SourceName.PORTS:
            interval = max(last.intervals.fast_interval or usual, MISSING_PORTS_SECONDS)
        case SourceName.RAFTVARS:
            interval = max(usual, MISSING_RAFT_STATUS_SECONDS)
        case SourceName.STATUS:
            interval = max(usual, MISSING_STATUS_SECONDS)
        case _:
            interval = max(usual, MISSING_OTHERS_SECONDS)
    return max(last.started + interval, since + APPLY_SECONDS)


def peer_metrics(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """Metrics have their fast interval while only the peers can show whether a member runs."""
    if last.source is not SourceName.METRICS or not schedule.activity.needs_peer_metrics:
        return None
    return last.started + (last.intervals.fast_interval or last.intervals.interval)


def after_refusal(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """When a member exits, member list and host show whether it was removed or lacked memory."""
    if last.source in (SourceName.MEMBERS, SourceName.HOST) and last.started < schedule.refused_at:
        return schedule.refused_at + APPLY_SECONDS
    return None


def after_return(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """A poll that failed with its member is repeated within RETRY_SECONDS of its return."""
    returned_at = schedule.availability_changed_at
    if last.failed and last.started < returned_at and not schedule.missing:
        return min(returned_at + RETRY_SECONDS, usual_interval(schedule, last, now))
    return None


def slowed_down(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """A late agent multiplies all intervals but those of Status, raft status and Kubernetes."""
    if schedule.overload.slowdown == 1.0 or last.source in _NEVER_SLOWED:
        return None
    covered = schedule.member(last.endpoint) is MemberPace.COVERED
    if last.source is SourceName.PROBE and schedule.profile is FLEET and not covered:
        return None
    interval = _covered(schedule, last) if covered else _usual(schedule, last)
    at = last.started + max(schedule.overload.slowdown * last.intervals.interval, interval)
    return max(at, steady_member(schedule, last, now) or at)


def unexplained_problem(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """Until a problem has a cause, metrics are read at least every FAULT_INTERVAL_SECONDS."""
    if last.source is not SourceName.METRICS or not schedule.needs_metrics:
        return None
    return _on_grid(schedule, last, min(_usual(schedule, last), FAULT_INTERVAL_SECONDS))


def peer_status(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """When a member goes or returns, the raft status of its peers shows what has become of it."""
    outdated = last.started < schedule.availability_changed_at + APPLY_SECONDS
    if last.source is SourceName.RAFTVARS and outdated:
        return usual_interval(schedule, last, now)
    return None


def impaired_member(schedule: ClusterSchedule, last: LastPoll, now: float) -> float | None:
    """An impaired member of a settled cluster keeps its reads, which show what its clients get.

    Status and the raft status wait SETTLED_QUORUM_SECONDS. The same holds for peers that are not
    covered. If none is, the raft status shows a lost quorum in place of the canary read.
    """
    is_covered = schedule.member(last.endpoint) is MemberPace.COVERED
    if is_covered or not (schedule.activity.impaired and schedule.is_settled):
        return None
    match last.source:
        case SourceName.PROBE:
            return usual_interval(schedule, last, now)
        case SourceName.RAFTVARS if not schedule.has_member(MemberPace.COVERED):
            return _on_grid(schedule, last, HEARTBEAT_SECONDS)
        case SourceName.RAFTVARS | SourceName.STATUS:
            return _on_grid(schedule, last, SETTLED_QUORUM_SECONDS)
    return None


def steady_member(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """In a steady cluster, a member has a round only every STEADY_SCRAPE_SECONDS.

    So have the peers of a missing member in a fleet. Outside a fleet, Status is polled more often,
    because it shows etcd's alarms.
    """
    if not (last.steady and schedule.is_steady_member(last.endpoint)):
        return None
    is_status = last.source is SourceName.STATUS
    round_interval = schedule.profile.alarm_interval if is_status else STEADY_SCRAPE_SECONDS
    return _on_grid(schedule, last, _covered(schedule, last, round_interval))


def covered_member(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """Any other covered member is polled once a round, or at the source's longer interval."""
    if schedule.member(last.endpoint) is not MemberPace.COVERED:
        return None
    return _on_grid(schedule, last, _covered(schedule, last))


def beside_missing_member(schedule: ClusterSchedule, last: LastPoll, _now: float) -> float | None:
    """So are the peers of a missing member, except by the sources that show the quorum.

    In a settled cluster, those wait SETTLED_QUORUM_SECONDS, which keeps their values fresh.
    """
    if last.source.auxiliary or not schedule.missing:
        return None
    if last.source in (*FAST_POLL_SOURCES, SourceName.PROBE):
        return _on_grid(schedule, last, SETTLED_QUORUM_SECONDS) if schedule.is_settled else None
    return _on_grid(schedule, last, _covered(schedule, last))


FULL_RULES: Final = (overloaded, already_due, sweep_after_failure, fast_interval, usual_interval)
SPARING_RULES: Final = (
    ports_in_triage,
    status_in_triage,
    settled_missing_member,
    missing_member,
    peer_metrics,
    after_refusal,
    after_return,
    slowed_down,
    unexplained_problem,
    peer_status,
    impaired_member,
    steady_member,
    covered_member,
    beside_missing_member,
    usual_interval,
)


def _in_triage(schedule: ClusterSchedule, last: LastPoll) -> bool:
    """Return whether the next poll belongs to a triage, as the first after a failure does."""
    if (since := schedule.missing.get(last.endpoint)) is None:
        return False
    is_first = last.started < since
    if schedule.refused_at >= since:  # that is conclusive, and the port shows the return
        return is_first and last.source is not SourceName.STATUS
    ongoing = schedule.member(last.endpoint) is MemberPace.IN_TRIAGE
    return is_first or (ongoing and last.started < since + TRIAGE_SECONDS)


def _usual(schedule: ClusterSchedule, last: LastPoll) -> float:
    if schedule.profile is FLEET_CHECK and last.source in (SourceName.METRICS, SourceName.HOST):
        return min(last.intervals.interval, FLEET_CHECK.round_interval)
    if last.intervals.fleet_interval and schedule.profile in (FLEET, FLEET_CHECK):
        return last.intervals.fleet_interval
    return last.intervals.interval


def _covered(schedule: ClusterSchedule, last: LastPoll, round_interval: float = 0.0) -> float:
    usual = _usual(schedule, last)
    if not usual or last.intervals.covered_interval == 0:
        return usual
    round_interval = round_interval or schedule.profile.round_interval
    return max(usual, round_interval, last.intervals.covered_interval or 0.0)


def _on_grid(schedule: ClusterSchedule, last: LastPoll, interval: float) -> float:
    """Return the next multiple of the interval, so that one evaluation gets all new readings."""
    if not interval:  # the source itself waits for an event
        return last.started
    early_ratio = min(EARLY_POLL_SECONDS / interval, 0.5)
    number = floor((last.started - schedule.phase) / interval + early_ratio + 1)
    return schedule.phase + number * interval + last.stagger
