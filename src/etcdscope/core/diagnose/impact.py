"""Gives an incident its part of the service record: its outage, its impact and its effect."""

from collections.abc import Iterable, Sequence
from math import inf
from typing import Final

from etcdscope.core.diagnose.causes import HARM_CLIENTS, NETWORK
from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.core.diagnose.titles.wording import is_about_service, with_present_effect
from etcdscope.model.disruption import CONTROLLER, Disruption, Harm, ServiceRecord
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.impact import hidden_starts, separate_outages
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import follows_an_outage
from etcdscope.model.records import replace
from etcdscope.model.status import Condition
from etcdscope.model.text.impact import controller_names, impact_text

# The first sign of a fault may come this long after a disruption that it caused has ended.
DETECTION_SECONDS: Final = 3.0
# A controller renews its Lease for the last time at most this long before its API server fails.
_RENEWAL_SECONDS: Final = 7.5
# No fault of another member puts a member into one of these conditions.
_OWN_REASONS: Final = frozenset(
    {
        Condition.DOWN,
        Condition.FROZEN,
        Condition.STALLED,
        Condition.DRAINING,
        Condition.STOPPED,
        Condition.STARTING,
    }
)


def can_harm_clients(incident: Incident) -> bool:
    """Return False for notes, and for faults such as a stale backup, which no client notices."""
    if incident.severity is Severity.INFO and not incident.disruptions:
        return False
    causes = (incident.cause, *incident.effects)
    return (
        bool(incident.disruptions)
        or is_about_service(incident)
        or not HARM_CLIENTS.isdisjoint(causes)
    )


def record_needed_since(incidents: Iterable[Incident]) -> float:
    return min(
        (one.since - DETECTION_SECONDS for one in incidents if can_harm_clients(one)), default=inf
    )


def with_impact(
    incident: Incident, record: ServiceRecord, redundancy: Redundancy, *, beside_critical: bool
) -> Incident:
    """Return the incident with what clients have got since it began.

    ``beside_critical``: some incident of the cluster is critical.
    """
    during = record.during(incident.since - DETECTION_SECONDS)
    foreign = _of_other_faults(incident, during)
    # An agent that was restarted during an outage has no list of the members.
    sees_etcd = bool(redundancy.voters) or any(one.affected.kind == "member" for one in during)
    own = [one for one in during if one not in foreign]
    gaps = hidden_starts(own)
    disruptions = tuple(d for d in own if d in gaps or _is_worth_keeping(d, sees_etcd=sees_etcd))
    incident = replace(
        incident,
        disruptions=disruptions,
        impact=" ".join(filter(None, (impact_text(disruptions), incident.risk))),
    )
    has_other_cause = beside_critical and incident.severity < Severity.CRITICAL
    incident = _with_outage(incident, has_other_cause=has_other_cause)
    return with_present_effect(incident, redundancy, has_other_cause=has_other_cause)


def awaited_controllers(incident: Incident) -> str:
    """Return what keeps an incident open until it is known what it did to the controllers."""
    if awaited := [one for one in incident.disruptions if one.awaits_a_controller]:
        return f"no new renewal of the Lease of {controller_names(awaited)} has been seen"
    if replaced := [one for one in incident.disruptions if one.ended_a_controller and one.ongoing]:
        return f"a successor has just taken over from {controller_names(replaced)}"
    return ""


def _of_other_faults(incident: Incident, during: Sequence[Disruption]) -> list[Disruption]:
    """Return the failures of other members that have their own reason, and what these ended."""
    subject = incident.subject
    if subject.kind not in ("member", "link") or incident.outage_began_at:
        return []
    spreads = incident.cause in NETWORK
    stops = [one for one in during if one.blocks_writes and one.affected.kind == "member"]
    foreign = [
        one
        for one in stops
        if one.reason in _OWN_REASONS or (one.reason == Condition.ISOLATED and not spreads)
        if not subject.touches(one.affected.name) or _is_later_fault_of_an_end(one, incident)
        if one.affected.name not in incident.failed_together
    ]

    def is_foreign(server: Disruption) -> bool:
        alike = [one for one in stops if abs(one.began - server.began) <= DETECTION_SECONDS]
        return bool(alike) and all(one in foreign for one in alike)

    servers = [one for one in during if one.blocks_writes and one.affected.kind == "apiserver"]
    foreign += [*filter(is_foreign, servers)]

    def ends_by_others(controller: Disruption) -> bool:
        near = [one for one in servers if abs(one.began - controller.began) <= _RENEWAL_SECONDS]
        return bool(near) and all(one in foreign for one in near)

    controllers = (one for one in during if one.affected.kind == CONTROLLER)
    return [*foreign, *filter(ends_by_others, controllers)]


def _is_later_fault_of_an_end(stop: Disruption, incident: Incident) -> bool:
    """A link stops no process. An incident that began with that stop has found its link later."""
    is_later = stop.began > incident.since + DETECTION_SECONDS
    return incident.subject.kind == "link" and stop.reason in _OWN_REASONS and is_later


def _is_worth_keeping(one: Disruption, *, sees_etcd: bool) -> bool:
    if one.harm is Harm.UNOBSERVED:  # a managed control plane shows no etcd at any time
        return one.affected == CLUSTER and one.is_notable and sees_etcd
    return one.ongoing or one.is_notable


def _with_outage(incident: Incident, *, has_other_cause: bool) -> Incident:
    """Note the times of its latest outage. One that another incident reports is not its own."""
    if not (periods := separate_outages(incident.disruptions)):
        return incident
    began, ended = periods[-1]
    known = incident.outage_began_at
    is_known = known is not None and began - DETECTION_SECONDS <= known <= ended
    goes_on = any(one.is_outage and one.ongoing for one in incident.disruptions)
    is_critical = incident.severity is Severity.CRITICAL
    is_new = not has_other_cause if goes_on else is_critical and not follows_an_outage(incident)
    if not (is_known or is_new):
        return incident
    return replace(incident, outage_began_at=began, outage_ended_at=None if goes_on else ended)
