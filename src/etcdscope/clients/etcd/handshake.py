"""Makes a new TLS connection, and records what the server presents and accepts."""

import asyncio
import ssl
from collections.abc import Iterator
from contextlib import suppress
from typing import Final
from weakref import WeakKeyDictionary

from msgspec import Struct

from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint

_READ_BYTES: Final = 16_384
_MAX_READS: Final = 64
# RFC 8446: the types of records (5.1), handshake messages (4), alerts (6) and extensions (4.2).
_ALERT_RECORD, _HANDSHAKE_RECORD = 21, 22
_SESSION_TICKET, _CERTIFICATE, _CERTIFICATE_REQUEST = 4, 11, 13
UNKNOWN_CA, INTERNAL_ERROR = 48, 80
_AUTHORITIES_EXTENSION: Final = b"\x00\x2f"
_TLS_1_3: Final = 0x0304


class Handshake(Struct):
    """What a new connection has shown.

    ``chain``: the server's certificates in DER. ``alert``: the error that it sent, or 0.
    ``authorities``: the names, in DER, of those from which it accepts clients, if it says so.
    ``accepted``: it has accepted the client's certificate in the handshake.
    ``dropped``: it has closed the connection instead of answering the request.
    """

    chain: tuple[bytes, ...] = ()
    authorities: tuple[bytes, ...] = ()
    alert: int = 0
    accepted: bool = False
    dropped: bool = False


_RECORDS: WeakKeyDictionary[ssl.SSLObject, Handshake] = WeakKeyDictionary()


async def shake_hands(
    port: Endpoint, context: ssl.SSLContext, seconds: float, *, asks: bool
) -> Handshake:
    """Return what was seen within the time. The context must serve nothing else.

    ``asks``: also request /version. With TLS 1.3, only that shows whether the client is accepted.
    """
    # Python has no public way to read a certificate request, which TLS 1.3 encrypts.
    context._msg_callback = _record  # type: ignore[attr-defined]
    seen = Handshake()
    with suppress(OSError, ValueError):  # also a timeout, an alert, and a name that is invalid
        async with Deadline(seconds):
            reader, writer = await asyncio.open_connection(port.host, port.port)
            try:
                await _converse(reader, writer, context, port, seen, asks=asks)
            finally:
                writer.transport.abort()
    return seen


async def _converse(
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    context: ssl.SSLContext,
    port: Endpoint,
    seen: Handshake,
    *,
    asks: bool,
) -> None:
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname=port.host)
    _RECORDS[session] = seen
    has_asked = False
    for _ in range(_MAX_READS):
        try:
            if not has_asked:
                session.do_handshake()
                seen.accepted = session.version() != "TLSv1.3"
                if not asks:
                    writer.write(outgoing.read())
                    return
                session.write(f"GET /version HTTP/1.0\r\nHost: {port.address}\r\n\r\n".encode())
                has_asked = True
            seen.dropped = not session.read()
            seen.accepted |= not seen.dropped
        except ssl.SSLWantReadError:
            writer.write(outgoing.read())
            received = b""
            with suppress(ConnectionError):
                received = await reader.read(_READ_BYTES)
            if not received:
                seen.dropped = has_asked
                return
            incoming.write(received)
        else:
            return


def _record(
    session: ssl.SSLObject, direction: str, version: int, record: int, kind: int, data: bytes
) -> None:
    if direction != "read" or (seen := _RECORDS.get(session)) is None:
        return
    body, is_modern = data[4:], version == _TLS_1_3
    if record == _ALERT_RECORD:
        seen.alert = int(kind)  # 0 is an orderly close
    elif record == _HANDSHAKE_RECORD and kind == _CERTIFICATE:
        seen.chain = tuple(_certificates(body, is_modern=is_modern))
    elif record == _HANDSHAKE_RECORD and kind == _CERTIFICATE_REQUEST:
        seen.authorities = tuple(_authorities(body, is_modern=is_modern))
    elif record == _HANDSHAKE_RECORD and kind == _SESSION_TICKET:
        seen.accepted = True


def _vector(data: bytes, length_bytes: int) -> tuple[bytes, bytes]:
    """Return the content of a vector that begins with its length, and what follows it."""
    end = length_bytes + int.from_bytes(data[:length_bytes], "big")
    return data[length_bytes:end], data[end:]


def _certificates(body: bytes, *, is_modern: bool) -> Iterator[bytes]:
    entries, _ = _vector(_vector(body, 1)[1] if is_modern else body, 3)
    while entries:
        certificate, entries = _vector(entries, 3)
        yield certificate
        if is_modern:
            _, entries = _vector(entries, 2)  # its extensions


def _authorities(body: bytes, *, is_modern: bool) -> Iterator[bytes]:
    # The first vector is the context or the key types, the second the extensions or algorithms.
    second, rest = _vector(_vector(body, 1)[1], 2)
    while is_modern and second:
        kind, (content, second) = second[:2], _vector(second[2:], 2)
        if kind == _AUTHORITIES_EXTENSION:
            rest = content
    names, _ = _vector(rest, 2)
    while names:
        name, names = _vector(names, 2)
        yield name
