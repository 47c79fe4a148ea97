"""A quiet HTTP/2 connection that shows at once when a member leaves, and how.

On SIGTERM etcd sends GOAWAY or only closes the connection, depending on its build. Either way its
peer port still accepts for 0.1 to 1 s after its client port refuses, unless it has no peers. A
process that dies closes both ports at the same moment. PINGs must be answered: etcd's graceful
shutdown waits for clients that do not.
"""

import asyncio
import contextlib
import errno
import socket
import time
from typing import Self

from msgspec import Struct

from etcdscope.etcd import tls
from etcdscope.etcd.failures import errno_of, etcd_error, failure_of
from etcdscope.etcd.settings import Security
from etcdscope.model.reading import Failure
from etcdscope.net import http2
from etcdscope.net.endpoint import Endpoint, parse_endpoint
from etcdscope.net.http_connection import FragmentedAnswerError

_FLOODS = "it sends too many frames on a quiet connection"
# To connect, and until the server has greeted.
_ROUND_TRIPS = 2
# How long a port may take to answer after a disconnect: near, and in times of the first connection.
_DIAL_SECONDS = 0.2
_DIAL_TIMES = 4.0
_DIAL_MOST_SECONDS = 1.0
_DYING_SECONDS = 0.05
# TCP keepalive, to notice a host that is gone: 5 s of silence, then 3 probes.
_KEEPALIVE = ((socket.TCP_KEEPIDLE, 5), (socket.TCP_KEEPINTVL, 2), (socket.TCP_KEEPCNT, 3))


def dial_seconds(connect_seconds: float) -> float:
    """Return how long to wait for a port of a member that took so long to connect to."""
    return max(_DIAL_SECONDS, min(_DIAL_TIMES * connect_seconds, _DIAL_MOST_SECONDS))


class Disconnect(Struct, frozen=True):
    """How a member left. Ports are open, refused or silent; ``peer_port``: "" if unknown.

    ``reset``: the connection was reset. etcd closes it; a rejecting firewall resets it.
    """

    goaway: bool
    client_port: str
    peer_port: str
    reset: bool = False

    @property
    def orderly(self) -> bool:
        """Return whether etcd was asked to stop, by a signal."""
        clients_first = self.client_port == "refused" and self.peer_port == "open"
        return self.goaway or (clients_first and not self.reset)


class LivenessConnection:
    """An open connection to a member's client port."""

    def __init__(
        self, endpoint: Endpoint, connection: http2.Http2Connection, connect_seconds: float = 0.0
    ) -> None:
        self._endpoint = endpoint
        self._dial_seconds = dial_seconds(connect_seconds)
        self._connection = connection

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._connection.close()

    async def disconnect(self, peer_url: str = "") -> Disconnect:
        """Wait until the server closes the connection, then probe both ports. May be cancelled.

        Errors: EtcdError, if it sends frames without end.
        """
        await self._connection.ending.wait()
        if isinstance(self._connection.error, FragmentedAnswerError):
            raise etcd_error(Failure.NOT_ETCD, self._endpoint.address, _FLOODS)
        goaway, reset = self._connection.goaway, isinstance(self._connection.error, ConnectionError)
        self.close()
        ports = await self._ports(peer_url)
        # A dying process closes connections before listeners.
        if ports[0] == "open" and not goaway:
            await asyncio.sleep(_DYING_SECONDS)
            ports = await self._ports(peer_url)
        if "silent" in ports:  # a lost packet looks the same
            again = await self._ports(peer_url)
            ports = [new if old == "silent" else old for old, new in zip(ports, again, strict=True)]
        return Disconnect(goaway, ports[0], ports[1], reset)

    async def _ports(self, peer_url: str) -> list[str]:
        if not peer_url:
            return [await self._dial(self._endpoint), ""]
        both = (self._endpoint, parse_endpoint(peer_url))
        return await asyncio.gather(*map(self._dial, both))

    async def _dial(self, endpoint: Endpoint) -> str:
        try:
            async with asyncio.timeout(self._dial_seconds):
                _, writer = await asyncio.open_connection(endpoint.host, endpoint.port)
        except OSError as error:  # TimeoutError is one
            if errno_of(error) == errno.ECONNREFUSED:
                return "refused"
            return "open" if isinstance(error, ConnectionError) else "silent"  # accepted, and dying
        writer.transport.abort()
        return "open"


async def connect(endpoint: Endpoint, security: Security) -> LivenessConnection:
    """Open a connection. Errors: EtcdError; NOT_ETCD if the server does not use HTTP/2."""
    where = endpoint.address
    context = tls.client_context(security, alpn=("h2",)) if endpoint.tls else None
    began = time.monotonic()
    try:
        connection = await http2.connect(endpoint, context)
    except (OSError, EOFError) as error:
        raise failure_of(error, where) from None
    except (ValueError, FragmentedAnswerError) as error:
        raise etcd_error(Failure.NOT_ETCD, where, str(error) or _FLOODS) from None
    with contextlib.suppress(OSError):  # it has ended already
        _keep_alive(connection.transport.get_extra_info("socket"))
    return LivenessConnection(endpoint, connection, (time.monotonic() - began) / _ROUND_TRIPS)


def _keep_alive(connection: socket.socket | None) -> None:
    if connection is None:
        return
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in _KEEPALIVE:
        connection.setsockopt(socket.IPPROTO_TCP, option, value)
