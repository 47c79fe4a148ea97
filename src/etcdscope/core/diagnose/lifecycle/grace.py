"""The grace period in which a gracefully stopped member may stay down without paging.

A second fault in the cluster revokes the grace period.
"""

from collections.abc import Mapping

from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.shutdown import may_be_draining
from etcdscope.core.detect.families.members.member import member_down
from etcdscope.core.detect.families.members.planned import member_stopped
from etcdscope.core.diagnose.causes import INDEPENDENT_FAULTS, STORAGE, SYMPTOMS, explanations_for
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.model.finding import SELF, Limits, Severity
from etcdscope.model.incident import Incident
from etcdscope.model.knowledge.grace import Grace
from etcdscope.model.timeseries.window import Window


def updated_grace(window: Window, tracking: Tracking, limits: Mapping[str, Limits]) -> Grace:
    """Return the grace period for the next evaluation, given the incidents of the last one."""
    stops = [
        tracked.incident for tracked in tracking.open if tracked.incident.cause == member_stopped.id
    ]
    revoked_at = {m: at for m, at in window.grace.revoked_at.items() if window.member(m)}
    for stop in stops:
        member = stop.subject.name
        is_down = not responds(window, member) and not may_be_draining(window, member)
        if is_down and any(_is_second_fault(tracked, stop) for tracked in tracking.open):
            revoked_at[member] = window.now
    findings = (track.finding for track in tracking.tracks.values() if track.last == tracking.at)
    return Grace(
        seconds=limits.get(member_stopped.id, member_stopped.limits)["grace_seconds"],
        stopped_at={stop.subject.name: stop.opened_at for stop in stops},
        revoked_at=revoked_at,
        harmful=any(
            finding.severity is Severity.CRITICAL and finding.detector in SYMPTOMS
            for finding in findings
        ),
    )


def _is_second_fault(tracked: OpenIncident, stop: Incident) -> bool:
    """Return whether an open incident should revoke the grace period of a stopped member.

    An incident from before the shutdown counts only if it is a fault elsewhere, because a warning
    such as an expiring certificate may be the reason for the restart. A newer incident counts
    unless it only concerns this member's settings, which the restart may be meant to correct.
    """
    other, is_present = tracked.incident, tracked.phase is Phase.ACTIVE
    if other.severity is Severity.INFO or not is_present or other.subject.kind == SELF.kind:
        return False
    if other.accepted:
        return False
    is_fault = other.cause in INDEPENDENT_FAULTS | STORAGE
    elsewhere = not other.subject.touches(stop.subject.name)
    if other.opened_at >= stop.opened_at:
        keeps_it_down = bool(explanations_for(other.cause, member_down.id))
        # A symptom may have begun long before its incident opened.
        began_later = other.since >= stop.opened_at
        return is_fault or (elsewhere and began_later) or keeps_it_down
    return is_fault and elsewhere
