"""The client's side of one HTTP/2 connection (RFC 9113): requests with one whole answer each.

It does what unary gRPC calls need, and no more: no push, no priorities, no streaming. hpack decodes
the headers. All that a server sends is charged to a budget, so that it cannot take a core.
docs/internals.md says why this is not a library.
"""

import asyncio
import logging
import ssl
import struct
from collections.abc import Iterable, Mapping
from enum import IntEnum
from typing import Final, cast

import hpack
from msgspec import Struct, field

from etcdscope.etcd.endpoint import Endpoint
from etcdscope.etcd.frame_budget import FrameBudget
from etcdscope.etcd.http_connection import FragmentedAnswerError, LongAnswerError, dial

# At level DEBUG it logs every header, tokens too.
logging.getLogger("hpack").setLevel(logging.WARNING)


class _Type(IntEnum):
    DATA = 0
    HEADERS = 1
    RST_STREAM = 3
    SETTINGS = 4
    PUSH_PROMISE = 5
    PING = 6
    GOAWAY = 7
    WINDOW_UPDATE = 8
    CONTINUATION = 9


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
# The limit of gRPC's own libraries.
HEADER_BYTES: Final = 16_384
# No request is as long: a server that lets so much wait does not read.
_MOST_UNSENT: Final = 4 << 20
# RFC 7541, 6.3: the table for our headers has the size 0, which fits whatever a server allows.
_NO_TABLE: Final = b"\x20"


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return _HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


def header_block(headers: Iterable[tuple[str, str]]) -> bytes:
    """Encode headers so that they can be sent again and again: no table ever keeps them."""
    never_indexed = [(name, value, True) for name, value in headers]
    return _NO_TABLE + hpack.Encoder().encode(never_indexed, huffman=False)


_GREETING: Final = (
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
    + frame(
        _Type.SETTINGS,
        0,
        0,
        _SETTING.pack(_ENABLE_PUSH, 0) + _SETTING.pack(_INITIAL_WINDOW_SIZE, _WINDOW),
    )
    + frame(_Type.WINDOW_UPDATE, 0, 0, _NUMBER.pack(_WINDOW))
)


class Http2Answer(Struct):
    """An answer. ``headers``: with ``:status``, and with the trailers."""

    headers: dict[str, str] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)


class _Stream(Struct):
    """A request. ``unsent``: its body beyond ``window``, the bytes that the server takes now."""

    done: asyncio.Future[Http2Answer]
    max_bytes: int
    unsent: bytes
    window: int
    answer: Http2Answer = field(default_factory=Http2Answer)


