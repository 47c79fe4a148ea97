"""Keeps `clients-not-served` only where no other incident reports that clients are not served.

The finding is the safety net of the diagnosis. Beside a named cause it would only repeat it.
"""

from collections.abc import Iterator, Mapping, Sequence

from etcdscope.core.detect.causality import NOT_SERVED
from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.facts.leader import leader, leader_changes
from etcdscope.core.detect.status.members import FOLLOWING, status
from etcdscope.core.detect.status.service import READ_LOOKBACK_SECONDS
from etcdscope.core.diagnose.causes import (
    DISTURBING,
    HARM_CLIENTS,
    STOPS_WRITES,
    SYMPTOMS,
    subjects_overlap,
)
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.core.diagnose.tracks import NO_DETECTOR
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.timeseries.window import Window


def without_repetition(
    window: Window,
    detected: Sequence[Finding],
    held: Sequence[Finding],
    tracking: Tracking,
    catalog: Mapping[str, Detector],
) -> list[Finding]:
    """Return the detected findings, less those of `clients-not-served` that another one reports."""
    if all(finding.detector != NOT_SERVED for finding in detected):
        return [*detected]
    others = [finding for finding in (*detected, *held) if finding.detector != NOT_SERVED]
    reported = [*_reported(others, tracking)]
    return [
        finding
        for finding in detected
        if finding.detector != NOT_SERVED
        or not (
            any(_reports(window, other, finding, catalog) for other in reported)
            or _suffers_from_others(window, finding, tracking)
        )
    ]


def _suffers_from_others(window: Window, unserved: Finding, tracking: Tracking) -> bool:
    """Every request needs the leader and a quorum, so a named fault of either delays it.

    Reads show a leader's fault for seconds longer, even after it has handed over.
    """
    if status(window, unserved.subject.name).condition not in FOLLOWING:
        return False
    former = (old for _, old, _ in leader_changes(window, READ_LOOKBACK_SECONDS))
    leaders = {leader(window), *(m for m in former if status(window, m).condition in FOLLOWING)}
    faulty = {
        entry.incident.subject.name
        for entry in tracking.open
        if entry.incident.subject.kind == "member"
        and entry.incident.severity >= unserved.severity
        and entry.incident.cause in DISTURBING - SYMPTOMS
    }
    sound = sum(voter.id not in faulty for voter in window.voters)
    return bool(leaders & faulty) or (bool(faulty) and sound < window.quorum)


def _reported(findings: Sequence[Finding], tracking: Tracking) -> Iterator[Finding]:
    """Yield the findings that are part of an incident.

    A symptom on one member is left out unless it is the incident's cause: a slow disk elsewhere
    explains it too, and that incident does not name the member.
    """
    causes = {entry.cause for entry in tracking.open}
    effects = {key for entry in tracking.open for key in entry.keys}
    for finding in findings:
        counts = finding.detector not in SYMPTOMS or finding.detector in STOPS_WRITES
        if finding.key in causes or (finding.key in effects and counts):
            yield finding


def _reports(
    window: Window, other: Finding, unserved: Finding, catalog: Mapping[str, Detector]
) -> bool:
    if catalog.get(other.detector, NO_DETECTOR).planned and other.severity is Severity.INFO:
        return other.subject == unserved.subject != CLUSTER
    if other.severity < unserved.severity or other.detector not in HARM_CLIENTS:
        return False
    # Every request passes through the leader, so a member that follows it suffers from its faults.
    follows = status(window, unserved.subject.name).condition in FOLLOWING
    on_leader = other.subject.kind == "member" and other.subject.name == leader(window)
    return subjects_overlap(other.subject, unserved.subject) or (follows and on_leader)
