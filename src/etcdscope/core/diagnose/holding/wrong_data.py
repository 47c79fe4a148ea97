"""Remembers which members have wrong data while the detectors cannot see it.

Detectors see wrong data only on a running member, and some only by comparing it with a majority.
If the incident closed without either, the next page would advise starting that member again, or
rebuilding the cluster from it.
"""

from collections.abc import Sequence
from typing import Final

from etcdscope.core.detect.facts.sources import responding_since
from etcdscope.core.detect.status.members import status
from etcdscope.core.diagnose.causes import ABSENT, BY_MAJORITY, WRONG_DATA
from etcdscope.core.diagnose.holding.case import Held, Undetected
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.model.finding import CLUSTER, Finding
from etcdscope.model.incident import Incident
from etcdscope.model.signal import APPLIED_INDEX, HASHED
from etcdscope.model.timeseries.window import Window

# Detectors need several scrapes or hashes of a member that has returned to confirm a difference.
RECOMPARE_SECONDS: Final = 45.0


def members_with_wrong_data(window: Window, tracking: Tracking) -> tuple[str, ...]:
    """Return the names of the members that have an open incident for their data."""
    entries = (e for e in tracking.open if _has_wrong_data(window, e) and not e.cause_is_over)
    return tuple(sorted({window.label(entry.incident.subject.name) for entry in entries}))


def damaged_member_stopped(case: Undetected) -> Held | None:
    """A member with wrong data does not respond."""
    window = case.window
    if not _has_wrong_data(window, case.open) or not _is_down(case):
        return None
    name = window.label(case.incident.subject.name)
    caveat = f"{name} no longer responds, but stopping it does not repair its data"
    return Held(caveat, as_detected=True)


def not_compared_again(case: Undetected) -> Held | None:
    """A member's data differed from that of a majority, and too few members can be compared."""
    window, incident = case.window, case.incident
    if not _has_wrong_data(window, case.open) or incident.cause not in BY_MAJORITY:
        return None
    if not _lacks_majority(window, incident, case.findings):
        return None
    caveat = f"{window.label(incident.subject.name)} has not been compared with a majority again"
    # The detector now reports the same difference without knowing which member is wrong.
    return Held(caveat, as_detected=True, replaces=(incident.cause, CLUSTER))


def _has_wrong_data(window: Window, entry: OpenIncident) -> bool:
    incident = entry.incident
    return incident.cause in WRONG_DATA and window.member(incident.subject.name) is not None


def _is_down(case: Undetected) -> bool:
    subject = case.incident.subject
    causes = {finding.detector for finding in case.findings if finding.subject == subject}
    if causes & ABSENT:
        return True
    # Right after a restart of the agent, the first poll of a running member may still be pending.
    was_polled = bool(causes) or case.track is not None
    return was_polled and not status(case.window, subject.name).responds


def _lacks_majority(window: Window, incident: Incident, findings: Sequence[Finding]) -> bool:
    """Return whether the other voters could form a majority, but too few can be compared."""
    if undecided := next((f for f in findings if f.key == (incident.cause, CLUSTER)), None):
        # If every voter was compared, a second member has gone wrong, and that must be reported.
        compared = {evidence.member for evidence in undecided.evidence}
        return any(voter.id not in compared for voter in window.voters)
    if window.interval:  # Prometheus does not show since when a member responds
        return False
    peers = [voter.id for voter in window.voters if voter.id != incident.subject.name]
    comparable = sum(_is_comparable(window, peer, incident.opened_at) for peer in peers)
    return comparable < window.quorum <= len(peers)


def _is_comparable(window: Window, peer: str, opened_at: float) -> bool:
    """Return whether a peer has stayed up, or has been read often enough since it returned."""
    if not window.fresh(peer, APPLIED_INDEX):
        return False
    since = responding_since(window, peer)
    if since <= opened_at:
        return True
    # A large database is hashed only every few minutes.
    if hashes := window.points(peer, HASHED):
        since = next((point.at for point in hashes if point.at >= since), window.now)
    return window.now - since >= RECOMPARE_SECONDS
