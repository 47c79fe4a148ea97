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
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.public.contract import line
from etcdscope.model.records import replace
from etcdscope.model.text.printable import json_bytes
from etcdscope.surfaces.view.shapes import HelloObject, LiveObject, ResetObject, SummaryObject

RING: Final = 1_000
RING_BYTES: Final = 16 << 20  # those of other agents may have any size
WAITING: Final = 256  # maximum queue of one client before it is disconnected
LISTENERS: Final = 512
HEARTBEAT: Final = 5.0
# Seconds between two states of one cluster: normally, and after an event.
EVERY: Final = 1.0
AT_ONCE: Final = 0.25
# Seconds between two summaries if only numbers changed.
CALM_EVERY: Final = 5.0
_NAMES: Final[Mapping[EventKind, str]] = {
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

    number: int
    key: str
    wire: bytes


def wire(name: str, number: int, data: bytes) -> bytes:
    return b"event: %s\nid: %d\ndata: %s\n\n" % (name.encode(), number, json_bytes(data))


@dataclass(slots=True, eq=False)
class Subscriber:
    """One client. ``key``: its cluster, empty for all. ``states``: unsent states by cluster."""

    key: str
    waiting: deque[bytes] = field(default_factory=deque)
    states: dict[str, bytes] = field(default_factory=dict)
    news: asyncio.Event = field(default_factory=asyncio.Event)
    gone: bool = False  # too slow, or the agent shuts down

    def put(self, event: StreamEvent) -> None:
        """Queue an event, or disconnect a client whose queue is full."""
        if len(self.waiting) >= WAITING:
            self.gone = True
        else:
            self.waiting.append(event.wire)
        self.news.set()

    def put_state(self, key: str, state: bytes) -> None:
        self.states[key] = state
        self.news.set()

    def take(self) -> bytes:
        self.news.clear()
        data = b"".join((*self.waiting, *self.states.values()))
        self.waiting.clear()
        self.states.clear()
        return data


@dataclass(slots=True)
class _Sent:
    """What was last sent of a cluster, and when."""

    at: float = 0.0
    version: float = 0.0
    news: bool = False
    calm: bytes = b""  # the summary without its numbers
    summary_at: float = 0.0


class Hub:
    """Distributes events and states to all clients."""

    def __init__(
        self,
        presenters: Mapping[str, Presenter],
        now: Callable[[], float],
        at_once: float = AT_ONCE,
    ) -> None:
        self._presenters = presenters
        self._at_once = at_once
        self._now = now
        self._began = now()
        # Higher than every event id of the previous run.
        self._number = int(self._began * 1000)
        self._ring: deque[StreamEvent] = deque()
        self._ring_bytes = 0
        self._forgotten = self._number
        self._listeners: set[Subscriber] = set()
        self._sent: dict[str, _Sent] = {}
        self._wake = asyncio.Event()
        self._encoder = msgspec.json.Encoder()
        self._tour: StreamEvent | None = None

    def __len__(self) -> int:
        return len(self._listeners)

    def shows(self, key: str) -> bool:
        """Return whether a client listens to the details of that cluster."""
        return any(listener.key == key for listener in self._listeners)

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
        for key in {listener.key for listener in self._listeners}:
            self.hang_up(key)

    def hang_up(self, key: str) -> None:
        """End the streams of one cluster; the clients reconnect."""
        for listener in self._listeners:
            if listener.key == key:
                listener.gone = True
                listener.news.set()

    def forget(self, keys: Iterable[str]) -> None:
        """End the streams of clusters that were removed, and make all clients reload the list."""
        for key in keys:
            self._sent.pop(key, None)
            self.hang_up(key)
            for listener in self._listeners:
                listener.states.pop(key, None)
        self.relay("", "reset", b'{"why":"The list of clusters has changed."}')

    # --- input -----------------------------------------------------------------------------------

    def publish(self, key: str, events: Sequence[Event]) -> None:
        for event in events:
            name = _NAMES.get(event.kind, "incident")
            self.relay(key, name, b'{"key":%s,%s' % (self._encoder.encode(key), line(event)[1:]))

    def relay(self, key: str, name: str, data: bytes) -> None:
        """Publish an encoded event of a cluster; with an empty ``key``, one for all clients."""
        self._append(key, name, data)
        if key and self._listeners:
            self._sent.setdefault(key, _Sent()).news = True
            self._wake.set()

    def caption(self, title: str, text: str, step: int, steps: int) -> None:
        """Show a caption of the demo's tour on the page. An empty title hides it."""
        self._number += 1
        data = self._encoder.encode({"title": title, "text": text, "step": step, "steps": steps})
        self._tour = StreamEvent(self._number, "", wire("tour", self._number, data))
        for listener in self._listeners:
            listener.put(self._tour)

    def _append(self, key: str, name: str, data: bytes) -> None:
        self._number += 1
        event = StreamEvent(self._number, key, wire(name, self._number, data))
        self._ring.append(event)
        self._ring_bytes += len(event.wire)
        while len(self._ring) > RING or self._ring_bytes > RING_BYTES:
            forgotten = self._ring.popleft()
            self._ring_bytes -= len(forgotten.wire)
            self._forgotten = forgotten.number
        for listener in self._listeners:
            if not key or listener.key in ("", key):
                listener.put(event)

    # --- states ----------------------------------------------------------------------------------

    async def run(self) -> None:
        """Send the states of the clusters until cancelled."""
        while True:
            if not self._listeners:
                self._wake.clear()
                await self._wake.wait()
            for key, presenter in tuple(self._presenters.items()):
                if key in self._presenters and self._due(key, presenter):
                    self._send_state(key, presenter)
                    await asyncio.sleep(0)  # evaluation has priority
            await asyncio.sleep(self._at_once)

    def _due(self, key: str, presenter: Presenter) -> bool:
        """Return whether the cluster was evaluated again, and ``EVERY`` seconds have passed."""
        sent = self._sent.setdefault(key, _Sent())
        if presenter.version == sent.version:
            return False
        return sent.news or not 0 <= self._now() - sent.at < EVERY

    def _send_state(self, key: str, presenter: Presenter) -> None:
        sent = self._sent[key]
        sent.at, sent.version = self._now(), presenter.version
        sent.news = False
        if near := [one for one in self._listeners if one.key == key]:
            state = self._state(presenter.live())
            for listener in near:
                listener.put_state(key, state)
        far = [one for one in self._listeners if not one.key]
        if far and (summary := self._summary(presenter, sent)):
            for listener in far:
                listener.put_state(key, summary)

    def _summary(self, presenter: Presenter, sent: _Sent) -> bytes:
        """Return the summary; empty if only numbers changed in the last ``CALM_EVERY`` seconds."""
        summary = presenter.summary()
        calm = self._encoder.encode(
            replace(summary, judged_at=None, latency=(), db_size=0, db_in_use=0)
        )
        if calm == sent.calm and 0 <= sent.at - sent.summary_at < CALM_EVERY:
            return b""
        sent.calm, sent.summary_at = calm, sent.at
        return self._state(summary)

    def _state(self, state: SummaryObject | LiveObject) -> bytes:
        self._number += 1
        return wire("cluster", self._number, self._encoder.encode(state))

    # --- clients ---------------------------------------------------------------------------------

    @contextmanager
    def listening(self, key: str, last: int | None) -> Iterator[Subscriber]:
        """Register a client. It first receives all states, and the events since id ``last``."""
        listener = Subscriber(key)
        listener.waiting.append(self._hello())
        listener.waiting.extend(self._missed(key, last))
        if self._tour:
            listener.waiting.append(self._tour.wire)
        for name, presenter in self._presenters.items():
            if key in ("", name):
                listener.states[name] = self._state(
                    presenter.live() if key else presenter.summary()
                )
        listener.news.set()
        self._listeners.add(listener)
        self._wake.set()
        try:
            yield listener
        finally:
            self._listeners.discard(listener)

    def _hello(self) -> bytes:
        hello = HelloObject(version=__version__, started_at=self._began, at=self._now())
        # Without an id: the missed events follow, and Last-Event-ID must not skip them.
        return b"event: hello\ndata: %s\n\n" % self._encoder.encode(hello)

    def _missed(self, key: str, last: int | None) -> Iterator[bytes]:
        """Yield the events since id ``last``, or a reset if they are no longer in the ring."""
        if last is None:
            return
        if not self._forgotten <= last <= self._number:
            reset = ResetObject(why="Missed events are no longer available. Reload the incidents.")
            yield wire("reset", self._number, self._encoder.encode(reset))
            return
        for event in self._ring:
            if event.number > last and (not event.key or key in ("", event.key)):
                yield event.wire


async def stream(listener: Subscriber, heartbeat: float = HEARTBEAT) -> AsyncIterator[bytes]:
    """Yield the data for one client, with a heartbeat while there is none."""
    while not listener.gone:
        try:
            async with asyncio.timeout(heartbeat):
                await listener.news.wait()
        except TimeoutError:
            yield b": heartbeat\n\n"
        else:
            if not listener.gone:
                yield listener.take()
