"""Decides when a receiver is reminded of the incidents that are still open."""

from collections.abc import Callable, Collection
from typing import Final

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.tracking import TrackedIncident
from etcdscope.core.diagnose.lifecycle.severity import DOWNGRADE_AFTER_SECONDS
from etcdscope.model.finding import Severity

# By this time, an update or the end has said that a fault is no longer critical.
_IMPROVEMENT_SENT_SECONDS: Final = 2 * DOWNGRADE_AFTER_SECONDS


def due_reminders(
    receiver: ReceiverQueue,
    incidents: Collection[TrackedIncident],
    now: float,
    is_silenced: Callable[[TrackedIncident], bool],
) -> list[TrackedIncident]:
    """Return the incidents to repeat now, beginning with the one that has waited longest."""
    name, interval = receiver.name, receiver.repeat_seconds

    def waited(tracked: TrackedIncident) -> float:
        return now - tracked.sent[name].at

    notified = sorted((one for one in incidents if name in one.sent), key=waited, reverse=True)
    if not notified or waited(notified[0]) < interval:
        return []
    if waited(notified[-1]) < receiver.repeat_spacing_seconds:
        return []
    # Those that are due soon join the same summary.
    min_wait = interval / 2 if receiver.summarizes else interval
    due = [
        one
        for one in notified
        if waited(one) >= min_wait and persists(one) and not is_silenced(one)
    ]
    due = [one for one in due if not _has_just_improved(one, name, now)]
    if receiver.has_alerts and receiver.follows_policy:
        # The other agent of a pair may have replaced the warning already. A reminder would open
        # its alert again.
        worsening = {one.cluster for one in incidents if _is_about_to_page(one, receiver)}
        due = [
            one
            for one in due
            if one.cluster not in worsening or one.sent[name].about.severity is Severity.CRITICAL
        ]
    if not due or waited(due[0]) < interval:
        return []
    return due[:1] if receiver.repeat_spacing_seconds else due


def _is_about_to_page(tracked: TrackedIncident, receiver: ReceiverQueue) -> bool:
    """Return whether a critical fault is present, and has not outlasted its wait yet."""
    episode = tracked.incident.episode
    if episode is None or not (tracked.incident.open and episode.ongoing_critical):
        return False
    return episode.seconds_left(receiver.waits) > 0


def _has_just_improved(tracked: TrackedIncident, name: str, now: float) -> bool:
    """Return whether a reminder would page for a critical fault that is over."""
    episode = tracked.incident.episode
    if episode is None or episode.critical is None or episode.ongoing_critical:
        return False
    was_critical = tracked.sent[name].about.severity is Severity.CRITICAL
    return was_critical and now - episode.critical.seen_at < _IMPROVEMENT_SENT_SECONDS


def persists(tracked: TrackedIncident) -> bool:
    """Return whether the fault is known to go on. Otherwise, another agent may have resolved it."""
    incident = tracked.incident
    return tracked.needs_attention and not (incident.recovering or tracked.held_until)
