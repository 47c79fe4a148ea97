"""Passes a worker's events through a pipe to the agent that notifies the receivers.

What is in the pipe survives the worker: the agent gets it even after ``kill -9``. An event enters
the pipe once it is in the history.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from etcdscope.agent.sinks.deliver import SinkHealth, encode_event
from etcdscope.agent.sinks.outbox import FLUSH_SECONDS
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.agent.sinks.uptime import AgentPresence
from etcdscope.model.closure import ClusterClosure
from etcdscope.model.incident import Event, Incident


class StillOpen(msgspec.Struct, frozen=True):
    """The open incidents of a cluster. ``evaluated``: it also proves that evaluation works."""

    incidents: tuple[Incident, ...]
    evaluated: bool = True


Relayed = Event | bytes | StillOpen | ClusterLabels
# The first byte of a frame from the agent, and of one from a worker.
HEALTH, PRESENCE, ASSIGNMENT, CLOSURES = b"h", b"p", b"a", b"c"
_EVENT, _HISTORY, _RESUMED, _EVALUATED, _CLUSTER = b"e", b"h", b"r", b"o", b"c"
_DECODE: Final[Mapping[bytes, Callable[[bytes], Any]]] = {
    _EVENT: msgspec.msgpack.Decoder(Event).decode,
    _HISTORY: bytes,
    _EVALUATED: msgspec.msgpack.Decoder(StillOpen).decode,
    _CLUSTER: msgspec.msgpack.Decoder(ClusterLabels).decode,
    _RESUMED: msgspec.msgpack.Decoder(tuple[Incident, ...]).decode,
}
_health_decoder: Final = msgspec.msgpack.Decoder(tuple[SinkHealth, ...])
_closures_decoder: Final = msgspec.msgpack.Decoder(tuple[ClusterClosure, ...])
_LENGTH_PREFIX_BYTES: Final = 4


class AgentGone(Exception):
    """The agent that started this worker has ended."""


class Relay:
    """The outbox of a worker.

    ``reports``: the agent sends the health of its receivers, and ``assignments`` after a reload.
    """

    def __init__(self, pipe: asyncio.WriteTransport, reports: asyncio.StreamReader) -> None:
        self.wants_history = False
        self.assignments: asyncio.Queue[bytes] = asyncio.Queue()
        self.events_written: Callable[[], Awaitable[None]] | None = None  # of the history
        self._held: list[bytes] = []  # frames from the first event on that may not be written yet
        self._holding = asyncio.Event()
        self._pipe = pipe
        self._reports = reports
        self._receivers: tuple[SinkHealth, ...] = ()
        self._presence = AgentPresence()
        self._closures: tuple[ClusterClosure, ...] = ()

    def resume(self, incidents: Sequence[Incident]) -> None:
        """Pass on the incidents that are still open since the previous run."""
        self._send(_RESUMED, msgspec.msgpack.encode(incidents))

    def put(self, events: Iterable[Event]) -> None:
        for event in events:
            self._holding.set()
            self._send(_EVENT, encode_event(event))

    def describe(self, cluster: ClusterLabels) -> None:
        self._send(_CLUSTER, msgspec.msgpack.encode(cluster))

    def refresh(self, incidents: Sequence[Incident]) -> None:
        self._send(_EVALUATED, msgspec.msgpack.encode(StillOpen(tuple(incidents), evaluated=False)))

    def evaluated(self, incidents: Sequence[Incident]) -> None:
        self._send(_EVALUATED, msgspec.msgpack.encode(StillOpen(tuple(incidents))))

    def put_history(self, request: bytes) -> None:
        self._send(_HISTORY, request)

    def health(self) -> tuple[SinkHealth, ...]:
        return self._receivers

    def presence(self) -> AgentPresence:
        return self._presence

    def closures(self) -> tuple[ClusterClosure, ...]:
        return self._closures

    async def run(self) -> None:
        """Pass on events and take reports until cancelled. Errors: ``AgentGone``."""
        releasing = asyncio.create_task(self._release_when_written())
        try:
            while report := await read_frame(self._reports):
                if report.startswith(ASSIGNMENT):
                    self.assignments.put_nowait(report[1:])
                elif report.startswith(PRESENCE):
                    self._presence = msgspec.msgpack.decode(report[1:], type=AgentPresence)
                elif report.startswith(CLOSURES):
                    self._closures = _closures_decoder.decode(report[1:])
                else:
                    self._receivers = _health_decoder.decode(report[1:])
        finally:
            releasing.cancel()
            self._release(len(self._held))
        raise AgentGone("The agent that started this worker has ended.")

    async def _release_when_written(self) -> None:
        while True:
            await self._holding.wait()
            count = len(self._held)
            if self.events_written:
                await self.events_written()
            self._release(count)

    def _release(self, count: int) -> None:
        self._pipe.write(b"".join(self._held[:count]))
        del self._held[:count]
        if not self._held:
            self._holding.clear()

    async def flush(self, seconds: float = FLUSH_SECONDS) -> bool:
        """Wait until all is in the pipe; return whether it is."""
        for _ in range(round(seconds / 0.02)):
            if not (self._held or self._pipe.get_write_buffer_size()):
                return True
            await asyncio.sleep(0.02)
        return False

    def _send(self, kind: bytes, data: bytes) -> None:
        if self._holding.is_set():
            self._held.append(encode_frame(kind + data))
        else:
            self._pipe.write(encode_frame(kind + data))


def encode_frame(data: bytes) -> bytes:
    return len(data).to_bytes(_LENGTH_PREFIX_BYTES, "big") + data


async def read_frame(pipe: asyncio.StreamReader) -> bytes:
    """Return the next frame, empty at the end."""
    try:
        return await pipe.readexactly(
            int.from_bytes(await pipe.readexactly(_LENGTH_PREFIX_BYTES), "big")
        )
    except asyncio.IncompleteReadError:
        return b""


async def read_relayed(
    pipe: asyncio.StreamReader,
) -> AsyncIterator[Relayed | tuple[Incident, ...]]:
    """Yield what a worker has passed on, until it ends. A tuple has the resumed incidents."""
    while data := await read_frame(pipe):
        yield _DECODE[data[:1]](data[1:])
