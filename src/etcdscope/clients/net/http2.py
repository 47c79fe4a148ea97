"""The client's side of one HTTP/2 connection (RFC 9113).

It implements what gRPC needs: concurrent streams and flow control in both directions, but no push
and no priorities. hpack decodes the headers. docs/contributing/internals.md says why this is not
a library.
"""

import asyncio
import logging
import ssl
import struct
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Final, cast

import hpack
from msgspec import Struct, field

from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.clients.net.frame_budget import IN_FLIGHT, FrameBudget
from etcdscope.clients.net.http_connection import FragmentedAnswerError, LongAnswerError, dial

# At level DEBUG it logs every header, tokens too.
logging.getLogger("hpack").setLevel(logging.WARNING)

# Frame types. Not an enum: a load test compares them several hundred thousand times a second.
_DATA, _HEADERS, _RST_STREAM, _SETTINGS, _PUSH_PROMISE = 0, 1, 3, 4, 5
_PING, _GOAWAY, _WINDOW_UPDATE, _CONTINUATION = 6, 7, 8, 9
# Flags of frames, and the numbers of settings and errors.
_ACK = _END_STREAM = 0x1
_END_HEADERS, _PADDED, _PRIORITY = 0x4, 0x8, 0x20
_ENABLE_PUSH, _MAX_CONCURRENT_STREAMS, _INITIAL_WINDOW_SIZE = 2, 3, 4
_CANCEL = 8

_HEAD: Final = struct.Struct(">LBL")  # length (3 bytes) and type, flags, stream
_SETTING: Final = struct.Struct(">HL")
_NUMBER: Final = struct.Struct(">L")
_31_BITS: Final = 2**31 - 1
# The protocol's defaults, which etcdscope leaves as they are.
_FRAME_BYTES: Final = 16_384
_FIRST_WINDOW: Final = 65_535
# More than any answer may have, so that a server never waits.
_WINDOW: Final = 1 << 30
# What a bulk connection buffers for one stream. At a round trip of 50 ms it allows 80 MB/s.
BULK_WINDOW: Final = 4 << 20
# The limit of gRPC's own libraries.
HEADER_BYTES: Final = 16_384
# No request is as long: a server that lets so much wait does not read.
_MOST_UNSENT: Final = 4 << 20
# RFC 7541, 6.3: the table for our headers has the size 0, which fits whatever a server allows.
_NO_TABLE: Final = b"\x20"
# grpc-go sends this PING after a request, to size its window for large ones (bdp_estimator.go).
_BANDWIDTH_PROBE: Final = bytes((2, 4, 16, 16, 9, 14, 7, 7))


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return _HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


def header_block(headers: Iterable[tuple[str, str]]) -> bytes:
    """Encode headers so that they can be sent again and again: no table ever keeps them."""
    never_indexed = [(name, value, True) for name, value in headers]
    return _NO_TABLE + hpack.Encoder().encode(never_indexed, huffman=False)


def _greeting(stream_window: int) -> bytes:
    settings = _SETTING.pack(_ENABLE_PUSH, 0) + _SETTING.pack(_INITIAL_WINDOW_SIZE, stream_window)
    return (
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
        + frame(_SETTINGS, 0, 0, settings)
        + frame(_WINDOW_UPDATE, 0, 0, _NUMBER.pack(_WINDOW))
    )


class Http2Answer(Struct):
    """An answer. ``headers``: with ``:status``, and with the trailers."""

    headers: dict[str, str] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)


class Http2Stream(Struct, kw_only=True, eq=False):
    """One request. A subclass receives the response by overriding ``on_data`` and ``on_end``.

    ``duplex``: the request stays open for ``Http2Connection.send``. The connection maintains the
    other fields. ``unsent``: the part of the body that does not fit the server's ``window`` yet.
    """

    duplex: bool = False
    number: int = 0
    window: int = 0
    unsent: bytes = b""
    headers: Mapping[str, str] | None = None
    trailers: Mapping[str, str] | None = None

    @property
    def all_headers(self) -> dict[str, str]:
        return {**(self.headers or {}), **(self.trailers or {})}

    def on_data(self, data: bytes) -> None:
        """Receive a part of the body. Raising LongAnswerError resets the stream."""

    def on_end(self, error: BaseException | None) -> None:
        """Receive the end of the response, or why it will not come. Not called after ``cancel``."""


