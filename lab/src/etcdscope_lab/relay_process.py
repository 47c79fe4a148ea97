"""Forwards ports to a member's loopback interface, and can change the version in its Status.

It runs in the member's network namespace as `python -I relay_process.py JSON`, and imports the
standard library only.
"""

import asyncio
import contextlib
import json
import ssl
import sys
from asyncio import StreamReader, StreamWriter
from typing import Any, Final

HTTP2_PREFACE: Final = b"PRI"
FRAME_HEADER_BYTES: Final = 9
PROTOCOLS: Final = ("h2", "http/1.1")


class PortRelay:
    def __init__(self, spec: dict[str, Any]) -> None:
        self.spec = spec
        self.tls = spec.get("tls")

    async def serve(self) -> None:
        context = self.context(ssl.PROTOCOL_TLS_SERVER, *PROTOCOLS) if self.tls else None
        hosts, port = self.spec["hosts"], self.spec["port"]
        server = await asyncio.start_server(self.forward, hosts, port, ssl=context)
        await server.serve_forever()

    def context(self, side: int, *protocols: str) -> ssl.SSLContext:
        files = self.spec["tls"]
        context = ssl.SSLContext(side)
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(files["ca"])
        context.load_cert_chain(files["cert"], files["key"])
        context.set_alpn_protocols(protocols)
        return context

    async def forward(self, requests: StreamReader, client: StreamWriter) -> None:
        with contextlib.closing(client), contextlib.suppress(OSError, EOFError):
            first = await requests.readexactly(len(HTTP2_PREFACE))
            protocol = "h2" if first == HTTP2_PREFACE else "http/1.1"
            context = self.context(ssl.PROTOCOL_TLS_CLIENT, protocol) if self.tls else None
            answers, etcd = await asyncio.open_connection("127.0.0.1", self.spec["to"], ssl=context)
            etcd.write(first)
            if protocol == "h2" and "versions" in self.spec:
                back = copy_frames(answers, client, *self.spec["versions"])
            else:
                back = copy(answers, client)
            await asyncio.gather(copy(requests, etcd), back, return_exceptions=True)


async def copy(reader: StreamReader, writer: StreamWriter) -> None:
    with contextlib.closing(writer):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()


async def copy_frames(reader: StreamReader, writer: StreamWriter, real: str, shown: str) -> None:
    old, new = version_field(real), version_field(shown, padded=len(shown) < len(real))
    with contextlib.closing(writer):
        while True:
            header = await reader.readexactly(FRAME_HEADER_BYTES)
            payload = await reader.readexactly(int.from_bytes(header[:3]))
            writer.write(header + payload.replace(old, new))
            await writer.drain()


def version_field(version: str, *, padded: bool = False) -> bytes:
    """Encode StatusResponse.version. A padded varint keeps the lengths of message and frame."""
    length = [len(version) | 0x80, 0] if padded else [len(version)]
    return bytes([0x12, *length]) + version.encode()


async def main() -> None:
    await asyncio.gather(*(PortRelay(spec).serve() for spec in json.loads(sys.argv[1])))


if __name__ == "__main__":
    asyncio.run(main())
