"""A gRPC channel to one endpoint, which reconnects when its connection is closed or stale.

The format is that of gRPC's doc/PROTOCOL-HTTP2.md.
"""

import asyncio
import ssl
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import Final
from urllib.parse import unquote

from google.protobuf.message import DecodeError
from msgspec import Struct

from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.failures import (
    error_from_status,
    etcd_error,
    status_name,
    to_etcd_error,
)
from etcdscope.clients.etcd.proto import Message, Method
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net import http2
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.clients.net.http_connection import FragmentedAnswerError, LongAnswerError
from etcdscope.model.reading import Failure
from etcdscope.model.text.numbers import parse_uint

# etcd limits requests to 1.5 MiB, but not responses. A page may have thousands of large values.
MAX_RESPONSE_BYTES = 64 << 20
# After a timeout the connection may be dead, which TCP is slow to detect, so the channel
# reconnects. It does not do so on every poll, because a frozen etcd must accept all those
# connections when it resumes.
STALE_AFTER_SECONDS = 2.0
# How long to back off from a server that floods the connection with frames.
FLOOD_PAUSE_SECONDS = 60.0
_FLOOD_REASON: Final = "it sends HTTP/2 frames without end"
# Each message starts with a compression flag and a four-byte length.
PREFIX_BYTES: Final = 5

Metadata = Sequence[tuple[str, str]]


class _TrackedConnection(Struct, eq=False):
    """A connection, the number of calls in flight on it, and the time of its last response.

    ``opening`` outlives a call that times out, because a handshake over a slow link may take
    several polls.
    """

    opening: asyncio.Task[http2.Http2Connection]
    stamp: tls.Stamp
    responded_at: float
    calls: int = 0

    @property
    def connection(self) -> http2.Http2Connection | None:
        opening = self.opening
        opened = opening.done() and not opening.cancelled() and opening.exception() is None
        return opening.result() if opened else None

    @property
    def ended(self) -> bool:
        connection = self.connection
        return connection.ending.is_set() if connection else self.opening.done()

    def close(self) -> None:
        if connection := self.connection:
            connection.close()
        self.opening.cancel()


