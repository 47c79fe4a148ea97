"""Keeps a missing member, a lost quorum or an alarm reported until there is evidence of its end.

These faults are diagnosed from what the responding members see. When those fail too, the detectors
find nothing, which does not mean that the fault is over.
"""

from collections.abc import Iterator, Sequence

from etcdscope.detect.facts.health import missing_evidence
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.liveness import SILENCE_THRESHOLD_SECONDS, is_up, refused_since
from etcdscope.detect.facts.scrapes import failing_target
from etcdscope.detect.families.consensus.quorum import cluster_unreachable, quorum_lost
from etcdscope.detect.families.database.data import alarm_corrupt
from etcdscope.detect.families.database.space import quota_exhausted
from etcdscope.detect.families.members.member import member_down, member_frozen
from etcdscope.detect.observed import observed
from etcdscope.diagnose.causes import (
    ABSENT,
    ONE_INCIDENT_PER_CLUSTER,
    UNREACHABLE,
    explanations_for,
)
from etcdscope.diagnose.lifecycle.rules import RECOVERY_SECONDS
from etcdscope.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.diagnose.unobserved import last_known_finding
from etcdscope.model.finding import Finding
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window

_MISSING = ABSENT | UNREACHABLE
_ALARMS = (quota_exhausted.id, alarm_corrupt.id)  # they outlast a restart of all members
_NOBODY_RESPONDS = "no member has responded since"
_STILL_SILENT = "it has not responded since"
_QUEUE_IS_FULL = "its port is now silent too: its listen queue is full, or its host is down"
_NO_LEADER_YET = "no member has had a leader since"


def without_full_listen_queues(
    window: Window, tracking: Tracking, findings: Sequence[Finding]
) -> tuple[Finding, ...]:
    """Drop the findings that a frozen member is down, unless its port has refused a connection.

    Its kernel queues every connection of a client or a probe, and ignores new ones when that queue
    is full. The host then looks dead.
    """
    frozen = {
        (member_down.id, entry.incident.subject)
        for entry in tracking.open
        if _may_have_full_queue(window, tracking, entry)
    }
    return tuple(finding for finding in findings if finding.key not in frozen)


def unresolved_findings(
    window: Window, tracking: Tracking, findings: Sequence[Finding]
) -> Iterator[Finding]:
    """Yield the last known findings of the incidents whose end has not been observed."""
    detected = {finding.key for finding in findings}
    for entry in tracking.open:
        if entry.cause not in detected and (caveat := _caveat(window, tracking, entry, findings)):
            finding = last_known_finding(entry.incident, tracking.tracks.get(entry.cause), caveat)
            yield _with_present_silence(window, finding)


def _with_present_silence(window: Window, finding: Finding) -> Finding:
    """Renew the summary of a frozen member, which says for how long it has been silent."""
    member = finding.subject.name
    responded_at = window.last_response_at(member) if finding.detector == member_frozen.id else None
    if responded_at is None:
        return finding
    silence = elapsed(window.now - responded_at)
    return replace(finding, summary=f"{window.label(member)} is frozen: no answer for {silence}")


def _caveat(
    window: Window, tracking: Tracking, entry: OpenIncident, findings: Sequence[Finding]
) -> str:
    """Return why the incident is not resolved, or nothing if it may be."""
    if entry.incident.cause in (quorum_lost.id, cluster_unreachable.id):
        return _NO_LEADER_YET if _outage_continues(window, tracking, entry, findings) else ""
    if entry.incident.cause in _ALARMS:
        return _NOBODY_RESPONDS if _alarm_is_hidden(window, tracking, entry) else ""
    if not _is_still_missing(window, tracking, entry):
        return ""
    if any(_supersedes(finding, entry) for finding in findings):
        return ""
    port_is_silent = observed(window, entry.incident.subject.name).host_is_silent
    full = port_is_silent and _may_have_full_queue(window, tracking, entry)
    return _QUEUE_IS_FULL if full else _STILL_SILENT


def _alarm_is_hidden(window: Window, tracking: Tracking, entry: OpenIncident) -> bool:
    track = tracking.tracks.get(entry.cause)
    was_raised = track is not None and track.last >= tracking.at
    return was_raised and not any(
        is_up(window, m.id) and observed(window, m.id).silent_for < SILENCE_THRESHOLD_SECONDS
        for m in window.members
    )


def _is_still_missing(window: Window, tracking: Tracking, entry: OpenIncident) -> bool:
    member = entry.incident.subject.name
    if entry.incident.cause not in _MISSING or window.member(member) is None:
        return False
    track, responded_at = tracking.tracks.get(entry.cause), window.last_response_at(member)
    if track is None or not track.observed:  # the previous run has found it
        return responded_at is None and not entry.cause_is_over
    return (responded_at or 0.0) < track.observed and not is_up(window, member)


def _may_have_full_queue(window: Window, tracking: Tracking, entry: OpenIncident) -> bool:
    member = entry.incident.subject.name
    return (
        entry.incident.cause == member_frozen.id
        and _is_still_missing(window, tracking, entry)
        and _has_refused_nothing(window, member)
    )


def _has_refused_nothing(window: Window, member: str) -> bool:
    """Return False also if that cannot be known: polls through a pod do not probe its ports."""
    if window.through_prometheus:
        scrape = failing_target(window, member)
        return scrape is not None and scrape.failure is Failure.TIMEOUT
    return not window.through_pod(member) and refused_since(window, member) is None


def _supersedes(finding: Finding, entry: OpenIncident) -> bool:
    """Return whether a finding is a newer diagnosis of why the member is missing."""
    cause, subject = entry.cause
    if finding.subject != subject:
        return finding.detector == cause and cause in ONE_INCIDENT_PER_CLUSTER
    return finding.detector in _MISSING or bool(explanations_for(finding.detector, cause))


def _outage_continues(
    window: Window, tracking: Tracking, entry: OpenIncident, findings: Sequence[Finding]
) -> bool:
    track = tracking.tracks.get(entry.cause)
    if track is None or track.last < tracking.at or leader(window) or not missing_evidence(window):
        return False
    if any(_succeeds_outage(finding, entry) for finding in findings):
        return False
    up = sum(is_up(window, voter.id) for voter in window.voters)
    if entry.incident.cause == cluster_unreachable.id:
        return bool(window.voters) and not up
    # If a quorum responds but elects no leader, that becomes the cause.
    return up < window.quorum or window.now - track.observed < RECOVERY_SECONDS


def _succeeds_outage(finding: Finding, entry: OpenIncident) -> bool:
    """Return whether a finding shows a total outage, or a restore that has ended the outage."""
    explanations = explanations_for(finding.detector, entry.incident.cause)
    return finding.detector == cluster_unreachable.id or any(
        explanation.only_past_effects for explanation in explanations
    )
