"""Triggers for adaptive polling: during a fault, polls and evaluations run more often."""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from math import inf
from statistics import median
from typing import cast

from etcdscope.detect.facts.cpu import SLOW_READ_SECONDS, SLOW_RESPONSE_SECONDS
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.liveness import (
    MAX_RESPONSE_GAP_SECONDS,
    SILENCE_THRESHOLD_SECONDS,
    silence_duration,
)
from etcdscope.detect.facts.replication import replication_lag
from etcdscope.detect.facts.sources import DENIED
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ADVERTISED_STATE,
    APPLIED_INDEX,
    COMMITTED_INDEX,
    CONNECT_SECONDS,
    HANDSHAKE_SECONDS,
    HASH_SECONDS,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    LOOP_LAG,
    METRICS_SECONDS,
    PORT_STATE,
    PROGRESS_MATCH,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATUS_SECONDS,
    SERIALIZABLE_SECONDS,
    SLOW_WATCHERS,
    STATUS_SECONDS,
    Kind,
    Signal,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# A trigger expires after ten minutes. A certificate that expires next month, or a member that is
# down overnight, needs no fast polling.
TRIGGER_LIFETIME_SECONDS = 600.0
# Failures of these sources do not trigger fast polling. Hashes are read only once a minute, and an
# unreadable log, host or Kubernetes API is no evidence about etcd.
IGNORED_SOURCES = frozenset(
    {SourceName.HASHES, SourceName.HOST, *filter(lambda s: s.auxiliary, SourceName)}
)
STATE_KINDS = frozenset({Kind.STATE, Kind.FACT})
# Fast polling does not help where access is denied.
NON_TRIGGERING_FAILURES = frozenset({None, Failure.UNSUPPORTED, *DENIED})

# These sources report at most every few seconds, so each reading justifies an evaluation.
SCRAPE_SOURCES = frozenset({SourceName.METRICS, SourceName.APISERVER, SourceName.PROMETHEUS})
# This long after a scrape, an older scrape drops out of the detectors' time ranges, which can
# change their results.
AFTER_SCRAPE_SECONDS = 1.0
# A healthy member may have this many committed entries that are not applied yet.
MAX_UNAPPLIED_ENTRIES = 10
INDEXES = ((RAFT_COMMIT, RAFT_APPLIED), (COMMITTED_INDEX, APPLIED_INDEX))
SLOW_MARGIN_SECONDS = {
    LINEARIZABLE_SECONDS: SLOW_READ_SECONDS,  # a slow disk shows here before the next scrape
    RAFT_STATUS_SECONDS: SLOW_RESPONSE_SECONDS,
}
# A response time is compared with the median of the baseline period, and counts as recent for one
# and a half probe intervals.
BASELINE_SECONDS = 60.0
RECENT_SECONDS = 1.5
LOOP_ITERATIONS_PER_RESPONSE = 2.0

# If the agent lags for less than this fraction of a poll, the measured durations are trusted.
DURATION_LAG_RATIO = 0.1
# Below this fraction a timeout is still trusted, because the member had most of a second to
# respond.
TIMEOUT_LAG_RATIO = 0.3
DURATIONS = frozenset(
    {
        CONNECT_SECONDS,
        HANDSHAKE_SECONDS,
        HASH_SECONDS,
        LINEARIZABLE_SECONDS,
        METRICS_SECONDS,
        RAFT_STATUS_SECONDS,
        SERIALIZABLE_SECONDS,
        STATUS_SECONDS,
    }
)
TIMEOUT_OBSERVATIONS = (
    (PORT_STATE, "silent"),
    (ADVERTISED_STATE, "silent"),
    (LINEARIZABLE_OK, 0.0),
)


def triggers(window: Window) -> Iterator[Hashable]:
    """Yield all current reasons for fast polling."""
    for key, target in window.targets.items():
        if target.failure not in NON_TRIGGERING_FAILURES and target.source not in IGNORED_SOURCES:
            yield "no answer", key
    leader_id = leader(window)
    for m in window.members:
        if not m.is_learner and window.number(m.id, LINEARIZABLE_OK) == 0:
            yield "reads wait", m.id  # learners always reject linearizable reads
        if _was_recently_slow(window, m.id, LINEARIZABLE_SECONDS):
            yield "reads are slow", m.id
        if window.string(m.id, RAFT_LEAD) == "":
            yield "no leader", m.id
        if leader_id and m.id != leader_id and replication_lag(window, leader_id, m.id) is not None:
            yield "lags", m.id
        # A watcher may fall behind briefly. The next scrapes show whether that persists.
        if window.number(m.id, SLOW_WATCHERS):
            yield "watchers behind", m.id


def has_new_scrape(window: Window, since: float) -> bool:
    """Return whether metrics were read after ``since``."""
    return any(t.at > since and t.source in SCRAPE_SOURCES for t in window.targets.values())


def needs_evaluation(window: Window, since: float) -> bool:
    """Return whether there is a new scrape, or a member is slow to respond or to apply entries."""
    if any(
        t.at > since - AFTER_SCRAPE_SECONDS and t.source in SCRAPE_SOURCES
        for t in window.targets.values()
    ):
        return True
    return any(
        _was_recently_slow(window, m.id, RAFT_STATUS_SECONDS) or _has_apply_backlog(window, m.id)
        for m in window.members
    )


