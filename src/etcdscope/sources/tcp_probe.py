"""Connects to a port over TCP, and TLS if it is used."""

import asyncio
import errno
import socket
import ssl
from contextlib import suppress
from ipaddress import ip_address
from time import perf_counter

from msgspec import Struct

from etcdscope.etcd.errors import SettingsError
from etcdscope.etcd.failures import errno_of
from etcdscope.net.endpoint import Endpoint, parse_endpoint


class TcpProbe(Struct, frozen=True):
    """A port's state (open, refused, silent or unresolved), and seconds to connect."""

    state: str
    connect_seconds: float | None = None
    handshake_seconds: float | None = None


def advertised_port(url: str) -> Endpoint | None:
    """Return the endpoint of an advertised URL; None if it is invalid or unknown."""
    try:
        return parse_endpoint(url) if url else None
    except SettingsError:  # a member may advertise anything
        return None


async def probe_port(
    port: Endpoint, within: float, context: ssl.SSLContext | None = None
) -> TcpProbe:
    """Connect to a port, with a ``context`` also over TLS, and disconnect.

    etcd logs each connection to a TLS port that ends without a handshake.
    """
    began = perf_counter()
    connected: float | None = None
    writer: asyncio.StreamWriter | None = None
    try:
        async with asyncio.timeout(within):
            if context is None and (family := _family(port.host)):
                await _connect(family, port)
                return TcpProbe("open", perf_counter() - began)
            _, writer = await asyncio.open_connection(port.host, port.port)
            connected = perf_counter() - began
            if context is None:
                return TcpProbe("open", connected)
            await writer.start_tls(context, server_hostname=port.host)
            return TcpProbe("open", connected, perf_counter() - began - connected)
    except OSError as error:  # TimeoutError is one
        return TcpProbe(_state(error)) if connected is None else TcpProbe("open", connected)
    finally:
        if writer:
            writer.transport.abort()


def _family(host: str) -> int:
    """Return the address family of an IP address, 0 for a name or an address with a scope."""
    with suppress(ValueError):
        return socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET
    return 0


async def _connect(family: int, port: Endpoint) -> None:
    """Connect without asyncio streams, which would triple the cost."""
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)
        await asyncio.get_running_loop().sock_connect(probe, (port.host, port.port))


def _state(error: OSError) -> str:
    if errno_of(error) == errno.ECONNREFUSED:
        return "refused"
    return "unresolved" if isinstance(error, socket.gaierror) else "silent"
