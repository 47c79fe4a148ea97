"""What the clients of each member get now, and what that means for the cluster as a whole."""

from collections.abc import Iterator, Sequence
from functools import partial
from math import inf
from statistics import median
from typing import Final

from etcdscope.detect.facts.leader import leader
from etcdscope.detect.status.cluster import outage_since
from etcdscope.detect.status.members import status
from etcdscope.detect.status.service import latest_reads
from etcdscope.model.cluster import Alarm
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    DB_BYTES,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PROPOSALS_PENDING,
    QUOTA_BYTES,
    SERIALIZABLE_SECONDS,
    WAL_FSYNC,
)
from etcdscope.model.status import Condition, Service
from etcdscope.model.timeseries.measurements import HistogramGrowth, Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# After this time a request has failed, and not only waited: it is the timeout of etcdctl, and of
# a controller that renews its Lease.
CLIENT_TIMEOUT_SECONDS: Final = 5.0
# etcd itself logs a request as slow from this duration on.
SLOW_WRITE_SECONDS: Final = 0.1
# A read that takes this much longer than a local one is slow. That exceeds the round trip between
# two continents.
SLOW_READ_SECONDS: Final = 0.25
SLOW_READS_IN_A_ROW: Final = 3
# A read of the agent that has timed out has taken this long at least.
READ_TIMEOUT_SECONDS: Final = 1.0
# A member that has applied an entry within this time is still working.
APPLYING_SECONDS: Final = 3.0
# A member that starts again is neither known to serve nor known to fail for some seconds.
UNDECIDED_SECONDS: Final = 10.0
# A quiet cluster may write nothing between two scrapes. Its last fsyncs count for this long.
IDLE_SECONDS: Final = 10.0
# Within this time after the last applied write, the cluster cannot be said to have stopped.
_BETWEEN_WRITES_SECONDS: Final = 1.0
_ALARM_MAX_AGE_SECONDS: Final = 40.0
_REFUSING: Final = frozenset({Condition.DOWN, Condition.STOPPED, Condition.STARTING})
_NOT_YET_A_SERVER: Final = frozenset({Condition.NEVER_STARTED, Condition.JOINING})


def of_members(window: Window, record: ServiceRecord) -> Iterator[Disruption]:
    for voter in window.voters:
        if status(window, voter.id).condition in _NOT_YET_A_SERVER:
            continue
        if stop := _by_status(window, voter.id, record):
            yield stop
            continue
        found = (one(window, voter.id) for one in (_pending_writes, _slow_writes, _slow_reads))
        yield from filter(None, found)


def of_cluster(
    window: Window, record: ServiceRecord, of_parts: Sequence[Disruption]
) -> Iterator[Disruption]:
    """``of_parts``: the ongoing disruptions of the members."""
    whole = partial(Disruption, CLUSTER, until=window.now)
    if alarm := _alarm(window):
        yield whole(Requests.WRITES, Harm.FAILING, Witness.ALARM, alarm[1], reason=alarm[0])
    if outage := _outage(window, record):
        yield outage
    elif not any(status(window, voter.id).completes_requests for voter in window.voters):
        yield whole(Requests.ALL, Harm.UNOBSERVED, Witness.READS, window.now)
    else:
        parts = [Subject.member(voter.id) for voter in window.voters]
        yield from together(CLUSTER, Witness.MEMBERS, parts, of_parts, may_stop=_all_wait(of_parts))


def together(
    whole: Subject,
    witness: Witness,
    parts: Sequence[Subject],
    of_parts: Sequence[Disruption],
    *,
    may_stop: bool = True,
) -> Iterator[Disruption]:
    """Yield what a client gets who may use any of the parts: as much as the best one gives."""
    found = [[one for one in of_parts if one.affected == part] for part in parts]
    stops = [[one for one in own if one.blocks_writes] for own in found]
    if parts and all(stops):
        if may_stop:
            fails = all(any(one.stops_writes for one in own) for own in stops)
            began = max(min(one.began for one in own) for own in stops)
            until = min(max(one.until for one in own) for own in stops)
            harm = Harm.FAILING if fails else Harm.STALLED
            yield Disruption(whole, Requests.ALL, harm, witness, began, max(until, began))
        return
    working = (own for own, stop in zip(found, stops, strict=True) if not stop)
    slow = [[one for one in own if one.harm is Harm.SLOW] for own in working]
    if slow and all(slow):
        # The time of a write, where it is known, says more than that of the agent's reads.
        timed = (max(own, key=lambda d: (d.requests is Requests.WRITES, d.latency)) for own in slow)
        best = min(timed, key=lambda one: one.latency)
        began = max(min(one.began for one in own) for own in slow)
        until = max(min(max(one.until for one in own) for own in slow), began)
        yield Disruption(
            whole, Requests.WRITES, Harm.SLOW, witness, began, until, latency=best.latency
        )