def falls_silent_at(window: Window) -> float:
    """Return when the next overdue member reaches the silence threshold, or infinity."""
    silences = (silence_duration(window, m.id) for m in window.members if not window.interval)
    remaining = (
        SILENCE_THRESHOLD_SECONDS - seconds
        for seconds in silences
        if MAX_RESPONSE_GAP_SECONDS < seconds <= SILENCE_THRESHOLD_SECONDS
    )
    return window.now + min(remaining, default=inf)


def is_unusual(window: Window, previous: Reading | None, reading: Reading) -> bool:
    """Return whether a reading may need an evaluation, without adding it to the window.

    ``previous`` is the preceding reading of the same source and endpoint.
    """
    if (
        previous is None
        or reading.source in SCRAPE_SOURCES
        or reading.failure not in NON_TRIGGERING_FAILURES
    ):
        return True
    member = reading.member or window.endpoints.get(reading.endpoint, "")
    current, earlier = _numbers(reading), _numbers(previous)
    # A busy machine delays one response in ten, but a CPU-starved member delays consecutive ones.
    response_seconds = min(
        current.get(RAFT_STATUS_SECONDS, 0.0), earlier.get(RAFT_STATUS_SECONDS, 0.0)
    )
    matches = _match_indexes(reading) if PROGRESS_MATCH in current else ()
    return (
        current.get(LINEARIZABLE_OK) == 0
        or _is_slow(window, member, LINEARIZABLE_SECONDS, current.get(LINEARIZABLE_SECONDS, 0.0))
        or _is_slow(window, member, RAFT_STATUS_SECONDS, response_seconds)
        # Entries from the previous poll are still not applied, or not replicated to a follower.
        or any(
            current.get(applied, inf) < earlier.get(committed, 0.0)
            for committed, applied in INDEXES
        )
        or (bool(matches) and min(matches) < max(_match_indexes(previous), default=0.0))
    )


def _numbers(reading: Reading) -> Mapping[Signal, float]:
    """Return all values by signal. Callers may look up only numeric signals."""
    return cast("Mapping[Signal, float]", {o.signal: o.value for o in reading.observations})


def _match_indexes(reading: Reading) -> list[float]:
    return [cast("float", o.value) for o in reading.observations if o.signal is PROGRESS_MATCH]


def _has_apply_backlog(window: Window, member: str) -> bool:
    return any(
        (window.number(member, committed) or 0.0) - (window.number(member, applied) or inf)
        > MAX_UNAPPLIED_ENTRIES
        for committed, applied in INDEXES
    )


def _was_recently_slow(window: Window, member: str, signal: Signal) -> bool:
    """Return whether a recent response was slow, after subtracting the agent's own lag."""
    seconds = max(window.numbers(member, signal, over=RECENT_SECONDS), default=0.0)
    # A response is delayed in several iterations of a lagging event loop.
    if seconds > SLOW_MARGIN_SECONDS[signal]:
        seconds -= LOOP_ITERATIONS_PER_RESPONSE * max(
            window.numbers("", LOOP_LAG, over=RECENT_SECONDS), default=0.0
        )
    return _is_slow(window, member, signal, seconds)


def _is_slow(window: Window, member: str, signal: Signal, seconds: float) -> bool:
    """Return whether a response took more than twice the baseline plus the signal's margin."""
    excess = seconds - SLOW_MARGIN_SECONDS[signal]
    return excess > 0 and excess > 2 * median(
        window.numbers(member, signal, over=BASELINE_SECONDS) or (0.0,)
    )


def state_changed(before: Window, readings: Sequence[Reading]) -> bool:
    """Return whether a poll started to fail or succeed, or a non-numeric value changed."""
    return any(
        _poll_outcome_changed(before, reading) or _state_value_changed(before, reading)
        for reading in readings
    )


def without_own_delay(
    reading: Reading, lag_ratio: float, *, peers_respond: bool = False
) -> Reading | None:
    """Remove the parts of a reading that the agent's own lag makes unreliable.

    Measured durations include the lag, and a response that timed out may have been waiting in the
    agent. Returns None if nothing in the reading can be trusted.

    ``lag_ratio``: the lag as a fraction of the poll's duration, or of a second for a shorter poll.
    ``peers_respond``: whether other members keep responding, which rules out the lag as the cause.
    """
    if lag_ratio < DURATION_LAG_RATIO:
        return reading
    ignore_timeouts = lag_ratio >= TIMEOUT_LAG_RATIO and not peers_respond
    if reading.failure is Failure.TIMEOUT and ignore_timeouts:
        return None
    ignored = TIMEOUT_OBSERVATIONS if ignore_timeouts else ()
    kept = tuple(
        observation
        for observation in reading.observations
        if observation.signal not in DURATIONS
        and (observation.signal, observation.value) not in ignored
    )
    return replace(reading, observations=kept)


def _poll_outcome_changed(before: Window, reading: Reading) -> bool:
    target = before.targets.get((reading.source, reading.endpoint))
    return target is None or (target.failure is None) != (reading.failure is None)


def _state_value_changed(before: Window, reading: Reading) -> bool:
    subject = reading.member or before.endpoints.get(reading.endpoint, reading.endpoint)
    for observation in reading.observations:
        if observation.signal.kind in STATE_KINDS:
            history = before.columns(subject, observation.signal, observation.key)
            if not history.times or history.newest.value != observation.value:
                return True
    return False
