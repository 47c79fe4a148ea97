"""Delivers the queued messages of one receiver, and retries until it accepts them."""

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Any, Final, Protocol

import msgspec

from etcdscope.agent.sinks.http import BusyError, Post, RefusedError, RejectedError
from etcdscope.agent.sinks.matchers import LabelMatcher
from etcdscope.agent.sinks.notification import Delay, Notification, Summary
from etcdscope.agent.sinks.pending import Pending, Selection
from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.queue_file import QueueEntry
from etcdscope.agent.sinks.receipts import ReceiptStore
from etcdscope.agent.sinks.scheduler import Scheduler
from etcdscope.model.episode import NO_WAITS, Waits
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.protocols import Clock, DeliveryError, Sink
from etcdscope.model.records import replace

log = logging.getLogger(__name__)

FIRST_RETRY_SECONDS: Final = 0.5
MAX_RETRY_SECONDS: Final = 60.0
# How often a message that waits for the partner is considered again.
GATE_SECONDS: Final = 1.0
# A message that people get this long after it was written says so.
LATE_SECONDS: Final = 60.0
INCIDENT_EVENTS: Final = frozenset({EventKind.OPENED, EventKind.CHANGED, EventKind.CLOSED})

_notification_decoder: Final = msgspec.msgpack.Decoder(Notification)


def encode_event(event: Event) -> bytes:
    """Return an event as queued: MessagePack, since JSON has no infinity."""
    return msgspec.msgpack.encode(event)


async def _noop() -> None:
    return


@dataclass(frozen=True, slots=True)
class ReceiverQueue:
    """A receiver and how messages are delivered to it.

    - ``batch``: the most messages in one delivery. ``timeout``: seconds for one delivery.
    - ``resend_seconds``: seconds after which ``deliver`` is called without new messages.
    - ``wants``, ``min_severity``, ``matchers``: the kinds of events and the incidents that it gets.
    - ``pages``: people read it, so that an incident ends for it when only a note is left,
      and critical incidents go first. Other receivers get their messages strictly in order.
    - ``alerts``: it is a program that notifies people, and so has their waits by default.
    - ``notify_after``: its waits, once the configuration has decided them.
    - ``summarizes``: it gets a burst of incidents as a ``Summary``, and an outage as one thread.
    - ``repeat_seconds``: after this time, it is reminded of an open incident; 0: never.
    - ``repeat_spacing_seconds``: the shortest time between two reminders, for its rate limit.
    - ``history``: it gets the sampled history. ``max_bytes``: the size of its queue.
    - ``decode``: reads a queued message, or raises ``ValueError``.
    - ``resume``: takes the incidents that the receiver knows from before a restart or reload.
    - ``evaluated``: is called for as long as the agent evaluates clusters.
    - ``group``: its name in ``[receivers.NAME]``. ``destination``: identifies it under any name.
    - ``reply``: returns the response to the last delivery.
    - ``accepted_at``: returns when it last accepted a request, also one that was not queued.
    - ``retired``: it was removed from the configuration, and only gets the ends that it is owed.
    - ``in_use``: is held during a delivery, so that a test of the receiver waits for its turn.
    """

    sink: Sink
    batch: int = 1
    timeout: float = 10.0
    resend_seconds: float | None = None
    wants: frozenset[EventKind] = INCIDENT_EVENTS
    resume: Callable[[Sequence[Notification]], None] | None = None
    close: Callable[[], Awaitable[None]] = _noop
    history: bool = False
    decode: Callable[[bytes], Any] = _notification_decoder.decode
    pages: bool = False
    max_bytes: int | None = None
    min_severity: Severity = Severity.INFO
    matchers: tuple[LabelMatcher, ...] = ()
    group: str = ""
    destination: str = field(default="", repr=False)
    reply: Callable[[], str] = str
    accepted_at: Callable[[], float | None] = lambda: None
    evaluated: Callable[[], None] | None = None
    retired: bool = False
    summarizes: bool = False
    repeat_seconds: float = 0.0
    repeat_spacing_seconds: float = 0.0
    alerts: bool = False
    notify_after: Waits | None = None
    in_use: asyncio.Lock = field(default_factory=asyncio.Lock, compare=False, repr=False)

    @property
    def waits(self) -> Waits:
        return self.notify_after or NO_WAITS

    @property
    def follows_policy(self) -> bool:
        """Return whether the notification policy decides. If not, it gets every event at once."""
        return self.waits != NO_WAITS and EventKind.OPENED in self.wants

    @property
    def has_alerts(self) -> bool:
        """Return whether it keeps an alert for each thread, which people can acknowledge."""
        return self.alerts or (self.pages and not self.summarizes)

    @property
    def name(self) -> str:
        return self.qualified(self.sink.name)

    def qualified(self, sink_name: str) -> str:
        return f"{self.group}: {sink_name}" if self.group else sink_name

    @property
    def effective_min_severity(self) -> Severity:
        return Severity.WARNING if self.pages or self.follows_policy else self.min_severity

    def using_post(self, post: Post) -> "ReceiverQueue":
        """Return the queue of a sink that sends its messages with ``post``."""
        destination = post.receiver.url + self.destination
        return replace(
            self,
            close=post.close,
            reply=lambda: post.reply,
            accepted_at=lambda: post.accepted_at,
            destination=destination,
        )


