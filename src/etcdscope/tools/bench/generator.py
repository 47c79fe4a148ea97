"""Sends requests at a fixed rate, whether or not earlier ones have been answered.

Latency counts from the moment a request was due. A generator that waits for responses sends
nothing during a stall, and so hides it ("coordinated omission").
"""

import asyncio
from collections import Counter
from collections.abc import Sequence
from itertools import cycle
from time import monotonic, process_time
from typing import Final
from urllib.parse import unquote

from msgspec import Struct, field

from etcdscope.clients.net.http2 import BULK_WINDOW, Http2Connection, Http2Stream
from etcdscope.clients.net.http_connection import LongAnswerError
from etcdscope.tools.bench.histogram import LatencyHistogram, LatencyTimeline
from etcdscope.tools.bench.results import BenchStep
from etcdscope.tools.bench.workloads import EVENT, RequestKind, Workload

# etcd rejects the writes of all clients once 5,000 committed entries wait to be applied. So
# the generator stays within this many requests of the oldest one that has no response.
MOST_IN_FLIGHT: Final = 3_000
MOST_BYTES_IN_FLIGHT: Final = 32 << 20
# All requests that become due within one tick are sent with one system call.
TICK: Final = 0.001
# From this rate on, ticks are longer: waking up costs more CPU than several requests.
HIGH_RATE, HIGH_RATE_TICK = 1_000, 0.003
# While requests wait for earlier ones, precision is of no use.
BACKLOG_TICK: Final = 0.005
# Larger batches are split among the members, so that the slowest one always has some.
BATCH: Final = 100
# A generator without work still has to notice that it was stopped.
LONGEST_SLEEP: Final = 0.05
# With default settings, etcd itself gives a request up after 7 s.
DRAIN_SECONDS: Final = 8.0
_MOST_MESSAGES: Final = 20


class LoadTarget(Struct):
    """The connection to one member. ``heads``: encoded request headers by method."""

    name: str
    connection: Http2Connection
    heads: dict[str, bytes]
    token_rejected: asyncio.Event = field(default_factory=asyncio.Event)


class _Request(Http2Stream):
    step: "OpenLoop"
    target: LoadTarget
    kind: RequestKind
    sequence: int
    response: bytes = b""

    def on_data(self, data: bytes) -> None:
        self.response += data
        if len(self.response) >= BULK_WINDOW:
            raise LongAnswerError

    def on_end(self, error: BaseException | None) -> None:
        status = self.trailers or self.headers or {}
        if error:
            self.step.finished(self, f"{self.target.name} closed the connection or the stream")
        elif status.get("grpc-status") == "0":
            self.step.finished(self)
        else:
            self.step.finished(self, unquote(status.get("grpc-message") or "no gRPC status")[:200])


