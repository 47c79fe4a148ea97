"""The requests of etcd's clients that fail, by etcd's own counts.

``agent/sources/own_calls.py`` has already subtracted the calls that this process really sent. Each
kind of request is judged by itself, and by counts instead of rates, so that a quiet cluster only
takes longer.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Final, NamedTuple

from msgspec import Struct

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.scrapes import rare_scrapes_hold, scraped_members
from etcdscope.model.disruption import MOST, Requests
from etcdscope.model.knowledge.behaviours import WATCH_RESPONSES_ADD_UP
from etcdscope.model.knowledge.grpc_codes import (
    Code,
    code_of_counter,
    code_of_request,
)
from etcdscope.model.signal import (
    EVENTS_SENT,
    GRPC_ERRORS,
    GRPC_STARTED,
    LINEARIZABLE_SECONDS,
    PARTNER_POLLS,
    SERIALIZABLE_SECONDS,
    WATCH_REQUESTS,
    WATCH_RESPONSES,
    WATCHERS,
    Signal,
)
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.measurements import SUSTAINED_GROWTH_SECONDS, Measurements
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window, cached_per_window

# Retries hide fewer failures than this share. From the second one on, next to nothing succeeds.
PARTLY_FAILING_SHARE, FAILING_SHARE = 0.05, 0.9
# Fewer failures than this may be a person who mistypes a command.
MIN_FAILURES: Final = 10
LOOKBACK_SECONDS: Final = 110.0
# Requests are judged in batches of at least so many seconds and calls.
BATCH_SECONDS, BATCH_CALLS = 3.5, 2
# Failures are over once there was none for this long, even if the clients send nothing else.
SILENCE_SECONDS: Final = 15.0
# Health checks without a role are denied, and count that as success: `etcdctl endpoint health`,
# and every other etcdscope. They read less often than this through one member.
HEALTH_CHECKS_PER_SECOND: Final = 10.0
# Another etcdscope, or a probe, reads about this often through one member, and succeeds.
MONITOR_READS_PER_SECOND: Final = 3.0
# Another etcdscope sends so many reads without a user while its login is slow, and repeats them.
READS_BEFORE_A_LOGIN: Final = 2
# No distribution makes etcd send an idle watcher its progress more often.
PROGRESS_NOTIFY_SECONDS: Final = 5.0
WATCH_CANCELLED: Final = "cancelled by etcd"

_KV: Final = "etcdserverpb.KV"
METHODS: Final[Mapping[Requests, tuple[str, ...]]] = {
    Requests.WRITES: (f"{_KV}/Put", f"{_KV}/Txn", f"{_KV}/DeleteRange"),
    Requests.READS: (f"{_KV}/Range", f"{_KV}/RangeStream"),
    Requests.LOGINS: ("etcdserverpb.Auth/Authenticate",),
    Requests.LEASE_GRANTS: ("etcdserverpb.Lease/LeaseGrant",),
}
_DENIED_READ: Final = f"{_KV}/Range/PermissionDenied"
_READ_WITHOUT_USER: Final = f"{_KV}/Range/InvalidArgument"


class _Step(NamedTuple):
    """The calls of one kind through one member between two scrapes, and the failures by key."""

    start: float
    end: float
    calls: float
    failed: Mapping[str, float]


class Failures(Struct, frozen=True):
    """Consecutive batches of one kind of request, each with failures.

    ``share``: the lowest in the latest batches, which decides about alerts.
    ``stated_share``: the same without the calls before ``began``, which is estimated.
    ``key``: the commonest method and code.
    ``may_be_most``: most requests of applications fail, if the other reads are those of monitors.
    """

    requests: Requests
    began: float
    until: float
    failed: float
    share: float
    stated_share: float
    key: str
    is_lasting: bool
    may_be_most: bool
    by_member: Sequence[Sequence[_Step]]

    def share_since(self, at: float) -> float:
        """Return the share of the calls after that time, however often each member is scraped."""
        failed = calls = 0.0
        for steps in self.by_member:
            recent = [step for step in steps if step.end > at] or steps[-1:]
            if seconds := sum(step.end - step.start for step in recent):
                failed += _failed(recent) / seconds
                calls += _calls(recent) / seconds
        return failed / calls if failed else 0.0

    @property
    def method(self) -> str:
        return self.key.split("/")[1]

    @property
    def code(self) -> str:
        return self.key.rpartition("/")[2]


def failure_keys(window: Window, member: str, requests: Requests) -> list[str]:
    """Return the member's error counters that mean failure for this kind of request.

    A missing key is no error, so a write gets NotFound only for a lease that is gone.
    """
    return [
        key
        for key, code in error_codes(window, member)
        if key.rpartition("/")[0] in METHODS[requests]
        if code.metric != "OK"
        if code.metric != "NotFound" or requests is Requests.WRITES
    ]


def error_codes(window: Window, member: str) -> Iterator[tuple[str, Code]]:
    """Return the member's error counters, each with its meaning."""
    keys = window.keys(member, GRPC_ERRORS)
    return ((key, code) for key in keys if (code := code_of_counter(key)))


