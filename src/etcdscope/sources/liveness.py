"""Holds a connection to each member, to see at once when it leaves, and how."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Protocol

from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.liveness import Disconnect, connect
from etcdscope.etcd.settings import Security
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import DISCONNECT, LIVENESS, PORT_STATE
from etcdscope.model.source import SourceName
from etcdscope.net.endpoint import Endpoint, parse_endpoint
from etcdscope.sources.poll import Poll
from etcdscope.sources.tcp_probe import advertised_port

# How long one poll waits for a disconnect.
HOLD_SECONDS = 5.0
# The same while the member list is not known yet: the peer port shows how a member left.
HOLD_WITHOUT_PEER = 1.0
CONNECT_SECONDS = 2.0
# Pauses between attempts to reconnect: short if the port refuses, which costs nothing. A frozen
# etcd must accept all waiting connections once it continues.
PAUSE_SECONDS = 0.25
LONG_PAUSE_SECONDS = 2.0


class Connection(Protocol):
    """An open connection, such as ``etcd.liveness.LivenessConnection``."""

    def close(self) -> None: ...

    async def disconnect(self, peer_url: str = "") -> Disconnect:
        """Wait until the member closes the connection, then probe both ports. Errors: EtcdError."""
        ...


class LivenessSource:
    """Holds a connection to each member's client port.

    ``peer``: returns the peer URL of an endpoint's member, empty if unknown.
    Returns: ``present`` after 5 s without a disconnect; else, with the failure CLOSED, ``gone``,
             whether it was a graceful shutdown, and the state of both ports; ``dropped`` if a
             process accepted the connection and ended before it answered. A held connection does
             not prove that etcd works: the kernel of a frozen member holds it too.
    Errors:  none leave; a failed reading if the member is unreachable.
    """

    name = SourceName.LIVENESS
    schedule = Schedule(
        interval=0.0, timeout=HOLD_SECONDS + CONNECT_SECONDS + LONG_PAUSE_SECONDS + 1.0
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
        self._peer = peer
        self._connect = connect
        self._sleep = sleep
        self._hold_seconds = hold_seconds
        self._connections: dict[str, Connection] = {}
        self._pauses: dict[str, float] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        """Hold the connection for a while, connecting first if there is none."""
        poll = Poll(self.name, endpoint, at)
        if pause := self._pauses.pop(endpoint, 0.0):
            await self._sleep(pause)
        try:
            connection = await self._connected(endpoint)
        except EtcdError as error:
            refused = error.failure in {Failure.REFUSED, Failure.CLOSED}
            self._pauses[endpoint] = PAUSE_SECONDS if refused else LONG_PAUSE_SECONDS
            dropped = error.failure is Failure.CLOSED
            return poll.failed(error, [Observation(LIVENESS, "dropped")] if dropped else ())
        peer = self._peer(endpoint)
        hold = self._hold_seconds if peer else min(self._hold_seconds, HOLD_WITHOUT_PEER)
        try:
            async with asyncio.timeout(hold):
                left = await connection.disconnect(peer if advertised_port(peer) else "")
        except TimeoutError:
            return poll.result([Observation(LIVENESS, "present")])
        except EtcdError as error:
            self._connections.pop(endpoint).close()
            self._pauses[endpoint] = LONG_PAUSE_SECONDS
            return poll.failed(error)
        self._connections.pop(endpoint).close()
        self._pauses[endpoint] = PAUSE_SECONDS
        # GOAWAY ends only a connection (RFC 9113, 6.8): proxies send it to idle ones.
        if left.goaway and left.client_port != "refused":
            with suppress(EtcdError):
                await self._connected(endpoint)
                return poll.result([Observation(LIVENESS, "present")])
        how = "shut down gracefully" if left.orderly else "closed the connection"
        return poll.failure(Failure.CLOSED, f"{endpoint} {how}.", parse(left))

    def leave(self, endpoint: str) -> None:
        self._pauses.pop(endpoint, None)
        if connection := self._connections.pop(endpoint, None):
            connection.close()

    async def aclose(self) -> None:
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    async def _connected(self, endpoint: str) -> Connection:
        if endpoint not in self._connections:
            try:
                async with asyncio.timeout(CONNECT_SECONDS):
                    connection = await self._connect(parse_endpoint(endpoint), self._security)
            except TimeoutError:
                late = f"{endpoint} accepted no connection in {CONNECT_SECONDS:.0f} s."
                raise EtcdError(Failure.TIMEOUT, late) from None
            self._connections[endpoint] = connection
        return self._connections[endpoint]


def parse(left: Disconnect) -> tuple[Observation, ...]:
    peer = (Observation(PORT_STATE, left.peer_port, "peer"),) if left.peer_port else ()
    return (
        Observation(LIVENESS, "gone"),
        Observation(DISCONNECT, float(left.orderly)),
        Observation(PORT_STATE, left.client_port, "client"),
        *peer,
    )
