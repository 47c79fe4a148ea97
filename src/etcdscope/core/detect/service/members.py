"""What the clients of each member get now, and what that means for the cluster as a whole."""

from collections.abc import Iterator, Sequence
from functools import partial
from math import inf
from typing import Final

from etcdscope.core.detect.facts.liveness import PortState, host_is_silent, others_responding
from etcdscope.core.detect.facts.sources import fails_handshake
from etcdscope.core.detect.facts.total_silence import (
    UNREACHABLE_AFTER_SECONDS,
    silent_from_the_start,
)
from etcdscope.core.detect.status.cluster import outage_since
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.service import WAITING_SECONDS
from etcdscope.model.cluster import Alarm
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.reading import TLS_FAILURES, Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    DB_BYTES,
    LINEARIZABLE_OK,
    PORT_STATE,
    PROPOSALS_PENDING,
    QUOTA_BYTES,
    REVISION,
)
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.status import Condition, Service
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# After this time a request has failed, and not only waited: it is the timeout of etcdctl, and of
# a controller that renews its Lease.
CLIENT_TIMEOUT_SECONDS: Final = 5.0
# A member that starts again is neither known to serve nor known to fail for some seconds.
UNDECIDED_SECONDS: Final = 10.0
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
        if pending := _pending_writes(window, voter.id):
            yield pending
        yield from _slowness(window, voter.id)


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
    if one.service is Service.NOT_AT_ALL:
        # The reads through a slow member time out while the writes of its clients still complete.
        applied_at = _applied_unchanged_since(window, member) if one.slow_reads else -inf
        applies = window.now - applied_at < _BETWEEN_WRITES_SECONDS
        if one.slow_reads and (applies or outage_since(window) == inf):
            return next(_slowness(window, member))
        began = min(one.unserved_since, _last_completion(window, member), window.now)
        began = max(began, applied_at)
        refuses = one.condition in _REFUSING or _lacks_voters(window)
        harm = _harm_of_stop(window, began, refuses=refuses)
        is_back = one.condition is Condition.STARTING and _still_undecided(window, record, affected)
        reason = "" if one.condition is Condition.SERVING or is_back else one.condition.value
        return made(Requests.ALL, harm, Witness.STATUS, began, window.now, reason=reason)
    if one.service is not Service.UNKNOWN:
        return None
    if undecided := _still_undecided(window, record, affected):
        return undecided
    reason = Condition.UNREACHABLE.value if _may_serve_unseen(window, member) else ""
    return made(Requests.ALL, Harm.UNOBSERVED, Witness.AGENT, window.now, window.now, reason=reason)


def _may_serve_unseen(window: Window, member: str) -> bool:
    """Return whether its silence may be the fault of the way to it, and so proves no failure."""
    one, polls = status(window, member), window.targets_of(member)
    sources = (SourceName.PROBE,) if one.responds else FAST_POLL_SOURCES
    latest = max((polls[s] for s in sources if s in polls), key=lambda p: p.at, default=None)
    if one.condition is Condition.UNREACHABLE or (latest and latest.failure in TLS_FAILURES):
        return True
    if one.responds or not (window.through_prometheus or host_is_silent(window, member)):
        return False
    # Only its peers can tell a dead host from one that the polls do not reach.
    return not any(
        source in (SourceName.METRICS, SourceName.RAFTVARS) and poll.failure is None
        for peer in others_responding(window, member)
        for source, poll in window.targets_of(peer).items()
    )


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
    concerned = (m.id for m in window.voters if affected in (CLUSTER, Subject.member(m.id)))
    if failure and any(fails_handshake(window, member) for member in concerned):
        return None  # it runs again, and no poll will show whether it serves
    patience = UNDECIDED_SECONDS + 2 * window.interval
    return failure if failure and window.now - failure.until < patience else None


def _harm_of_stop(window: Window, began: float, *, refuses: bool) -> Harm:
    lasts = window.now - began >= CLIENT_TIMEOUT_SECONDS
    return Harm.FAILING if refuses or lasts else Harm.STALLED


def _lacks_voters(window: Window) -> bool:
    """Return whether so many members have exited that no request can succeed by waiting."""
    running = sum(status(window, voter.id).condition not in _REFUSING for voter in window.voters)
    return running < window.quorum