class _Buffered(Http2Stream):
    """A request whose response is returned in one piece."""

    done: asyncio.Future[Http2Answer]
    max_bytes: int
    body: bytearray = field(default_factory=bytearray)

    def on_data(self, data: bytes) -> None:
        self.body += data
        if len(self.body) > self.max_bytes:
            raise LongAnswerError

    def on_end(self, error: BaseException | None) -> None:
        if self.done.done():
            return
        if error:
            self.done.set_exception(error)
        else:
            self.done.set_result(Http2Answer(self.all_headers, self.body))


class Http2Connection(asyncio.Protocol):
    """Sends several requests at a time. A protocol violation closes it.

    By default, everything that the server sends is charged to a budget, so that it cannot take a
    core from the agent. A ``bulk`` connection is for snapshots, watches and load tests: it has no
    budget, and each stream pauses after BULK_WINDOW bytes until they are reported as ``consumed``.

    ``greeted``: set once the server has sent its settings, or the connection has ended. ``ending``:
    set once it takes no more requests. ``goaway``: the server announced that. ``error``: why it was
    closed, None while it is open.
    """

    def __init__(self, *, bulk: bool = False) -> None:
        self.greeted, self.ending = asyncio.Event(), asyncio.Event()
        self.goaway = False
        self.error: BaseException | None = None
        self.transport: asyncio.Transport
        self._incoming, self._outgoing = b"", bytearray()
        self._deferred = b""  # a frame that is sent with the next request
        self._streams: dict[int, Http2Stream] = {}
        self._blocked: dict[int, Http2Stream] = {}  # those that wait for a window
        self._last_stream = -1
        self._window = self._stream_window = _FIRST_WINDOW  # what may be sent
        self._received = 0  # bytes of data since the last WINDOW_UPDATE
        self._headers = _HeaderReader()
        self._budget = None if bulk else FrameBudget()
        self._most_streams = _31_BITS
        self._stream_ended = asyncio.Event()

    @property
    def free_streams(self) -> int:
        """Return how many more requests the server accepts now."""
        return 0 if self.ending.is_set() else max(self._most_streams - len(self._streams), 0)

    async def ask(self, headers: bytes, body: bytes, max_bytes: int) -> Http2Answer:
        """Send a request; ``headers``: a ``header_block``; ``body``: not empty.

        Errors: LongAnswerError, FragmentedAnswerError, OSError; EOFError if the server ends the
        connection or the stream; ValueError if it breaks the protocol.
        """
        while not self.free_streams:
            if self.ending.is_set():
                raise EOFError
            self._stream_ended.clear()
            await self._stream_ended.wait()
        stream = _Buffered(asyncio.get_running_loop().create_future(), max_bytes)
        self.start(stream, headers, body)
        self.flush()
        try:
            return await stream.done
        finally:
            self.cancel(stream, max_bytes)
            self.flush()
            self._stream_ended.set()

    def start(self, stream: Http2Stream, headers: bytes, body: bytes) -> None:
        """Queue a request until the next ``flush``. The caller checks ``free_streams`` first."""
        if len(headers) > _FRAME_BYTES:
            raise ValueError("the headers of the request are too long")
        number = stream.number = self._last_stream = self._last_stream + 2
        if number + 2 > _31_BITS:
            self.ending.set()
        if self._budget:
            self._budget.asked()
        self._streams[number] = stream
        stream.window, stream.unsent = self._stream_window, body
        self._outgoing += self._deferred + frame(_HEADERS, _END_HEADERS, number, headers)
        self._deferred = b""
        self._send_body(stream)

    def send(self, stream: Http2Stream, data: bytes) -> None:
        """Queue more data on a duplex stream, unless it has ended."""
        if stream.number in self._streams:
            stream.unsent += data
            self._send_body(stream)

    def consumed(self, stream: Http2Stream, size: int) -> None:
        """Queue the permission for the server to send ``size`` more bytes on a stream."""
        if size and stream.number in self._streams:
            self._outgoing += frame(_WINDOW_UPDATE, 0, stream.number, _NUMBER.pack(size))

    def cancel(self, stream: Http2Stream, expected_bytes: int = IN_FLIGHT) -> None:
        """Queue the reset of a stream, unless it has ended."""
        if self._streams.pop(stream.number, None):
            self._reset(stream.number)
            if self._budget:
                self._budget.gave_up(expected_bytes)

    def flush(self) -> None:
        """Write all queued frames with one system call."""
        outgoing, self._outgoing = self._outgoing, bytearray()
        if outgoing and self.error is None and not self.transport.is_closing():
            self.transport.write(outgoing)
            if self._budget and self.transport.get_write_buffer_size() > _MOST_UNSENT:
                self.close(FragmentedAnswerError())

    def close(self, error: BaseException | None = None) -> None:
        """Disconnect; all requests that wait fail with the error."""
        if self.error is None:
            self.error = error or EOFError()
            self.transport.abort()
            self.greeted.set()
            self.ending.set()
            self._stream_ended.set()
            for number in [*self._streams]:
                self._end(number, self.error)

    def _send_body(self, stream: Http2Stream) -> None:
        while unsent := stream.unsent:
            size = min(len(unsent), stream.window, self._window, _FRAME_BYTES)
            if size <= 0:
                self._blocked[stream.number] = stream
                return
            stream.unsent = unsent[size:]
            stream.window -= size
            self._window -= size
            flags = 0 if stream.unsent or stream.duplex else _END_STREAM
            self._outgoing += frame(_DATA, flags, stream.number, unsent[:size])

    def _send_blocked(self) -> None:
        for stream in [*self._blocked.values()]:
            if self._window <= 0:
                return
            self._send_body(stream)
            if not stream.unsent:
                del self._blocked[stream.number]

    def _reset(self, number: int) -> None:
        self._blocked.pop(number, None)
        self._outgoing += frame(_RST_STREAM, 0, number, _NUMBER.pack(_CANCEL))

    def _end(self, number: int, error: BaseException | None = None) -> None:
        if (stream := self._streams.pop(number, None)) is None:
            return
        if error:
            self._blocked.pop(number, None)
        elif stream.unsent or stream.duplex:  # the server did not wait for the whole request
            self._reset(number)
        stream.on_end(error)

    # --- called by asyncio -----------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self.transport.write(_greeting(_WINDOW if self._budget else BULK_WINDOW))

    def connection_lost(self, exc: Exception | None) -> None:
        self.close(exc)

    def data_received(self, data: bytes) -> None:
        try:
            if self._budget:
                self._budget.packet(len(self._streams))
            self._incoming = self._read_frames(self._incoming + data)
        except (struct.error, hpack.HPACKError):
            self.close(ValueError("a damaged frame of HTTP/2"))
        except (ValueError, FragmentedAnswerError) as error:
            self.close(error)
        self.flush()

    # --- frames; an exception closes the connection ----------------------------------------------

    def _read_frames(self, data: bytes) -> bytes:
        """Handle all complete frames, and return the rest."""
        at, size, budget = 0, len(data), self._budget
        if size >= _HEAD.size and data[3] != _SETTINGS and not self.greeted.is_set():
            raise ValueError("no HTTP/2")
        while (start := at + _HEAD.size) <= size:
            length_and_type, flags, number = _HEAD.unpack_from(data, at)
            length, kind, number = length_and_type >> 8, length_and_type & 0xFF, number & _31_BITS
            if length > _FRAME_BYTES:
                raise ValueError("no HTTP/2")
            if start + length > size:
                break
            at = start + length
            if budget:
                budget.frame()
            if self._headers.continued != (number if kind == _CONTINUATION else None):
                raise ValueError("headers of HTTP/2 are interrupted")
            if kind == _DATA:
                self._on_data(flags, number, data[start:at])
            elif kind in (_HEADERS, _CONTINUATION):
                self._on_headers(kind, flags, number, data[start:at])
            else:
                self._on_control(kind, flags, number, data[start:at])
        return data[at:]

    def _on_control(self, kind: int, flags: int, number: int, payload: bytes) -> None:
        if kind == _WINDOW_UPDATE:
            self._on_window(number, _NUMBER.unpack(payload)[0] & _31_BITS)
        elif kind == _PING and not flags & _ACK:
            self._on_ping(payload[:8])
        elif kind == _SETTINGS and not flags & _ACK:
            self._on_settings(payload)
        elif kind == _RST_STREAM:
            self._end(number, EOFError())
        elif kind == _GOAWAY:
            self._on_goaway(_NUMBER.unpack_from(payload)[0] & _31_BITS)
        elif kind == _PUSH_PROMISE:
            raise ValueError("it uses HTTP/2 server push, although that is disabled")

    def _on_ping(self, payload: bytes) -> None:
        """An answer of its own to each bandwidth probe would cost both sides another packet."""
        acknowledgement = frame(_PING, _ACK, 0, payload)
        if self._budget and payload == _BANDWIDTH_PROBE:
            self._deferred = acknowledgement
        else:
            self._outgoing += acknowledgement

    def _on_headers(self, kind: int, flags: int, number: int, payload: bytes) -> None:
        if self._budget:
            self._budget.parsed(len(payload))
        headers = self._headers.read(kind, flags, number, payload)
        if headers is None or (stream := self._streams.get(number)) is None:
            return
        if stream.headers is None:
            stream.headers = headers
        else:
            stream.trailers = headers
        if self._headers.ends_stream:
            self._end(number)

    def _on_data(self, flags: int, number: int, payload: bytes) -> None:
        self._received += len(payload)
        if self._received > _WINDOW // 2:
            self._outgoing += frame(_WINDOW_UPDATE, 0, 0, _NUMBER.pack(self._received))
            self._received = 0
        if (stream := self._streams.get(number)) is None:
            if self._budget:
                self._budget.late(len(payload))
            return
        data = payload
        if flags & _PADDED:
            data = _unpadded(flags, payload)
            self.consumed(stream, len(payload) - len(data))
        if self._budget:
            self._budget.answered(len(data))
        try:
            stream.on_data(data)
        except LongAnswerError as error:
            self.cancel(stream)
            stream.on_end(error)
        if flags & _END_STREAM:
            self._end(number)

    def _on_window(self, number: int, more: int) -> None:
        if not number:
            self._window += more
        elif stream := self._streams.get(number):
            stream.window += more
        self._send_blocked()

    def _on_settings(self, payload: bytes) -> None:
        if self._budget:
            self._budget.parsed(len(payload))
        settings = dict(_SETTING.iter_unpack(payload))
        self._outgoing += frame(_SETTINGS, _ACK, 0)
        before = self._stream_window
        self._stream_window = settings.get(_INITIAL_WINDOW_SIZE, before)
        for stream in self._streams.values():
            stream.window += self._stream_window - before
        self._send_blocked()
        self._most_streams = settings.get(_MAX_CONCURRENT_STREAMS, self._most_streams)
        self._stream_ended.set()
        self.greeted.set()

    def _on_goaway(self, last_answered: int) -> None:
        self.goaway = True
        self.ending.set()
        for number in [number for number in self._streams if number > last_answered]:
            self._end(number, EOFError())


