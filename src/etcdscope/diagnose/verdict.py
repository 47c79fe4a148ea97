"""The state of the whole cluster in one sentence, with its vital signs.

The margin is the number of further voters that can fail before the quorum is lost.
``window.interval`` is non-zero if the cluster is observed through Prometheus.
"""

from collections.abc import Mapping, Sequence

from etcdscope.detect.catalog import DETECTORS
from etcdscope.detect.facts.apiservers import (
    APISERVER_LOOKBACK_SECONDS,
    SINGLE_OBJECT_OPERATIONS,
    any_apiserver_ready,
    health,
    kubernetes_only_reasons,
)
from etcdscope.detect.facts.hashes import last_agreement
from etcdscope.detect.facts.health import missing_evidence
from etcdscope.detect.facts.leader import leader, leader_reported_by
from etcdscope.detect.facts.liveness import has_never_started, is_up, silence_duration
from etcdscope.detect.facts.nodes import apiservers, uses_kine
from etcdscope.detect.facts.out_of_reach import is_out_of_reach, is_seen_by_peers
from etcdscope.detect.facts.scrapes import (
    DELAYED,
    scrape_problem,
    scrapes_overdue,
    unscraped_members,
)
from etcdscope.detect.facts.unknown import describe_unknown, rejected_login
from etcdscope.detect.facts.vitals import vital_signs
from etcdscope.detect.facts.voters import VOTER_TIMEOUT_SECONDS, read_proves_quorum, voters
from etcdscope.detect.families.agent.unseen import cluster_unobserved, vital_sign_unknown
from etcdscope.detect.families.database.space import quota_near
from etcdscope.detect.families.workload.clients import errors_rising
from etcdscope.diagnose.causes import (
    ABSENT,
    DISTURBING,
    EXPLAINS_SILENCE,
    ISOLATED,
    NEEDS_MEMBERS_BACK,
    OUTAGE,
    STOPS_WRITES,
    UNREACHABLE,
    VITAL_SIGN_OF,
)
from etcdscope.diagnose.member_state import member_state, role
from etcdscope.model.cluster import Member, Role, tolerance
from etcdscope.model.finding import Limits, Severity
from etcdscope.model.incident import (
    Incident,
    Level,
    Verdict,
    needing_attention,
    warnings_and_critical,
)
from etcdscope.model.signal import (
    CLUSTER_ID,
    RAFT_LEAD,
)
from etcdscope.model.signal_kubernetes import APISERVER_ETCD_SECONDS
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.text.formatting import duration, join_with_and
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import VitalSign

_LEVELS = {
    Severity.INFO: Level.OK,
    Severity.WARNING: Level.WARNING,
    Severity.CRITICAL: Level.CRITICAL,
}
# These warnings say what is unknown, and do not change the state of the cluster.
_ABOUT_UNKNOWNS = frozenset({cluster_unobserved.id, vital_sign_unknown.id})
_EXPLAIN_ABSENCE = (
    DISTURBING | UNREACHABLE | {d.id for d in DETECTORS if d.planned and not d.momentary}
)
# After a start all members are polled within this time: the member list takes up to 2.5 s, a first
# poll 1.25 s. A member without usable URL is never polled, and a notice reports it.
FIRST_POLLS_SECONDS = 4.0
# Within this time, an unresponsive member has an incident or is known to be restarting.
DIAGNOSIS_DELAY_SECONDS = 5.0


def cluster_id(window: Window) -> str:
    """Return the cluster id of most endpoints, empty if not known."""
    votes: dict[str, int] = {}
    for member in window.endpoints.values():
        reported = window.string(member, CLUSTER_ID, within=900.0)
        if reported:
            votes[reported] = votes.get(reported, 0) + 1
    return max(votes, key=lambda c: (votes[c], c)) if votes else ""


