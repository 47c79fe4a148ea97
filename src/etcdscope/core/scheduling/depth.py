"""How much of the diagnosis an evaluation renews, and by which rule.

The first rule that applies decides. The rules' docstrings are the text of docs/scheduling.md.
"""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.anomalies import anomalies
from etcdscope.core.diagnose.step import State, unknown_since
from etcdscope.core.scheduling.profile import FLEET, SINGLE
from etcdscope.core.scheduling.readings import (
    falls_silent_at,
    has_new_scrape,
    needs_evaluation,
    state_changed,
)
from etcdscope.core.scheduling.state import ClusterPace, ClusterSchedule
from etcdscope.model.evaluation import Depth
from etcdscope.model.finding import SELF
from etcdscope.model.incident import warnings_and_critical
from etcdscope.model.reading import Reading
from etcdscope.model.timeseries.window import Window

STABLE_AFTER_SECONDS: Final = 10.0


class Arrival(Struct, frozen=True):
    """New readings. ``window`` has them, and ``state`` is that of the previous evaluation."""

    schedule: ClusterSchedule
    state: State
    readings: Sequence[Reading]
    window: Window

    @property
    def is_rationed(self) -> bool:
        return self.schedule.pace is ClusterPace.RATIONED


def depth_of(arrival: Arrival) -> tuple[Depth, str]:
    """Return the depth, and the name of the rule that decided."""
    return next((depth, rule.__name__) for rule, depth in DEPTH_RULES if rule(arrival))


def is_stable(schedule: ClusterSchedule, state: State, now: float) -> bool:
    """Return whether routine readings need no run of the detectors."""
    activity = schedule.activity
    return (
        not schedule.profile.is_check
        and state.reported is not None
        and not activity.triggered
        and now - activity.unchanged_since(schedule.profile) >= STABLE_AFTER_SECONDS
        and now - activity.detectors_ran_at < schedule.detector_interval
    )


def rationed_in_triage(arrival: Arrival) -> bool:
    """A member of a rationed cluster waits for its incident."""
    return arrival.is_rationed and arrival.schedule.awaits_incident(arrival.window.now)


def rationed(arrival: Arrival) -> bool:
    """The cluster is rationed, and this is no `check`."""
    return arrival.is_rationed and not arrival.schedule.profile.is_check


def state_change(arrival: Arrival) -> bool:
    """A poll begins to fail or to succeed, a member falls silent, or a leader or alarm changes."""
    before = arrival.state.window
    return state_changed(before, arrival.readings) or arrival.window.now > falls_silent_at(before)


def recent_verdict(arrival: Arrival) -> bool:
    """The verdict is younger than the profile's interval.

    During a fault the limit is a tenth of the time since the last change, and under a second.
    """
    activity, now = arrival.schedule.activity, arrival.window.now
    profile = arrival.schedule.profile
    pause = 0.0 if profile.is_check else profile.verdict_interval
    if activity.triggered:
        pause = min(pause, 0.1 * (now - activity.changed_at), SINGLE.verdict_interval)
    return now - activity.verdict_at < pause


def nothing_new(arrival: Arrival) -> bool:
    """Nothing has changed for STABLE_AFTER_SECONDS, and there is no new scrape or anomaly."""
    schedule, window = arrival.schedule, arrival.window
    # In a fleet some response is always late, so only scrapes and triggers cause a run.
    has_new_input = has_new_scrape if schedule.profile is FLEET else needs_evaluation
    return (
        is_stable(schedule, arrival.state, window.now)
        and unknown_since(arrival.state, window) == window.unknown_since
        and not has_new_input(window, schedule.activity.detectors_ran_at)
        and all(anomaly in schedule.activity.triggers for anomaly in anomalies(window))
    )


def explained_fault(arrival: Arrival) -> bool:
    """A fault is polled fast, its incident is open, and every finding has its cause."""
    activity = arrival.schedule.activity
    return (
        activity.triggered
        and not activity.unexplained
        and not arrival.schedule.profile.is_check
        and not arrival.window.through_prometheus
        and any(
            one.subject.kind != SELF.kind for one in warnings_and_critical(arrival.state.incidents)
        )
    )


def otherwise(_arrival: Arrival) -> bool:
    """No other rule applies."""
    return True


DEPTH_RULES: Final = (
    (rationed_in_triage, Depth.AVAILABILITY),
    (rationed, Depth.AFFECTED),
    (state_change, Depth.ALL),
    (recent_verdict, Depth.READINGS),
    (nothing_new, Depth.VERDICT),
    (explained_fault, Depth.AFFECTED),
    (otherwise, Depth.ALL),
)
