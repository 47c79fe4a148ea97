"""The first line of a verdict: what clients get, then why, then who else does not serve."""

import re
from collections.abc import Iterable, Sequence
from math import inf
from typing import NamedTuple

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.apiservers import (
    APISERVER_LOOKBACK_SECONDS,
    SINGLE_OBJECT_OPERATIONS,
    health,
    kubernetes_only_reasons,
)
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.logins import silent_endpoints
from etcdscope.core.detect.facts.nodes import apiservers, uses_kine
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach
from etcdscope.core.detect.facts.scrapes import (
    DELAYED,
    scrapes_overdue,
    unscraped_members,
)
from etcdscope.core.detect.facts.unknown import describe_unknown
from etcdscope.core.detect.status.cluster import (
    failing_voters,
    no_member_serves_well,
    outage_since,
    voters_not_following,
)
from etcdscope.core.detect.status.members import FOLLOWING, status, statuses
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.detect.status.wording import (
    MOST_REQUESTS_FAIL,
    NO_MEMBER_SERVES,
    NO_MEMBER_SERVES_WELL,
    OF_ALL_CLIENTS,
    describe,
)
from etcdscope.core.diagnose.causes import (
    ABSENT,
    DISTURBING,
    NEEDS_MEMBERS_BACK,
    UNREACHABLE,
)
from etcdscope.core.diagnose.lifecycle.wording import RECOVERING
from etcdscope.core.diagnose.service_level import service_level
from etcdscope.core.diagnose.urgency import UrgencyRank, by_urgency, urgency
from etcdscope.model.cluster import Member, tolerance
from etcdscope.model.incident import (
    Incident,
    Level,
    needing_attention,
)
from etcdscope.model.records import replace
from etcdscope.model.signal import PASSWORD_WITHHELD
from etcdscope.model.signal_kubernetes import APISERVER_ETCD_SECONDS
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition, Indication
from etcdscope.model.text.formatting import duration, join_with_and
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window
from etcdscope.model.vitals import VitalSign

_EXPLAIN_ABSENCE = (
    DISTURBING | UNREACHABLE | {d.id for d in DETECTORS if d.planned and not d.momentary}
)
_NO_LEADER = NEEDS_MEMBERS_BACK | {"leader-missing"}
# One poll that has timed out is not worth a sentence.
_SILENT_SECONDS = 2.0
HEALTHY = "Healthy: "


class Sentence(NamedTuple):
    text: str
    proves_health: bool = False


def of_outage(window: Window, incidents: Sequence[Incident]) -> str:
    """Return the sentence for a cluster in which no member completes requests."""
    planned = (incident.summary for incident in incidents if incident.cause == "member-stopped")
    # An earlier deletion or restore must not read as the cause of the outage.
    present = [one for one in incidents if urgency(one) is not UrgencyRank.PAST_EVENT]
    serious = needing_attention(_as_of_now(window, present))
    cause = most_serious(serious) or next(planned, "")
    others = _others_failing(window, incidents, says_outage=True)
    clients_get = headline_incident(serious).clients_get if serious else ""
    if clients_get == NO_MEMBER_SERVES:
        return f"{cause}.{others}"
    if not cause:
        return f"{NO_MEMBER_SERVES}; the cause is not known yet.{others}"
    if clients_get == MOST_REQUESTS_FAIL:
        cause = cause.removeprefix(f"{clients_get}. ")
    return f"{NO_MEMBER_SERVES}. {cause.replace(RECOVERING, '', 1)}.{others}"


def _as_of_now(window: Window, incidents: Sequence[Incident]) -> list[Incident]:
    """Reword the incidents, which notice later than the rows that something works again."""
    return [_reworded(window, one) for one in incidents]


def _reworded(window: Window, incident: Incident) -> Incident:
    missing, clients_get = incident.cause in ABSENT and not incident.recovering, ""
    if missing and status(window, incident.subject.name).responds:
        summary = f"{RECOVERING}{window.label(incident.subject.name)} responds again"
    elif incident.clients_get != NO_MEMBER_SERVES or outage_since(window) < inf:
        return incident
    elif no_member_serves_well(window):
        clients_get = NO_MEMBER_SERVES_WELL
        summary = clients_get + incident.summary.removeprefix(incident.clients_get)
    else:
        _, _, cause = incident.summary.partition(f"{incident.clients_get}. ")
        summary = cause or f"{RECOVERING}requests complete again"
    return replace(incident, summary=summary, clients_get=clients_get)


def _others_failing(
    window: Window, incidents: Sequence[Incident], *, says_outage: bool = False
) -> str:
    """Name the members that fail their clients, unless the headline has named them.

    ``says_outage``: the sentence has already said that no member completes requests.
    """
    serious = needing_attention(_as_of_now(window, incidents))
    headline = headline_incident(serious) if serious else None
    unnamed = [m for m in failing_voters(window) if not _names(window, headline, m)]
    silent = _unexplained_silence(window, headline)
    if not no_member_serves_well(window):
        return _sentences(window, unnamed) + silent
    own = (m for m in unnamed if status(window, m).condition not in FOLLOWING)
    is_said = says_outage or (headline and headline.clients_get in OF_ALL_CLIENTS)
    return _sentences(window, own) + silent + ("" if is_said else f" {NO_MEMBER_SERVES_WELL}.")


def _unexplained_silence(window: Window, headline: Incident | None) -> str:
    """Name who does not answer, although nothing shows yet whether its clients are served."""
    silent = [
        window.label(voter.id)
        for voter in window.voters
        if (one := status(window, voter.id)).condition is Condition.SILENT
        and not one.fails_clients
        and window.now - one.since >= _SILENT_SECONDS
    ]
    said = headline.summary if headline else ""
    unnamed = [one for one in (*silent, *silent_endpoints(window)) if not _mentions(said, one)]
    return f" No answer from {join_with_and(sorted(unnamed))}." if unnamed else ""


