"""Measures how long the fault of an incident lasts, without its recovery and its hold time."""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from math import inf, isfinite
from typing import Final

from etcdscope.core.detect.facts.member_lists import seconds_listed
from etcdscope.core.detect.families.consensus.membership import member_never_started
from etcdscope.core.detect.status.cluster import outage_since
from etcdscope.core.detect.status.members import statuses
from etcdscope.core.detect.status.service import silent_seconds
from etcdscope.core.diagnose.causes import (
    ABSENT,
    DISTURBING,
    NEEDS_MEMBERS_BACK,
    OUTAGE,
    STOPS_WRITES,
    SYMPTOMS,
)
from etcdscope.core.diagnose.lifecycle.outage import SURGE_SECONDS
from etcdscope.core.diagnose.lifecycle.rules import RuleInputs
from etcdscope.core.diagnose.lifecycle.state import RESTORED_HOLD_SECONDS, OpenIncident
from etcdscope.core.diagnose.tracks import Key, Track
from etcdscope.model.episode import DEFAULT_WAITS, EPISODE_GAP_SECONDS, FaultEpisode, SeenSpan
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.records import replace
from etcdscope.model.signal import MONITORING_GAP, SINK_FAILING, STORE_FAILING
from etcdscope.model.timeseries.window import Window

# While one of these effects lasts, the fault is not over, even if its cause is.
_STATES: Final = OUTAGE | STOPS_WRITES | {"quorum-margin-zero"}
# The evidence in which a detector that waits says for how long it has seen the fault.
_DURATIONS: Final = frozenset(
    {"raft_stands_still", "unknown_for", "unready_for"}
    | {signal.name for signal in (SINK_FAILING, STORE_FAILING, MONITORING_GAP)}
)
_HARM_CLIENTS: Final = DISTURBING | SYMPTOMS | OUTAGE | NEEDS_MEMBERS_BACK


def fault_age(window: Window, finding: Finding) -> float:
    """Return for how many seconds a fault is known to have existed at its present severity.

    Detection takes some, and the cause may have had other names meanwhile.
    """
    measured = next((float(e.value) for e in finding.evidence if e.signal in _DURATIONS), 0.0)
    if finding.detector == member_never_started.id:
        return seconds_listed(window, finding.subject.name)
    if finding.detector not in _HARM_CLIENTS:
        return measured
    if finding.detector in NEEDS_MEMBERS_BACK and window.voters:
        silences = sorted(silent_seconds(window, voter.id) for voter in window.voters)
        measured = silences[window.quorum - 1]
    elif finding.detector in ABSENT:
        measured = silent_seconds(window, finding.subject.name)
    if finding.severity is Severity.CRITICAL:
        return max(measured, window.now - outage_since(window))
    concerned = (
        one.impaired_since
        for member, one in statuses(window).items()
        if finding.subject.touches(member)
        or (finding.subject == CLUSTER and finding.detector in _STATES)
    )
    return max(measured, window.now - min(concerned, default=inf))


def updated_episode(
    tracked: OpenIncident, joined: AbstractSet[Key], inputs: RuleInputs
) -> FaultEpisode | None:
    """Return the latest episode of an incident. One that has always been a note has none.

    ``joined``: the findings that have joined it in this evaluation.
    """
    before, now = tracked.incident.episode, inputs.now
    is_note = tracked.incident.severity is Severity.INFO
    found = [] if is_note else _present_faults(tracked, joined, inputs)
    if before is None and not found:
        is_unconfirmed = isfinite(tracked.restored_at)
        return (
            None if is_note or is_unconfirmed else FaultEpisode(SeenSpan(now, now), ongoing=False)
        )
    # A restarted agent evaluates the last minutes in a Prometheus again.
    if before and (not found or now < before.span.seen_at):
        return replace(before, ongoing=False)

    since = min(_began(track, track.last_info_at, inputs) for track in found)
    if before and (before.ongoing or _continues(before.span, since, tracked, inputs)):
        episode = replace(before, span=replace(before.span, seen_at=now), ongoing=True)
    elif before and not _begins_an_episode(found, tracked, inputs):
        return before
    else:
        short_before = before.short_before + before.short if before else 0
        episode = FaultEpisode(SeenSpan(since, now), short_before=short_before)
    if critical := [track for track in found if track.finding.severity is Severity.CRITICAL]:
        episode = replace(episode, critical=_critical_span(critical, tracked, inputs))
    return replace(episode, short=episode.short and episode.seconds_left(DEFAULT_WAITS) > 0)


def _begins_an_episode(found: Sequence[Track], tracked: OpenIncident, inputs: RuleInputs) -> bool:
    """During a recovery, a margin that is lost anew may be lost to any other fault."""
    return inputs.now - tracked.cause_seen_at >= SURGE_SECONDS or any(
        one.detector == tracked.incident.cause or one.severity is Severity.CRITICAL
        for one in (track.finding for track in found)
    )


def _critical_span(tracks: Sequence[Track], tracked: OpenIncident, inputs: RuleInputs) -> SeenSpan:
    before = tracked.incident.episode
    since = min(_began(track, track.last_milder_at, inputs) for track in tracks)
    earlier = before.critical if before else None
    uninterrupted = before is not None and before.ongoing_critical is not None
    if earlier and (uninterrupted or _continues(earlier, since, tracked, inputs)):
        since = earlier.since
    return SeenSpan(since, inputs.now)


def _present_faults(
    tracked: OpenIncident, joined: AbstractSet[Key], inputs: RuleInputs
) -> list[Track]:
    """Return the warnings and critical findings that show that the fault goes on."""
    # A restarted agent assumes that a fault goes on, even before it has polled the member.
    has_polled = inputs.now - tracked.restored_at >= RESTORED_HOLD_SECONDS
    # Symptoms linger in rates and counters. One that stays for longer is a fault in itself.
    in_recovery = inputs.now - tracked.cause_seen_at < SURGE_SECONDS
    found = [
        track
        for track in inputs.tracks_of(tracked.keys if in_recovery else tracked.keys | joined)
        if track.last == inputs.now and (track.observed or has_polled)
    ]
    if in_recovery and not any(track.finding.detector == tracked.incident.cause for track in found):
        found = [track for track in found if track.finding.detector in _STATES]
    return [track for track in found if track.finding.severity > Severity.INFO]


def _began(track: Track, milder_at: float, inputs: RuleInputs) -> float:
    """Return since when a finding has had its severity. ``milder_at``: when it last had not."""
    is_after_grace = track.finding.detector == member_never_started.id  # it was the same fault
    if milder_at >= track.since and not is_after_grace:
        return milder_at
    return min(track.since, inputs.now - inputs.context.fault_age(track.finding))


def _continues(span: SeenSpan, since: float, tracked: OpenIncident, inputs: RuleInputs) -> bool:
    """Return whether the gap after a span is too brief to count, or is a restart of the agent."""
    seen_at = span.seen_at
    if seen_at <= tracked.restored_at:
        seen_at = tracked.restored_at + RESTORED_HOLD_SECONDS
    return since - seen_at <= EPISODE_GAP_SECONDS + inputs.context.interval