@dataclass(frozen=True, slots=True)
class SinkHealth:
    """State of a receiver. ``failing_since``: unix seconds. ``dropped``: messages lost so far."""

    name: str
    delivered: int = 0
    pending: int = 0
    failing_since: float | None = None
    last_error: str = ""
    dropped: int = 0


class Gate(Protocol):
    """Shares a chat with another agent. See ``pair/gate.py``."""

    async def release(self, *, stopping: bool) -> int: ...
    def as_reply(self, message: Notification) -> Notification: ...
    def delivered(self, entries: Sequence[QueueEntry]) -> None: ...


@dataclass(slots=True, eq=False)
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
    name: str = ""
    receipts: ReceiptStore | None = None
    delivered_at: float | None = None
    gate: Gate | None = None
    _released_seq: float = inf
    _scheduler: Scheduler | None = None
    _stopping: bool = False
    _replaced: list[ReceiverQueue] = field(default_factory=list)
    _reconfigured: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self.name = self.name or self.receiver.name
        if self.receiver.pages:
            self._scheduler = Scheduler(self.receiver.decode, summarizes=self.receiver.summarizes)

    def continue_with(self, receiver: ReceiverQueue) -> None:
        """Use new settings from the next delivery on. One that is under way is not interrupted."""
        self._replaced.append(self.receiver)
        self.receiver, self.name = receiver, receiver.name
        self._reconfigured.set()

    def stop_pacing(self) -> None:
        """Send summaries without waiting for more incidents, because the agent stops."""
        self._stopping = True
        self.queue[self.name].appended.set()

    async def close(self) -> None:
        for receiver in (*self._replaced, self.receiver):
            await receiver.close()

    @property
    def entries(self) -> Sequence[QueueEntry]:
        return self.queue[self.name].entries

    def skip(self, entries: Sequence[QueueEntry]) -> None:
        """Remove messages that the receiver has accepted from another agent."""
        self.queue.remove(self.name, entries)
        if self.receipts:
            self.receipts.delivered(self.name, entries, in_summary=False)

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
            None if self.receiver.retired else self.failing_since,
            self.last_error,
            backlog.dropped,
        )

    async def run(self) -> None:
        """Deliver until cancelled."""
        while True:
            self._reconfigured.clear()
            while self._replaced:
                await self._replaced.pop().close()
            appended = self.queue[self.name].appended
            appended.clear()
            if self.gate:
                self._released_seq = await self.gate.release(stopping=self._stopping)
            wait = self._seconds_until_due()
            if wait > 0 and not self._stopping:
                await _wait_for_any(self.clock.sleep(wait), appended.wait())
                continue
            await self.deliver_once()
            if self.failures:
                await self._back_off()
            else:
                await self._wait_for_messages()

    def _seconds_until_due(self) -> float:
        selection = self._select()
        wait = selection.due_at - self.clock.now()
        if self.entries and self.entries[-1].seq > self._released_seq:
            return min(wait, GATE_SECONDS) if selection.pending else GATE_SECONDS
        return wait

    async def deliver_once(self) -> None:
        """Try to deliver the next messages now; without any, let the receiver repeat itself."""
        self.queue.trim(self.name)
        selection = self._select()
        if not selection.pending and self.receiver.resend_seconds is None:
            self.failures = 0  # the message that failed has expired
            return
        self.busy, self.retry_after = True, 0.0
        try:
            await self.queue.write_ahead(selection.entries)
            await self._deliver(selection.entries)
        except RefusedError as error:
            self._refused(selection, error)
        except DeliveryError as error:
            self._failed(error)
            self.retry_after = error.seconds if isinstance(error, BusyError) else 0.0
            if self._scheduler:
                rejected = isinstance(error, RejectedError)
                self._drop(self._scheduler.failed(selection, rejected=rejected))
        else:
            self._succeeded(selection)
        finally:
            self.busy = False

    def _select(self) -> Selection:
        if self._scheduler:
            released = (one for one in self.entries if one.seq <= self._released_seq)
            return self._scheduler.select(released, self.clock.now())
        return Selection([*map(Pending, self.queue.first(self.name, self.receiver.batch))])

    def _is_summary(self, entries: Sequence[QueueEntry]) -> bool:
        return self.receiver.summarizes and len(entries) > 1

    async def _back_off(self) -> None:
        if self._scheduler and self._scheduler.wants_probe:
            return
        interruptions = [self._reconfigured.wait()]
        if self._scheduler and self._scheduler.suspects_a_message and not self.retry_after:
            interruptions.append(self.queue[self.name].appended.wait())
        await _wait_for_any(self.clock.sleep(self.retry_delay()), *interruptions)

    def retry_delay(self) -> float:
        """Return the seconds until the next try: doubled each time up to a minute, with jitter."""
        ceiling = min(FIRST_RETRY_SECONDS * 2 ** min(self.failures - 1, 10), MAX_RETRY_SECONDS)
        retry_delay = max(self.jitter(ceiling / 2, ceiling), self.retry_after)
        return min(retry_delay, MAX_RETRY_SECONDS)

    async def _deliver(self, entries: Sequence[QueueEntry]) -> None:
        """Call the receiver. Every error, also a bug, becomes a ``DeliveryError``."""
        try:
            messages = [self.receiver.decode(entry.body) for entry in entries]
        except ValueError as error:
            raise RefusedError(
                f"queued by another version of etcdscope: {error}; dropped"
            ) from None
        if self._scheduler:
            now, is_outdated = self.clock.now(), self._scheduler.is_outdated
            messages = [
                _with_delay(message, now, outdated=is_outdated(entry))
                for entry, message in zip(entries, messages, strict=True)
            ]
        if self.gate:
            messages = [*map(self.gate.as_reply, messages)]
        if self._is_summary(entries):
            messages = [Summary(tuple(messages))]
        try:
            async with self.receiver.in_use, asyncio.timeout(self.receiver.timeout):
                await self.receiver.sink.deliver(messages)
        except TimeoutError:
            seconds = f"{self.receiver.timeout:g} seconds"
            raise DeliveryError(f"{self.name} timed out after {seconds}") from None
        except DeliveryError:
            raise
        except Exception as error:
            log.exception("%s failed", self.name)
            raise RefusedError(f"a bug in {self.name}: {type(error).__name__}; dropped") from error

    def _accept(self, entries: Sequence[QueueEntry]) -> None:
        if not entries:
            return
        self.queue.remove(self.name, entries)
        if self.gate:
            self.gate.delivered(entries)
        self.delivered += len(entries)
        self.delivered_at = self.clock.now()
        if self.receipts and self.receiver.wants:
            self.receipts.delivered(self.name, entries, in_summary=self._is_summary(entries))

    def _drop(self, entries: Sequence[QueueEntry]) -> None:
        if not entries:
            return
        self.queue.remove(self.name, entries, dropped=True)
        if self.receipts and self.receiver.wants:
            self.receipts.dropped(self.name, entries)

    def _refused(self, selection: Selection, error: RefusedError) -> None:
        self._failed(error)
        self.failures = 0  # try the next message at once
        if self._scheduler:
            self._drop(self._scheduler.refused(selection))
        else:
            self._accept(selection.entries[: error.accepted])
            self._drop(selection.entries[error.accepted :])

    def _succeeded(self, selection: Selection) -> None:
        self._accept(selection.entries)
        if self._scheduler:
            self._drop(self._scheduler.delivered(selection, self.clock.now()))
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
        not_empty = self.queue[self.name].not_empty
        if not_empty.is_set():
            return
        if self.receiver.resend_seconds is None:
            await not_empty.wait()
            return
        await _wait_for_any(not_empty.wait(), self.clock.sleep(self.receiver.resend_seconds))


def _with_delay(message: Notification, now: float, *, outdated: bool) -> Notification:
    late = now - message.at
    return replace(message, delay=Delay(late, outdated)) if late >= LATE_SECONDS else message


async def _wait_for_any(*awaitables: Awaitable[object]) -> None:
    waits = [asyncio.ensure_future(one) for one in awaitables]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()
