"""One HTTP/1.1 connection. httptools parses its answers, and each answer has a budget."""

import asyncio
import math
import ssl
import time
import traceback
from collections.abc import Callable
from typing import Final, TypeVar, cast

import httptools
from msgspec import Struct, field

from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.model.text.addresses import is_address

Speaker = TypeVar("Speaker", bound=asyncio.Protocol)

# Beside the body: etcd's headers have 300 bytes, those of a proxy a few thousand.
HEAD_BYTES: Final = 1 << 16
MOST_HEADERS: Final = 128
# Packets, chunks and interim answers cost time, however small they are. So many are free, and one
# more for so many bytes of the body. Go's gzip writes 240 bytes at a time.
FREE_PIECES: Final = 1_000
BYTES_A_PIECE: Final = 100
# Seconds until the next address of a host name is tried too (RFC 8305).
_NEXT_ADDRESS: Final = 0.25
# Seconds to wait for a close_notify, which a frozen member never sends. asyncio rejects 0.
_NO_WAIT: Final = 1e-6


class LongAnswerError(Exception):
    """The answer has more bytes than were allowed."""


class FragmentedAnswerError(Exception):
    """The answer comes in so many pieces that it would take a core."""


class RawAnswer(Struct):
    """An answer as it was sent. ``began``: ``time.monotonic`` at its first byte, 0 before."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)
    began: float = 0.0
    received: int = 0
    pieces: int = 0
    header_lines: int = 0

    @property
    def ends_with_connection(self) -> bool:
        chunked = "chunked" in self.headers.get("transfer-encoding", "").lower()
        return self.status >= 200 and not chunked and "content-length" not in self.headers


class HttpConnection(asyncio.Protocol):
    """Sends one request at a time. Whatever goes wrong closes it."""

    def __init__(self) -> None:
        self.answer = RawAnswer()
        self.idle_since = 0.0
        self._transport: asyncio.Transport | None = None
        self._parser: httptools.HttpResponseParser | None = httptools.HttpResponseParser(self)
        self._waiting: asyncio.Future[RawAnswer] | None = None
        self._max_bytes = 0

    @property
    def open(self) -> bool:
        return self._transport is not None

    async def ask(self, request: bytes, max_bytes: int) -> RawAnswer:
        """Send a request. Errors: the two above, OSError, EOFError; ValueError if it is no HTTP."""
        if self._transport is None:
            raise EOFError
        self._max_bytes = max_bytes
        self._waiting = asyncio.get_running_loop().create_future()
        try:
            self._transport.write(request)
            return await self._waiting
        except asyncio.CancelledError:  # or the next request would get this answer
            self.close()
            raise
        finally:
            self._waiting = None

    def close(self, error: BaseException | None = None) -> None:
        """Disconnect; a request that waits fails with the error."""
        transport, self._transport, self._parser = self._transport, None, None
        if transport:
            transport.abort()
        if self._waiting and not self._waiting.done():
            self._waiting.set_exception(error or EOFError())

    # --- called by asyncio -----------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def connection_lost(self, exc: Exception | None) -> None:
        if exc is None and self.answer.ends_with_connection:
            self._finish()
        self._transport = None
        self.close(exc)

    def data_received(self, data: bytes) -> None:
        answer, parser = self.answer, self._parser
        answer.began = answer.began or time.monotonic()
        answer.received += len(data)
        try:
            self._count_piece()
            if parser:
                parser.feed_data(data)
        except httptools.HttpParserCallbackError as error:
            self.close(error.__context__)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):
            self.close(ValueError("no HTTP"))
        except (FragmentedAnswerError, EOFError) as error:
            self.close(error)
        if answer.received > HEAD_BYTES + 2 * len(answer.body):
            self.close(FragmentedAnswerError())

    # --- called by httptools; an exception ends the parsing --------------------------------------

    def on_message_begin(self) -> None:
        self._count_piece()
        self.answer.headers.clear()  # those of an interim answer

    def on_header(self, name: bytes, value: bytes) -> None:
        self.answer.header_lines += 1
        if self.answer.header_lines > MOST_HEADERS:
            raise ValueError("too many headers")
        if self.answer.status < 200:  # later ones follow the body
            self.answer.headers[name.decode("latin-1").lower()] = value.decode("latin-1").strip()

    def on_headers_complete(self) -> None:
        assert self._parser
        self.answer.status = self._parser.get_status_code()

    def on_body(self, body: bytes) -> None:
        self.answer.body += body
        if len(self.answer.body) > self._max_bytes:
            raise LongAnswerError
        self._count_piece()

    def on_message_complete(self) -> None:
        if self.answer.status >= 200:
            self._finish()
            if self._parser and not self._parser.should_keep_alive():
                self.close()

    def _count_piece(self) -> None:
        if self._waiting is None or self._waiting.done():  # nobody has asked
            raise EOFError
        self.answer.pieces += 1
        if self.answer.pieces > FREE_PIECES + len(self.answer.body) // BYTES_A_PIECE:
            raise FragmentedAnswerError

    def _finish(self) -> None:
        answer, self.answer = self.answer, RawAnswer()
        self.idle_since = time.monotonic()
        if self._waiting and not self._waiting.done():
            self._waiting.set_result(answer)


async def dial(
    speaker: Callable[[], Speaker], server: Endpoint, context: ssl.SSLContext | None
) -> Speaker:
    """Connect to the first address of the server that accepts. Errors: OSError.

    It has no timeout. asyncio's own for the handshake would look like a closed connection.
    """
    try:
        _, connection = await asyncio.get_running_loop().create_connection(
            speaker,
            server.host,
            server.port,
            happy_eyeballs_delay=None if is_address(server.host) else _NEXT_ADDRESS,
            ssl=context,
            ssl_handshake_timeout=math.inf if context else None,
            ssl_shutdown_timeout=_NO_WAIT if context else None,
        )
    except OSError as error:
        # asyncio's frames refer to the error, and that cycle would keep the whole TLS session.
        traceback.clear_frames(error.__traceback__)
        raise
    return connection
