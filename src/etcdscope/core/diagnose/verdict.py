"""The state of the whole cluster: its level, its margin, its members and its vital signs.

The margin is the number of further voters that can fail before the quorum is lost.
``window.interval`` is non-zero if the cluster is observed through Prometheus.
"""

from collections.abc import Mapping, Sequence
from math import inf

from etcdscope.core.detect.facts.backups import backup_status
from etcdscope.core.detect.facts.hashes import last_agreement
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.member_lists import commonest_cluster_id
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach, unasked_majority
from etcdscope.core.detect.facts.scrapes import (
    DELAYED,
    scrape_problem,
)
from etcdscope.core.detect.facts.unknown import rejected_login
from etcdscope.core.detect.families.agent.unseen import cluster_unobserved, vital_sign_unknown
from etcdscope.core.detect.families.database.space import quota_near
from etcdscope.core.detect.status.cluster import no_member_serves, outage_since
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.members import status, statuses
from etcdscope.core.detect.status.vitals import vital_signs, with_proof_of_writes
from etcdscope.core.detect.status.voters import may_be_paused, read_proves_quorum, voters
from etcdscope.core.diagnose import sentence
from etcdscope.core.diagnose.causes import (
    DISTURBING,
    EXPLAINS_SILENCE,
    OUTAGE,
    UNREACHABLE,
    VITAL_SIGN_OF,
)
from etcdscope.core.diagnose.cluster_state import voting
from etcdscope.core.diagnose.high_values import high_values
from etcdscope.core.diagnose.member_state import member_state, role
from etcdscope.core.diagnose.service_level import service_level
from etcdscope.model.cluster import Member, Role
from etcdscope.model.finding import Limits, Severity
from etcdscope.model.incident import (
    Incident,
    Level,
    MemberState,
    Verdict,
    needing_attention,
    warnings_and_critical,
)
from etcdscope.model.incident_labels import of_the_cluster
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    RAFT_LEAD,
)
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.status import Condition
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import VitalSign

_LEVELS = {
    Severity.INFO: Level.OK,
    Severity.WARNING: Level.WARNING,
    Severity.CRITICAL: Level.CRITICAL,
}
# These warnings say what is unknown, and do not change the state of the cluster.
_ABOUT_UNKNOWNS = frozenset({cluster_unobserved.id, vital_sign_unknown.id})
# After a start all members are polled within this time: the member list takes up to 2.5 s, a first
# poll 1.25 s. A member without usable URL is never polled, and a notice reports it.
FIRST_POLLS_SECONDS = 4.0
_BY_URGENCY = (Level.OK, Level.UNKNOWN, Level.WARNING, Level.CRITICAL)


def cluster_id(window: Window) -> str:
    """Return the cluster id of most endpoints, empty if not known."""
    return commonest_cluster_id(window, window.endpoints.values(), within=900.0)


def verdict(
    window: Window, incidents: Sequence[Incident], limits: Mapping[str, Limits] | None = None
) -> Verdict:
    """Return the verdict at the window's moment. Only this function calls a cluster healthy."""
    missing = missing_evidence(window)
    ignored = _ABOUT_UNKNOWNS if missing else {vital_sign_unknown.id}
    incidents = [one for one in of_the_cluster(incidents) if one.cause not in ignored]
    signs = _vital_signs(window, incidents, limits or {})
    states = tuple(_member(window, m, incidents, limits or {}) for m in window.members)
    responding = any(s.reachable for s in states)
    leader_id = _leader(window) if responding else ""
    level = _LEVELS[max((i.severity for i in needing_attention(incidents)), default=Severity.INFO)]
    of_apiservers = sentence.of_apiservers(window, incidents)
    starting = level is Level.OK and bool(unpolled_members(window))
    margin = _margin(window) if responding and not starting else None
    proves_health = False
    if _is_outage(window, level):
        level, margin = Level.CRITICAL, min(voting(window).margin, -1)
        words = sentence.of_outage(window, incidents)
    elif starting or not (responding or of_apiservers or level is Level.CRITICAL):
        level, words = Level.UNKNOWN, of_apiservers or sentence.of_unknown(window, incidents)
    else:
        words = of_apiservers
        if not words:
            words, proves_health = sentence.of_members(window, incidents, leader_id, margin, signs)
        if level is Level.OK and (missing or (margin or 0) < 0):
            # The next polls show whether this is an election, or the quorum is lost.
            level, margin = Level.UNKNOWN, None if missing else margin
        level = max(level, service_level(window, incidents, signs), key=_BY_URGENCY.index)
    if level is Level.OK and (delay := scrape_problem(window, DELAYED)):
        words += f" {delay.capitalize()}."
    versions = sorted({s.version for s in states if s.version})
    agreed_at, agreed_revision = last_agreement(window)
    return Verdict(
        level=level,
        sentence=words,
        cluster=cluster_id(window),
        version=versions[0] if versions else "",
        voters=len(window.voters),
        quorum=window.quorum if window.members else 0,
        margin=margin,
        leader=leader_id or "",
        term=next((s.term for s in states if s.id == leader_id), None),
        members=states,
        vital_signs=signs,
        data_agreed_at=agreed_at,
        data_agreed_revision=agreed_revision,
        backup=backup_status(window),
        proves_health=proves_health,
    )


