"""Keeps a connection open to each member, to detect a shutdown or crash immediately."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Protocol

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.tcp_probe import advertised_port
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.liveness import Disconnect, connect
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import DISCONNECT, LIVENESS, PORT_STATE
from etcdscope.model.source import SourceName

# How long the first poll of a connection waits for a disconnect. The later ones wait longer.
HOLD_SECONDS = 5.0
LATER_HOLD_FACTOR = 12
# The wait is shorter until the peer URL is known, because the state of the peer port is needed to
# classify a disconnect.
HOLD_WITHOUT_PEER_SECONDS = 1.0
CONNECT_SECONDS = 2.0
# Pauses between attempts to reconnect. A refused connection costs nothing, so the pause is short.
# Otherwise it is long, because a frozen etcd must accept all queued connections when it resumes.
PAUSE_SECONDS = 0.25
LONG_PAUSE_SECONDS = 2.0


class Connection(Protocol):
    """An open connection, such as ``etcd.liveness.LivenessConnection``."""

    def close(self) -> None: ...

    async def disconnect(self, peer_url: str = "") -> Disconnect:
        """Wait until the member closes the connection, then probe both ports. Errors: EtcdError."""
        ...


class LivenessSource:
    """Keeps a connection open to each member's client port.

    An open connection does not prove that etcd works: the kernel also keeps it open for a frozen
    process. ``peer`` returns the peer URL of an endpoint's member, or an empty string if it is
    unknown.

    The LIVENESS observation has one of three values:

    ``present``: there was no disconnect for some seconds.
    ``gone``: the member disconnected. The reading fails with CLOSED, and includes the state of both
        ports and whether the shutdown was graceful.
    ``dropped``: a process accepted the connection and exited before it responded.

    Errors: never raised; an unreachable member results in a failed reading.
    """

    name = SourceName.LIVENESS
    schedule = Schedule(
        interval=0.0,
        timeout=LATER_HOLD_FACTOR * HOLD_SECONDS + CONNECT_SECONDS + LONG_PAUSE_SECONDS + 1.0,
    )

    def __init__(
        self,
        security: Security,
        peer: Callable[[str], str] = lambda _: "",
        connect: Callable[[Endpoint, Security], Awaitable[Connection]] = connect,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        hold_seconds: float = HOLD_SECONDS,
    ) -> None:
        self._security = security
        self._peer_url = peer
        self._connect = connect
        self._sleep = sleep
        self._hold_seconds = hold_seconds
        self._connections: dict[str, Connection] = {}
        self._pauses: dict[str, float] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        """Connect if necessary, then wait a limited time for a disconnect."""
        poll = Poll(self.name, endpoint, at)
        longest = self._hold_seconds * (LATER_HOLD_FACTOR if endpoint in self._connections else 1)
        if pause := self._pauses.pop(endpoint, 0.0):
            await self._sleep(pause)
        try:
            connection = await self._ensure_connection(endpoint)
        except EtcdError as error:
            refused = error.failure in {Failure.REFUSED, Failure.CLOSED}
            self._pauses[endpoint] = PAUSE_SECONDS if refused else LONG_PAUSE_SECONDS
            dropped = error.failure is Failure.CLOSED
            return poll.failed(error, [Observation(LIVENESS, "dropped")] if dropped else ())
        peer = self._peer_url(endpoint)
        hold = longest if peer else min(longest, HOLD_WITHOUT_PEER_SECONDS)
        try:
            async with asyncio.timeout(hold):
                disconnect = await connection.disconnect(peer if advertised_port(peer) else "")
        except TimeoutError:
            return poll.result([Observation(LIVENESS, "present")])
        except EtcdError as error:
            self._connections.pop(endpoint).close()
            self._pauses[endpoint] = LONG_PAUSE_SECONDS
            return poll.failed(error)
        self._connections.pop(endpoint).close()
        self._pauses[endpoint] = PAUSE_SECONDS
        # GOAWAY need not mean a shutdown (RFC 9113, 6.8): proxies send it on idle connections.
        if disconnect.goaway and disconnect.client_port != "refused":
            with suppress(EtcdError):
                await self._ensure_connection(endpoint)
                return poll.result([Observation(LIVENESS, "present")])
        description = "shut down gracefully" if disconnect.orderly else "closed the connection"
        return poll.failure(Failure.CLOSED, f"{endpoint} {description}.", parse(disconnect))

    def leave(self, endpoint: str) -> None:
        self._pauses.pop(endpoint, None)
        if connection := self._connections.pop(endpoint, None):
            connection.close()

    async def aclose(self) -> None:
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    async def _ensure_connection(self, endpoint: str) -> Connection:
        if endpoint not in self._connections:
            try:
                async with Deadline(CONNECT_SECONDS):
                    connection = await self._connect(parse_endpoint(endpoint), self._security)
            except TimeoutError:
                detail = f"{endpoint} accepted no connection in {CONNECT_SECONDS:.0f} s."
                raise EtcdError(Failure.TIMEOUT, detail) from None
            self._connections[endpoint] = connection
        return self._connections[endpoint]


def parse(disconnect: Disconnect) -> tuple[Observation, ...]:
    peer = (Observation(PORT_STATE, disconnect.peer_port, "peer"),) if disconnect.peer_port else ()
    return (
        Observation(LIVENESS, "gone"),
        Observation(DISCONNECT, float(disconnect.orderly)),
        Observation(PORT_STATE, disconnect.client_port, "client"),
        *peer,
    )
