"""Clients that hold watches and leases open on every member, as API servers do.

`load.py` starts it as `python -I watch_process.py`: it imports the standard library only. It reads
one JSON object (the LoadSpec, endpoints and resources) and stops when its input ends. Its own
minimal HTTP/2 client sends gRPC requests and does not decode the events that arrive.

kube-apiserver watches each resource on a stream of its own and keeps the stream open when etcd
announces a shutdown (GOAWAY). etcd waits for such streams for up to 7 s before it closes them.
"""

import asyncio
import contextlib
import json
import os
import random
import ssl
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

# kube-apiserver has one connection a resource; sharing it saves handshakes after each restart.
STREAMS_PER_CONNECTION: Final = 10
# kube-apiserver's keepalive (keepaliveTime, keepaliveTimeout in storagebackend/factory/etcd3.go).
PING_AFTER_S: Final = 30.0
DEAD_AFTER_S: Final = 40.0
# A little after each other, as clients of several processes do.
RETRY_S: Final = (0.5, 1.5)
LEASE_TTL_S: Final = 15
# One watch in three asks for progress notifications, which etcd sends every ten minutes.
PROGRESS_EVERY: Final = 3

# Frame types and flags of HTTP/2 (RFC 9113).
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
ACK = END_STREAM = 0x1
END_HEADERS: Final = 0x4
FRAME_HEAD: Final = 9
# The largest window. A connection that has received half of it is replaced, so none is updated.
WINDOW: Final = 2**31 - 1
PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

WATCH: Final = "/etcdserverpb.Watch/Watch"
GRANT: Final = "/etcdserverpb.Lease/LeaseGrant"
KEEP_ALIVE: Final = "/etcdserverpb.Lease/LeaseKeepAlive"


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


def headers(path: str, host: str, *, tls: bool, token: str = "") -> bytes:
    """Return the header block of a gRPC call; HPACK (RFC 7541) without its dynamic table."""

    def text(value: str) -> bytes:
        size = len(value)
        return (bytes((size,)) if size < 0x7F else b"\x7f" + varint(size - 0x7F)) + value.encode()

    return b"".join(
        (
            b"\x83\x87" if tls else b"\x83\x86",  # POST, https or http
            b"\x04" + text(path),
            b"\x01" + text(host),
            b"\x0f\x10" + text("application/grpc"),  # content-type
            b"\x00" + text("te") + text("trailers"),
            b"\x00" + text("hasleader") + text("true"),  # clientv3.WithRequireLeader
            b"\x00" + text("token") + text(token) if token else b"",
        )
    )


def varint(number: int) -> bytes:
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes((*out, number))


def fields(*values: tuple[int, int | bytes]) -> bytes:
    """Encode a protobuf message from numbered fields."""
    return b"".join(
        varint(number << 3) + varint(value)
        if isinstance(value, int)
        else varint(number << 3 | 2) + varint(len(value)) + value
        for number, value in values
    )


def watch_request(prefix: str, *, progress: bool) -> bytes:
    key = prefix.encode()
    after = key[:-1] + bytes((key[-1] + 1,))
    create = fields((1, key), (2, after), (4, int(progress)), (6, 1))  # 6: with previous values
    return fields((1, create))


def expired(response: bytes) -> bool:
    """Return whether a LeaseKeepAliveResponse has no TTL: the lease is gone."""
    header = response[1] + 2  # field 1, shorter than 128 bytes
    at = header + 1
    while response[at] & 0x80:  # field 2: the lease id
        at += 1
    return at + 1 >= len(response)


class WatchConnection(asyncio.Protocol):
    """One HTTP/2 connection to a member; `call` opens a stream."""

    def __init__(
        self, host: str, *, tls: bool, begin: Callable[["WatchConnection"], None], token: str = ""
    ) -> None:
        self.token = token
        self.host, self.tls, self.begin = host, tls, begin
        self.closed = asyncio.get_running_loop().create_future()
        self.heard = time.monotonic()
        self.leaving = False
        self.ended: dict[int, Callable[[], None]] = {}
        self.answered: dict[int, Callable[[bytes], None]] = {}
        self._next, self._received, self._buffer = 1, 0, bytearray()
        self.transport: asyncio.Transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        initial_window = b"\x00\x04" + WINDOW.to_bytes(4)
        more = (WINDOW - 65_535).to_bytes(4)
        transport.write(
            PREFACE + frame(SETTINGS, 0, 0, initial_window) + frame(WINDOW_UPDATE, 0, 0, more)
        )
        self.begin(self)

    def connection_lost(self, _error: Exception | None) -> None:
        if not self.closed.done():
            self.closed.set_result(None)

    def call(self, path: str, *messages: bytes, last: bool = False) -> int:
        """Open a stream with these messages; return its number."""
        stream, self._next = self._next, self._next + 2
        head = headers(path, self.host, tls=self.tls, token=self.token)
        self.transport.write(frame(HEADERS, END_HEADERS, stream, head))
        for message in messages:
            self.send(stream, message, last=last)
        return stream

    def send(self, stream: int, message: bytes, *, last: bool = False) -> None:
        body = b"\x00" + len(message).to_bytes(4) + message
        self.transport.write(frame(DATA, END_STREAM if last else 0, stream, body))

    def data_received(self, data: bytes) -> None:
        self.heard = time.monotonic()
        self._received += len(data)
        buffer = self._buffer
        buffer += data
        at = 0
        while len(buffer) >= at + FRAME_HEAD:
            end = at + FRAME_HEAD + int.from_bytes(buffer[at : at + 3])
            if len(buffer) < end:
                break
            stream = int.from_bytes(buffer[at + 5 : at + FRAME_HEAD])
            self._take(buffer[at + 3], buffer[at + 4], stream, at + FRAME_HEAD, end)
            at = end
        del buffer[:at]
        if self._received > WINDOW // 2:
            self.transport.close()

    def _take(self, kind: int, flags: int, stream: int, begin: int, end: int) -> None:
        if kind == SETTINGS and not flags & ACK:
            self.transport.write(frame(SETTINGS, ACK, 0))
        elif kind == PING and not flags & ACK:
            self.transport.write(frame(PING, ACK, 0, bytes(self._buffer[begin:end])))
        elif kind == GOAWAY:
            self.leaving = True
        elif kind == DATA and stream in self.answered:
            self.answered[stream](bytes(self._buffer[begin + 5 : end]))
        if kind == RST_STREAM or (kind in {DATA, HEADERS} and flags & END_STREAM):
            self.answered.pop(stream, None)
            if (ended := self.ended.pop(stream, None)) and not self.leaving:
                ended()

    async def keep(self) -> None:
        """Wait for the end of the connection; send pings, and close it when etcd is silent."""
        while not self.closed.done():
            await asyncio.wait((self.closed,), timeout=PING_AFTER_S / 3)
            silent = time.monotonic() - self.heard
            if silent > DEAD_AFTER_S:
                self.transport.abort()
            elif silent > PING_AFTER_S:
                self.transport.write(frame(PING, 0, 0, b"etcdlab!"))