def _mentions(text: str, name: str) -> bool:
    return re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) is not None


def _sentences(window: Window, members: Iterable[str]) -> str:
    return "".join(f" {clause}." for clause in describe(window, members))


def _names(window: Window, incident: Incident | None, member: str) -> bool:
    """Return whether the incident's summary says what is wrong with the member."""
    if incident is None:
        return False
    one = status(window, member)
    if incident.cause in _NO_LEADER and one.condition is Condition.LEADERLESS:
        return True
    concerned = member in (incident.subject.name, incident.subject.to, *incident.failed_together)
    is_left_out = one.condition is Condition.ISOLATED and "cut off" not in incident.summary
    listed = incident.cause in NEEDS_MEMBERS_BACK and not is_left_out
    return (concerned or listed) and _mentions(incident.summary, window.label(member))


def of_members(
    window: Window,
    incidents: Sequence[Incident],
    leader_id: str | None,
    margin: int | None,
    signs: Sequence[VitalSign],
) -> Sentence:
    """Return the sentence for a cluster in which some member responds and may serve."""
    if worst := most_serious(_as_of_now(window, incidents)):
        return Sentence(f"{worst}.{_others_failing(window, incidents)}")
    missing = _missing_members(window)
    responding = len([m for m in window.members if m.started]) - len(missing)
    members = f"{responding} of {len(window.members)} members up"
    if all(is_out_of_reach(window, m.id) for m in missing):
        return _of_all_up(window, members, leader_id, margin, signs, incidents)
    failing = (m for m in failing_voters(window) if status(window, m).responds)
    if all(window.string(m.id, PASSWORD_WITHHELD) for m in missing):
        return Sentence(
            f"etcdscope can read only {responding} of {len(window.members)} members. It sends no"
            f" password to {window.labels(m.id for m in missing)}: add their URLs to --endpoints."
            + _sentences(window, failing)
        )
    return Sentence(
        f"{members}{_leader_clause(window, missing, leader_id, margin)}."
        f" {_explain_missing(window, incidents, missing)}." + _sentences(window, failing)
    )


def of_unknown(window: Window, incidents: Sequence[Incident]) -> str:
    if up := sum(one.responds for one in statuses(window).values()):
        return f"Connecting: {up} of {len(window.members)} members answered so far."
    stop = next((one for one in incidents if one.cause == "member-stopped"), None)
    reason = f"{stop.summary}." if stop else _explain_no_response(window)
    named = stop.subject.name if stop and not stop.recovering else ""
    unnamed = (m for m in failing_voters(window) if m != named)
    return f"Cluster state unknown: {reason}{_sentences(window, unnamed)}"


def _of_all_up(
    window: Window,
    members: str,
    leader_id: str | None,
    margin: int | None,
    signs: Sequence[VitalSign],
    incidents: Sequence[Incident],
) -> Sentence:
    """Return "Healthy" only if all voters follow one leader and all vital signs are good."""
    not_following = voters_not_following(window)
    if leader_id == "" or leader_id in not_following:
        others = _others_failing(window, incidents)
        return Sentence(f"No leader at present: {members}, election in progress.{others}")
    state = f"{members}, leader {window.label(leader_id)}." if leader_id else f"{members}."
    failing = failing_voters(window)
    if not_following and not failing:
        follow = "follows" if len(not_following) == 1 else "follow"
        return Sentence(f"{state} {window.labels(not_following)} {follow} another leader or none.")
    if (missing := missing_evidence(window)) and not failing:
        return Sentence(f"Cluster state unknown: {members}, but {missing}.")
    state += f" {_describe_tolerance(window, margin)}"
    bad = [
        sign.reason
        for sign in signs
        if sign.state == "bad" and not (failing and sign.name == "voters")
    ]
    of_all = len(failing) > 1 and no_member_serves_well(window) and not not_following
    service = [NO_MEMBER_SERVES_WELL.lower()] if of_all else describe(window, failing)
    if problems := [*service, *bad]:
        accepted = service_level(window, incidents, signs) is Level.OK
        return Sentence(
            f"{'Accepted' if accepted else 'Not healthy'}: {'; '.join(problems)}. {state}"
        )
    state += "".join(f" {s.reason}." for s in signs if (s.name, s.state) == ("apiservers", "good"))
    if unknown := [sign for sign in signs if sign.state == "unknown"]:
        fixes = "; ".join(dict.fromkeys(sign.fix for sign in unknown if sign.fix))
        advice = f" To change that, {fixes}." if fixes else ""
        return Sentence(f"No fault found, but {describe_unknown(unknown)}.{advice} {state}")
    is_whole = margin == tolerance(len(window.voters))
    return Sentence(HEALTHY + state, proves_health=True) if is_whole else Sentence(state)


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


def _missing_members(window: Window) -> tuple[Member, ...]:
    """Return the started members that neither respond nor are known to work from their peers."""
    return tuple(
        m
        for m in window.members
        if m.started
        and not (one := status(window, m.id)).responds
        and not (one.indication is Indication.SEEN_BY_PEERS and is_out_of_reach(window, m.id))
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
    return by_urgency(incidents)[0]


def _describe_tolerance(window: Window, margin: int | None) -> str:
    if len(window.voters) == 1:
        return "A single member tolerates no failure."
    if margin is None or margin < 0:
        return "Fault tolerance unknown."
    return f"Tolerates {margin or 'no'} more failure{'' if margin == 1 else 's'}."


def _explain_no_response(window: Window) -> str:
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
    return (*failed, *unlisted, unknown)[0]


def of_apiservers(window: Window, incidents: Sequence[Incident]) -> str:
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