def verdict(
    window: Window, incidents: Sequence[Incident], limits: Mapping[str, Limits] | None = None
) -> Verdict:
    """Return the verdict at the window's moment. Only this function calls a cluster healthy."""
    missing = missing_evidence(window)
    ignored = _ABOUT_UNKNOWNS if missing else {vital_sign_unknown.id}
    incidents = [incident for incident in incidents if incident.cause not in ignored]
    signs = _vital_signs(window, incidents, limits or {})
    states = tuple(member_state(window, m) for m in window.members)
    responding = any(s.reachable for s in states)
    leader_id = _leader(window) if responding else ""
    level = _LEVELS[max((i.severity for i in needing_attention(incidents)), default=Severity.INFO)]
    apiserver_summary = _summarize_apiservers(window, incidents)
    all_down = not responding and _all_voters_down(window, incidents)
    starting = level is Level.OK and bool(unpolled_members(window))
    if all_down:
        level = Level.CRITICAL
    elif starting or not (responding or apiserver_summary or level is Level.CRITICAL):
        level = Level.UNKNOWN
    known = all_down or (responding and not starting)
    margin = _margin(window, incidents) if known else None
    sentence = apiserver_summary or _summarize(window, level, incidents, leader_id, margin, signs)
    if level is Level.OK and margin is not None and margin < 0:
        level = Level.UNKNOWN  # the next polls show whether the quorum is lost
    elif level is Level.OK and missing:
        level, margin = Level.UNKNOWN, None
    elif level is Level.OK and _all_apiservers_unready(window, incidents, signs):
        level = Level.UNKNOWN  # it may be a restart, so there is no incident yet
    if level is Level.OK and (delay := scrape_problem(window, DELAYED)):
        sentence += f" {delay.capitalize()}."
    versions = sorted({s.version for s in states if s.version})
    agreed_at, agreed_revision = last_agreement(window)
    return Verdict(
        level=level,
        sentence=sentence,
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
    )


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
        else sign
        for sign in vital_signs(window, full_share)
    )


def _all_apiservers_unready(
    window: Window, incidents: Sequence[Incident], signs: Sequence[VitalSign]
) -> bool:
    unready = any((sign.name, sign.state) == ("apiservers", "bad") for sign in signs)
    accepted = any(VITAL_SIGN_OF.get(incident.cause) == "apiservers" for incident in incidents)
    return unready and not accepted and not any_apiserver_ready(window)


def is_unobserved(window: Window, incidents: Sequence[Incident]) -> bool:
    """Return whether etcdscope cannot evaluate the cluster, and no incident has paged for that."""
    if not missing_evidence(window):
        return rejected_login(window) is not None
    responding = any(is_up(window, m.id) for m in window.members)
    return not any(
        incident.severity is Severity.CRITICAL
        or incident.cause in EXPLAINS_SILENCE
        or (responding and incident.cause in DISTURBING | UNREACHABLE)
        for incident in warnings_and_critical(incidents)
        if not incident.accepted or incident.cause in EXPLAINS_SILENCE | OUTAGE
    )


def _margin(window: Window, incidents: Sequence[Incident]) -> int | None:
    available = set(voters(window).available) - _still_absent(window, incidents)
    # An isolation incident opens before the leaderless voter is unavailable, so subtract it here.
    if leader(window) and any(incident.cause in ISOLATED for incident in incidents):
        available -= set(_voters_not_following(window))
    margin = len(available) - window.quorum
    unseen = any(is_out_of_reach(window, member) for member in voters(window).unsure)
    return None if unseen or (margin < 0 and read_proves_quorum(window)) else margin


def _still_absent(window: Window, incidents: Sequence[Incident]) -> set[str]:
    """Return the members that were reported as down or frozen, and have not come back."""
    reported = {
        member: incident.opened_at
        for incident in incidents
        if incident.cause in ABSENT
        for member in (incident.subject.name, *incident.failed_together)
    }
    return {
        member
        for member, since in reported.items()
        if (not is_up(window, member) or (window.last_response_at(member) or 0.0) < since)
        and not is_seen_by_peers(window, member)
    }


def unpolled_members(window: Window) -> tuple[str, ...]:
    """Return the members that were not polled yet, shortly after etcdscope's start."""
    if window.interval or window.now - window.began > FIRST_POLLS_SECONDS:
        return ()
    return tuple(
        m.id
        for m in window.members
        if not has_never_started(window, m.id)
        and not is_out_of_reach(window, m.id)
        and not all(source in window.targets_of(m.id) for source in _first_sources(window, m))
    )


def _first_sources(window: Window, member: Member) -> Sequence[SourceName]:
    """Return the sources that the first verdict waits for. A pod may offer only Status."""
    if window.through_pod(member.id):
        return (SourceName.STATUS,)
    if not is_up(window, member.id):
        return FAST_POLL_SOURCES
    needs_alarms = window.denies_status(member.id) and not member.is_learner
    return *FAST_POLL_SOURCES, SourceName.METRICS, *([SourceName.ALARMS] if needs_alarms else [])


