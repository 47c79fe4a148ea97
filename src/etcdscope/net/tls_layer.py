"""The client's side of TLS, between a socket's transport and a protocol.

asyncio's own layer gives each connection a buffer of 256 KiB, which only the garbage collector
frees, and ends each read with an exception. A cluster has a dozen connections, and a member that
does not answer is dialled again and again.
"""

import asyncio
import ssl
from typing import Any, Final, cast

# The most plain text that one record holds.
RECORD_BYTES: Final = 1 << 14


class TlsLayer(asyncio.Protocol):
    """Shakes hands, and then passes what the server sends to ``speaker``.

    ``established`` ends with the handshake: with None, or with the OSError that failed it. The
    speaker's transport can write and abort. It sends no close_notify and has no flow control.
    """

    def __init__(self, speaker: asyncio.Protocol, context: ssl.SSLContext, host: str) -> None:
        self.established: asyncio.Future[Exception | None]
        self.established = asyncio.get_running_loop().create_future()
        self._speaker: asyncio.Protocol | None = speaker
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        self._socket: asyncio.Transport
        self._is_secure = False
        self._error: ssl.SSLError | None = None

    def encrypt(self, data: bytes | bytearray | memoryview) -> None:
        if self._socket.is_closing():
            return
        try:
            self._session.write(data)
        except ssl.SSLError as error:
            self._fail(error)
        else:
            self._send()

    def _send(self) -> None:
        if self._outgoing.pending and not self._socket.is_closing():
            self._socket.write(self._outgoing.read())

    def _fail(self, error: ssl.SSLError) -> None:
        self._error = error.with_traceback(None)  # whose frames would refer to this object
        self._socket.abort()

    def _shake_hands(self, speaker: asyncio.Protocol) -> None:
        try:
            self._session.do_handshake()
        except ssl.SSLWantReadError:
            self._send()
        except ssl.SSLError as error:
            self._fail(error)
        else:
            self._send()
            self._is_secure = True
            speaker.connection_made(_PlainTransport(self, self._socket))
            if not self.established.done():
                self.established.set_result(None)

    def _decrypt(self, speaker: asyncio.Protocol) -> None:
        """Pass on all complete records, also those that precede an alert."""
        records, is_closed, failure = [], False, None
        try:
            while self._incoming.pending and not is_closed:
                record = self._session.read(RECORD_BYTES)
                records.append(record)
                is_closed = not record  # by the server's close_notify
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            failure = error.with_traceback(None)
        if data := b"".join(records):
            speaker.data_received(data)
        if failure:
            self._fail(failure)
        elif is_closed:
            self._socket.abort()
        else:
            self._send()  # the server may have asked for a new key

    # --- called by asyncio -----------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._socket = cast("asyncio.Transport", transport)
        self.data_received(b"")

    def data_received(self, data: bytes) -> None:
        assert self._speaker
        self._incoming.write(data)
        if not self._is_secure:
            self._shake_hands(self._speaker)
        if self._is_secure:
            self._decrypt(self._speaker)

    def eof_received(self) -> None:
        self._socket.abort()  # closing would first wait until the server has read everything

    def connection_lost(self, exc: Exception | None) -> None:
        speaker, self._speaker = self._speaker, None
        error, self._error = self._error or exc, None
        if speaker and self._is_secure:
            speaker.connection_lost(error)
        elif not self.established.done():
            self.established.set_result(error or ConnectionResetError())


class _PlainTransport(asyncio.Transport):
    """What the speaker has in place of the socket's transport."""

    def __init__(self, layer: TlsLayer, socket: asyncio.Transport) -> None:
        super().__init__()
        self._layer, self._socket = layer, socket

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self._layer.encrypt(data)

    def abort(self) -> None:
        self._socket.abort()

    def get_write_buffer_size(self) -> int:
        return self._socket.get_write_buffer_size()

    def get_extra_info(self, name: str, default: Any = None) -> Any:  # noqa: ANN401
        return self._socket.get_extra_info(name, default)
