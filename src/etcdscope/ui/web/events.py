"""The event stream: live changes, encoded once for all clients.

Incidents, verdicts and blind spots go through a ring buffer, from which a client that reconnects
receives the missed ones. Of a cluster's state only the newest one is sent. Slow clients are
disconnected, and reconnect.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from typing import Final, Protocol

import msgspec

from etcdscope import __version__
from etcdscope.agent.views.incident_lines import event_line
from etcdscope.agent.views.shapes import HelloObject, LiveObject, ResetObject, SummaryObject
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.public.contract import encode_line
from etcdscope.model.records import replace
from etcdscope.model.text.printable import json_bytes

MAX_RING_EVENTS: Final = 1_000
MAX_RING_BYTES: Final = 16 << 20  # those of other agents may have any size
MAX_QUEUED_EVENTS: Final = 256  # maximum queue of one client before it is disconnected
MAX_SUBSCRIBERS: Final = 512
HEARTBEAT_SECONDS: Final = 5.0
# Seconds between two states of one cluster: normally, and after an event.
STATE_INTERVAL_SECONDS: Final = 1.0
TICK_SECONDS: Final = 0.25
# Seconds between two summaries if only numbers changed.
SUMMARY_INTERVAL_SECONDS: Final = 5.0
_EVENT_NAMES: Final[Mapping[EventKind, str]] = {
    EventKind.VERDICT: "verdict",
    EventKind.BLIND_SPOT: "blind-spot",
    EventKind.SIGHTED: "blind-spot",
}


class Presenter(Protocol):
    """One cluster of the stream. ``version``: changes whenever its state may have changed."""

    @property
    def former_names(self) -> tuple[str, ...]: ...

    @property
    def version(self) -> float: ...
    def summary(self) -> SummaryObject: ...
    def live(self) -> LiveObject: ...


@dataclass(frozen=True, slots=True)
class StreamEvent:
    """One encoded event. ``key``: of its cluster."""

    event_id: int
    key: str
    encoded: bytes


def encode_event(name: str, event_id: int, data: bytes) -> bytes:
    return b"event: %s\nid: %d\ndata: %s\n\n" % (name.encode(), event_id, json_bytes(data))


@dataclass(slots=True, eq=False)
class Subscriber:
    """One client. ``key``: its cluster, empty for all. ``states``: unsent states by cluster."""

    key: str
    queue: deque[bytes] = field(default_factory=deque)
    states: dict[str, bytes] = field(default_factory=dict)
    has_data: asyncio.Event = field(default_factory=asyncio.Event)
    closed: bool = False  # too slow, or the agent shuts down

    def put(self, event: StreamEvent) -> None:
        """Queue an event, or disconnect a client whose queue is full."""
        if len(self.queue) >= MAX_QUEUED_EVENTS:
            self.closed = True
        else:
            self.queue.append(event.encoded)
        self.has_data.set()

    def put_state(self, key: str, state: bytes) -> None:
        self.states[key] = state
        self.has_data.set()

    def take(self) -> bytes:
        self.has_data.clear()
        data = b"".join((*self.queue, *self.states.values()))
        self.queue.clear()
        self.states.clear()
        return data


@dataclass(slots=True)
class _LastSent:
    """What was last sent of a cluster, and when."""

    at: float = 0.0
    version: float = 0.0
    has_event: bool = False
    fingerprint: bytes = b""  # the summary without its numbers
    summary_at: float = 0.0


class Hub:
    """Distributes events and states to all clients."""

    def __init__(
        self,
        presenters: Mapping[str, Presenter],
        now: Callable[[], float],
        tick_seconds: float = TICK_SECONDS,
    ) -> None:
        self._presenters = presenters
        self._tick_seconds = tick_seconds
        self._now = now
        self._started_at = now()
        # Higher than every event id of the previous run.
        self._last_id = int(self._started_at * 1000)
        self._ring: deque[StreamEvent] = deque()
        self._ring_bytes = 0
        self._last_evicted_id = self._last_id
        self._subscribers: set[Subscriber] = set()
        self._sent: dict[str, _LastSent] = {}
        self._wake = asyncio.Event()
        self._encoder = msgspec.json.Encoder()
        self._tour: StreamEvent | None = None

    def __len__(self) -> int:
        return len(self._subscribers)

    def shows(self, key: str) -> bool:
        """Return whether a client listens to the details of that cluster."""
        return any(subscriber.key == key for subscriber in self._subscribers)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Send the states of the clusters until the block ends, and then end all streams."""
        sending = asyncio.create_task(self.run())
        try:
            yield
        finally:
            self.close()
            sending.cancel()
            await asyncio.wait([sending])

    def close(self) -> None:
        for key in {subscriber.key for subscriber in self._subscribers}:
            self.disconnect(key)

    def disconnect(self, key: str) -> None:
        """End the streams of one cluster; the clients reconnect."""
        for subscriber in self._subscribers:
            if subscriber.key == key:
                subscriber.closed = True
                subscriber.has_data.set()

    def forget(self, keys: Iterable[str]) -> None:
        """End the streams of clusters that were removed, and make all clients reload the list."""
        for key in keys:
            self._sent.pop(key, None)
            self.disconnect(key)
            for subscriber in self._subscribers:
                subscriber.states.pop(key, None)
        self.relay("", "reset", b'{"why":"The list of clusters has changed."}')

    # --- input -----------------------------------------------------------------------------------

    def publish(self, key: str, events: Sequence[Event]) -> None:
        for event in events:
            name = _EVENT_NAMES.get(event.kind, "incident")
            line = encode_line(event_line(event))
            self.relay(key, name, b'{"key":%s,%s' % (self._encoder.encode(key), line[1:]))

    def relay(self, key: str, name: str, data: bytes) -> None:
        """Publish an encoded event of a cluster; with an empty ``key``, one for all clients."""
        self._append(key, name, data)
        if key and self._subscribers:
            self._sent.setdefault(key, _LastSent()).has_event = True
            self._wake.set()

    def caption(self, title: str, text: str, step: int, steps: int) -> None:
        """Show a caption of the demo's tour on the page. An empty title hides it."""
        self._last_id += 1
        data = self._encoder.encode({"title": title, "text": text, "step": step, "steps": steps})
        self._tour = StreamEvent(self._last_id, "", encode_event("tour", self._last_id, data))
        for subscriber in self._subscribers:
            subscriber.put(self._tour)

    def _append(self, key: str, name: str, data: bytes) -> None:
        self._last_id += 1
        event = StreamEvent(self._last_id, key, encode_event(name, self._last_id, data))
        self._ring.append(event)
        self._ring_bytes += len(event.encoded)
        while len(self._ring) > MAX_RING_EVENTS or self._ring_bytes > MAX_RING_BYTES:
            evicted = self._ring.popleft()
            self._ring_bytes -= len(evicted.encoded)
            self._last_evicted_id = evicted.event_id
        for subscriber in self._subscribers:
            if not key or subscriber.key in ("", key):
                subscriber.put(event)

    # --- states ----------------------------------------------------------------------------------

    async def run(self) -> None:
        """Send the states of the clusters until cancelled."""
        while True:
            if not self._subscribers:
                self._wake.clear()
                await self._wake.wait()
            for key, presenter in tuple(self._presenters.items()):
                if key in self._presenters and self._due(key, presenter):
                    self._send_state(key, presenter)
                    await asyncio.sleep(0)  # evaluation has priority
            await asyncio.sleep(self._tick_seconds)

    def _due(self, key: str, presenter: Presenter) -> bool:
        """Return whether the cluster was evaluated again, and its next state may be sent."""
        sent = self._sent.setdefault(key, _LastSent())
        if presenter.version == sent.version:
            return False
        return sent.has_event or not 0 <= self._now() - sent.at < STATE_INTERVAL_SECONDS

    def _send_state(self, key: str, presenter: Presenter) -> None:
        sent = self._sent[key]
        sent.at, sent.version = self._now(), presenter.version
        sent.has_event = False
        if of_cluster := [one for one in self._subscribers if one.key == key]:
            state = self._state(presenter.live())
            for subscriber in of_cluster:
                subscriber.put_state(key, state)
        of_fleet = [one for one in self._subscribers if not one.key]
        if of_fleet and (summary := self._summary(presenter, sent)):
            for subscriber in of_fleet:
                subscriber.put_state(key, summary)

    def _summary(self, presenter: Presenter, sent: _LastSent) -> bytes:
        """Return the summary; empty if the last one is recent and only numbers have changed."""
        summary = presenter.summary()
        fingerprint = self._encoder.encode(
            replace(summary, judged_at=None, latency=(), db_size=0, db_in_use=0)
        )
        if (
            fingerprint == sent.fingerprint
            and 0 <= sent.at - sent.summary_at < SUMMARY_INTERVAL_SECONDS
        ):
            return b""
        sent.fingerprint, sent.summary_at = fingerprint, sent.at
        return self._state(summary)

    def _state(self, state: SummaryObject | LiveObject) -> bytes:
        self._last_id += 1
        return encode_event("cluster", self._last_id, self._encoder.encode(state))

    # --- clients ---------------------------------------------------------------------------------

    @contextmanager
    def subscribe(self, key: str, last: int | None) -> Iterator[Subscriber]:
        """Register a client. It first receives all states, and the events since id ``last``."""
        subscriber = Subscriber(key)
        subscriber.queue.append(self._hello())
        subscriber.queue.extend(self._missed(key, last))
        if self._tour:
            subscriber.queue.append(self._tour.encoded)
        for name, presenter in self._presenters.items():
            if key in ("", name):
                subscriber.states[name] = self._state(
                    presenter.live() if key else presenter.summary()
                )
        subscriber.has_data.set()
        self._subscribers.add(subscriber)
        self._wake.set()
        try:
            yield subscriber
        finally:
            self._subscribers.discard(subscriber)

    def _hello(self) -> bytes:
        hello = HelloObject(version=__version__, started_at=self._started_at, at=self._now())
        # Without an id: the missed events follow, and Last-Event-ID must not skip them.
        return b"event: hello\ndata: %s\n\n" % self._encoder.encode(hello)

    def _missed(self, key: str, last: int | None) -> Iterator[bytes]:
        """Yield the events since id ``last``, or a reset if they are no longer in the ring."""
        if last is None:
            return
        if not self._last_evicted_id <= last <= self._last_id:
            reset = ResetObject(why="Missed events are no longer available. Reload the incidents.")
            yield encode_event("reset", self._last_id, self._encoder.encode(reset))
            return
        for event in self._ring:
            if event.event_id > last and (not event.key or key in ("", event.key)):
                yield event.encoded


async def stream(
    subscriber: Subscriber, heartbeat: float = HEARTBEAT_SECONDS
) -> AsyncIterator[bytes]:
    """Yield the data for one client, with a heartbeat while there is none."""
    while not subscriber.closed:
        try:
            async with asyncio.timeout(heartbeat):
                await subscriber.has_data.wait()
        except TimeoutError:
            yield b": heartbeat\n\n"
        else:
            if not subscriber.closed:
                yield subscriber.take()
