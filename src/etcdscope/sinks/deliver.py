"""Delivers the queued messages of one receiver in order, and retries until it accepts them."""

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.protocols import Clock, DeliveryError, Sink
from etcdscope.sinks.http import BusyError, RefusedError
from etcdscope.sinks.queue import Queue
from etcdscope.sinks.queue_file import QueueEntry

log = logging.getLogger(__name__)

FIRST_RETRY_SECONDS: Final = 0.5
LAST_RETRY_SECONDS: Final = 60.0
INCIDENTS: Final = frozenset({EventKind.OPENED, EventKind.CHANGED, EventKind.CLOSED})

_event: Final = msgspec.msgpack.Decoder(Event)


def encoded(event: Event) -> bytes:
    """Return an event as queued: MessagePack, since JSON has no infinity."""
    return msgspec.msgpack.encode(event)


async def _nothing() -> None:
    return


@dataclass(frozen=True, slots=True)
class ReceiverQueue:
    """A receiver and how messages are delivered to it.

    ``batch``: the most messages in one delivery, which succeeds or fails as a whole. ``timeout``:
    seconds for one delivery. ``again``: seconds after which ``deliver`` is called without new
    messages. ``wants``: the kinds of events that are queued. ``resume``: receives, at the start,
    the incidents that are still open. ``history``: it also receives the sampled history.
    ``decode``: reads a queued message; errors: ``ValueError``. ``pages``: people read it, so it
    receives the events as ``PagingFilter`` returns them.
    """

    sink: Sink
    batch: int = 1
    timeout: float = 10.0
    again: float | None = None
    wants: frozenset[EventKind] = INCIDENTS
    resume: Callable[[Sequence[Incident]], None] | None = None
    close: Callable[[], Awaitable[None]] = _nothing
    history: bool = False
    decode: Callable[[bytes], Any] = _event.decode
    pages: bool = False
    max_bytes: int | None = None


@dataclass(frozen=True, slots=True)
class SinkHealth:
    """State of a receiver. ``failing_since``: unix seconds. ``dropped``: messages lost so far."""

    name: str
    delivered: int = 0
    pending: int = 0
    failing_since: float | None = None
    last_error: str = ""
    dropped: int = 0


@dataclass(slots=True)
class Delivery:
    """Empties the queue of one receiver."""

    receiver: ReceiverQueue
    queue: Queue
    clock: Clock
    jitter: Callable[[float, float], float] = field(default=random.uniform)
    delivered: int = 0
    failures: int = 0
    failing_since: float | None = None
    last_error: str = ""
    retry_after: float = 0.0
    busy: bool = False

    @property
    def name(self) -> str:
        return self.receiver.sink.name

    @property
    def idle(self) -> bool:
        """Return whether waiting is pointless: everything is delivered, or the receiver fails."""
        pending = bool(self.queue[self.name].entries)
        return self.failures > 0 or not (pending or self.busy)

    def health(self) -> SinkHealth:
        backlog = self.queue[self.name]
        return SinkHealth(
            self.name,
            self.delivered,
            len(backlog.entries),
            self.failing_since,
            self.last_error,
            backlog.dropped,
        )

    async def run(self) -> None:
        """Deliver until cancelled."""
        while True:
            await self.deliver_once()
            if self.failures:
                await self.clock.sleep(self.pause())
            else:
                await self._wait_for_messages()

    async def deliver_once(self) -> None:
        """Try to deliver the oldest messages; without any, let the receiver repeat itself."""
        self.queue.trim(self.name)
        entries = self.queue.first(self.name, self.receiver.batch)
        if not entries and self.receiver.again is None:
            self.failures = 0  # the message that failed has expired
            return
        self.busy, self.retry_after = True, 0.0
        try:
            await self._deliver(entries)
        except RefusedError as error:
            self._failed(error)
            self.failures = 0  # try the next message at once
            self.delivered += error.accepted
            self.queue.remove(self.name, entries[: error.accepted])
            self.queue.remove(self.name, entries[error.accepted :], dropped=True)
        except DeliveryError as error:
            self._failed(error)
            self.retry_after = error.seconds if isinstance(error, BusyError) else 0.0
        else:
            self._succeeded(entries)
        finally:
            self.busy = False

    def pause(self) -> float:
        """Return the seconds until the next try: doubled each time up to a minute, with jitter."""
        longest = min(FIRST_RETRY_SECONDS * 2 ** min(self.failures - 1, 10), LAST_RETRY_SECONDS)
        pause = max(self.jitter(longest / 2, longest), self.retry_after)
        return min(pause, LAST_RETRY_SECONDS)

    async def _deliver(self, entries: Sequence[QueueEntry]) -> None:
        """Call the receiver. Every error, also a bug, becomes a ``DeliveryError``."""
        try:
            messages = [self.receiver.decode(entry.body) for entry in entries]
        except ValueError as error:
            raise RefusedError(
                f"queued by another version of etcdscope: {error}; dropped"
            ) from None
        try:
            async with asyncio.timeout(self.receiver.timeout):
                await self.receiver.sink.deliver(messages)
        except TimeoutError:
            seconds = f"{self.receiver.timeout:g} seconds"
            raise DeliveryError(f"{self.name} timed out after {seconds}") from None
        except DeliveryError:
            raise
        except Exception as error:
            log.exception("%s failed", self.name)
            raise RefusedError(f"a bug in {self.name}: {type(error).__name__}; dropped") from error

    def _succeeded(self, entries: Sequence[QueueEntry]) -> None:
        self.queue.remove(self.name, entries)
        self.delivered += len(entries)
        if self.failing_since is not None:
            log.info("%s accepts messages again", self.name)
        self.failures, self.failing_since = 0, None

    def _failed(self, error: DeliveryError) -> None:
        self.failures += 1
        if self.failing_since is None:
            self.failing_since = self.clock.now()
        if str(error) != self.last_error or self.failures == 1:  # log each error once
            log.warning("%s", error)
        self.last_error = str(error)

    async def _wait_for_messages(self) -> None:
        """Wait for a message, or until the receiver wants to repeat itself."""
        arrived = self.queue[self.name].arrived
        if arrived.is_set():
            return
        if self.receiver.again is None:
            await arrived.wait()
            return
        waits = [
            asyncio.ensure_future(arrived.wait()),
            asyncio.ensure_future(self.clock.sleep(self.receiver.again)),
        ]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
