"""Probes a port with a TCP connection and an optional TLS handshake."""

import asyncio
import errno
import socket
import ssl
from contextlib import ExitStack, suppress
from ipaddress import ip_address
from time import perf_counter
from typing import cast

from msgspec import Struct

from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.failures import errno_of
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint

TLS_RECORD_BYTES = 1 << 14
# A frozen member never answers the handshake, and its report waits for the probe's result.
HANDSHAKE_SECONDS, HANDSHAKE_ROUND_TRIPS = 0.35, 4


class TcpProbe(Struct, frozen=True):
    """A port's state (open, refused, silent or unresolved), and seconds to connect."""

    state: str
    connect_seconds: float | None = None
    handshake_seconds: float | None = None


def advertised_port(url: str) -> Endpoint | None:
    """Return the endpoint of an advertised URL, or None if the URL is empty or invalid."""
    try:
        return parse_endpoint(url) if url else None
    except SettingsError:  # an advertised URL need not be a valid endpoint
        return None


async def probe_port(
    port: Endpoint, timeout_seconds: float, context: ssl.SSLContext | None = None
) -> TcpProbe:
    """Connect to a port, do a TLS handshake if ``context`` is given, and disconnect.

    etcd logs each connection to a TLS port that ends without a handshake.
    """
    started = perf_counter()
    connect_seconds: float | None = None
    try:
        async with Deadline(timeout_seconds) as deadline:
            with await _connect(port) as connection:
                connect_seconds = perf_counter() - started
                if context is None:
                    return TcpProbe("open", connect_seconds)
                limit = HANDSHAKE_SECONDS + HANDSHAKE_ROUND_TRIPS * connect_seconds
                if limit < timeout_seconds - connect_seconds:
                    deadline.restart(limit)
                await _handshake(connection, context, port.host)
                return TcpProbe("open", connect_seconds, perf_counter() - started - connect_seconds)
    except OSError as error:  # includes TimeoutError
        if connect_seconds is None:
            return TcpProbe(_state_from_error(error))
        return TcpProbe("open", connect_seconds)


def _address_family(host: str) -> int:
    """Return the address family of an IP address, or 0 for a host name."""
    with suppress(ValueError):
        return socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET
    return 0


async def _connect(port: Endpoint) -> socket.socket:
    """Return a connected socket. Only host names need asyncio's streams, which triple the cost."""
    if not (family := _address_family(port.host)):
        _, writer = await asyncio.open_connection(port.host, port.port)
        try:
            return cast("socket.socket", writer.get_extra_info("socket").dup())
        finally:
            writer.transport.abort()
    with ExitStack() as on_failure:
        connection = on_failure.enter_context(socket.socket(family, socket.SOCK_STREAM))
        connection.setblocking(False)
        await asyncio.get_running_loop().sock_connect(connection, (port.host, port.port))
        on_failure.pop_all()
    return connection


async def _handshake(connection: socket.socket, context: ssl.SSLContext, host: str) -> None:
    """Complete a TLS handshake.

    asyncio's TLS transport would allocate 256 KiB, which only the garbage collector frees if the
    handshake times out.
    """
    loop, incoming, outgoing = asyncio.get_running_loop(), ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname=host)
    while not _advance(session):
        await loop.sock_sendall(connection, outgoing.read())
        if not (received := await loop.sock_recv(connection, TLS_RECORD_BYTES)):
            raise ConnectionResetError
        incoming.write(received)
        await asyncio.sleep(0)  # lets the timeout interrupt a server that sends without end
    await loop.sock_sendall(connection, outgoing.read())


def _advance(session: ssl.SSLObject) -> bool:
    """Continue the handshake, and return whether it is complete."""
    try:
        session.do_handshake()
    except ssl.SSLWantReadError:
        return False
    return True


def _state_from_error(error: OSError) -> str:
    if errno_of(error) == errno.ECONNREFUSED:
        return "refused"
    return "unresolved" if isinstance(error, socket.gaierror) else "silent"
