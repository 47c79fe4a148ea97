"""Completes an incident of an earlier release, for the history and for the queue of receivers."""

from collections.abc import Mapping

from etcdscope.model.incident import Incident
from etcdscope.model.records import replace


def completed_incident(incident: Incident, stored: Mapping[str, object]) -> Incident:
    """Fill in what the ``stored`` fields lack, where the default is not enough.

    Before the service record, the impact was looked up from the cause, as the risk is now.
    """
    return incident if "risk" in stored else replace(incident, risk=incident.impact)
