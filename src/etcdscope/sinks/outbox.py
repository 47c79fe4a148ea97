"""The outbox: queues every event for the receivers that want it, and delivers in the background."""

import asyncio
import logging
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Clock
from etcdscope.sinks.compression import compressed
from etcdscope.sinks.deliver import Delivery, ReceiverQueue, SinkHealth, encoded
from etcdscope.sinks.paging import PagingFilter
from etcdscope.sinks.queue import Bounds, Queue
from etcdscope.sinks.queue_file import QueueFile

log = logging.getLogger(__name__)

# How long a clean stop waits for receivers.
FLUSH_SECONDS: Final = 2.0
_POLL_SECONDS: Final = 0.02


class Outbox:
    """Delivers events to all receivers, each through a queue of its own.

    ``path``: the queue's file (``queue.db`` in the data directory); None keeps it in memory.
    Errors: ``QueueFileError`` if the file cannot be opened, ``ValueError`` if two receivers have
    the same name.
    """

    def __init__(
        self,
        receivers: Iterable[ReceiverQueue],
        clock: Clock,
        path: Path | None = None,
        bounds: Bounds | None = None,
    ) -> None:
        receivers = tuple(receivers)
        max_bytes = {one.sink.name: one.max_bytes for one in receivers if one.max_bytes}
        self.queue = Queue(clock, bounds, QueueFile(path) if path else None, max_bytes)
        self.durable = path is not None
        self.deliveries = tuple(Delivery(receiver, self.queue, clock) for receiver in receivers)
        self._paging = PagingFilter()
        names = [delivery.name for delivery in self.deliveries]
        if twice := next((n for n in names if names.count(n) > 1), None):
            raise ValueError(f"two receivers are called {twice!r}: rename one of them")

    def resume(self, incidents: Sequence[Incident]) -> None:
        """Pass on the incidents that are still open since the previous run; call before ``run``.

        Receivers that repeat open incidents then end the others of that run.
        """
        self._paging.resume(incidents)
        for delivery in self.deliveries:
            if delivery.receiver.resume:
                delivery.receiver.resume(incidents)

    def put(self, events: Iterable[Event]) -> None:
        """Queue events without waiting."""
        for event in events:
            self._put(event, pages=False)
            # Before the queue: after a restart nobody knows what its earlier messages were.
            if page := self._paging.follow(event):
                self._put(page, pages=True)

    def _put(self, event: Event, *, pages: bool) -> None:
        body: bytes | None = None
        for delivery in self.deliveries:
            if delivery.receiver.pages is pages and event.kind in delivery.receiver.wants:
                body = body or encoded(event)
                self.queue.put(delivery.name, body)

    def put_history(self, request: bytes) -> None:
        """Queue a part of the history, for the receivers that want it."""
        for delivery in self.deliveries:
            if delivery.receiver.history:
                self.queue.put(delivery.name, compressed(request))

    async def run(self) -> None:
        """Deliver until cancelled. Undelivered messages are then on disk."""
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self.queue.keep())
                for delivery in self.deliveries:
                    group.create_task(delivery.run())
        finally:
            for delivery in self.deliveries:
                await delivery.receiver.close()

    async def flush(self, seconds: float = FLUSH_SECONDS) -> bool:
        """Wait until everything is delivered while ``run`` still runs; return whether it was.

        Waits no longer than ``seconds``, and not for a receiver that fails: its messages stay in
        the queue or, without a data directory, are lost, which is logged.
        """
        try:
            async with asyncio.timeout(seconds):
                while not all(delivery.idle for delivery in self.deliveries):  # noqa: ASYNC110  # once, at the end
                    await asyncio.sleep(_POLL_SECONDS)
                await self.queue.saved()
        except TimeoutError:
            pass
        left = [health for health in self.health() if health.pending]
        for health in left:
            fate = "wait on disk" if self.durable else "are lost: there is no data directory"
            log.warning(
                "%s: %d messages were not delivered and %s", health.name, health.pending, fate
            )
        return not left

    def health(self) -> tuple[SinkHealth, ...]:
        return tuple(delivery.health() for delivery in self.deliveries)