def served_again_at(window: Window, failure: Disruption) -> float | None:
    """Return when the first read succeeded after a member's failure. Its status shows it later."""
    since = max(failure.began + 0.5, failure.until - 3.0)
    reads = window.samples(failure.affected.name, LINEARIZABLE_OK, over=window.now - since)
    return next((at for at, ok in reads if ok), None)


def _all_wait(of_parts: Sequence[Disruption]) -> bool:
    """The members' status has ruled out an outage of all requests, but not one of the writes."""
    return any(one.witness is Witness.PENDING for one in of_parts)


def _of_member(window: Window, member: str) -> "partial[Disruption]":
    return partial(Disruption, Subject.member(member), name=window.label(member))


def _by_status(window: Window, member: str, record: ServiceRecord) -> Disruption | None:
    one, made, affected = status(window, member), _of_member(window, member), Subject.member(member)
    if one.service is Service.NOT_AT_ALL and _is_only_late(window, member):
        slow = made(Requests.ALL, Harm.SLOW, Witness.READS, one.unserved_since, window.now)
        return replace(slow, latency=READ_TIMEOUT_SECONDS)
    if one.service is Service.NOT_AT_ALL:
        began = min(one.unserved_since, _last_completion(window, member), window.now)
        refuses = one.condition in _REFUSING or _lacks_voters(window)
        harm = _harm_of_stop(window, began, refuses=refuses)
        is_back = one.condition is Condition.STARTING and _still_undecided(window, record, affected)
        reason = "" if one.condition is Condition.SERVING or is_back else one.condition.value
        return made(Requests.ALL, harm, Witness.STATUS, began, window.now, reason=reason)
    if one.service is not Service.UNKNOWN:
        return None
    undecided = _still_undecided(window, record, affected)
    return undecided or made(Requests.ALL, Harm.UNOBSERVED, Witness.AGENT, window.now, window.now)


def _is_only_late(window: Window, member: str) -> bool:
    """Return whether the agent's reads time out on a member that keeps applying entries.

    Its clients wait longer than the agent. If their writes fail too, etcd's counts show it.
    """
    if status(window, member).condition is not Condition.SERVING or outage_since(window) != inf:
        return False
    applied = window.numbers(member, APPLIED_INDEX, over=APPLYING_SECONDS)
    return not window.through_prometheus and len(set(applied)) > 1


def _last_completion(window: Window, member: str) -> float:
    """Return when a member that responds, but serves no client, last completed anything.

    Its status waits for more proof, and may take a hung disk for a slow one at first.
    """
    reads = window.samples(member, LINEARIZABLE_OK, over=30.0)
    if not reads or (reads[-1].value and status(window, member).condition is not Condition.STALLED):
        return inf
    succeeded_at = max((at for at, ok in reads if ok), default=inf)
    return max(succeeded_at, _applied_unchanged_since(window, member))


def _applied_unchanged_since(window: Window, member: str) -> float:
    at, index = window.columns(member, APPLIED_INDEX).newest
    return at - window.held_seconds(member, APPLIED_INDEX, index)


def _still_undecided(window: Window, record: ServiceRecord, affected: Subject) -> Disruption | None:
    """Return a failure unchanged for as long as nothing has shown its end."""
    failures = (d for d in record.ongoing if d.series == (affected, Requests.ALL, Witness.STATUS))
    failure = next(failures, None)
    patience = UNDECIDED_SECONDS + 2 * window.interval
    return failure if failure and window.now - failure.until < patience else None


def _harm_of_stop(window: Window, began: float, *, refuses: bool) -> Harm:
    lasts = window.now - began >= CLIENT_TIMEOUT_SECONDS
    return Harm.FAILING if refuses or lasts else Harm.STALLED


def _lacks_voters(window: Window) -> bool:
    """Return whether so many members have exited that no request can succeed by waiting."""
    running = sum(status(window, voter.id).condition not in _REFUSING for voter in window.voters)
    return running < window.quorum


def _outage(window: Window, record: ServiceRecord) -> Disruption | None:
    if outage_since(window) == inf:
        serves = any(status(window, voter.id).completes_requests for voter in window.voters)
        return None if serves else _still_undecided(window, record, CLUSTER)
    refuses = _lacks_voters(window)
    # The agent's reads time out sooner than the writes of most clients do.
    applied_at = -inf if refuses or window.through_prometheus else _last_write_at(window)
    if window.now - applied_at < _BETWEEN_WRITES_SECONDS:
        slow = Disruption(CLUSTER, Requests.ALL, Harm.SLOW, Witness.MEMBERS, window.now, window.now)
        return replace(slow, latency=READ_TIMEOUT_SECONDS)
    stops = (d for d in record.ongoing if d.affected.kind == "member" and d.blocks_writes)
    began = min(max((applied_at, *(one.began for one in stops))), window.now)
    harm = _harm_of_stop(window, began, refuses=refuses)
    return Disruption(CLUSTER, Requests.ALL, harm, Witness.STATUS, began, window.now)


