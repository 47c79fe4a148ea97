"""What new readings mean to the scheduler: a changed state, an unusual number, or neither."""

from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import cast

from etcdscope.core.detect.facts.liveness import (
    MAX_RESPONSE_GAP_SECONDS,
    SILENCE_THRESHOLD_SECONDS,
    silence_duration,
)
from etcdscope.core.diagnose.anomalies import NON_TRIGGERING_FAILURES, is_slow, was_recently_slow
from etcdscope.model.cluster import Hashed
from etcdscope.model.knowledge.thresholds import MAX_UNAPPLIED_ENTRIES
from etcdscope.model.reading import Observation, Reading, Value
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    APPLIED_INDEX,
    COMMITTED_INDEX,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PROC_STATE,
    PROGRESS_MATCH,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_STATUS_SECONDS,
    RESOURCE_USE,
    SCRAPE_INTERVAL,
    Kind,
    Signal,
)
from etcdscope.model.source import STEADY_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.window import Window

STATE_KINDS = frozenset({Kind.STATE, Kind.FACT})

# These sources report at most every few seconds, so each reading justifies an evaluation.
SCRAPE_SOURCES = frozenset({SourceName.METRICS, SourceName.APISERVER, SourceName.PROMETHEUS})
# This long after a scrape, an older scrape drops out of the detectors' time ranges, which can
# change their results.
AFTER_SCRAPE_SECONDS = 1.0
# A working process changes between these states of /proc all the time.
_RUNS_OR_SLEEPS = ("R", "S")
INDEXES = ((RAFT_COMMIT, RAFT_APPLIED), (COMMITTED_INDEX, APPLIED_INDEX))


def as_steady_scrape(reading: Reading) -> Reading:
    """Return a scrape whose values stay fresh until the next round of a steady cluster."""
    steady = Observation(SCRAPE_INTERVAL, STEADY_SCRAPE_SECONDS)
    observations = (
        steady if one.signal is SCRAPE_INTERVAL else one for one in reading.observations
    )
    return replace(reading, observations=tuple(observations))


def hashes_agree(readings: Iterable[Reading]) -> bool:
    """Return whether the hashes in these readings that can be compared are equal."""
    values = (o.value for r in readings if r.source is SourceName.HASHES for o in r.observations)
    hashes = {(h.revision, h.compact_revision, h.hash) for h in values if isinstance(h, Hashed)}
    return len(hashes) == len({one[:2] for one in hashes})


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
        was_recently_slow(window, m.id, RAFT_STATUS_SECONDS) or _has_apply_backlog(window, m.id)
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
        or is_slow(window, member, LINEARIZABLE_SECONDS, current.get(LINEARIZABLE_SECONDS, 0.0))
        or is_slow(window, member, RAFT_STATUS_SECONDS, response_seconds)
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


def state_changed(before: Window, readings: Sequence[Reading]) -> bool:
    """Return whether a poll started to fail or succeed, or a non-numeric value changed."""
    return any(
        _poll_outcome_changed(before, reading) or _state_value_changed(before, reading)
        for reading in readings
    )


def _poll_outcome_changed(before: Window, reading: Reading) -> bool:
    target = before.targets.get((reading.source, reading.endpoint))
    return target is None or (target.failure is None) != (reading.failure is None)


def _state_value_changed(before: Window, reading: Reading) -> bool:
    subject = reading.member or before.endpoints.get(reading.endpoint, reading.endpoint)
    for observation in reading.observations:
        # The record of a scarce resource holds measurements, and so differs at every poll.
        if observation.signal.kind in STATE_KINDS and observation.signal is not RESOURCE_USE:
            history = before.columns(subject, observation.signal, observation.key)
            if not history.times or _differs(history.newest.value, observation):
                return True
    return False


def _differs(before: Value, observation: Observation) -> bool:
    if observation.signal is PROC_STATE and observation.value in _RUNS_OR_SLEEPS:
        return before not in _RUNS_OR_SLEEPS
    return before != observation.value
