"""Inbound connections: how many there may be, how long they may idle, and which one makes room.

Any client that reaches the port can connect. A new connection is always accepted, so that a flood
of connections blocks neither ``/healthz`` nor the page; an older one is closed for it.
"""

import asyncio
import resource
import socket
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from typing import Final

MOST: Final = 512
# A connection without an allowed request ends after this time, whatever it sends or reads.
STRANGER_SECONDS: Final = 30.0
# An idle connection of a client ends after this time. Proxies keep theirs for 60 s and expect that
# the server does not close them first.
IDLE_SECONDS: Final = 75.0
# The kernel ends a connection whose client reads nothing for this time.
UNREAD_SECONDS: Final = 30.0
SWEEP_SECONDS: Final = 1.0

Protocols = Callable[[], asyncio.BaseProtocol]
Address = tuple[str, int]


def most_connections() -> int:
    """Return how many connections there may be: half of the descriptors are for our own polls."""
    return min(MOST, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2)


@dataclass(slots=True)
class _Peer:
    address: str
    since: float
    allowed: bool = False


class Connections:
    """Accepts connections for an HTTP server.

    When there are ``most``, one is closed: of those without an allowed request if there are any,
    and the oldest one of the address that has the most.
    """

    def __init__(self, most: int) -> None:
        self._most = most
        self._peers: dict[asyncio.Transport, _Peer] = {}

    def allow(self, transport: asyncio.BaseTransport | None) -> None:
        """Remember that a request on this connection was allowed."""
        if isinstance(transport, asyncio.Transport) and (peer := self._peers.get(transport)):
            peer.allowed = True

    def close_allowed(self) -> None:
        """Disconnect the clients that had access, so that they have to authenticate again."""
        for transport, peer in self._peers.items():
            if peer.allowed:
                transport.abort()

    @asynccontextmanager
    async def accepted(self, serve: Protocols, host: str, port: int) -> AsyncIterator[Address]:
        """Accept connections until the block ends; yields the address. Errors: OSError.

        ``serve`` makes the protocol that answers on a new connection. ``host``: an address, or the
        path of a socket.
        """
        admit, loop = partial(self._admit, serve), asyncio.get_running_loop()
        if local := host.startswith("/"):
            server = await loop.create_unix_server(lambda: _Arrival(admit), host)
        else:
            server = await loop.create_server(lambda: _Arrival(admit), host, port)
        sweeping = asyncio.create_task(self._sweep())
        try:
            yield (host, 0) if local else server.sockets[0].getsockname()[:2]
        finally:
            server.close()
            sweeping.cancel()
            await asyncio.wait([sweeping])

    async def _sweep(self) -> None:
        """Close connections that send no allowed request, until cancelled."""
        while True:
            strangers = (peer.since for peer in self._peers.values() if not peer.allowed)
            due = min(strangers, default=_now()) + STRANGER_SECONDS
            await asyncio.sleep(max(due - _now(), SWEEP_SECONDS))
            self._forget_closed()
            oldest = _now() - STRANGER_SECONDS
            for transport, peer in self._peers.items():
                if not peer.allowed and peer.since < oldest:
                    transport.abort()

    def _admit(self, serve: Protocols, transport: asyncio.Transport) -> None:
        if len(self._peers) >= self._most:
            self._forget_closed()
        if len(self._peers) >= self._most:
            self._make_room()
        address = str((transport.get_extra_info("peername") or ("",))[0])
        self._peers[transport] = _Peer(address, _now())
        if (accepted := transport.get_extra_info("socket")).family != socket.AF_UNIX:
            unread = round(UNREAD_SECONDS * 1000)
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, unread)
        protocol = serve()
        transport.set_protocol(protocol)
        protocol.connection_made(transport)

    def _make_room(self) -> None:
        strangers = {t: p for t, p in self._peers.items() if not p.allowed}
        peers = strangers or self._peers
        greediest = Counter(peer.address for peer in peers.values()).most_common(1)[0][0]
        oldest = next(t for t, peer in peers.items() if peer.address == greediest)
        oldest.abort()
        del self._peers[oldest]

    def _forget_closed(self) -> None:
        """Drop those without a descriptor; one that is closing still has it until all is sent."""
        self._peers = {
            t: peer for t, peer in self._peers.items() if t.get_extra_info("socket").fileno() >= 0
        }


class _Arrival(asyncio.Protocol):
    """Registers a new connection; then the HTTP server's protocol takes its place."""

    def __init__(self, admit: Callable[[asyncio.Transport], None]) -> None:
        self._admit = admit

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._admit(transport)


def _now() -> float:
    return asyncio.get_running_loop().time()