def _silent_since_restart(window: Window, record: ServiceRecord) -> Disruption | None:
    """No member gives its list, but the hosts of the known ones show that too few of them work."""
    since = silent_from_the_start(window)
    if since is None or window.now - since < UNREACHABLE_AFTER_SECONDS:
        return None
    failed = {
        known.id
        for (source, url), poll in window.targets.items()
        if source is SourceName.STATUS and (known := window.persisted.at(url))
        if not window.through_pod(url) and _host_answers(window, poll)
    }
    if not failed or 2 * len(failed) < len(window.persisted.members):
        return None
    series = CLUSTER, Requests.ALL, Witness.STATUS
    began = next((one.began for one in record.ongoing if one.series == series), window.now)
    return Disruption(CLUSTER, Requests.ALL, Harm.FAILING, Witness.STATUS, began, window.now)


def _host_answers(window: Window, poll: TargetHealth) -> bool:
    """Return whether the way to a member that does not respond is known to work."""
    probe = window.columns(poll.member or poll.endpoint, PORT_STATE, "client").newest
    return poll.failure is Failure.REFUSED or probe.value == PortState.OPEN.value


def _outage(window: Window, record: ServiceRecord) -> Disruption | None:
    if not window.members and (outage := _silent_since_restart(window, record)):
        return outage
    if outage_since(window) == inf:
        serves = any(status(window, voter.id).completes_requests for voter in window.voters)
        return None if serves else _still_undecided(window, record, CLUSTER)
    refuses = _lacks_voters(window)
    # The agent's reads time out sooner than the writes of most clients do.
    is_timed = not (refuses or window.through_prometheus)
    applied_at, seen_at = _last_write(window) if is_timed else (-inf, -inf)
    # Where every member responds, the next polls will show whether that write was the last.
    all_respond = all(status(window, voter.id).responds for voter in window.voters)
    if window.now - (seen_at if all_respond else applied_at) < _BETWEEN_WRITES_SECONDS:
        slow = Disruption(CLUSTER, Requests.ALL, Harm.SLOW, Witness.MEMBERS, window.now, window.now)
        return replace(slow, latency=WAITING_SECONDS)
    stops = (d for d in record.ongoing if d.affected.kind == "member" and d.blocks_writes)
    began = min(max((applied_at, *(one.began for one in stops))), window.now)
    harm = _harm_of_stop(window, began, refuses=refuses)
    return Disruption(CLUSTER, Requests.ALL, harm, Witness.STATUS, began, window.now)


def _last_write(window: Window) -> tuple[float, float]:
    """Return between which polls a member last applied an entry that no other had applied."""
    points = sorted(
        (at, index, voter.id)
        for voter in window.voters
        for at, index in window.samples(voter.id, APPLIED_INDEX, over=30.0)
    )
    previous: dict[str, float] = {}
    highest, between = inf, (-inf, -inf)
    for at, index, member in points:
        if index > highest and member in previous:
            between = previous[member], at
        highest, previous[member] = index if highest == inf else max(highest, index), at
    return between


def _alarm(window: Window) -> tuple[str, float] | None:
    """Return the alarm under which etcd refuses writes, and when it was raised."""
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
            return kinds[0], _raised_at(window, voter.id, point.at)
    return None


def _raised_at(window: Window, member: str, seen_at: float) -> float:
    """Estimate when writes stopped between the last poll without an alarm and the first with one.

    The revisions between both polls took some time at the former rate of writes.
    """
    clear_at = max((p.at for p in window.points(member, ALARMS) if p.value == ()), default=inf)
    revisions = window.samples(member, REVISION)
    before = [one for one in revisions if one.at <= clear_at]
    after = next((one for one in revisions if one.at > clear_at), None)
    if after is None or len(before) < 2 or clear_at - before[-1].at > _BETWEEN_WRITES_SECONDS:
        return seen_at
    earlier, last = before[-2:]
    was_absent = status(window, member).absent_until > clear_at
    if was_absent or not earlier.value < last.value <= after.value:
        return after.at
    seconds_each = (last.at - earlier.at) / (last.value - earlier.value)
    return min(clear_at + (after.value - last.value) * seconds_each, after.at)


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


def _slowness(window: Window, member: str) -> Iterator[Disruption]:
    one, made = status(window, member), _of_member(window, member)
    for slow, requests, witness in (
        (one.slow_writes, Requests.WRITES, Witness.DISK),
        (one.slow_reads, Requests.ALL, Witness.READS),
    ):
        if slow:
            yield made(requests, Harm.SLOW, witness, slow.since, slow.until, latency=slow.seconds)
