"""When a cluster is evaluated next, and by which rule.

Each rule that applies sets a deadline, and the earliest one decides. A state change, such as a
failed poll or a new leader, ends the wait sooner. The rules' docstrings are the text of
docs/scheduling.md.
"""

from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.coverage import RECOVERY_SECONDS
from etcdscope.core.scheduling.depth import is_stable
from etcdscope.core.scheduling.overload import MAX_SLOWDOWN_FACTOR
from etcdscope.core.scheduling.profile import SINGLE
from etcdscope.core.scheduling.readings import falls_silent_at
from etcdscope.core.scheduling.state import ClusterPace, ClusterSchedule, MemberPace
from etcdscope.core.scheduling.urgency import Demand, demand_of
from etcdscope.model.episode import DEFAULT_WAITS

# Within this time after one poll fails, the other targets have been polled again.
REPOLL_SECONDS: Final = 0.15
# Timers may fire a little early, and a member is silent only once it is past the threshold.
SILENCE_MARGIN_SECONDS: Final = 0.02
ROUND_SECONDS: Final = 0.3
# The raft status is polled twice a second, so more frequent evaluations would learn little.
MIN_RATIONED_PAUSE_SECONDS: Final = 0.5
MAX_UNEXPLAINED_PAUSE_SECONDS: Final = 2.0


class Waiting(Struct, frozen=True):
    """A cluster between two evaluations. ``shown``: the web UI or `top` shows it."""

    schedule: ClusterSchedule
    state: State
    now: float
    shown: bool = False

    @property
    def next_tick(self) -> float:
        """The short tick of `check` grows with time, so that it leaves CPU for the polls."""
        window = self.state.window
        grown = min((window.now - window.began) / 8, SINGLE.tick)
        return self.now + max(self.schedule.profile.tick, grown)

    @property
    def idle_seconds(self) -> float:
        """Return the time from the next tick to the next verdict of an unchanged cluster."""
        return max(self.schedule.profile.verdict_interval - self.schedule.profile.tick, 0.0)

    @property
    def steady_seconds(self) -> float:
        """Return for how long the findings and the missing members have been the same."""
        changes = self.schedule.activity.findings_changed_at, self.schedule.availability_changed_at
        return self.now - max(changes)


class NextEvaluation(Struct, frozen=True):
    """``settling``: the seconds from a state change, or from ``earliest``, to its evaluation."""

    at: float
    rule: str
    earliest: float
    settling: float

    def after_state_change(self, now: float, *, awaits_silence: bool = False) -> float:
        """``awaits_silence``: a rationed cluster's member is late, which proves nothing yet."""
        if awaits_silence:
            return min(now + MIN_RATIONED_PAUSE_SECONDS, self.at)
        return min(max(now, self.earliest) + self.settling, self.at)


def next_evaluation(waiting: Waiting) -> NextEvaluation:
    rationed = waiting.schedule.pace is ClusterPace.RATIONED
    rules = RATIONED_DEADLINES if rationed else DEADLINES
    at, name = min((at, rule.__name__) for rule in rules if (at := rule(waiting)) is not None)
    if rationed:
        at = max(at, waiting.now + MIN_RATIONED_PAUSE_SECONDS)
        return NextEvaluation(at, name, waiting.now, MIN_RATIONED_PAUSE_SECONDS)
    return NextEvaluation(at, name, waiting.next_tick, REPOLL_SECONDS)


def can_wait(waiting: Waiting) -> bool:
    """Return whether routine readings can stay in the inbox, although a deadline has come."""
    schedule, now = waiting.schedule, waiting.now
    if waiting.shown or schedule.suspects_fault or not is_stable(schedule, waiting.state, now):
        return False
    verdict_is_fresh = now - schedule.activity.verdict_at < SINGLE.detector_interval
    return verdict_is_fresh or schedule.has_member(MemberPace.COVERED)