@cached_per_window
def failures(window: Window) -> tuple[Failures, ...]:
    """Return the kinds of requests that are failing, also if that has only just begun."""
    learners = {member.id for member in window.members if member.is_learner}
    members = [member for member in scraped_members(window) if member not in learners]
    # The last counts of a member that has stopped responding say nothing of the present.
    members = [member for member in members if responds(window, member)] or members
    found = [
        _run(window, requests, [_call_steps(window, member, requests) for member in members])
        for requests in METHODS
        if any(_has_failed(window, member, requests) for member in members)
    ]
    known = [member for member in members if holds(window, member, WATCH_RESPONSES_ADD_UP)]
    if any(_has_watch_requests(window, member) for member in known):
        found.append(_run(window, Requests.WATCHES, [_watch_steps(window, m) for m in known]))
    return tuple(filter(None, found))


def few_denied_reads(window: Window, member: str) -> float:
    """Return the denied reads a second, if they go on and are few enough to be health checks."""
    measured = Measurements(window, member)
    denied = measured.increases(GRPC_ERRORS, _DENIED_READ, over=LOOKBACK_SECONDS)
    count = sum(step.increase for step in denied)
    if len(denied) < 2 or count < MIN_FAILURES:
        return 0.0
    latest = next(measured.steps_back(GRPC_ERRORS, _DENIED_READ, over=LOOKBACK_SECONDS))
    if latest.end - denied[-1].end > SILENCE_SECONDS:
        return 0.0
    rate = count / (latest.end - denied[0].start)
    return rate if rate < HEALTH_CHECKS_PER_SECOND else 0.0


def is_fault_of_etcd(code: str) -> bool:
    """Return whether a request's code, as metrics name it, means that the server has failed."""
    return (meaning := code_of_request(code)) is not None and meaning.at_fault == "server"


def etcd_may_fail_requests(window: Window) -> bool:
    """Return whether etcd fails most requests, or has failed some too briefly to say more."""
    decided_after = SUSTAINED_GROWTH_SECONDS + BATCH_SECONDS
    return any(
        is_fault_of_etcd(one.code)
        and one.failed >= BATCH_CALLS
        and (one.share > MOST or not one.is_lasting or window.now - one.began <= decided_after)
        for one in failures(window)
    )


def requests_may_fail(window: Window, *, unless_known: bool = False) -> bool:
    """Return whether most requests of some kind have just failed, more than once.

    ``unless_known``: also if requests have ever failed, and there is only one scrape so far.
    """
    if unless_known and any(
        failure_keys(window, member, requests)
        for member in scraped_members(window)
        if len(Measurements(window, member).scrape_times) == 1 and responds(window, member)
        for requests in METHODS
    ):
        return True
    return any(one.may_be_most and one.failed >= BATCH_CALLS for one in failures(window))


def named_failures(window: Window, failing: Sequence[Failures]) -> str:
    """Return "requests" if no other reads or writes work, and otherwise the kinds that fail."""
    kinds = [one.requests for one in failing]
    of_keys = (Requests.READS, Requests.WRITES)
    others = [kind for kind in of_keys if kind not in kinds]
    others_work = any(
        Measurements(window, member).increase(GRPC_STARTED, method, over=SILENCE_SECONDS)
        for member in scraped_members(window)
        for kind in others
        for method in METHODS[kind]
    )
    return join_with_and(kinds) if others_work or others == [*of_keys] else Requests.ALL.value


def _has_failed(window: Window, member: str, requests: Requests) -> bool:
    increase = Measurements(window, member).increase
    keys = failure_keys(window, member, requests)
    return any(increase(GRPC_ERRORS, key, over=LOOKBACK_SECONDS) for key in keys)


