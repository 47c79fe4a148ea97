"""HTTP responses: JSON, ETag, compression and security headers."""

import asyncio
import hashlib
import zlib
from typing import Final

import msgspec
from aiohttp import web

from etcdscope.model.text.printable import json_bytes

# Smaller bodies fit into one packet.
MIN_GZIP_BYTES: Final = 1_024
# Compression takes 20 ms per megabyte: larger bodies are compressed outside the event loop.
MAX_INLINE_GZIP_BYTES: Final = 128 * 1024
SECURITY_HEADERS: Final = {
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Permissions-Policy": "camera=(), geolocation=(), microphone=()",
}
# For all responses except the page: browsers must not run or cache them.
DEFAULT_HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'",
    "Cache-Control": "no-store",
}
# nginx would hold events back without the second one.
EVENT_STREAM_HEADERS: Final = {"Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}
# Browsers may cache the response but must revalidate it with the ETag.
REVALIDATE: Final = "private, no-cache"


class Refusal(Exception):
    """A rejected request. The message says why, and what to do."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def error(status: int, message: str) -> web.Response:
    body = json_bytes(msgspec.json.encode({"error": message}))
    return web.Response(body=body, status=status, content_type="application/json")


async def json_response(request: web.Request, value: object) -> web.Response:
    """Return a value as JSON, or 304 if the client has it already."""
    body = json_bytes(value if isinstance(value, bytes) else msgspec.json.encode(value))
    etag = etag_of(body)
    headers = {"ETag": etag, "Cache-Control": REVALIDATE, "Vary": "Accept-Encoding, Authorization"}
    if matches_etag(request, etag):
        return web.Response(status=304, headers=headers)
    if len(body) >= MIN_GZIP_BYTES and accepts_gzip(request):
        if len(body) > MAX_INLINE_GZIP_BYTES:
            body = await asyncio.to_thread(gzipped, body)
        else:
            body = gzipped(body)
        headers["Content-Encoding"] = "gzip"
    return web.Response(body=body, content_type="application/json", headers=headers)


def etag_of(body: bytes) -> str:
    """Return a weak ETag, the same with and without compression."""
    return f'W/"{hashlib.blake2b(body, digest_size=12).hexdigest()}"'


def matches_etag(request: web.Request, etag: str) -> bool:
    """Return whether the client has the body with this ETag."""
    client_etags = request.headers.get("If-None-Match", "")
    opaque_tag = etag.removeprefix("W/")
    return client_etags == "*" or opaque_tag in {
        t.strip().removeprefix("W/") for t in client_etags.split(",")
    }


def accepts_gzip(request: web.Request) -> bool:
    """Return whether the client accepts gzip; ``gzip;q=0`` rejects it."""
    for offer in request.headers.get("Accept-Encoding", "").split(","):
        name, _, quality = offer.replace(" ", "").partition(";")
        if name in ("gzip", "*"):
            return quality not in ("q=0", "q=0.0", "q=0.00", "q=0.000")
    return False


def gzipped(body: bytes, level: int = 4) -> bytes:
    """Compress with gzip, without a timestamp: equal bodies stay equal."""
    compressor = zlib.compressobj(level, zlib.DEFLATED, 31)
    return compressor.compress(body) + compressor.flush()