def verdict_due(waiting: Waiting) -> float | None:
    """The profile's interval between two verdicts has passed, unless the cluster is steady."""
    if waiting.schedule.is_steady and not waiting.shown:
        return None
    return waiting.next_tick + waiting.idle_seconds


def fault_in_progress(waiting: Waiting) -> float | None:
    """While a trigger lasts, at every tick. An overloaded agent waits longer, to add no lag."""
    if not waiting.schedule.activity.triggered:
        return None
    overload = (waiting.schedule.overload.slowdown - 1.0) / (MAX_SLOWDOWN_FACTOR - 1.0)
    return waiting.next_tick + overload * waiting.idle_seconds


def member_falls_silent(waiting: Waiting) -> float | None:
    """An overdue member reaches the threshold of silence, which no reading would announce."""
    if waiting.schedule.pace is not ClusterPace.FAST:
        return None
    at = max(falls_silent_at(waiting.state.window), waiting.now) + SILENCE_MARGIN_SECONDS
    # Lag would postpone that moment again and again.
    return at if waiting.schedule.overload.slowdown == 1.0 else max(at, waiting.next_tick)


def end_of_round(waiting: Waiting) -> float | None:
    """ROUND_SECONDS after the covered members were polled, their responses have arrived."""
    schedule = waiting.schedule
    has_rounds = schedule.pace is ClusterPace.ROUTINE or schedule.is_steady
    if not has_rounds or not schedule.has_member(MemberPace.COVERED):
        return None
    after, interval = waiting.next_tick, schedule.round_interval
    return after + interval - (after - schedule.phase - ROUND_SECONDS) % interval


def cause_unknown(waiting: Waiting) -> float | None:
    """Until the cause is named, after a fifth of the time since the last change.

    That is at least MIN_RATIONED_PAUSE_SECONDS and at most MAX_UNEXPLAINED_PAUSE_SECONDS.
    """
    demand = demand_of(waiting.schedule, waiting.state, waiting.now)
    if demand not in (Demand.UNEXPLAINED, Demand.SUSPECTED):
        return None
    return waiting.now + min(waiting.steady_seconds / 5, MAX_UNEXPLAINED_PAUSE_SECONDS)


def without_heartbeat(waiting: Waiting) -> float | None:
    """If no canary read would show a further failure, after the time since the last change.

    The symptoms of a lasting fault come and go, which does not count as a change.
    """
    schedule = waiting.schedule
    if schedule.has_member(MemberPace.COVERED):
        return None
    if schedule.is_settled and not waiting.shown:  # its polls show a further failure
        return None
    longest = schedule.profile.verdict_interval if waiting.shown else SINGLE.detector_interval
    changed_at = max(schedule.activity.faults_changed_at, schedule.availability_changed_at)
    return waiting.now + min(waiting.now - changed_at, longest)


def notification_due(waiting: Waiting) -> float | None:
    """People are to be notified, if the fault is still there."""
    episodes = (entry.incident.episode for entry in waiting.state.tracking.open)
    left = (one.seconds_left(DEFAULT_WAITS) for one in episodes if one and one.ongoing)
    return min((waiting.now + seconds for seconds in left if seconds > 0), default=None)


def recovery_due(waiting: Waiting) -> float | None:
    """A member that has returned has followed the leader for RECOVERY_SECONDS."""
    at = waiting.schedule.returned_at + RECOVERY_SECONDS
    return at if at > waiting.now else None


def detectors_due(waiting: Waiting) -> float:
    """A little over one round has passed. In a steady cluster, its round has ended."""
    return end_of_round(waiting) or waiting.now + waiting.schedule.profile.detector_interval


DEADLINES: Final = (fault_in_progress, member_falls_silent, end_of_round, verdict_due)
RATIONED_DEADLINES: Final = (
    cause_unknown,
    without_heartbeat,
    notification_due,
    recovery_due,
    detectors_due,
)