class Channel:
    """Makes calls to one endpoint. Errors: EtcdError.

    A replaced connection stays open until its last call has ended.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        security: Security,
        max_bytes: int = MAX_RESPONSE_BYTES,
        dial_seconds: float | None = None,
    ) -> None:
        self._dial_seconds = dial_seconds
        self._endpoint = endpoint
        self._security = security
        self._max_bytes = max_bytes
        self._tracked: _TrackedConnection | None = None
        self._context: tuple[tls.Stamp, ssl.SSLContext] | None = None
        self._flooded_at = float("-inf")
        self.head = lru_cache(maxsize=16)(self._encode_headers)

    @property
    def connection(self) -> http2.Http2Connection | None:
        """Return the connection of the latest call, if it was opened."""
        return self._tracked.connection if self._tracked else None

    async def unary(
        self, method: Method, request: Message, metadata: Metadata, deadline_seconds: float
    ) -> Message:
        address = self._endpoint.address
        with as_etcd_errors(address, self._max_bytes):
            head = self.head(method.path, tuple(metadata), deadline_seconds)
            async with Deadline(deadline_seconds):
                response = await self._request(head, frame_message(request.SerializeToString()))
            return decode_response(method, message_of(response, address))

    async def connect_bulk(self, deadline_seconds: float) -> http2.Http2Connection:
        """Open a separate bulk connection, which the caller closes."""
        with as_etcd_errors(self._endpoint.address):
            context = self._tls_context(tls.stamp(self._security)) if self._endpoint.tls else None
            async with Deadline(deadline_seconds):
                connection = await self._connect(context, bulk=True)
            if not connection.free_streams:
                connection.close()
                raise EOFError
            return connection

    async def aclose(self) -> None:
        """Close the connection and end its calls; a later call opens a new one."""
        tracked, self._tracked = self._tracked, None
        if tracked:
            tracked.close()
            await asyncio.wait((tracked.opening,))

    def renew(self) -> None:
        """Make the next call open a new connection."""
        tracked, self._tracked = self._tracked, None
        if tracked and not tracked.calls:
            tracked.close()

    async def _request(self, head: bytes, body: bytes) -> http2.Http2Answer:
        tracked = self._current_connection()
        tracked.calls += 1
        try:
            if not tracked.opening.done():
                await asyncio.wait((tracked.opening,))
            if tracked.opening.cancelled():
                raise EOFError
            response = await tracked.opening.result().ask(
                head, body, self._max_bytes + PREFIX_BYTES
            )
        except FragmentedAnswerError:
            self._flooded_at = time.monotonic()
            raise
        except asyncio.CancelledError:  # usually by a timeout
            if (
                tracked is self._tracked
                and time.monotonic() - tracked.responded_at >= STALE_AFTER_SECONDS
            ):
                self.renew()
            raise
        finally:
            tracked.calls -= 1
            if tracked is not self._tracked and not tracked.calls:
                tracked.close()
        tracked.responded_at = time.monotonic()
        return response

    def _current_connection(self) -> _TrackedConnection:
        """Return the connection, reconnecting if it is closed or a certificate has changed."""
        tracked, now = self._tracked, time.monotonic()
        stamp = tls.stamp(self._security) if self._endpoint.tls else ()
        if tracked and tracked.stamp == stamp and not tracked.ended:
            return tracked
        self.renew()
        if (
            tracked
            and tracked.connection
            and isinstance(tracked.connection.error, FragmentedAnswerError)
        ):
            self._flooded_at = now
        if now < self._flooded_at + FLOOD_PAUSE_SECONDS:
            raise FragmentedAnswerError
        context = self._tls_context(stamp) if self._endpoint.tls else None
        self._tracked = _TrackedConnection(asyncio.create_task(self._connect(context)), stamp, now)
        return self._tracked

    async def _connect(
        self, context: ssl.SSLContext | None, *, bulk: bool = False
    ) -> http2.Http2Connection:
        async with Deadline(self._dial_seconds):
            return await http2.connect(self._endpoint, context, bulk=bulk)

    def _tls_context(self, stamp: tls.Stamp) -> ssl.SSLContext:
        if self._context is None or self._context[0] != stamp:
            self._context = stamp, tls.shared_context(self._security, alpn=("h2",))
        return self._context[1]

    def _encode_headers(
        self, path: str, metadata: Metadata, deadline_seconds: float | None
    ) -> bytes:
        if deadline_seconds is not None:
            milliseconds = min(max(round(1000 * deadline_seconds), 1), 10**8 - 1)
            metadata = (("grpc-timeout", f"{milliseconds}m"), *metadata)
        if not all(value.isascii() and value.isprintable() for _, value in metadata):
            raise ValueError("its token has characters that no header can hold")
        return http2.header_block(
            (
                (":method", "POST"),
                (":scheme", self._endpoint.scheme),
                (":path", path),
                (":authority", self._endpoint.address),
                ("te", "trailers"),
                ("content-type", "application/grpc"),
                ("user-agent", "etcdscope"),
                *metadata,
            )
        )


@contextmanager
def as_etcd_errors(address: str, max_bytes: int = MAX_RESPONSE_BYTES) -> Iterator[None]:
    """Translate connection errors to EtcdError. ``address`` is host:port."""
    try:
        yield
    except TimeoutError:
        raise etcd_error(Failure.TIMEOUT, address, code="DEADLINE_EXCEEDED") from None
    except FragmentedAnswerError:
        raise etcd_error(Failure.TOO_LARGE, address, _FLOOD_REASON) from None
    except LongAnswerError:
        reason = f"more than {max_bytes} bytes"
        raise etcd_error(Failure.TOO_LARGE, address, reason, "RESOURCE_EXHAUSTED") from None
    except (OSError, EOFError) as error:
        raise to_etcd_error(error, address) from None
    except ValueError as error:
        raise etcd_error(Failure.NOT_ETCD, address, str(error)) from None


def frame_message(message: bytes) -> bytes:
    """Return a serialized message with gRPC's length prefix."""
    return len(message).to_bytes(PREFIX_BYTES) + message


def decode_response(method: Method, message: bytes) -> Message:
    """Parse a response. Errors: ValueError."""
    try:
        return method.answer.FromString(message)
    except DecodeError:
        raise ValueError(f"no answer to {method.name}") from None


def check_status(headers: Mapping[str, str], address: str) -> None:
    """Raise EtcdError unless the call succeeded, or ValueError if the headers are not gRPC's."""
    if (status := headers.get("grpc-status")) is None:
        raise ValueError(
            f"HTTP status {parse_uint(headers.get(':status', ''))} without one of gRPC"
        )
    if status != "0":
        message = unquote(headers.get("grpc-message", ""))
        raise error_from_status(status_name(parse_uint(status)), message, address)


def message_of(response: http2.Http2Answer, address: str) -> bytes:
    """Extract the message of a unary response. Errors: EtcdError; ValueError if it is not gRPC."""
    check_status(response.headers, address)
    body = response.body
    if body[:PREFIX_BYTES] != max(len(body) - PREFIX_BYTES, 0).to_bytes(PREFIX_BYTES):
        raise ValueError("its answer is not one plain message")
    return bytes(memoryview(body)[PREFIX_BYTES:])