class OpenLoop:
    """One step of a load test. Setting ``stopped`` to a reason ends it early."""

    def __init__(
        self, workload: Workload, targets: Sequence[LoadTarget], rate: float, duration: float
    ) -> None:
        self.stopped = ""
        self.succeeded = self.writes = 0
        self.errors: Counter[str] = Counter()
        self._workload, self._targets = workload, targets
        self._rate, self._duration = rate, duration
        self._tick = TICK if rate < HIGH_RATE else HIGH_RATE_TICK
        self._total = max(round(rate * duration), 1)
        self._most_in_flight = min(MOST_IN_FLIGHT, MOST_BYTES_IN_FLIGHT // max(workload.sizes))
        self._in_flight: dict[int, _Request] = {}
        self._due = self._sent = self._events = 0
        self._timeline, self._lag = LatencyTimeline(duration), LatencyHistogram()
        self._began = self._last_success = monotonic()

    @property
    def elapsed(self) -> float:
        return monotonic() - self._began

    @property
    def waiting(self) -> int:
        """Return how many requests are due and not answered."""
        return self._due - self._sent + len(self._in_flight)

    async def run(self, grace: float) -> BenchStep:
        """Return the measurements. Overdue requests are sent until ``grace`` after the end."""
        self._began, cpu = monotonic(), process_time()
        await self._send_all(self._duration + grace)
        client_cpu = (process_time() - cpu) / self.elapsed
        duration = min(self.elapsed, self._duration) if self.stopped else self._duration
        self._record_unsent()
        await self._drain()
        judged = self._workload.judged
        return BenchStep(
            target_rate=self._rate,
            rate=self.succeeded / max(duration, self._last_success - self._began - grace),
            duration=duration,
            requests=self.succeeded,
            errors=self.errors.total(),
            unsent=self._due - self._sent,
            error_messages=dict(self.errors.most_common()),
            latency=self._timeline.summary(judged),
            operations=self._timeline.operations(),
            client_lag=self._lag.summary().p99,
            client_cpu=client_cpu,
            timeline=self._timeline.intervals(judged),
        )

    def finished(self, request: _Request, error: str = "") -> None:
        now, due = monotonic(), request.sequence / self._rate
        del self._in_flight[request.sequence]
        self._timeline.add(request.kind.name, due, now - self._began - due)
        if error:
            if "invalid auth token" in error:
                request.target.token_rejected.set()
            known = error in self.errors or len(self.errors) < _MOST_MESSAGES
            self.errors[error if known else "other errors"] += 1
            return
        self.succeeded += 1
        self._last_success = now
        self.writes += self._workload.wrote(request.kind, request.sequence, request.response)

    def event(self, due: float) -> None:
        """Record a watch event of the write that was due at that monotonic time."""
        if self._began <= due <= (now := monotonic()):
            self._events += 1
            self._timeline.add(EVENT, due - self._began, now - due)

    async def _send_all(self, until: float) -> None:
        turns = cycle(self._targets)
        while True:
            now = self.elapsed
            if (due := min(int(now * self._rate) + 1, self._total)) > self._due:
                self._lag.add(now - self._due / self._rate, due - self._due)
                self._due = due
            if self.stopped or now > until:
                return
            oldest = next(iter(self._in_flight), self._sent)
            last = min(self._due, oldest + self._most_in_flight)
            for _ in range(self._sent, last, BATCH):
                self._send(next(turns), min(last - self._sent, BATCH))
            if self._sent == self._total:
                return
            await self._next_due()

    async def _next_due(self) -> None:
        due, tick = self._sent / self._rate, BACKLOG_TICK if self._sent < self._due else self._tick
        while True:
            await asyncio.sleep(min(max(due - self.elapsed, tick), LONGEST_SLEEP))
            if self.stopped or self.elapsed >= due:
                return

    def _send(self, target: LoadTarget, count: int) -> None:
        connection = target.connection
        if connection.ending.is_set():
            self.stopped = self.stopped or f"{target.name} closed the connection."
        first, self._sent = self._sent, self._sent + min(count, connection.free_streams)
        for number in range(first, self._sent):
            kind, message = self._workload.request(number, self._began + number / self._rate)
            request = self._in_flight[number] = _Request(self, target, kind, number)
            connection.start(request, target.heads[kind.rpc], message)
        connection.flush()

    def _record_unsent(self) -> None:
        """Count unsent requests with the time that they have waited, which is a lower bound."""
        now, batch = self.elapsed, max((self._due - self._sent) // 1_000, 1)
        for number in range(self._sent, self._due, batch):
            due, count = number / self._rate, min(batch, self._due - number)
            self._timeline.add(self._workload.judged[0], due, now - due, count)

    async def _drain(self) -> None:
        # Counted in turns of the loop, so that a stall of this process times nothing out.
        for _ in range(round(DRAIN_SECONDS / (10 * TICK))):
            if not self._in_flight and not self._missing_events:
                return
            await asyncio.sleep(10 * TICK)
        for request in [*self._in_flight.values()]:
            request.target.connection.cancel(request)
            request.target.connection.flush()
            self.finished(request, f"{request.target.name} did not respond")
        if self._missing_events:
            self.errors["a watch event did not arrive"] += self._missing_events

    @property
    def _missing_events(self) -> int:
        expected = self.writes * len(self._targets) if self._workload.watches else 0
        return max(expected - self._events, 0)
