"""Paces a chat or a mailbox: the first incident of a burst at once, the others as summaries.

Every notification stays in the queue until a message that covers it is accepted. A crash therefore
loses only the pacing, and the next run sends sooner.
"""

from collections.abc import Sequence
from typing import Final

from etcdscope.agent.sinks.pending import Pending, Priority, Selection, first_of_thread, most_urgent

# The wait after a single message, and after each further summary in a row. A burst of five minutes
# makes five messages.
WAITS_SECONDS: Final = (10.0, 30.0, 90.0, 180.0)
MAX_CRITICAL_WAIT_SECONDS: Final = 30.0
# For this many causes in a burst, the first critical incident does not wait at all.
MAX_IMMEDIATE_CAUSES: Final = 2


class BurstPacer:
    def __init__(self) -> None:
        self._sent_at = float("-inf")
        self._summaries = 0
        self._last_thread = ""
        self._critical_causes: set[str] = set()

    @property
    def _next_at(self) -> float:
        return self._sent_at + WAITS_SECONDS[min(self._summaries, len(WAITS_SECONDS) - 1)]

    def select(self, pending: Sequence[Pending], now: float) -> Selection:
        """Return the next message for these notifications, which are ordered by age."""
        self._sent_at = min(self._sent_at, now)  # the clock may have been set back
        urgent, threads = most_urgent(pending), {one.thread for one in pending}
        if self._begins_burst(pending) and urgent.priority is not Priority.REMINDER:
            return Selection([urgent], paced=True)
        if threads == {self._last_thread}:  # one incident by itself is no burst
            return Selection([urgent])
        critical = [one for one in pending if one.priority is Priority.CRITICAL]
        unreported = [one for one in critical if one.cause not in self._critical_causes]
        if unreported and len(self._critical_causes) < MAX_IMMEDIATE_CAUSES:
            return Selection([first_of_thread(pending, unreported[0])])
        due_at = self._next_at
        if critical:
            due_at = min(due_at, self._sent_at + MAX_CRITICAL_WAIT_SECONDS)
        return Selection(pending if len(threads) > 1 else [urgent], due_at, paced=True)

    def delivered(self, selection: Selection, now: float) -> None:
        pending, is_summary = selection.pending, len(selection.pending) > 1
        if self._begins_burst(pending):
            self._summaries = 0
            self._critical_causes.clear()
        self._critical_causes |= {one.cause for one in pending if one.priority is Priority.CRITICAL}
        self._last_thread = "" if is_summary else pending[0].thread
        # Reminders must not make the next new incident wait.
        if selection.paced and any(one.priority is not Priority.REMINDER for one in pending):
            self._sent_at = now
            self._summaries = self._summaries + 1 if is_summary else 0

    def _begins_burst(self, pending: Sequence[Pending]) -> bool:
        return pending[0].entry.at >= self._next_at
