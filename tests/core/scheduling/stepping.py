"""Evaluates readings at the depths that the scheduler chooses, without an event loop."""

from etcdscope.core.scheduling.profile import SINGLE
from etcdscope.core.scheduling.scheduled_step import scheduled_step
from etcdscope.core.scheduling.state import ClusterSchedule


def stepped(state, evaluations, profile=SINGLE):
    """Yield the result for each pair of a time and its readings."""
    schedule = ClusterSchedule(profile)
    for now, readings in evaluations:
        result = scheduled_step(schedule, state, readings, now)
        schedule, state = result.schedule, result.state
        yield result