class Watches:
    """Some watches on one connection; etcd ends them when it has no leader, and they are reopened.

    Watches of one member differ in their resources.
    """

    def __init__(self, requests: Sequence[bytes]) -> None:
        self.requests = requests

    def begin(self, connection: WatchConnection) -> None:
        for request in self.requests:
            self._open(connection, request)

    def _open(self, connection: WatchConnection, request: bytes) -> None:
        if connection.closed.done() or connection.leaving:
            return
        stream = connection.call(WATCH, request)
        connection.ended[stream] = lambda: _later(lambda: self._open(connection, request))


class KeptLeases:
    """Leases that are kept alive on one stream; those that expire are granted anew."""

    def __init__(self, count: int) -> None:
        # A client may choose the id: then no response has to be decoded for it.
        self.ids = [random.getrandbits(62) for _ in range(count)]

    def begin(self, connection: WatchConnection) -> None:
        self._open(connection)

    def _open(self, connection: WatchConnection) -> None:
        if connection.closed.done() or connection.leaving:
            return
        stream = connection.call(KEEP_ALIVE)
        turn = list(self.ids)

        def answered(response: bytes) -> None:
            if expired(response):
                connection.call(GRANT, fields((1, LEASE_TTL_S), (2, turn[0])), last=True)
            turn.append(turn.pop(0))

        def renew() -> None:
            if stream in connection.answered and not connection.closed.done():
                turn[:] = self.ids
                for ident in self.ids:
                    connection.send(stream, fields((1, ident)))
                asyncio.get_running_loop().call_later(LEASE_TTL_S / 3, renew)

        connection.answered[stream] = answered
        connection.ended[stream] = lambda: _later(lambda: self._open(connection))
        renew()


def _later(do: Callable[[], None]) -> None:
    asyncio.get_running_loop().call_later(random.uniform(*RETRY_S), do)  # noqa: S311


async def hold(
    endpoint: str, tls: ssl.SSLContext | None, token: str, what: Watches | KeptLeases
) -> None:
    """Keep a connection to the member, and open another when it ends."""
    url = urlsplit(endpoint)
    host, port = url.hostname or "", url.port or 2379
    loop = asyncio.get_running_loop()
    while True:
        with contextlib.suppress(OSError, TimeoutError):
            async with asyncio.timeout(10):
                _, connection = await loop.create_connection(
                    lambda: WatchConnection(host, tls=bool(tls), begin=what.begin, token=token),
                    host, port, ssl=tls,
                )  # fmt: skip
            await connection.keep()
        await asyncio.sleep(random.uniform(*RETRY_S))  # noqa: S311


def _tls(spec: dict[str, Any]) -> ssl.SSLContext | None:
    if not spec.get("ca"):
        return None
    context = ssl.create_default_context(cafile=spec["ca"])
    context.load_cert_chain(spec["cert"], spec["key"])
    context.set_alpn_protocols(["h2"])
    return context


async def _end_with_input() -> None:
    reader = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    while await reader.readline():
        pass
    os._exit(0)


async def _main(spec: dict[str, Any]) -> None:
    tls, resources, token = _tls(spec), spec["resources"], spec.get("token", "")
    requests = [
        watch_request(resources[number % len(resources)], progress=number % PROGRESS_EVERY == 0)
        for number in range(spec["watches"])
    ]
    size = STREAMS_PER_CONNECTION
    async with asyncio.TaskGroup() as group:
        group.create_task(_end_with_input())
        for endpoint in spec["endpoints"]:
            for first in range(0, len(requests), size):
                group.create_task(
                    hold(endpoint, tls, token, Watches(requests[first : first + size]))
                )
            if spec["leases"]:
                group.create_task(hold(endpoint, tls, token, KeptLeases(spec["leases"])))


if __name__ == "__main__":
    asyncio.run(_main(json.loads(sys.stdin.readline())))