def _member(
    window: Window, member: Member, incidents: Sequence[Incident], limits: Mapping[str, Limits]
) -> MemberState:
    state = member_state(window, member)
    high = tuple(high_values(window, state, incidents, limits))
    return replace(state, high_values=high) if high else state


def _is_outage(window: Window, level: Level) -> bool:
    """With a critical incident, or too few voters, there is no election to wait for."""
    if outage_since(window) == inf:
        return False
    too_few = len(window.voters) - len(voters(window).unavailable) < window.quorum
    is_certain = level is Level.CRITICAL or (too_few and not may_be_paused(window))
    return is_certain or no_member_serves(window)


def _vital_signs(
    window: Window, incidents: Sequence[Incident], limits: Mapping[str, Limits]
) -> tuple[VitalSign, ...]:
    """Return the measured signs, but none as good while an incident reports its fault."""
    faults = {
        VITAL_SIGN_OF.get(incident.cause): incident.summary
        for incident in warnings_and_critical(incidents)
        if not incident.recovering
    }
    full_share = limits.get(quota_near.id, quota_near.limits)["warning"]
    return tuple(
        VitalSign(sign.name, "bad", faults[sign.name])
        # Without a member list nothing is measured, but a detector can still prove a lost quorum.
        if sign.name in faults and (sign.state == "good" or not window.members)
        else with_proof_of_writes(window, sign)
        for sign in vital_signs(window, full_share)
    )


def is_unobserved(window: Window, incidents: Sequence[Incident]) -> bool:
    """Return whether etcdscope cannot evaluate the cluster, and no incident has paged for that."""
    if not missing_evidence(window):
        return rejected_login(window) is not None
    responding = any(one.responds for one in statuses(window).values())
    return not any(
        incident.severity is Severity.CRITICAL
        or incident.cause in EXPLAINS_SILENCE
        or (responding and incident.cause in DISTURBING | UNREACHABLE)
        for incident in warnings_and_critical(incidents)
        if not incident.accepted or incident.cause in EXPLAINS_SILENCE | OUTAGE
    )


def _margin(window: Window) -> int | None:
    margin = voting(window).margin
    unsure = voters(window).unsure
    unseen = any(is_out_of_reach(window, member) for member in unsure)
    # Followers exchange no heartbeats, so only the leader could show the state of a hidden one.
    unseen |= bool(unsure) and status(window, leader(window)).condition is Condition.UNREACHABLE
    unseen |= bool(unasked_majority(window)) or network(window).is_tie(window.now)
    return None if unseen or (margin < 0 and read_proves_quorum(window)) else margin


def unpolled_members(window: Window) -> tuple[str, ...]:
    """Return the members that were not polled yet, shortly after etcdscope's start."""
    if window.interval or window.now - window.began > FIRST_POLLS_SECONDS:
        return ()
    return tuple(
        m.id
        for m in window.members
        if status(window, m.id).condition is not Condition.NEVER_STARTED
        and not is_out_of_reach(window, m.id)
        and not all(source in window.targets_of(m.id) for source in _first_sources(window, m))
    )


def _first_sources(window: Window, member: Member) -> Sequence[SourceName]:
    """Return the sources that the first verdict waits for. A pod may offer only Status."""
    if window.through_pod(member.id):
        return (SourceName.STATUS,)
    if not status(window, member.id).responds:
        return FAST_POLL_SOURCES
    needs_alarms = window.denies_status(member.id) and not member.is_learner
    return *FAST_POLL_SOURCES, SourceName.METRICS, *([SourceName.ALARMS] if needs_alarms else [])


def _leader(window: Window) -> str | None:
    """Return the leader, by Status if /debug/vars is not readable; "" for none, None if unknown."""
    leader_id = leader(window)
    if leader_id or any(window.string(m.id, RAFT_LEAD) is not None for m in window.members):
        return leader_id
    reported = [
        leader_name
        for m in window.members
        if (leader_name := leader_reported_by(window, m.id)) is not None
    ]
    reported = reported or [m.id for m in window.voters if role(window, m.id) is Role.LEADER]
    return max(reported, key=reported.count, default=None)