def _increases(
    window: Window, member: str, signal: Signal, key: str = ""
) -> dict[tuple[float, float], float]:
    steps = Measurements(window, member).steps(signal, key, over=LOOKBACK_SECONDS)
    return {(step.start, step.end): step.increase for step in steps}


def _call_steps(window: Window, member: str, requests: Requests) -> list[_Step]:
    started = [_increases(window, member, GRPC_STARTED, method) for method in METHODS[requests]]
    errors = {
        k: _increases(window, member, GRPC_ERRORS, k)
        for k in failure_keys(window, member, requests)
    }
    logins = _increases(window, member, GRPC_STARTED, *METHODS[Requests.LOGINS])
    result: list[_Step] = []
    for span in sorted({span for series in (*started, *errors.values()) for span in series}):
        if _spans_an_absence(window, member, *span):
            result.clear()
            continue
        calls = sum(series.get(span, 0.0) for series in started)
        failed = {key: series[span] for key, series in errors.items() if series.get(span)}
        if failed.get(_DENIED_READ, 0.0) < HEALTH_CHECKS_PER_SECOND * max(span[1] - span[0], 1.0):
            calls -= failed.pop(_DENIED_READ, 0.0)
        if failed.get(_READ_WITHOUT_USER, 0.0) <= READS_BEFORE_A_LOGIN * logins.get(span, 0.0):
            calls -= failed.pop(_READ_WITHOUT_USER, 0.0)
        if requests is Requests.READS:
            calls -= _reads_of_partner(window, member, *span)
        result.append(_Step(*span, max(calls, 0.0), failed))
    return result


def _spans_an_absence(window: Window, member: str, start: float, end: float) -> bool:
    """The first scrape after a long pause counts calls from before it, which say nothing of now."""
    if (one := window.statuses.get(member)) is None:
        return False
    away = one.absence.away
    return min(end, away.until) - max(start, away.since) > SILENCE_SECONDS


def _reads_of_partner(window: Window, member: str, start: float, end: float) -> int:
    """The other agent of a pair sees the same cluster, and so reads as often as this one."""
    if not window.number("", PARTNER_POLLS):
        return 0
    own = (window.columns(member, one) for one in (LINEARIZABLE_SECONDS, SERIALIZABLE_SECONDS))
    return sum(reads.first_from(end) - reads.first_from(start) for reads in own)


def _has_watch_requests(window: Window, member: str) -> bool:
    """Return whether there are any responses that a cancelled watch could account for."""
    increase = Measurements(window, member).increase
    asked, sent, events = (
        increase(signal, over=2 * SILENCE_SECONDS) or 0.0
        for signal in (WATCH_REQUESTS, WATCH_RESPONSES, EVENTS_SENT)
    )
    return asked > 0 and sent > asked + events


def _watch_steps(window: Window, member: str) -> list[_Step]:
    """No metric counts cancelled watches, so count the responses that nothing else explains.

    etcd sends one response for each request, at most one for each event, and the progress of idle
    watchers. A watch that it cancels gets one more. Go's client answers that with a request.
    """
    asked, sent, events = (
        _increases(window, member, signal)
        for signal in (WATCH_REQUESTS, WATCH_RESPONSES, EVENTS_SENT)
    )
    counts = window.samples(member, WATCHERS, over=LOOKBACK_SECONDS)
    result, unsent_progress = [], inf
    for span, requests in asked.items():
        # A member that has just started has no watchers until its clients have reconnected.
        watchers = max((one.value for one in counts if span[0] <= one.at <= span[1]), default=0.0)
        # All watchers may get their progress at once, so up to one round carries over.
        progress = min(unsent_progress, watchers)
        progress += watchers * (span[1] - span[0]) / PROGRESS_NOTIFY_SECONDS
        further = max(sent.get(span, 0.0) - requests - events.get(span, 0.0), 0.0)
        unsent_progress = max(progress - further, 0.0)
        cancelled = min(max(further - progress, 0.0), requests)
        failed = {f"etcdserverpb.Watch/Watch/{WATCH_CANCELLED}": cancelled} if cancelled else {}
        result.append(_Step(*span, max(requests - cancelled, cancelled), failed))
    return result


