"""Holds a fault of a vital sign until there is evidence that the sign is good again.

These faults are diagnosed from what the responding members see. When those fail too, the detectors
find nothing, which does not mean that the fault is over.
"""

from etcdscope.core.detect.causality import NOT_SERVED
from etcdscope.core.detect.facts.flags import ROUND_TRIPS_PER_ELECTION, election_timeout
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach
from etcdscope.core.detect.facts.round_trips import lag_may_hide_wait
from etcdscope.core.detect.families.agent.unseen import vital_sign_unknown
from etcdscope.core.detect.families.consensus.quorum import cluster_unreachable, quorum_lost
from etcdscope.core.detect.families.consensus.raft import read_index_slow
from etcdscope.core.detect.families.database.data import alarm_corrupt
from etcdscope.core.detect.families.database.space import quota_exhausted
from etcdscope.core.detect.families.links.latency import link_slow
from etcdscope.core.detect.families.members.member import frozen_summary, member_frozen
from etcdscope.core.detect.status.members import status, statuses
from etcdscope.core.detect.status.service import READ_LOOKBACK_SECONDS
from etcdscope.core.detect.status.vitals import vital_signs
from etcdscope.core.diagnose.causes import (
    ABSENT,
    LOSSY,
    NETWORK,
    ONE_INCIDENT_PER_CLUSTER,
    UNREACHABLE,
    VITAL_SIGN_OF,
    concern_same_place,
    explanations_for,
)
from etcdscope.core.diagnose.holding.case import Held, Undetected
from etcdscope.core.diagnose.lifecycle.rules import RECOVERY_SECONDS
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.model.episode import EPISODE_GAP_SECONDS
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.signal import ALARMS, DB_BYTES, LINEARIZABLE_OK, QUOTA_BYTES, RAFT_COMMIT
from etcdscope.model.status import Condition, Service

_MISSING = ABSENT | UNREACHABLE
_OUTAGES = (quorum_lost.id, cluster_unreachable.id)
_ALARMS = (quota_exhausted.id, alarm_corrupt.id)  # they outlast a restart of all members
_NOBODY_RESPONDS = "no member has responded since"
_STILL_SILENT = "it has not responded since"
_NO_LEADER_YET = "no member has had a leader since"


def member_still_missing(case: Undetected) -> Held | None:
    """A member has not responded since it was reported, and no newer finding says why."""
    if not _is_still_missing(case):
        return None
    window, subject = case.window, case.incident.subject
    if any(_supersedes(finding, case.open) for finding in case.findings):
        return None
    frozen = case.incident.cause == member_frozen.id
    return Held(_STILL_SILENT, summary=frozen_summary(window, subject.name) if frozen else "")


def outage_continues(case: Undetected) -> Held | None:
    """The quorum was lost, and no member has had a leader since."""
    window, track, cause = case.window, case.track, case.incident.cause
    if cause not in _OUTAGES or track is None or not case.was_present:
        return None
    if leader(window) or not missing_evidence(window):
        return None
    if any(_succeeds_outage(finding, case.open) for finding in case.findings):
        return None
    up = sum(status(window, voter.id).responds for voter in window.voters)
    if cause == cluster_unreachable.id:
        # After a restart of the agent, members answer before it has read their list.
        polls = (one for one in window.targets.values() if one.source.proves_alive)
        has_answered = any((one.last_ok or 0.0) > track.observed for one in polls)
        continues = (
            bool(window.voters or (window.persisted.members and not has_answered)) and not up
        )
    else:  # if a quorum responds but elects no leader, that becomes the cause
        continues = up < window.quorum or window.now - track.observed < RECOVERY_SECONDS
    return Held(_NO_LEADER_YET) if continues else None


def reads_still_fail(case: Undetected) -> Held | None:
    """Reads through a running member were slow, and it has not been seen to serve well since."""
    window, member, cause = case.window, case.incident.subject.name, case.incident.cause
    one = status(window, member)
    if cause not in (read_index_slow.id, NOT_SERVED) or not (one.responds and _needs_proof(case)):
        return None
    causes = (finding.detector for finding in case.findings if finding.detector != NOT_SERVED)
    if any(explanations_for(other, read_index_slow.id) for other in causes):
        return None
    if cause == read_index_slow.id and window.number(member, LINEARIZABLE_OK) != 1:
        return Held("none has succeeded since")
    was_impaired = window.now - one.impaired_at <= READ_LOOKBACK_SECONDS
    in_doubt = one.service is Service.UNKNOWN and was_impaired
    return Held() if one.service is Service.BADLY or in_doubt else None


def member_still_fails(case: Undetected) -> Held | None:
    """A bad link has failed a member's clients, and that member has not served well since.

    TCP backs off under heavy packet loss, until nothing is left to measure.
    """
    window, track, subject = case.window, case.track, case.incident.subject
    if case.incident.cause not in NETWORK or track is None or not case.was_present:
        return None
    of_network = (finding.key for finding in case.findings if finding.detector in NETWORK)
    if any(concern_same_place(key, case.open.cause) for key in of_network):
        return None
    lossy = case.incident.cause in LOSSY
    failing = [
        member
        for member, one in statuses(window).items()
        if subject.touches(member)
        and one.responds
        and one.impaired_since <= track.observed + EPISODE_GAP_SECONDS * lossy
        and (one.fails_clients if lossy else one.is_observed(Condition.ISOLATED))
    ]
    return Held(f"requests through {window.labels(failing)} still fail") if failing else None


