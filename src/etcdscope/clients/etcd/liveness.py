"""An idle HTTP/2 connection that detects a member's exit at once, and whether it was graceful.

On SIGTERM etcd sends GOAWAY or only closes the connection, depending on its build. Either way its
peer port still accepts for 0.1 to 1 s after its client port refuses, unless it has no peers. A
process that dies closes both ports at the same moment or, on a busy host, without accepting
another connection. PINGs must be answered: etcd's graceful shutdown waits for clients that do not.
"""

import asyncio
import contextlib
import errno
import time
from typing import Self

from msgspec import Struct

from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.failures import errno_of, etcd_error, to_etcd_error
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net import http2
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint
from etcdscope.clients.net.http_connection import FragmentedAnswerError
from etcdscope.clients.net.keepalive import enable_keepalive
from etcdscope.model.reading import Failure

_FLOOD_REASON = "it sends too many frames on a quiet connection"
# One round trip for TCP, and one for the server's HTTP/2 preface.
_CONNECT_ROUND_TRIPS = 2
# The timeout of a port probe after a disconnect is a bounded multiple of the original connect time.
_MIN_DIAL_SECONDS = 0.2
_DIAL_TO_CONNECT_RATIO = 4.0
_MAX_DIAL_SECONDS = 1.0
_PROCESS_EXIT_SECONDS = 0.05


def dial_seconds(connect_seconds: float) -> float:
    """Return the timeout for a port probe, given how long an earlier connect took."""
    return max(_MIN_DIAL_SECONDS, min(_DIAL_TO_CONNECT_RATIO * connect_seconds, _MAX_DIAL_SECONDS))


class Disconnect(Struct, frozen=True):
    """How the connection to a member ended, and the state of its ports afterwards.

    ``client_port``, ``peer_port``: "open", "refused" or "silent". ``peer_port`` is "" if unknown.
    ``reset``: the connection was reset, as by a rejecting firewall. etcd itself closes it cleanly.
    """

    goaway: bool
    client_port: str
    peer_port: str
    reset: bool = False

    @property
    def orderly(self) -> bool:
        """Return whether etcd is shutting down gracefully."""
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

        Raises EtcdError if the server floods the connection with frames.
        """
        await self._connection.ending.wait()
        if isinstance(self._connection.error, FragmentedAnswerError):
            raise etcd_error(Failure.NOT_ETCD, self._endpoint.address, _FLOOD_REASON)
        goaway, reset = self._connection.goaway, isinstance(self._connection.error, ConnectionError)
        self.close()
        ports = await self._probe_ports(peer_url)
        # A dying process closes connections before listeners.
        if ports[0] == "open" and not goaway:
            await asyncio.sleep(_PROCESS_EXIT_SECONDS)
            ports = await self._probe_ports(peer_url)
        if "silent" in ports:  # retry in case a packet was lost
            retried = await self._probe_ports(peer_url)
            ports = [
                new if old == "silent" else old for old, new in zip(ports, retried, strict=True)
            ]
        return Disconnect(goaway, ports[0], ports[1], reset)

    async def _probe_ports(self, peer_url: str) -> list[str]:
        if not peer_url:
            return [await self._dial(self._endpoint), ""]
        probes = (self._dial(self._endpoint), self._dial_peer(parse_endpoint(peer_url)))
        return [*await asyncio.gather(*probes)]

    async def _dial_peer(self, endpoint: Endpoint) -> str:
        """Return "open" only for a port that a living process serves.

        The kernel completes connections for a killed process until it has closed that listener,
        and then resets them. A living etcd closes a connection whose client sends nothing more.
        """
        try:
            async with Deadline(self._dial_seconds):
                reader, writer = await asyncio.open_connection(endpoint.host, endpoint.port)
        except OSError as error:
            closed = errno_of(error) == errno.ECONNREFUSED or isinstance(error, ConnectionError)
            return "refused" if closed else "silent"
        try:
            with contextlib.suppress(TimeoutError):
                async with Deadline(_MAX_DIAL_SECONDS):
                    writer.write_eof()
                    await reader.read(1)
        except OSError:
            return "refused"
        finally:
            writer.transport.abort()
        return "open"

    async def _dial(self, endpoint: Endpoint) -> str:
        try:
            async with Deadline(self._dial_seconds):
                _, writer = await asyncio.open_connection(endpoint.host, endpoint.port)
        except OSError as error:  # includes TimeoutError
            if errno_of(error) == errno.ECONNREFUSED:
                return "refused"
            # A reset means that an exiting process still accepted the connection.
            return "open" if isinstance(error, ConnectionError) else "silent"
        writer.transport.abort()
        return "open"


async def connect(endpoint: Endpoint, security: Security) -> LivenessConnection:
    """Open a connection. Errors: EtcdError; NOT_ETCD if the server does not use HTTP/2."""
    address = endpoint.address
    context = tls.shared_context(security, alpn=("h2",)) if endpoint.tls else None
    started_at = time.monotonic()
    try:
        connection = await http2.connect(endpoint, context)
    except (OSError, EOFError) as error:
        raise to_etcd_error(error, address) from None
    except (ValueError, FragmentedAnswerError) as error:
        raise etcd_error(Failure.NOT_ETCD, address, str(error) or _FLOOD_REASON) from None
    enable_keepalive(connection.transport)
    return LivenessConnection(
        endpoint, connection, (time.monotonic() - started_at) / _CONNECT_ROUND_TRIPS
    )