class Http2Connection(asyncio.Protocol):
    """Sends several requests at a time. Whatever breaks the protocol closes it.

    ``greeted``: set once the server has sent its settings, or the connection has ended. ``ending``:
    set once it takes no more requests. ``goaway``: the server announced that. ``error``: why it was
    closed, None while it is open.
    """

    def __init__(self) -> None:
        self.greeted, self.ending = asyncio.Event(), asyncio.Event()
        self.goaway = False
        self.error: BaseException | None = None
        self.transport: asyncio.Transport
        self._incoming, self._outgoing = bytearray(), bytearray()
        self._streams: dict[int, _Stream] = {}
        self._last_stream = -1
        self._window = self._stream_window = _FIRST_WINDOW  # what may be sent
        self._received = 0  # bytes of data since the last WINDOW_UPDATE
        self._headers = _HeaderReader()
        self._budget = FrameBudget()
        self._most_streams = _31_BITS
        self._stream_ended = asyncio.Event()

    async def ask(self, headers: bytes, body: bytes, max_bytes: int) -> Http2Answer:
        """Send a request; ``headers``: a ``header_block``; ``body``: not empty.

        Errors: LongAnswerError, FragmentedAnswerError, OSError; EOFError if the server ends the
        connection or the stream; ValueError if it breaks the protocol.
        """
        while len(self._streams) >= self._most_streams and not self.ending.is_set():
            self._stream_ended.clear()
            await self._stream_ended.wait()
        if self.ending.is_set():
            raise EOFError
        if len(headers) > _FRAME_BYTES:
            raise ValueError("the headers of the request are too long")
        number = self._last_stream = self._last_stream + 2
        if number + 2 > _31_BITS:
            self.ending.set()
        done = asyncio.get_running_loop().create_future()
        stream = self._streams[number] = _Stream(done, max_bytes, body, self._stream_window)
        self._budget.asked()
        self._outgoing += frame(_Type.HEADERS, _END_HEADERS, number, headers)
        self._send_body(number, stream)
        self._flush()
        try:
            return await stream.done
        finally:
            if self._streams.pop(number, None):  # cancelled, or its answer is too long
                self._outgoing += frame(_Type.RST_STREAM, 0, number, _NUMBER.pack(_CANCEL))
                self._flush()
                self._budget.gave_up(max_bytes)
            self._stream_ended.set()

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

    def _send_body(self, number: int, stream: _Stream) -> None:
        while (size := min(len(stream.unsent), stream.window, self._window, _FRAME_BYTES)) > 0:
            piece, stream.unsent = stream.unsent[:size], stream.unsent[size:]
            stream.window -= size
            self._window -= size
            self._outgoing += frame(_Type.DATA, 0 if stream.unsent else _END_STREAM, number, piece)

    def _flush(self) -> None:
        outgoing, self._outgoing = self._outgoing, bytearray()
        if outgoing and self.error is None:
            self.transport.write(outgoing)
            if self.transport.get_write_buffer_size() > _MOST_UNSENT:
                self.close(FragmentedAnswerError())

    def _end(self, number: int, error: BaseException | None = None) -> None:
        stream = self._streams.pop(number, None)
        if stream is None or stream.done.done():
            return
        if error:
            stream.done.set_exception(error)
            return
        stream.done.set_result(stream.answer)
        if stream.unsent:  # the server did not wait for the whole request
            self._outgoing += frame(_Type.RST_STREAM, 0, number, _NUMBER.pack(_CANCEL))

    # --- called by asyncio -----------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self.transport.write(_GREETING)

    def connection_lost(self, exc: Exception | None) -> None:
        self.close(exc)

    def data_received(self, data: bytes) -> None:
        self._incoming += data
        try:
            self._budget.packet(len(self._streams))
            self._read_frames()
        except (struct.error, hpack.HPACKError):
            self.close(ValueError("a damaged frame of HTTP/2"))
        except (ValueError, FragmentedAnswerError) as error:
            self.close(error)
        self._flush()

    # --- frames; an exception closes the connection ----------------------------------------------

    def _read_frames(self) -> None:
        incoming = self._incoming
        while len(incoming) >= _HEAD.size:
            length_and_type, flags, number = _HEAD.unpack_from(incoming)
            length, kind = divmod(length_and_type, 256)
            if length > _FRAME_BYTES or (kind != _Type.SETTINGS and not self.greeted.is_set()):
                raise ValueError("no HTTP/2")
            if len(incoming) < (end := _HEAD.size + length):
                return
            payload = bytes(incoming[_HEAD.size : end])
            del incoming[:end]
            self._budget.frame()
            self._on_frame(kind, flags, number & _31_BITS, payload)

    def _on_frame(self, kind: int, flags: int, number: int, payload: bytes) -> None:
        if self._headers.continued != (number if kind == _Type.CONTINUATION else None):
            raise ValueError("headers of HTTP/2 are interrupted")
        if kind in {_Type.HEADERS, _Type.CONTINUATION}:
            self._on_headers(kind, flags, number, payload)
        elif kind == _Type.DATA:
            self._on_data(flags, number, payload)
        elif kind == _Type.WINDOW_UPDATE:
            self._on_window(number, _NUMBER.unpack(payload)[0] & _31_BITS)
        elif kind == _Type.PING and not flags & _ACK:
            self._outgoing += frame(_Type.PING, _ACK, 0, payload[:8])
        elif kind == _Type.SETTINGS and not flags & _ACK:
            self._on_settings(payload)
        elif kind == _Type.RST_STREAM:
            self._end(number, EOFError())
        elif kind == _Type.GOAWAY:
            self._on_goaway(_NUMBER.unpack_from(payload)[0] & _31_BITS)
        elif kind == _Type.PUSH_PROMISE:
            raise ValueError("it pushes, although that is switched off")

    def _on_headers(self, kind: int, flags: int, number: int, payload: bytes) -> None:
        self._budget.parsed(len(payload))
        headers = self._headers.read(kind, flags, number, payload)
        if headers is None or (stream := self._streams.get(number)) is None:
            return
        stream.answer.headers.update(headers)
        if self._headers.ends_stream:
            self._end(number)

    def _on_data(self, flags: int, number: int, payload: bytes) -> None:
        self._received += len(payload)
        if self._received > _WINDOW // 2:
            self._outgoing += frame(_Type.WINDOW_UPDATE, 0, 0, _NUMBER.pack(self._received))
            self._received = 0
        stream = self._streams.get(number)
        if stream is None or stream.done.done():
            self._budget.late(len(payload))
            return
        data = _unpadded(flags, payload)
        stream.answer.body += data
        self._budget.answered(len(data))
        if len(stream.answer.body) > stream.max_bytes:
            stream.done.set_exception(LongAnswerError())
        elif flags & _END_STREAM:
            self._end(number)

    def _on_window(self, number: int, more: int) -> None:
        if not number:
            self._window += more
        elif stream := self._streams.get(number):
            stream.window += more
        for waiting in self._streams.items():
            self._send_body(*waiting)

    def _on_settings(self, payload: bytes) -> None:
        self._budget.parsed(len(payload))
        settings = dict(_SETTING.iter_unpack(payload))
        self._outgoing += frame(_Type.SETTINGS, _ACK, 0)
        before = self._stream_window
        self._stream_window = settings.get(_INITIAL_WINDOW_SIZE, before)
        for number in self._streams:
            self._on_window(number, self._stream_window - before)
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
        if kind == _Type.HEADERS:
            self._block = _unpadded(flags, payload)[5 if flags & _PRIORITY else 0 :]
            self.ends_stream = bool(flags & _END_STREAM)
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


async def connect(server: Endpoint, context: ssl.SSLContext | None) -> Http2Connection:
    """Return a connection whose server has greeted. It has no timeout; errors: those of ``ask``."""
    connection = await dial(Http2Connection, server, context)
    try:
        await connection.greeted.wait()
    except asyncio.CancelledError:
        connection.close()
        raise
    if connection.error and not connection.goaway:
        raise connection.error
    return connection
