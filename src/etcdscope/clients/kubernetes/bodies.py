"""Reads the answers of an API server in small pieces, compressed or not."""

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from etcdscope.clients.net.gzip_reader import GZIP, PIECE_BYTES, GzipReader

if TYPE_CHECKING:
    import aiohttp


async def body_of(answer: "aiohttp.ClientResponse", max_bytes: int) -> bytes | None:
    """Return the unpacked body, None if it is longer. Errors: aiohttp's, ``zlib.error``."""
    body = bytearray()
    async for piece in pieces(answer):
        body += piece
        # Packed data may also be endless and unpack to nothing.
        if len(body) > max_bytes or answer.content.total_bytes > max_bytes + PIECE_BYTES:
            return None
    return bytes(body)


async def pieces(answer: "aiohttp.ClientResponse") -> AsyncIterator[bytes]:
    """Yield the unpacked body in small pieces, some of them empty; other tasks run in between.

    Errors: ``zlib.error`` if gzip data is damaged, cut off, or goes on after its end.
    """
    reader = GzipReader() if answer.headers.get("Content-Encoding", "").lower() in GZIP else None
    async for received in answer.content.iter_any():
        for piece in reader.pieces(received) if reader else (received,):
            yield piece
            await asyncio.sleep(0)  # a few kB may unpack to many MB without a pause
    if reader:
        reader.end()
