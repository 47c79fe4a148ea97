"""How urgently a cluster needs fast polling and its next evaluation."""

from enum import Enum, auto

from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.profile import FLEET
from etcdscope.core.scheduling.state import TRIAGE_SECONDS, ClusterSchedule
from etcdscope.model.finding import Severity


class Urgency(Enum):
    """The seconds by which an evaluation gives way to more urgent ones, so that none starves."""

    QUORUM = -10.0  # most members have just stopped responding
    AVAILABILITY = 0.0  # a member has just stopped or resumed responding
    UNEXPLAINED = 1.0
    ROUTINE = 4.0

    @property
    def is_of_missing_member(self) -> bool:
        return self in (Urgency.QUORUM, Urgency.AVAILABILITY)


class Demand(Enum):
    """Why a cluster wants fast polling."""

    NONE = auto()
    EXPLAINED = auto()  # all its problems have a named cause
    UNEXPLAINED = auto()
    SUSPECTED = auto()  # a cluster of a fleet has slow responses, but no failure and no finding


def demand_of(schedule: ClusterSchedule, state: State, now: float) -> Demand:
    """Return what the cluster asks of the process budget, after each failure and evaluation."""
    if not schedule.suspects_fault and not schedule.missing:
        return Demand.NONE
    is_new = not schedule.activity.triggered and not schedule.missing  # no evaluation has seen it
    if not is_new and not schedule.activity.unexplained and not schedule.awaits_incident(now):
        return Demand.EXPLAINED
    has_finding = any(finding.severity > Severity.INFO for finding in state.judged.findings)
    confirmed = has_finding or now - schedule.refused_at < TRIAGE_SECONDS
    return Demand.SUSPECTED if schedule.profile is FLEET and not confirmed else Demand.UNEXPLAINED


def priority_of(schedule: ClusterSchedule, now: float) -> Urgency:
    """Return the cluster's place in the queues of turns and of evaluations."""
    unexplained = schedule.activity.unexplained
    if schedule.awaits_incident(now) or (unexplained and schedule.missing):
        lacks_quorum = 2 * len(schedule.missing) >= schedule.activity.members
        return Urgency.QUORUM if lacks_quorum else Urgency.AVAILABILITY
    return Urgency.UNEXPLAINED if unexplained else Urgency.ROUTINE
