"""Inbound connections: how many there may be, how long they may idle, and which one is evicted.

Any client that reaches the port can connect. A new connection is always accepted, so that a flood
of connections blocks neither ``/healthz`` nor the page; an older one is closed for it.
"""

import asyncio
import resource
import socket
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary

MAX_CONNECTIONS: Final = 512
# asyncio gives each TLS connection a buffer of 256 KiB.
MAX_TLS_CONNECTIONS: Final = 128
# A connection without an allowed request ends after this time, whatever it sends or reads.
UNAUTHORIZED_TIMEOUT_SECONDS: Final = 30.0
# An idle connection of a client ends after this time. Proxies keep theirs for 60 s and expect that
# the server does not close them first.
IDLE_TIMEOUT_SECONDS: Final = 75.0
# The kernel ends a connection whose client reads nothing for this time.
SEND_TIMEOUT_SECONDS: Final = 30.0
SWEEP_SECONDS: Final = 1.0

ProtocolFactory = Callable[[], asyncio.BaseProtocol]
Address = tuple[str, int]


def connection_limit(*, tls: bool = False) -> int:
    """Return how many connections there may be: half of the descriptors are for our own polls."""
    most = MAX_TLS_CONNECTIONS if tls else MAX_CONNECTIONS
    return min(most, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2)


@dataclass(slots=True)
class _Peer:
    address: str
    since: float
    allowed: bool = False


class Connections:
    """Accepts connections for an HTTP server.

    At the ``limit``, one is closed: of those without an allowed request if there are any,
    and the oldest one of the address that has the most. ``tls``: returns the context for a new
    connection, which counts towards the limit before its handshake.
    """

    def __init__(self, limit: int, tls: Callable[[], ssl.SSLContext] | None = None) -> None:
        self._limit = limit
        self._tls = tls
        self._peers: dict[asyncio.Transport, _Peer] = {}
        self._below_tls = WeakKeyDictionary[asyncio.BaseTransport, asyncio.Transport]()
        self._handshakes: set[asyncio.Task[None]] = set()

    def allow(self, transport: asyncio.BaseTransport | None) -> None:
        """Remember that a request on this connection was allowed."""
        if transport and self._tls:
            transport = self._below_tls.get(transport)
        if isinstance(transport, asyncio.Transport) and (peer := self._peers.get(transport)):
            peer.allowed = True

    def close_allowed(self) -> None:
        """Disconnect the clients that had access, so that they have to authenticate again."""
        for transport, peer in self._peers.items():
            if peer.allowed:
                transport.abort()

    @asynccontextmanager
    async def listen(
        self, protocol_factory: ProtocolFactory, host: str, port: int
    ) -> AsyncIterator[Address]:
        """Accept connections until the block ends; yields the address. Errors: OSError.

        ``protocol_factory`` makes the protocol that answers on a new connection.
        ``host``: an address, or the path of a socket.
        """
        admit, loop = partial(self._admit, protocol_factory), asyncio.get_running_loop()
        if local := host.startswith("/"):
            server = await loop.create_unix_server(lambda: _AdmissionProtocol(admit), host)
        else:
            server = await loop.create_server(lambda: _AdmissionProtocol(admit), host, port)
        sweeping = asyncio.create_task(self._sweep())
        try:
            yield (host, 0) if local else server.sockets[0].getsockname()[:2]
        finally:
            server.close()
            for task in (tasks := [sweeping, *self._handshakes]):
                task.cancel()
            await asyncio.wait(tasks)

    async def _sweep(self) -> None:
        """Close connections that send no allowed request, until cancelled."""
        while True:
            unauthorized = (peer.since for peer in self._peers.values() if not peer.allowed)
            due = min(unauthorized, default=_now()) + UNAUTHORIZED_TIMEOUT_SECONDS
            await asyncio.sleep(max(due - _now(), SWEEP_SECONDS))
            self._forget_closed()
            oldest = _now() - UNAUTHORIZED_TIMEOUT_SECONDS
            for transport, peer in self._peers.items():
                if not peer.allowed and peer.since < oldest:
                    transport.abort()

    def _admit(self, protocol_factory: ProtocolFactory, transport: asyncio.Transport) -> None:
        if len(self._peers) >= self._limit:
            self._forget_closed()
        if len(self._peers) >= self._limit:
            self._evict_one()
        address = str((transport.get_extra_info("peername") or ("",))[0])
        self._peers[transport] = _Peer(address, _now())
        if (accepted := transport.get_extra_info("socket")).family != socket.AF_UNIX:
            timeout_ms = round(SEND_TIMEOUT_SECONDS * 1000)
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, timeout_ms)
        protocol = protocol_factory()
        if self._tls:
            handshake = asyncio.create_task(self._start_tls(transport, protocol, self._tls()))
            self._handshakes.add(handshake)
            handshake.add_done_callback(self._handshakes.discard)
        else:
            transport.set_protocol(protocol)
            protocol.connection_made(transport)

    async def _start_tls(
        self, transport: asyncio.Transport, protocol: asyncio.BaseProtocol, context: ssl.SSLContext
    ) -> None:
        loop = asyncio.get_running_loop()
        with suppress(OSError):  # the client has left, rejects the certificate, or speaks no TLS
            if secure := await loop.start_tls(transport, protocol, context, server_side=True):
                self._below_tls[secure] = transport
                protocol.connection_made(secure)

    def _evict_one(self) -> None:
        unauthorized = {t: p for t, p in self._peers.items() if not p.allowed}
        peers = unauthorized or self._peers
        busiest_address = Counter(peer.address for peer in peers.values()).most_common(1)[0][0]
        oldest = next(t for t, peer in peers.items() if peer.address == busiest_address)
        oldest.abort()
        del self._peers[oldest]

    def _forget_closed(self) -> None:
        """Drop those without a descriptor; one that is closing still has it until all is sent."""
        self._peers = {
            t: peer for t, peer in self._peers.items() if t.get_extra_info("socket").fileno() >= 0
        }


class _AdmissionProtocol(asyncio.Protocol):
    """Registers a new connection; then the HTTP server's protocol takes its place."""

    def __init__(self, admit: Callable[[asyncio.Transport], None]) -> None:
        self._admit = admit

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._admit(transport)


def _now() -> float:
    return asyncio.get_running_loop().time()
