"""The connections of kubectl's ``port-forward``: SPDY frames inside a WebSocket.

Each connection is two streams, one for data and one for an error. The API server passes the frames
on to the kubelet, so that what answers here stands for the kubelet's streaming server.
"""

import asyncio
import struct
import zlib
from collections.abc import Callable
from functools import cache

from aiohttp import WSMsgType, web

from etcdscope_lab.programs import find

PROTOCOL = "SPDY/3.1+portforward.k8s.io"
SYN_STREAM, SYN_REPLY, PING = 1, 2, 6
FIN = 1
Place = tuple[str, int]


@cache
def dictionary() -> bytes:
    """Return the text that SPDY/3 compresses headers with, as kubectl itself has it."""
    program = find("kubectl").path.read_bytes()
    at = program.index(b"\0\0\0\7options")
    return program[at : at + 1423]


class Tunnel:
    """Forwards the streams of one ``port-forward``. ``place``: where a port of the pod is."""

    def __init__(self, socket: web.WebSocketResponse, place: Callable[[int], Place]) -> None:
        self._socket = socket
        self._place = place
        self._unpack = zlib.decompressobj(zdict=dictionary())
        self._pack = zlib.compressobj(zdict=dictionary())
        self._errors: dict[str, int] = {}  # error streams by request
        self._writers: dict[int, asyncio.StreamWriter] = {}
        self._open: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Answer frames until kubectl leaves."""
        rest = b""
        try:
            async for message in self._socket:
                if message.type is not WSMsgType.BINARY:
                    break
                rest += message.data
                while len(rest) >= 8 and len(rest) >= (end := 8 + int.from_bytes(rest[5:8])):
                    frame, rest = rest[:end], rest[end:]
                    await self._take(frame)
        finally:
            for task in self._open:
                task.cancel()
            await asyncio.gather(*self._open, return_exceptions=True)

    async def _take(self, frame: bytes) -> None:
        kind, body = int.from_bytes(frame[2:4]), frame[8:]
        if not frame[0] & 0x80:  # data
            if writer := self._writers.get(int.from_bytes(frame[:4])):
                writer.write(body)
        elif kind == PING:
            await self._socket.send_bytes(frame)
        elif kind == SYN_STREAM:
            stream = int.from_bytes(body[:4])
            headers = self._headers(body[10:])
            none = self._pack.compress(bytes(4)) + self._pack.flush(zlib.Z_SYNC_FLUSH)
            await self._send(0x8003 << 16 | SYN_REPLY, 0, struct.pack(">I", stream) + none)
            if headers["streamtype"] == "error":
                self._errors[headers["requestid"]] = stream
            else:
                await self._connect(stream, self._errors[headers["requestid"]], headers["port"])

    def _headers(self, packed: bytes) -> dict[str, str]:
        text = self._unpack.decompress(packed)
        words, at = list[str](), 4
        while at < len(text):
            size = int.from_bytes(text[at : at + 4])
            words.append(text[at + 4 : at + 4 + size].decode())
            at += 4 + size
        return dict(zip(words[::2], words[1::2], strict=True))

    async def _connect(self, stream: int, error: int, port: str) -> None:
        try:
            reader, writer = await asyncio.open_connection(*self._place(int(port)))
        except ConnectionRefusedError:
            await self._send(stream, FIN, b"")
            await self._send(error, FIN, f"error forwarding port {port}: refused".encode())
        else:
            self._writers[stream] = writer
            self._open.add(asyncio.create_task(self._pump(reader, writer, stream, error)))

    async def _pump(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, stream: int, error: int
    ) -> None:
        try:
            while data := await reader.read(1 << 14):
                await self._send(stream, 0, data)
            await self._send(stream, FIN, b"")
            await self._send(error, FIN, b"")
        finally:
            writer.close()

    async def _send(self, head: int, flags: int, body: bytes) -> None:
        await self._socket.send_bytes(struct.pack(">II", head, flags << 24 | len(body)) + body)
