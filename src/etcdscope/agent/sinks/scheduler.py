"""Chooses the next message for a receiver that people read, so that none blocks the others.

An error such as 500 does not say whether the receiver is down or dislikes one message. After a few
of them, another message is tried. If that one is accepted, the rejected one is quarantined.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final

from etcdscope.agent.sinks.bursts import BurstPacer
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.pending import Pending, Selection, first_for_pager, most_urgent
from etcdscope.agent.sinks.queue_file import QueueEntry

REJECTIONS_BEFORE_PROBE: Final = 3
# Of a message that was quarantined. With the pauses between them, these take about three minutes.
REJECTIONS_BEFORE_DROP: Final = 10


class Scheduler:
    """Each method that takes the result of a delivery returns the entries to drop."""

    def __init__(self, decode: Callable[[bytes], Notification], *, summarizes: bool) -> None:
        self._decode = decode
        self._pacer = BurstPacer() if summarizes else None
        self._pending: dict[int, Pending] = {}
        self._suspected: Sequence[Pending] = ()

    @property
    def wants_probe(self) -> bool:
        """Return whether another message should be tried now, without the pause after a failure."""
        return bool(self._probe_candidates())

    @property
    def suspects_a_message(self) -> bool:
        """Return whether the receiver may accept a new message although it fails."""
        return any(
            one.quarantined or one.rejections >= REJECTIONS_BEFORE_PROBE
            for one in self._pending.values()
        )

    def is_outdated(self, entry: QueueEntry) -> bool:
        """Return whether a later message of the same thread is waiting behind this one."""
        own = self._pending.get(entry.seq)
        later = (one for seq, one in self._pending.items() if seq > entry.seq)
        return own is not None and any(one.thread == own.thread for one in later)

    def select(self, entries: Iterable[QueueEntry], now: float) -> Selection:
        known = self._pending
        self._pending = {one.seq: known.get(one.seq) or self._read(one) for one in entries}
        if candidates := self._probe_candidates():
            return Selection([most_urgent(candidates)], probe=True)
        pending = [one for one in self._pending.values() if not one.quarantined]
        if not pending:
            return Selection([*self._pending.values()][:1])
        if self._pacer and not any(one.send_separately for one in pending):
            return self._pacer.select(pending, now)
        return Selection([most_urgent(pending) if self._pacer else first_for_pager(pending)])

    def delivered(self, selection: Selection, now: float) -> list[QueueEntry]:
        """Drop what it has overtaken in its thread: a start after the end would stay open."""
        if selection.probe:
            self._isolate(self._suspected)
        self._suspected = ()
        if self._pacer:
            self._pacer.delivered(selection, now)
        for one in selection.pending:
            del self._pending[one.entry.seq]
        newest = {one.thread: one.entry.seq for one in selection.pending}
        return [one.entry for seq, one in self._pending.items() if seq < newest.get(one.thread, 0)]

    def refused(self, selection: Selection) -> list[QueueEntry]:
        """Drop an invalid message. The parts of an invalid summary are sent one by one."""
        self._suspected = ()
        if len(selection.pending) == 1:
            return selection.entries
        self._isolate(selection.pending)
        return []

    def failed(self, selection: Selection, *, rejected: bool) -> list[QueueEntry]:
        """Take an error. ``rejected``: it may have been about the message."""
        self._suspected = ()
        if not rejected:
            return []
        for one in selection.pending:
            one.rejections += 1
            one.failed_probes += selection.probe
        first = selection.pending[0]
        if first.quarantined:
            return [first.entry] if first.rejections >= REJECTIONS_BEFORE_DROP else []
        if first.rejections >= REJECTIONS_BEFORE_PROBE and not selection.probe:
            self._suspected = selection.pending
            if not self.wants_probe:  # a later success could just as well be a recovery
                self._suspected = ()
        return []

    def _isolate(self, rejected: Sequence[Pending]) -> None:
        for one in rejected:
            one.rejections, one.send_separately, one.quarantined = 0, True, len(rejected) == 1

    def _probe_candidates(self) -> list[Pending]:
        """Return the other notifications that were probed least often."""
        if not self._suspected:
            return []
        single = self._suspected[0] if len(self._suspected) == 1 else None
        others = [one for one in self._pending.values() if not (one.quarantined or one is single)]
        fewest = min((one.failed_probes for one in others), default=0)
        return [one for one in others if one.failed_probes == fewest]

    def _read(self, entry: QueueEntry) -> Pending:
        with suppress(ValueError):  # its delivery reports the error
            return Pending.of(entry, self._decode(entry.body))
        return Pending(entry, send_separately=True)