def _last_write_at(window: Window) -> float:
    """Return when a member last applied an entry that no other had applied before."""
    points = sorted(
        (at, index, voter.id)
        for voter in window.voters
        for at, index in window.samples(voter.id, APPLIED_INDEX, over=30.0)
    )
    previous: dict[str, float] = {}
    highest, written_at = inf, -inf
    for at, index, member in points:
        if index > highest and member in previous:
            written_at = previous[member]  # the entry is younger than this member's last poll
        highest, previous[member] = index if highest == inf else max(highest, index), at
    return written_at


def _alarm(window: Window) -> tuple[str, float] | None:
    """Return the alarm under which etcd refuses writes, and when it was first seen."""
    for voter in window.voters:
        if not status(window, voter.id).responds:
            continue
        if window.through_prometheus:  # no metric shows an alarm
            size, quota = (window.number(voter.id, one) for one in (DB_BYTES, QUOTA_BYTES))
            if size and quota and size >= quota > 0:
                return "NOSPACE", window.now
        point = window.last(voter.id, ALARMS, within=_ALARM_MAX_AGE_SECONDS)
        alarms = point.value if point and isinstance(point.value, tuple) else ()
        if point and (kinds := sorted({one.kind for one in alarms if isinstance(one, Alarm)})):
            return kinds[0], point.at
    return None


def _pending_writes(window: Window, member: str) -> Disruption | None:
    """Reads can work while writes hang, as on a link that drops only large packets."""
    if not window.number(member, PROPOSALS_PENDING):
        return None
    began = window.now
    for at, pending in Measurements(window, member).scraped(PROPOSALS_PENDING):
        if not pending:
            break
        began = at
    applied = window.columns(member, APPLIED_INDEX)
    began = max(began, _applied_unchanged_since(window, member))
    until = min(applied.newest.at, window.columns(member, PROPOSALS_PENDING).newest.at)
    if not applied or until - began < CLIENT_TIMEOUT_SECONDS:
        return None
    return _of_member(window, member)(Requests.WRITES, Harm.FAILING, Witness.PENDING, began, until)


@cached_per_window
def _latest_fsyncs(window: Window, member: str) -> HistogramGrowth | None:
    """Return the last step between two scrapes in which the member has written."""
    measured = Measurements(window, member)
    steps = measured.histogram_steps(WAL_FSYNC, over=IDLE_SECONDS + measured.scrape_interval)
    written = (step for step in reversed(steps) if step.samples.count > 0)
    latest = next(written, None)
    return latest if latest and steps[-1].end - latest.end <= IDLE_SECONDS else None


def _mean(step: HistogramGrowth | None) -> float:
    return step.samples.total / step.samples.count if step else 0.0


def _slow_writes(window: Window, member: str) -> Disruption | None:
    """A write waits for the disks of its member, of the leader, and of the fastest quorum."""
    working = (
        v.id for v in window.voters if status(window, v.id).service is not Service.NOT_AT_ALL
    )
    by_speed = sorted((_latest_fsyncs(window, other) for other in working), key=_mean)
    own = (_latest_fsyncs(window, one) for one in (member, leader(window)))
    step = max((*own, *by_speed[: window.quorum]), key=_mean)
    if step is None or (latency := _mean(step)) < SLOW_WRITE_SECONDS:
        return None
    return _of_member(window, member)(
        Requests.WRITES, Harm.SLOW, Witness.DISK, step.start, step.end, latency=latency
    )


def _slow_reads(window: Window, member: str) -> Disruption | None:
    """A linearizable read needs the leader and a quorum, so no write is faster."""
    durations = window.columns(member, LINEARIZABLE_SECONDS)
    badly = status(window, member).service is Service.BADLY
    newest = durations.newest.value
    if not badly and not (isinstance(newest, float) and newest >= SLOW_READ_SECONDS):
        return None
    reads = latest_reads(window, member)
    way = min(window.numbers(member, SERIALIZABLE_SECONDS, over=inf), default=0.0)
    took = dict(window.samples(member, LINEARIZABLE_SECONDS, over=30.0))
    seconds = [READ_TIMEOUT_SECONDS if r.failed else took.get(r.at, 0.0) - way for r in reads]
    slow = [
        (r.at, s) for r, s in zip(reads, seconds, strict=True) if r.bad or s >= SLOW_READ_SECONDS
    ]
    latest = seconds[-SLOW_READS_IN_A_ROW:]
    in_a_row = len(latest) == SLOW_READS_IN_A_ROW and min(latest) >= SLOW_READ_SECONDS
    if not slow or not (badly or in_a_row):
        return None
    (first_at, first_took), (last_at, _) = slow[0], slow[-1]
    latency = median(took for _, took in slow)
    return _of_member(window, member)(
        Requests.ALL, Harm.SLOW, Witness.READS, first_at - first_took, last_at, latency=latency
    )
