"""HTTP/1.1 requests with a limit on the size of answers."""

import asyncio
import ssl
import time
import zlib
from base64 import b64encode
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Self
from urllib.parse import quote, unquote_to_bytes

from msgspec import Struct

from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.clients.net.gzip_reader import GZIP, PIECE_BYTES, GzipReader
from etcdscope.clients.net.http_connection import (
    FragmentedAnswerError,
    HttpConnection,
    LongAnswerError,
    RawAnswer,
    dial,
)
from etcdscope.model.text.addresses import split_url

# Idle connections are closed, so that those to former endpoints end. They outlast two pauses
# between the scrapes of a healthy cluster.
IDLE_SECONDS = 35.0
# How long a server is left alone whose answers take too much CPU time.
COSTLY_PAUSE_SECONDS = 60.0
# The metrics of a member have 200 kB.
_UNPACKED_AT_ONCE = 4 * PIECE_BYTES
DEFAULT_PORTS = {"http": 80, "https": 443}


class InvalidUrlError(ValueError):
    """The URL has no host, or another scheme than http or https."""


class HttpAnswer(Struct, frozen=True):
    """An answer with its whole body. ``headers``: names in lower case.

    ``seconds``: from the request to the end; ``begins``: to the first line of the answer.
    """

    status: int
    headers: Mapping[str, str]
    body: bytes
    seconds: float
    begins: float = 0.0


class HttpPool:
    """Gets pages up to a size, compressed or not. All requests only read, and may be repeated.

    It has no timeout: callers use ``asyncio.timeout``. It follows no redirects and ignores proxies
    of the environment: an endpoint is what the operator named.
    Errors: OSError, EOFError, LongAnswerError, FragmentedAnswerError; ValueError for a malformed
    request or answer. An answer with any status is an answer.
    """

    def __init__(self, tls_context: Callable[[], ssl.SSLContext], idle_seconds: float) -> None:
        self._tls_context = tls_context
        self._idle_seconds = idle_seconds
        self._idle: dict[Endpoint, list[HttpConnection]] = {}
        self._expiry: asyncio.TimerHandle | None = None
        self._context: ssl.SSLContext | None = None
        self._costly: dict[str, float] = {}  # host:port → until when it is left alone

    async def get(
        self, url: str, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer:
        """Get ``url``. ``max_bytes`` limits the unpacked body."""
        return await self.request("GET", url, b"", max_bytes, headers or {})

    async def post(
        self, url: str, body: bytes, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer:
        """Post JSON."""
        json = {"Content-Type": "application/json", "Content-Length": str(len(body))}
        return await self.request("POST", url, body, max_bytes, {**json, **(headers or {})})

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        self._close_idle(0.0)
        await asyncio.sleep(0)  # the loop closes the sockets

    async def request(
        self, verb: str, url: str, body: bytes, max_bytes: int, headers: Mapping[str, str]
    ) -> HttpAnswer:
        server, path, usual = _target(url)
        where, began = server.address, time.monotonic()
        if began < self._costly.get(where, 0.0):
            raise FragmentedAnswerError
        try:
            request = _head(verb, path, {**usual, **headers}) + body
            raw = await self._exchange(server, request, max_bytes + PIECE_BYTES)
            read = await _unpacked(raw, max_bytes)
        except FragmentedAnswerError:
            self._costly[where] = time.monotonic() + COSTLY_PAUSE_SECONDS
            raise
        except LongAnswerError:
            raise LongAnswerError(f"more than {max_bytes} bytes") from None
        except zlib.error:
            raise ValueError("damaged gzip data") from None
        took = time.monotonic() - began
        return HttpAnswer(raw.status, raw.headers, read, took, raw.began - began)

    async def _exchange(self, server: Endpoint, request: bytes, max_bytes: int) -> RawAnswer:
        """Ask on an idle connection; on a new one if the server has closed those meanwhile."""
        context = self._tls() if server.tls else None
        while True:
            idle = self._idle.get(server)
            reused = bool(idle)
            connection = idle.pop() if idle else await dial(HttpConnection, server, context)
            if reused and not connection.open:
                continue
            try:
                answer = await connection.ask(request, max_bytes)
            except (OSError, EOFError):
                if not reused or connection.answer.began:
                    raise
            else:
                self._idle.setdefault(server, []).append(connection)
                self._expire_later()
                return answer

    def _expire_later(self) -> None:
        if self._idle and self._expiry is None:
            loop, seconds = asyncio.get_running_loop(), self._idle_seconds
            self._expiry = loop.call_later(seconds / 2, self._close_idle, seconds)

    def _close_idle(self, seconds: float) -> None:
        """Close the connections that were idle for so long."""
        for server, idle in [*self._idle.items()]:
            while idle and idle[0].idle_since <= time.monotonic() - seconds:
                idle.pop(0).close()
            if not idle:
                del self._idle[server]
        if self._expiry:
            self._expiry.cancel()
        self._expiry = None
        self._expire_later()

    def _tls(self) -> ssl.SSLContext:
        context = self._tls_context()
        if context is not self._context:  # idle connections still use the old certificates
            self._context = context
            self._close_idle(0.0)
        return context


def server_of(url: str) -> Endpoint:
    """Return the server that a request for this URL goes to. Errors: InvalidUrlError."""
    return _target(url)[0]


@lru_cache(maxsize=4096)
def _target(url: str) -> tuple[Endpoint, str, Mapping[str, str]]:
    """Return the server of a URL, the path to ask for, and the headers of every request."""
    parts = split_url(url)
    if parts.scheme not in DEFAULT_PORTS or not parts.hostname:
        raise InvalidUrlError("it is not an HTTP URL")
    userinfo, _, host = parts.netloc.rpartition("@")
    headers = {"Host": host, "User-Agent": "etcdscope", "Accept-Encoding": "gzip"}
    if userinfo:
        pair = unquote_to_bytes(f"{parts.username}:{parts.password or ''}")
        headers["Authorization"] = f"Basic {b64encode(pair).decode()}"
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    server = Endpoint(parts.scheme, parts.hostname, parts.port or DEFAULT_PORTS[parts.scheme])
    return server, quote(path, safe="%/?:@!$&'()*+,;=", errors="replace"), headers


def _head(verb: str, path: str, headers: Mapping[str, str]) -> bytes:
    lines = [f"{verb} {path} HTTP/1.1", *map(": ".join, headers.items())]
    if not all(map(str.isprintable, lines)):
        raise ValueError("a header of the request has a control character")
    return "\r\n".join((*lines, "", "")).encode()


async def _unpacked(raw: RawAnswer, max_bytes: int) -> bytes:
    """Return the body. Errors: LongAnswerError; ``zlib.error`` if gzip data is damaged."""
    if not raw.body or raw.headers.get("content-encoding", "").lower() not in GZIP:
        if len(raw.body) > max_bytes:
            raise LongAnswerError
        return bytes(raw.body)
    pieces, size, reader = [], 0, GzipReader()
    for piece in reader.pieces(raw.body):
        pieces.append(piece)
        size += len(piece)
        if size > max_bytes:
            raise LongAnswerError
        if size > _UNPACKED_AT_ONCE:  # a few kB may unpack to many MB
            await asyncio.sleep(0)
    reader.end()
    return b"".join(pieces)