def _batches(by_member: Sequence[list[_Step]]) -> Iterator[list[_Step]]:
    """Yield the steps of all members in batches, the newest first. This empties the lists."""
    while any(by_member):
        batch: list[_Step] = []
        while any(by_member) and _calls(batch) < BATCH_CALLS:
            for steps in filter(None, by_member):
                newest = steps[-1].end
                while steps and newest - steps[-1].end < BATCH_SECONDS:
                    batch.append(steps.pop())
        yield batch


def _failed(batch: Sequence[_Step]) -> float:
    return sum(sum(step.failed.values()) for step in batch)


def _calls(batch: Sequence[_Step]) -> float:
    """A call that hangs is counted as started long before it is counted as failed."""
    return max(sum(step.calls for step in batch), _failed(batch))


def _share(batch: Sequence[_Step], ignored_per_second: float = 0.0) -> float:
    calls = sum(step.calls - ignored_per_second * (step.end - step.start) for step in batch)
    return failed / max(calls, failed) if (failed := _failed(batch)) else 0.0


def _pooled(batches: Sequence[list[_Step]]) -> list[list[_Step]]:
    """Join small batches. Among few calls, one that still hangs would distort the share."""
    pools: list[list[_Step]] = [[]]
    for batch in batches:
        pools[-1] += batch
        if _calls(pools[-1]) >= MIN_FAILURES:
            pools.append([])
    *full, rest = pools
    return [*full[:-1], full[-1] + rest] if full else [rest]


def _from_onset(steps: Sequence[_Step], since: float) -> list[_Step]:
    """Return a member's steps without the part of the first failing one in which calls succeeded.

    Failures begin between two scrapes. At the share of the later steps, they need only so long.
    """
    failing = (index for index, step in enumerate(steps) if step.failed and step.end > since)
    if (index := next(failing, None)) is None:
        return [*steps]
    first, later = steps[index], steps[index + 1 :]
    if not _share(later) > _share([first]):
        return [*steps]
    part = _share([first]) / _share(later)
    start = first.end - part * (first.end - first.start)
    return [*steps[:index], first._replace(start=start, calls=part * first.calls), *later]


def _run(window: Window, requests: Requests, by_member: Sequence[list[_Step]]) -> Failures | None:
    """Return the failures that reach up to the present without a batch that was fine."""
    scraped_at = max((steps[-1].end for steps in by_member if steps), default=window.now)
    run: list[list[_Step]] = []
    for batch in _batches([steps.copy() for steps in by_member]):
        if _share(batch) <= PARTLY_FAILING_SHARE:
            break
        run.append(batch)
    with_failures = (step for batch in run for step in batch if step.failed)
    failing: list[_Step] = []
    for step in sorted(with_failures, key=lambda step: -step.end):
        if (failing[-1].start if failing else scraped_at) - step.end > SILENCE_SECONDS:
            break
        failing.append(step)
    if not failing:
        return None
    by_key = Counter[str]()
    for step in failing:
        by_key.update(step.failed)
    failed, first, until = sum(by_key.values()), failing[-1], failing[0].end
    # The failures of a single step may have been one burst, however long that step was.
    goes_on = len(run) > 1 and until - first.end >= BATCH_SECONDS
    is_lasting = goes_on and until - first.start >= SUSTAINED_GROWTH_SECONDS
    of_monitors = MONITOR_READS_PER_SECOND if requests is Requests.READS else 0.0
    share = min(map(_share, _pooled(run)[:2]))
    since = min(step.start for step in failing)
    from_onset = [_from_onset(steps, since) for steps in by_member]
    began = min(s.start for steps in from_onset for s in steps if s.failed and s.end > since)
    since_onset = [[step for step in steps if step.end > began] for steps in from_onset]
    stated_share = max(share, min(map(_share, _pooled([*_batches(since_onset)])[:2])))
    # A late agent's third scrape would come over a minute after the onset.
    if until - first.end >= SILENCE_SECONDS and all(
        rare_scrapes_hold(window, member) for member in scraped_members(window)
    ):
        share = stated_share
    return Failures(
        requests,
        began=max(began, first.start),
        until=until,
        failed=failed,
        share=share,
        stated_share=stated_share,
        key=by_key.most_common(1)[0][0],
        is_lasting=is_lasting and failed >= MIN_FAILURES,
        may_be_most=min(_share(batch, of_monitors) for batch in run[:2]) > MOST,
        by_member=from_onset,
    )
