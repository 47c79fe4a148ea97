"""Decides when a receiver is reminded of the incidents that are still open."""

from collections.abc import Callable, Iterable

from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.tracking import TrackedIncident


def due_reminders(
    receiver: ReceiverQueue,
    incidents: Iterable[TrackedIncident],
    now: float,
    is_silenced: Callable[[TrackedIncident], bool],
) -> list[TrackedIncident]:
    """Return the incidents to repeat now, beginning with the one that has waited longest."""
    name, interval = receiver.name, receiver.repeat_seconds

    def waited(tracked: TrackedIncident) -> float:
        return now - tracked.sent[name].at

    known = sorted((one for one in incidents if name in one.sent), key=waited, reverse=True)
    if not known or waited(known[0]) < interval:
        return []
    if waited(known[-1]) < receiver.repeat_spacing_seconds:
        return []
    # Those that are due soon join the same summary.
    least = interval / 2 if receiver.summarizes else interval
    due = [one for one in known if waited(one) >= least and _persists(one) and not is_silenced(one)]
    if not due or waited(due[0]) < interval:
        return []
    return due[:1] if receiver.repeat_spacing_seconds else due


def _persists(tracked: TrackedIncident) -> bool:
    """Return whether the fault is known to go on. Otherwise, another agent may have resolved it."""
    incident = tracked.incident
    return tracked.needs_attention and not (incident.recovering or tracked.held_until)