def _all_voters_down(window: Window, incidents: Sequence[Incident]) -> bool:
    """Return whether all voters are down or frozen."""
    down = {
        m
        for incident in incidents
        if incident.cause in ABSENT
        for m in (incident.subject.name, *incident.failed_together)
    }
    return bool(window.voters) and down.issuperset(m.id for m in window.voters)


def _summarize(
    window: Window,
    level: Level,
    incidents: Sequence[Incident],
    leader_id: str | None,
    margin: int | None,
    signs: Sequence[VitalSign],
) -> str:
    up, total = sum(is_up(window, m.id) for m in window.members), len(window.members)
    if level is Level.UNKNOWN:
        if up:
            return f"Connecting: {up} of {total} members answered so far."
        return f"Cluster state unknown: {_explain_no_response(window, incidents)}"
    if worst := most_serious(incidents):
        return f"{worst}."
    missing = _missing_members(window)
    responding = len([m for m in window.members if m.started]) - len(missing)
    members = f"{responding} of {total} members up"
    if not all(is_out_of_reach(window, m.id) for m in missing):
        return (
            f"{members}{_leader_clause(window, missing, leader_id, margin)}."
            f" {_explain_missing(window, incidents, missing)}."
        )
    return _summarize_all_up(window, members, leader_id, margin, signs)


def _summarize_all_up(
    window: Window,
    members: str,
    leader_id: str | None,
    margin: int | None,
    signs: Sequence[VitalSign],
) -> str:
    """Return "Healthy" only if all voters follow one leader and all vital signs are good."""
    not_following = _voters_not_following(window)
    if leader_id == "" or leader_id in not_following:
        return f"No leader at present: {members}, election in progress."
    status = f"{members}, leader {window.label(leader_id)}." if leader_id else f"{members}."
    if not_following:
        follow = "follows" if len(not_following) == 1 else "follow"
        return f"{status} {window.labels(not_following)} {follow} another leader or none."
    if missing := missing_evidence(window):
        return f"Cluster state unknown: {members}, but {missing}."
    status += f" {_describe_tolerance(window, margin)}"
    if bad := [sign.reason for sign in signs if sign.state == "bad"]:
        return f"Not healthy: {'; '.join(bad)}. {status}"
    status += "".join(f" {s.reason}." for s in signs if (s.name, s.state) == ("apiservers", "good"))
    if unknown := [sign for sign in signs if sign.state == "unknown"]:
        fixes = "; ".join(dict.fromkeys(sign.fix for sign in unknown if sign.fix))
        advice = f" To change that, {fixes}." if fixes else ""
        return f"No fault found, but {describe_unknown(unknown)}.{advice} {status}"
    return f"Healthy: {status}" if margin == tolerance(len(window.voters)) else status


def _leader_clause(
    window: Window, missing: Sequence[Member], leader_id: str | None, margin: int | None
) -> str:
    if margin is not None and margin < 0:
        return ", quorum in doubt" if margin + len(voters(window).unsure) >= 0 else ", no quorum"
    return (
        f", leader {window.label(leader_id)}"
        if leader_id and leader_id not in {m.id for m in missing}
        else ""
    )


def _explain_missing(
    window: Window, incidents: Sequence[Incident], missing: Sequence[Member]
) -> str:
    summaries = (
        incident.summary
        for incident in incidents
        if any(m.id == incident.subject.name for m in missing)
        and incident.cause in _EXPLAIN_ABSENCE
    )
    unscraped = window.interval and all(m.id in unscraped_members(window) for m in missing)
    prefix = "Prometheus has no recent scrape of" if unscraped else "No answer from"
    return next(summaries, f"{prefix} {join_with_and(sorted(m.label for m in missing))}")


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


def _missing_members(window: Window) -> tuple[Member, ...]:
    """Return the started members that are down or have just stopped responding."""
    states = voters(window)
    unresponsive = {
        m
        for m in (*states.unavailable, *states.unsure)
        if silence_duration(window, m) > VOTER_TIMEOUT_SECONDS
    }
    return tuple(
        m
        for m in window.members
        if m.started
        and (m.id in unresponsive or not is_up(window, m.id))
        and not is_seen_by_peers(window, m.id)
    )


def _voters_not_following(window: Window) -> tuple[str, ...]:
    """Return the responding voters that do not follow the majority's leader."""
    leader_id = leader(window)
    leaders = {m.id: leader_reported_by(window, m.id) for m in window.voters if is_up(window, m.id)}
    return tuple(
        m for m, reported in leaders.items() if reported is not None and reported != leader_id
    )


