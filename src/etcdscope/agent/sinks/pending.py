"""Queued notifications, and the order in which people should get them."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum

from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.queue_file import QueueEntry
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind


class Priority(IntEnum):
    CRITICAL = 0
    NORMAL = 1
    REMINDER = 2


@dataclass(slots=True, eq=False)
class Pending:
    """A queued notification. Those with one ``thread`` are about one fault, and keep their order.

    ``alert_keys``: those that it opens or resolves. Another thread may use one of them later.
    ``rejections``: errors of the receiver that may have been about this message.
    ``send_separately``: it must not be part of a summary.
    ``quarantined``: the receiver accepts others, but not this one.
    """

    entry: QueueEntry
    thread: str = ""
    cause: str = ""
    priority: Priority = Priority.NORMAL
    alert_keys: frozenset[str] = frozenset()
    rejections: int = 0
    failed_probes: int = 0
    send_separately: bool = False
    quarantined: bool = False

    @classmethod
    def of(cls, entry: QueueEntry, message: Notification) -> "Pending":
        incident = message.about
        priority = Priority.NORMAL
        if message.reminder:
            priority = Priority.REMINDER
        elif incident.severity is Severity.CRITICAL and message.kind is not EventKind.CLOSED:
            priority = Priority.CRITICAL
        return cls(entry, message.thread.key, incident.cause, priority, message.all_alert_keys)


@dataclass(frozen=True, slots=True)
class Selection:
    """What to send next; several notifications make a summary. ``due_at``: unix seconds.

    ``paced``: the wait for the next summary begins with it. ``probe``: it tests whether the
    receiver rejects everything, or only the previous selection.
    """

    pending: Sequence[Pending]
    due_at: float = 0.0
    paced: bool = False
    probe: bool = False

    @property
    def entries(self) -> list[QueueEntry]:
        return [one.entry for one in self.pending]


def most_urgent(pending: Sequence[Pending]) -> Pending:
    """Return the oldest notification of the thread with the highest priority."""
    return first_of_thread(pending, min(pending, key=lambda one: one.priority))


def first_for_pager(pending: Sequence[Pending]) -> Pending:
    """Return the most urgent notification, or an earlier one that would resolve its alert."""
    chosen = most_urgent(pending)
    for earlier in reversed(pending[: pending.index(chosen)]):
        if earlier.thread == chosen.thread or earlier.alert_keys & chosen.alert_keys:
            chosen = earlier
    return chosen


def first_of_thread(pending: Sequence[Pending], member: Pending) -> Pending:
    return next(one for one in pending if one.thread == member.thread)
