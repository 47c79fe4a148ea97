"""Joins the scheduler to the diagnosis: chooses a scope, evaluates, and updates the schedule."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from etcdscope.core.diagnose.causes import ABSENT, OUTAGE, UNREACHABLE
from etcdscope.core.diagnose.step import State, advanced, diagnose
from etcdscope.core.scheduling.depth import Arrival, depth_of
from etcdscope.core.scheduling.state import ClusterPace, ClusterSchedule
from etcdscope.model.evaluation import EvaluationScope, TargetKey
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace

# A slow response rations a cluster of a fleet for some seconds, which hides nothing.
SPARSE_AFTER_SECONDS: Final = 5.0


class Evaluated(NamedTuple):
    """``step`` gives the same state and events for the readings and scope of ``evaluation``."""

    schedule: ClusterSchedule
    state: State
    evaluation: Evaluation
    events: list[Event]


def scheduled_step(
    schedule: ClusterSchedule,
    before: State,
    readings: Sequence[Reading],
    now: float,
    dropped: tuple[TargetKey, ...] = (),
) -> Evaluated:
    rationed, first = schedule.pace is ClusterPace.RATIONED, not before.window.began
    with advanced(before, readings, now, dropped) as window:
        depth, _ = depth_of(Arrival(schedule, before, readings, window))
        scope = EvaluationScope(
            depth,
            sparse=rationed and now - schedule.activity.rationed_since >= SPARSE_AFTER_SECONDS,
            dropped=dropped,
            first=first,
            keeps_blind_spots=first and bool(before.blind),
        )
        state, events = diagnose(before, window, readings, scope)
        # The triggers use facts that the detectors have just computed.
        cached = replace(state, window=replace(state.window, memo=window.memo))
        activity = schedule.activity.after(
            depth, before, cached, schedule.profile, rationed=rationed
        )
    schedule = schedule.after_evaluation(activity, _named_endpoints(state), now)
    return Evaluated(schedule, state, Evaluation(now, tuple(readings), scope), events)


def _named_endpoints(state: State) -> list[str]:
    """The members whose loss is a lost quorum have no incidents of their own."""
    lasting = [entry for entry in state.tracking.open if not entry.cause_is_over]
    keys = [(entry.incident.cause, entry.incident.subject) for entry in lasting]
    keys += [key for entry in lasting if entry.incident.cause in OUTAGE for key in entry.keys]
    named = {subject.name for cause, subject in keys if cause in ABSENT | UNREACHABLE}
    return [endpoint for endpoint, member in state.window.endpoints.items() if member in named]
