"""How urgently a cluster needs fast polling and its next evaluation."""

from math import inf
from typing import Final

from etcdscope.diagnose.causes import ABSENT, UNREACHABLE
from etcdscope.diagnose.step import STABLE_INTERVAL_SECONDS, State
from etcdscope.model.episode import DEFAULT_WAITS
from etcdscope.model.finding import Severity
from etcdscope.scheduling.evaluation_queue import Urgency
from etcdscope.scheduling.pacing import TRIAGE_SECONDS, Pacer
from etcdscope.scheduling.process_budget import Demand

# The raft status is polled twice a second, so more frequent evaluations would learn little.
MIN_RATIONED_PAUSE_SECONDS: Final = 0.5
MAX_UNEXPLAINED_PAUSE_SECONDS: Final = 2.0
# A rationed cluster pauses for this share of the time since its last change.
UNEXPLAINED_BACKOFF_RATIO: Final = 0.2
EXPLAINED_BACKOFF_RATIO: Final = 1.0


def demand_of(state: State, pacer: Pacer, now: float) -> Demand:
    if not pacer.fast and not pacer.unresponsive:
        return Demand.NONE
    is_new = not state.fast_polling and not pacer.unresponsive  # no evaluation has confirmed it
    explained = not is_new and not state.unexplained and not awaits_triage(state, pacer, now)
    if explained:
        return Demand.EXPLAINED
    has_finding = any(finding.severity > Severity.INFO for finding in state.judged.findings)
    confirmed = has_finding or now - pacer.refused_at < TRIAGE_SECONDS
    return Demand.SUSPECTED if state.in_fleet and not confirmed else Demand.UNEXPLAINED


def priority_of(state: State, pacer: Pacer, now: float) -> Urgency:
    if awaits_triage(state, pacer, now) or (state.unexplained and pacer.unresponsive):
        return Urgency.AVAILABILITY
    return Urgency.UNEXPLAINED if state.unexplained else Urgency.ROUTINE


def rationed_pause(state: State, pacer: Pacer, now: float, *, shown: bool) -> float:
    """Return the seconds until a rationed cluster is evaluated again, unless a state changes."""
    steady_seconds = now - max(state.findings_changed_at, pacer.availability_changed_at)
    if demand_of(state, pacer, now) in (Demand.UNEXPLAINED, Demand.SUSPECTED):
        pause = min(UNEXPLAINED_BACKOFF_RATIO * steady_seconds, MAX_UNEXPLAINED_PAUSE_SECONDS)
    elif pacer.covered:  # the heartbeats of the other members show any further failure
        pause = state.detector_interval
    else:
        longest = state.idle_interval if shown else STABLE_INTERVAL_SECONDS
        pause = min(EXPLAINED_BACKOFF_RATIO * steady_seconds, longest)
    return max(min(pause, _seconds_until_due(state)), MIN_RATIONED_PAUSE_SECONDS)


def _seconds_until_due(state: State) -> float:
    """Return how soon people are to be notified, if an evaluation then still finds the fault."""
    episodes = (entry.incident.episode for entry in state.tracking.open)
    left = (one.seconds_left(DEFAULT_WAITS) for one in episodes if one and one.ongoing)
    return min((seconds for seconds in left if seconds > 0), default=inf)


def awaits_triage(state: State, pacer: Pacer, now: float) -> bool:
    """Return whether a member has just stopped responding, and no incident names it yet."""
    incidents = (entry.incident for entry in state.tracking.open if not entry.cause_is_over)
    named = {one.subject.name for one in incidents if one.cause in ABSENT | UNREACHABLE}
    return any(
        now - since < TRIAGE_SECONDS and state.window.endpoints.get(endpoint) not in named
        for endpoint, since in pacer.unresponsive.items()
    )
