"""Gives an incident its part of the service record: its outage, its impact and its effect."""

from collections.abc import Iterable
from math import inf
from typing import Final

from etcdscope.diagnose.causes import HARM_CLIENTS
from etcdscope.diagnose.risks import Redundancy
from etcdscope.diagnose.titles.wording import is_about_service, with_present_effect
from etcdscope.model.disruption import Disruption, Harm, ServiceRecord
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.impact import separate_outages
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import follows_an_outage
from etcdscope.model.records import replace
from etcdscope.model.text.impact import controller_names, impact_text

# The first sign of a fault may come this long after a disruption that it caused has ended.
DETECTION_SECONDS: Final = 3.0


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
    """Return the incident with what clients have got since it began, whatever caused that.

    ``beside_critical``: some incident of the cluster is critical.
    """
    during = record.during(incident.since - DETECTION_SECONDS)
    disruptions = tuple(one for one in during if _is_worth_keeping(one, redundancy))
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


def _is_worth_keeping(one: Disruption, redundancy: Redundancy) -> bool:
    if one.harm is Harm.UNOBSERVED:  # a managed control plane shows no etcd at any time
        return one.affected == CLUSTER and one.is_notable and bool(redundancy.voters)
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