def link_not_timed(case: Undetected) -> Held | None:
    """A link was slow, and the agent is too late to see whether reads still wait for it."""
    window, subject = case.window, case.incident.subject
    if case.incident.cause != link_slow.id or not case.was_present:
        return None
    threshold = election_timeout(window, subject.name)[0] / ROUND_TRIPS_PER_ELECTION
    ends = (member.id for member in window.members if subject.touches(member.id))
    return Held() if any(lag_may_hide_wait(window, end, threshold) for end in ends) else None


def alarm_not_cleared(case: Undetected) -> Held | None:
    """An alarm was raised, and no source has shown that it is disarmed."""
    if case.incident.cause not in _ALARMS or not _needs_proof(case):
        return None
    window = case.window
    if not any(one.responds for one in statuses(window).values()):
        return Held(_NOBODY_RESPONDS)
    # Through Prometheus, only size and quota show NOSPACE.
    inputs = (DB_BYTES, QUOTA_BYTES) if window.interval else (ALARMS,)
    is_read = any(all(window.fresh(m.id, signal) for signal in inputs) for m in window.members)
    return None if is_read else Held("the alarms cannot be read at present")


def size_not_measured(case: Undetected) -> Held | None:
    """A member's database was too large, and its size or quota cannot be read."""
    needs, window = case.detector.needs, case.window
    if DB_BYTES not in needs or not _needs_proof(case):
        return None
    cited = {evidence.member for evidence in case.incident.evidence}
    unmeasured = [
        member.id
        for member in window.members
        if member.id in cited and not all(window.fresh(member.id, signal) for signal in needs)
    ]
    return Held(f"{window.labels(unmeasured)} cannot be measured now") if unmeasured else None


def vital_sign_not_good(case: Undetected) -> Held | None:
    """The fault's vital sign is not good again, and no other finding reports that."""
    name, cause = case.detector.vital_sign, case.incident.cause
    # The rules above have checked these faults on the members that they concern.
    if name in (None, "space") or cause in _ALARMS or not _needs_proof(case):
        return None
    sign = next((sign for sign in vital_signs(case.window) if sign.name == name), None)
    if sign is None or sign.state == "good" or any(_takes_over(f, case) for f in case.findings):
        return None
    if cause == quorum_lost.id and sign.state == "unknown" and _has_committed_since(case):
        return None  # reads may time out on a bad link, while writes succeed
    return Held(f"not seen to be over: {sign.reason}")


def _has_committed_since(case: Undetected) -> bool:
    """Return whether a leader has committed entries since the fault was last observed."""
    window = case.window
    over = window.now - case.track.observed if case.track else 0.0
    return len(set(window.numbers(leader(window), RAFT_COMMIT, over=over))) > 1


def vital_sign_still_unknown(case: Undetected) -> Held | None:
    """A vital sign was reported as unknown, and an outage hides whether that was fixed."""
    if case.incident.cause != vital_sign_unknown.id or not case.is_about_to_end:
        return None
    window = case.window
    polled = (m.id for m in window.voters if not is_out_of_reach(window, m.id))
    return (
        Held()
        if missing_evidence(window) or not all(status(window, m).responds for m in polled)
        else None
    )


def _needs_proof(case: Undetected) -> bool:
    """Return whether a page would resolve, and does not go on with another subject."""
    goes_on = any(finding.detector == case.incident.cause for finding in case.findings)
    return case.is_about_to_end and case.incident.severity > Severity.INFO and not goes_on


def _takes_over(finding: Finding, case: Undetected) -> bool:
    cause = case.incident.cause
    same_sign = VITAL_SIGN_OF.get(finding.detector) == case.detector.vital_sign
    return same_sign or bool(explanations_for(finding.detector, cause))


def _is_still_missing(case: Undetected) -> bool:
    window, track, member = case.window, case.track, case.incident.subject.name
    if case.incident.cause not in _MISSING or window.member(member) is None:
        return False
    if is_out_of_reach(window, member):
        return case.is_about_to_end and not status(window, member).seen.heard
    responded_at = window.last_response_at(member)
    if track is None or not track.observed:  # the previous run has found it
        return responded_at is None and not case.open.cause_is_over
    return (responded_at or 0.0) < track.observed and not status(window, member).responds


def _supersedes(finding: Finding, entry: OpenIncident) -> bool:
    """Return whether a finding is a newer diagnosis of why the member is missing."""
    cause, subject = entry.cause
    if finding.subject != subject:
        return finding.detector == cause and cause in ONE_INCIDENT_PER_CLUSTER
    return finding.detector in _MISSING or bool(explanations_for(finding.detector, cause))


def _succeeds_outage(finding: Finding, entry: OpenIncident) -> bool:
    """Return whether a finding shows a total outage, or a restore that has ended the outage."""
    explanations = explanations_for(finding.detector, entry.incident.cause)
    return finding.detector == cluster_unreachable.id or any(
        explanation.only_past_effects for explanation in explanations
    )
