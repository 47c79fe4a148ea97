"""The cause and subject in the labels of an alert, which stay while one outage lasts."""

from msgspec import Struct

from etcdscope.core.diagnose.causes import ONE_INCIDENT_PER_CLUSTER
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage, is_worse, urgent_causes
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Incident


class AlertIdentity(Struct, frozen=True):
    """To Alertmanager, other labels are the end of one alert and the start of another.

    ``damage``: the effects that are alarms, or lost or wrong data.
    """

    cause: str
    subject: Subject
    damage: tuple[str, ...] = ()

    @classmethod
    def of(cls, incident: Incident) -> "AlertIdentity":
        return cls(*incident.fault, tuple(sorted(urgent_causes(incident) - {incident.cause})))


def is_same_alert(told: Incident, present: Incident) -> bool:
    """Another severity, or new damage to the data, must be routed anew, and pass old silences."""
    if told.severity != present.severity or is_worse(told, present):
        return False
    is_critical = present.severity is Severity.CRITICAL
    if told.cause == present.cause and present.cause in ONE_INCIDENT_PER_CLUSTER:
        return True
    is_same_problem = told.cause == present.cause or (
        is_part_of_outage(told) and is_part_of_outage(present)
    )
    return is_same_problem and (is_critical or told.subject == present.subject)
