"""What an incident says about why etcd or Kubernetes as a whole was disrupted."""

from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.titles.wording import is_about_service
from etcdscope.model.disruption import Disruption
from etcdscope.model.impact import harmful
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import follows_an_outage
from etcdscope.model.title import Gravity

# A fault that begins so close to a disruption explains it, although its title names only a risk.
_TOGETHER_SECONDS: Final = 30.0
_PLANNED: Final = frozenset(one.id for one in DETECTORS if one.planned)


class DisruptionCause(Struct, frozen=True):
    """The part of an incident that is kept for as long as the service record.

    ``began``, ``until``: of the disruptions that it explains; infinite while they go on.
    ``rank``: of several incidents that explain a disruption, the highest is its cause.
    ``text``: a clause such as "the disk of member m2 was slow".
    """

    incident: str
    began: float
    until: float
    rank: int
    cause: str
    text: str


def disruption_cause(incident: Incident) -> DisruptionCause | None:
    """Return None for an incident that explains no disruption, such as a missing backup."""
    if not (explained := _explained(incident)):
        return None
    goes_on = incident.open and any(one.ongoing for one in explained)
    until = inf if goes_on else max(one.until for one in explained)
    return cause_during(incident, min(one.began for one in explained), until)


def cause_during(incident: Incident, began: float, until: float) -> DisruptionCause:
    text = incident.worded.cause.past
    # Among equally severe ones, an incident that opened late in an outage is only its effect.
    rank = 2 * incident.severity - follows_an_outage(incident)
    return DisruptionCause(incident.id, began, until, rank, incident.cause, text)


def _explained(incident: Incident) -> list[Disruption]:
    """An incident also lists what other faults did to clients while it was open."""
    of_all = [one for one in harmful(incident.disruptions) if one.is_of_all]
    if incident.outage_began_at:
        return [one for one in of_all if one.is_outage]
    if incident.worded.gravity >= Gravity.SLOW:
        return of_all
    if is_about_service(incident) or incident.cause in _PLANNED:
        return [one for one in of_all if abs(one.began - incident.since) <= _TOGETHER_SECONDS]
    return []
