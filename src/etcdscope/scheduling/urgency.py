"""How urgently a cluster needs fast polling and its next evaluation."""

from etcdscope.diagnose.step import State
from etcdscope.model.finding import Severity
from etcdscope.scheduling.evaluation_queue import Urgency
from etcdscope.scheduling.process_budget import Demand
from etcdscope.scheduling.profile import FLEET
from etcdscope.scheduling.state import TRIAGE_SECONDS, ClusterSchedule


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
