"""gRPC calls to one endpoint, over a connection that is replaced when it is of no more use.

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

from etcdscope.etcd import tls
from etcdscope.etcd.failures import etcd_error, failure_of, of_status, status_name
from etcdscope.etcd.proto import Message, Method
from etcdscope.etcd.settings import Security
from etcdscope.model.numbers import whole
from etcdscope.model.reading import Failure
from etcdscope.net import http2
from etcdscope.net.endpoint import Endpoint
from etcdscope.net.http_connection import FragmentedAnswerError, LongAnswerError

# etcd limits requests (1.5 MiB), not answers, such as a page of a few thousand large values.
MAX_ANSWER_BYTES = 64 << 20
# After a timeout the connection may be dead, which TCP notices late: connect again, but not in
# every poll, since a frozen etcd must accept all these connections once it continues.
STALE_AFTER_SECONDS = 2.0
# How long a server that sends without end is left alone.
FLOOD_PAUSE_SECONDS = 60.0
_FLOODS: Final = "it sends HTTP/2 frames without end"
# Before each message: whether it is compressed, and its length in four bytes.
PREFIX_BYTES: Final = 5

Metadata = Sequence[tuple[str, str]]


class _Line(Struct, eq=False):
    """One connection, its running calls, and the time of the last answer.

    ``opening`` outlasts a call that times out: from far away a handshake may take several polls.
    """

    opening: asyncio.Task[http2.Http2Connection]
    stamp: tls.Stamp
    answered_at: float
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
        most_bytes: int = MAX_ANSWER_BYTES,
        dial_seconds: float | None = None,
    ) -> None:
        self._dial_seconds = dial_seconds
        self._endpoint = endpoint
        self._security = security
        self._most_bytes = most_bytes
        self._line: _Line | None = None
        self._context: tuple[tls.Stamp, ssl.SSLContext] | None = None
        self._flooded = float("-inf")
        self.head = lru_cache(maxsize=16)(self._encoded_head)

    async def unary(
        self, method: Method, request: Message, metadata: Metadata, deadline_seconds: float
    ) -> Message:
        where = self._endpoint.address
        with as_etcd_errors(where, self._most_bytes):
            head = self.head(method.path, tuple(metadata), deadline_seconds)
            async with asyncio.timeout(deadline_seconds):
                answer = await self._ask(head, framed(request.SerializeToString()))
            return decoded(method, message_of(answer, where))

    async def connect_bulk(self, deadline_seconds: float) -> http2.Http2Connection:
        """Open a separate bulk connection, which the caller closes."""
        with as_etcd_errors(self._endpoint.address):
            context = self._tls(tls.stamp(self._security)) if self._endpoint.tls else None
            async with asyncio.timeout(deadline_seconds):
                connection = await self._connect(context, bulk=True)
            if not connection.free_streams:
                connection.close()
                raise EOFError
            return connection

    async def aclose(self) -> None:
        """Close the connection and end its calls; a later call opens a new one."""
        line, self._line = self._line, None
        if line:
            line.close()
            await asyncio.wait((line.opening,))

    def renew(self) -> None:
        """Make the next call open a new connection."""
        line, self._line = self._line, None
        if line and not line.calls:
            line.close()

    async def _ask(self, head: bytes, body: bytes) -> http2.Http2Answer:
        line = self._current()
        line.calls += 1
        try:
            if not line.opening.done():
                await asyncio.wait((line.opening,))
            if line.opening.cancelled():
                raise EOFError
            answer = await line.opening.result().ask(head, body, self._most_bytes + PREFIX_BYTES)
        except FragmentedAnswerError:
            self._flooded = time.monotonic()
            raise
        except asyncio.CancelledError:  # usually by a timeout
            if line is self._line and time.monotonic() - line.answered_at >= STALE_AFTER_SECONDS:
                self.renew()
            raise
        finally:
            line.calls -= 1
            if line is not self._line and not line.calls:
                line.close()
        line.answered_at = time.monotonic()
        return answer

    def _current(self) -> _Line:
        """Return the connection to use; a new one if it has ended, or a certificate has changed."""
        line, now = self._line, time.monotonic()
        stamp = tls.stamp(self._security) if self._endpoint.tls else ()
        if line and line.stamp == stamp and not line.ended:
            return line
        self.renew()
        if line and line.connection and isinstance(line.connection.error, FragmentedAnswerError):
            self._flooded = now
        if now < self._flooded + FLOOD_PAUSE_SECONDS:
            raise FragmentedAnswerError
        context = self._tls(stamp) if self._endpoint.tls else None
        self._line = _Line(asyncio.create_task(self._connect(context)), stamp, now)
        return self._line

    async def _connect(
        self, context: ssl.SSLContext | None, *, bulk: bool = False
    ) -> http2.Http2Connection:
        async with asyncio.timeout(self._dial_seconds):
            return await http2.connect(self._endpoint, context, bulk=bulk)

    def _tls(self, stamp: tls.Stamp) -> ssl.SSLContext:
        if self._context is None or self._context[0] != stamp:
            self._context = stamp, tls.client_context(self._security, alpn=("h2",))
        return self._context[1]

    def _encoded_head(self, path: str, metadata: Metadata, deadline_seconds: float | None) -> bytes:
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
def as_etcd_errors(where: str, most_bytes: int = MAX_ANSWER_BYTES) -> Iterator[None]:
    """Turn the errors of a connection into EtcdError. ``where``: host:port."""
    try:
        yield
    except TimeoutError:
        raise etcd_error(Failure.TIMEOUT, where, code="DEADLINE_EXCEEDED") from None
    except FragmentedAnswerError:
        raise etcd_error(Failure.TOO_LARGE, where, _FLOODS) from None
    except LongAnswerError:
        why = f"more than {most_bytes} bytes"
        raise etcd_error(Failure.TOO_LARGE, where, why, "RESOURCE_EXHAUSTED") from None
    except (OSError, EOFError) as error:
        raise failure_of(error, where) from None
    except ValueError as error:
        raise etcd_error(Failure.NOT_ETCD, where, str(error)) from None


def framed(message: bytes) -> bytes:
    """Return a serialized message with gRPC's length prefix."""
    return len(message).to_bytes(PREFIX_BYTES) + message


def decoded(method: Method, message: bytes) -> Message:
    """Parse a response. Errors: ValueError."""
    try:
        return method.answer.FromString(message)
    except DecodeError:
        raise ValueError(f"no answer to {method.name}") from None


def check_status(headers: Mapping[str, str], where: str) -> None:
    """Raise EtcdError unless the call succeeded, or ValueError if the headers are not gRPC's."""
    if (status := headers.get("grpc-status")) is None:
        raise ValueError(f"HTTP status {whole(headers.get(':status', ''))} without one of gRPC")
    if status != "0":
        message = unquote(headers.get("grpc-message", ""))
        raise of_status(status_name(whole(status)), message, where)


def message_of(answer: http2.Http2Answer, where: str) -> bytes:
    """Return the one message of an answer. Errors: EtcdError; ValueError if it is not gRPC's."""
    check_status(answer.headers, where)
    body = answer.body
    if body[:PREFIX_BYTES] != max(len(body) - PREFIX_BYTES, 0).to_bytes(PREFIX_BYTES):
        raise ValueError("its answer is not one plain message")
    return bytes(memoryview(body)[PREFIX_BYTES:])