def voters_agree(window: Window) -> bool:
    """Return whether all voters follow one leader; True if that cannot be read."""
    reported = {leader_reported_by(window, voter.id) for voter in window.voters} - {None}
    return len(reported) <= 1 and "" not in reported


def in_doubt(window: Window, incidents: Sequence[Incident]) -> bool:
    """Return whether voters disagree on the leader, or a member is down without an incident."""
    explained = {
        m for incident in incidents for m in (incident.subject.name, *incident.failed_together)
    }
    silent = [m.id for m in _missing_members(window) if window.targets_of(m.id)]
    return not voters_agree(window) or not explained.issuperset(silent)


def just_stopped_responding(window: Window) -> bool:
    """Return whether a voter stopped responding too recently to have been diagnosed."""
    return any(
        not is_up(window, m.id)
        and (window.seconds_since_response(m.id) or 0.0) < DIAGNOSIS_DELAY_SECONDS
        for m in window.voters
        if window.last_response_at(m.id)
    )


def most_serious(incidents: Sequence[Incident]) -> str:
    """Return the worst incident in a sentence, and how many others there are; empty if none."""
    serious = needing_attention(incidents)
    if not serious:
        return ""
    others = f" (and {len(serious) - 1} more)" if len(serious) > 1 else ""
    return headline_incident(serious).summary + others


def headline_incident(incidents: Sequence[Incident]) -> Incident:
    """Return the incident that the verdict names, and whose details stand beside it."""
    return max(
        incidents,
        key=lambda i: (
            i.severity,
            _fails_requests(i),
            i.cause in NEEDS_MEMBERS_BACK,
            i.confidence,
            -i.opened_at,
        ),
    )


def _fails_requests(incident: Incident) -> bool:
    causes = {incident.cause, *incident.effects}
    critical = incident.severity is Severity.CRITICAL
    return critical and not causes.isdisjoint((*STOPS_WRITES, errors_rising.id))


def _describe_tolerance(window: Window, margin: int | None) -> str:
    if len(window.voters) == 1:
        return "A single member tolerates no failure."
    if margin is None or margin < 0:
        return "Fault tolerance unknown."
    return f"Tolerates {margin or 'no'} more failure{'' if margin == 1 else 's'}."


def _explain_no_response(window: Window, incidents: Sequence[Incident]) -> str:
    stopped = (
        f"{incident.summary}." for incident in incidents if incident.cause == "member-stopped"
    )
    source = SourceName.STATUS
    if window.interval:
        source = SourceName.PROMETHEUS if scrapes_overdue(window) else SourceName.METRICS
    failed = (
        target.detail or str(target.failure)
        for target in window.targets.values()
        if target.failure is not None
        and target.source in (source, SourceName.SELF)
        and target.endpoint != DELAYED
    )
    unlisted = (
        target.detail or str(target.failure)
        for target in window.targets.values()
        if target.failure is not None and target.source is SourceName.MEMBERS
    )
    unknown = (
        "Prometheus has no recent scrape." if window.interval else "no member has answered yet."
    )
    return (*stopped, *failed, *unlisted, unknown)[0]


def _summarize_apiservers(window: Window, incidents: Sequence[Incident]) -> str:
    """Return the verdict where only API servers are known, as on managed Kubernetes; else empty."""
    states = [state for e in apiservers(window) if (state := health(window, e))]
    if not states or kubernetes_only_reasons(window) is None:
        return ""
    if worst := most_serious(incidents):
        return f"{worst}; etcdscope cannot see etcd itself."
    ready = sum(state.ready for state in states)
    if ready and (missing := missing_evidence(window)):
        return f"Cluster state unknown: {ready} of {len(states)} API servers ready, but {missing}."
    latencies = (
        Measurements(window, e).quantile(
            APISERVER_ETCD_SECONDS, 0.99, operation, over=APISERVER_LOOKBACK_SECONDS
        )
        for e in apiservers(window)
        for operation in SINGLE_OBJECT_OPERATIONS
    )
    slowest = max((p99.value for p99 in latencies if p99), default=None)
    latency = f"etcd latency {duration(slowest)} (p99). " if slowest is not None else ""
    caveat = (
        "There is no etcd here: k3s uses another database."
        if uses_kine(window)
        else "etcdscope cannot see etcd's quorum, members and disks."
    )
    return f"{ready} of {len(states)} API servers ready. {latency}{caveat}"
