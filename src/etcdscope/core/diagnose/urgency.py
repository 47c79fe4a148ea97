"""Which open incident comes first, in the verdict and in every list."""

from collections.abc import Iterable
from enum import IntEnum, auto
from typing import Final

from etcdscope.core.detect.causality import NOT_SERVED
from etcdscope.core.detect.families.workload.clients import errors_rising
from etcdscope.core.diagnose.causes import (
    DISTURBING,
    NEEDS_MEMBERS_BACK,
    PAST_EVENTS,
    STOPS_WRITES,
    SYMPTOMS,
)
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident

_FAILS_REQUESTS: Final = STOPS_WRITES | {errors_rising.id, NOT_SERVED}
# These can lead to an election or an outage, but may last for days without either.
_RISKS: Final = frozenset(
    {"forced-single-voter", "pre-vote-off", "quorum-margin-zero", "timeouts-differ"}
)
_HURTS_CLIENTS: Final = (_FAILS_REQUESTS | DISTURBING | SYMPTOMS) - PAST_EVENTS - _RISKS


class UrgencyRank(IntEnum):
    """The most urgent first. What hurts clients now ranks above what has happened earlier."""

    MEMBERS_MISSING = auto()  # requests fail until members are back
    REQUESTS_FAIL = auto()
    CRITICAL = auto()
    HURTS_CLIENTS = auto()  # a warning, such as a member that is down or slow
    PAST_EVENT = auto()  # such as a deletion or a restore
    WARNING = auto()  # a risk, such as a certificate that expires, or a fault that is over
    NOTE = auto()
    ACCEPTED = auto()


def urgency(incident: Incident) -> UrgencyRank:
    if incident.accepted:
        return UrgencyRank.ACCEPTED
    if incident.severity is Severity.INFO:
        return UrgencyRank.NOTE
    causes = {incident.cause, *incident.effects}
    is_critical = incident.severity is Severity.CRITICAL
    if is_critical and causes & _FAILS_REQUESTS:
        needs_members = incident.cause in NEEDS_MEMBERS_BACK
        return UrgencyRank.MEMBERS_MISSING if needs_members else UrgencyRank.REQUESTS_FAIL
    if incident.cause in PAST_EVENTS:
        return UrgencyRank.PAST_EVENT
    if is_critical:
        return UrgencyRank.CRITICAL
    hurts = causes & _HURTS_CLIENTS and not incident.recovering
    return UrgencyRank.HURTS_CLIENTS if hurts else UrgencyRank.WARNING


def by_urgency(incidents: Iterable[Incident]) -> list[Incident]:
    """Sort open incidents. Of equally urgent ones, the surest comes first, and then the oldest."""
    return sorted(incidents, key=lambda one: (urgency(one), -one.confidence, one.opened_at, one.id))
