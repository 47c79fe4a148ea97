"""Fake clocks and receivers, and incidents to deliver."""

import asyncio
import heapq
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from aiohttp import web

from etcdscope.agent.sinks.alert_identity import AlertIdentity
from etcdscope.agent.sinks.notification import Notification, NotificationThread
from etcdscope.model.finding import Evidence, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident, Step
from etcdscope.model.records import replace

AT = 1_795_330_152.25
M1 = "8e9e05c52164694d"


@dataclass
class FakeClock:
    """A clock that stands still until ``advance``."""

    at: float = AT
    sleepers: list[tuple[float, int, asyncio.Future[None]]] = field(default_factory=list)
    number: "count[int]" = field(default_factory=count)
    slept: list[float] = field(default_factory=list)

    def now(self) -> float:
        return self.at

    async def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        woken: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self.sleepers, (self.at + seconds, next(self.number), woken))
        await woken

    def advance(self, seconds: float) -> None:
        self.at += seconds
        while self.sleepers and self.sleepers[0][0] <= self.at:
            _, _, woken = heapq.heappop(self.sleepers)
            if not woken.done():
                woken.set_result(None)


class RealClock:
    """The real clock."""

    def now(self) -> float:
        import time  # noqa: PLC0415

        return time.time()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


@dataclass
class FakeSink:
    """Accepts events, after raising ``failures`` in turn."""

    name: str = "fake"
    failures: list[Exception] = field(default_factory=list)
    received: list[tuple[Event, ...]] = field(default_factory=list)
    hangs: bool = False

    async def deliver(self, messages: Sequence[Event]) -> None:
        if self.hangs:
            await asyncio.Event().wait()
        if self.failures:
            raise self.failures.pop(0)
        self.received.append(tuple(messages))

    @property
    def ids(self) -> list[str]:
        return [e.incident.id for events in self.received for e in events if e.incident]


@dataclass
class Request:
    """One received request."""

    path: str
    headers: dict[str, str]
    body: bytes
    method: str = "POST"


@dataclass
class FakeReceiver:
    """An HTTP server that returns ``answers`` in turn, then the status ``usual``."""

    url: str = ""
    tls: ssl.SSLContext | None = None
    answers: list[web.Response] = field(default_factory=list)
    usual: int = 200
    hangs: bool = False
    requests: list[Request] = field(default_factory=list)

    async def answer(self, request: web.Request) -> web.Response:
        self.requests.append(
            Request(request.path, dict(request.headers), await request.read(), request.method)
        )
        if self.hangs:
            await asyncio.Event().wait()
        answer = self.answers.pop(0) if self.answers else web.Response(status=self.usual)
        answer.headers.setdefault("Date", "none")  # the clocks of tests stand still
        return answer


@asynccontextmanager
async def receiving(**how: Any) -> AsyncIterator[FakeReceiver]:
    """Run a receiver on a free port of loopback."""
    receiver = FakeReceiver(**how)
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", receiver.answer)
    runner = web.AppRunner(app, shutdown_timeout=0.1)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=receiver.tls)
    await site.start()
    port = runner.addresses[0][1]
    receiver.url = f"http{'s' if receiver.tls else ''}://127.0.0.1:{port}"
    try:
        yield receiver
    finally:
        await runner.cleanup()


@asynccontextmanager
async def garbling(response: bytes) -> AsyncIterator[str]:
    """Run a server that sends ``response`` and closes the connection; yield its URL."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(response)
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    async with server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"


INCIDENT = Incident(
    id=f"wal-fsync-slow/c1/{M1}/1795330152250",
    cluster="c1",
    cause="wal-fsync-slow",
    subject=Subject.member(M1),
    severity=Severity.WARNING,
    summary="m1's disk is slow",
    confidence=0.93,
    since=AT - 2,
    opened_at=AT,
    evidence=(Evidence("wal_fsync_p99", 0.412, "s", 0.1, "/metrics", M1),),
    effects=("leader-flapping",),
    impact="writes wait",
    runbook=(Step("Move the leader.", "etcdctl move-leader a1"),),
    names={M1: "m1"},
)


def incident(number: int = 0, **changes: Any) -> Incident:
    """Return the incident, or another of that number about another member."""
    other: dict[str, Any] = (
        {"id": f"i{number}", "subject": Subject.member(f"{number:x}")} if number else {}
    )
    return replace(INCIDENT, **other, **changes)


def notification(kind: EventKind, incident: Incident, at: float) -> Notification:
    """Return an event for the outbox, with all that a receiver needs to take it directly."""
    thread = NotificationThread(cluster=incident.cluster_name or incident.cluster)
    alert = AlertIdentity.of(incident)
    return Notification(kind, at, incident.cluster, incident, thread=thread, alert=alert)


def opened(incident: Incident, at: float = AT) -> Notification:
    return notification(EventKind.OPENED, incident, at)


def changed(incident: Incident, at: float = AT) -> Notification:
    return notification(EventKind.CHANGED, incident, at)


def closed(incident: Incident, at: float = AT) -> Notification:
    return notification(EventKind.CLOSED, replace(incident, closed_at=at), at)