class _HeaderReader:
    """Decodes the header blocks of one connection, also of streams that nobody waits for.

    ``continued``: the stream whose block is not complete. ``ends_stream``: the last block does.
    """

    def __init__(self) -> None:
        self.continued: int | None = None
        self.ends_stream = False
        self._block = b""
        self._decoder = hpack.Decoder(HEADER_BYTES)
        # Blocks that only name entries of the table: all but the first of an etcd.
        self._known: dict[bytes, Mapping[str, str]] = {}

    def read(self, kind: int, flags: int, number: int, payload: bytes) -> Mapping[str, str] | None:
        """Return the headers once their block is complete. Errors: ValueError, HPACKError."""
        if kind == _HEADERS:
            self.ends_stream = flags & _END_STREAM != 0
            if flags & ~_END_STREAM == _END_HEADERS and (known := self._known.get(payload)):
                return known
            self._block = _unpadded(flags, payload)[5 if flags & _PRIORITY else 0 :]
        else:
            self._block += payload
        if len(self._block) > HEADER_BYTES:
            raise ValueError("the headers of its answer are too long")
        self.continued = None if flags & _END_HEADERS else number
        if self.continued is not None:
            return None
        return self._known.get(self._block) or self._decoded(self._block)

    def _decoded(self, block: bytes) -> Mapping[str, str]:
        pairs = cast("list[tuple[bytes, bytes]]", self._decoder.decode(block, raw=True))
        headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in pairs}
        # RFC 7541, 6.1: a byte from 0x81 to 0xfe is a whole entry. Any other may change the table.
        if all(0x80 < byte < 0xFF for byte in block) and len(self._known) < 8:
            self._known[block] = headers
        else:
            self._known.clear()
        return headers


def _unpadded(flags: int, payload: bytes) -> bytes:
    if not flags & _PADDED:
        return payload
    if not payload or payload[0] >= len(payload):
        raise ValueError("a frame of HTTP/2 is shorter than its padding")
    return payload[1 : len(payload) - payload[0]]


async def connect(
    server: Endpoint, context: ssl.SSLContext | None, *, bulk: bool = False
) -> Http2Connection:
    """Return a connection whose server has greeted. It has no timeout; errors: those of ``ask``."""
    connection = await dial(partial(Http2Connection, bulk=bulk), server, context)
    try:
        await connection.greeted.wait()
    except asyncio.CancelledError:
        connection.close()
        raise
    if connection.error and not connection.goaway:
        raise connection.error
    return connection
