"""HTTP/1.1 requests with a limit on the size of answers."""

import asyncio
import ssl
import time
import zlib
from base64 import b64encode
from collections.abc import Mapping
from functools import lru_cache
from typing import Self
from urllib.parse import quote, unquote_to_bytes

from msgspec import Struct

from etcdscope.etcd import tls
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.failures import etcd_error, failure_of
from etcdscope.etcd.settings import Security
from etcdscope.etcd.triage import second_opinion, speaks_tls
from etcdscope.model.addresses import split_url, without_userinfo
from etcdscope.model.reading import Failure
from etcdscope.net.endpoint import Endpoint
from etcdscope.net.gzip_reader import GZIP, PIECE_BYTES, GzipReader
from etcdscope.net.http_connection import (
    FragmentedAnswerError,
    HttpConnection,
    LongAnswerError,
    RawAnswer,
    dial,
)

# Idle connections are closed after three of the slowest polls, so those to former endpoints end.
IDLE_SECONDS = 15.0
# How long a server is left alone whose answers take too much CPU time.
COSTLY_PAUSE_SECONDS = 60.0
# The metrics of a member have 200 kB.
_UNPACKED_AT_ONCE = 4 * PIECE_BYTES
_NONE = Security()
_UNSURE = {Failure.CLOSED, Failure.TLS_REJECTED}
_PORTS = {"http": 80, "https": 443}
_COSTLY = "it sends endless headers or tiny chunks"


class HttpAnswer(Struct, frozen=True):
    """An answer with its whole body. ``headers``: names in lower case.

    ``seconds``: from the request to the end; ``begins``: to the first line of the answer.
    """

    status: int
    headers: Mapping[str, str]
    body: bytes
    seconds: float
    begins: float = 0.0


class HttpClient:
    """Gets pages up to a size, compressed or not. All requests only read, and may be repeated.

    It has no timeout: callers use ``asyncio.timeout``. It follows no redirects and ignores proxies
    of the environment: an endpoint is what the operator named.
    Errors: EtcdError; an answer with any status is an answer.
    """

    def __init__(self, security: Security = _NONE, *, idle_seconds: float = IDLE_SECONDS) -> None:
        self._security = security
        self._idle_seconds = idle_seconds
        self._idle: dict[Endpoint, list[HttpConnection]] = {}
        self._expiry: asyncio.TimerHandle | None = None
        self._context: ssl.SSLContext | None = None
        self._stamp: tls.Stamp = ()
        self._costly: dict[str, float] = {}  # host:port → until when it is left alone

    async def get(
        self, url: str, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer:
        """Get ``url``; TOO_LARGE if the unpacked body is longer than ``max_bytes``."""
        return await self._request("GET", url, b"", max_bytes, headers or {})

    async def post(
        self, url: str, body: bytes, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer:
        """Post JSON."""
        json = {"Content-Type": "application/json", "Content-Length": str(len(body))}
        return await self._request("POST", url, body, max_bytes, {**json, **(headers or {})})

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        self._close_idle(0.0)
        await asyncio.sleep(0)  # the loop closes the sockets

    async def _request(
        self, verb: str, url: str, body: bytes, max_bytes: int, headers: Mapping[str, str]
    ) -> HttpAnswer:
        server, path, usual = _target(url)
        where, began = server.address, time.monotonic()
        if began < self._costly.get(where, 0.0):
            raise etcd_error(Failure.TOO_LARGE, where, _COSTLY)
        try:
            request = _head(verb, path, {**usual, **headers}) + body
            raw = await self._exchange(server, request, max_bytes + PIECE_BYTES)
            read = await _unpacked(raw, max_bytes)
        except FragmentedAnswerError:
            self._costly[where] = time.monotonic() + COSTLY_PAUSE_SECONDS
            raise etcd_error(Failure.TOO_LARGE, where, _COSTLY) from None
        except LongAnswerError:
            raise etcd_error(Failure.TOO_LARGE, where, f"more than {max_bytes} bytes") from None
        except (OSError, EOFError) as error:
            raise await self._why(failure_of(error, where), server) from None
        except ValueError as error:
            raise etcd_error(Failure.NOT_ETCD, where, str(error)) from None
        except zlib.error:
            raise etcd_error(Failure.NOT_ETCD, where, "damaged gzip data") from None
        if raw.status == 400 and speaks_tls(read):
            raise etcd_error(Failure.TLS_MISMATCH, where)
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

    async def _why(self, error: EtcdError, server: Endpoint) -> EtcdError:
        """Probe the endpoint if the error does not show why the connection was closed."""
        if error.failure not in _UNSURE or server.port == _PORTS[server.scheme]:  # no etcd
            return error
        return await second_opinion(server, self._security) or error

    def _tls(self) -> ssl.SSLContext:
        stamp = tls.stamp(self._security)
        if self._context is None or stamp != self._stamp:
            self._context, self._stamp = tls.client_context(self._security), stamp
            self._close_idle(0.0)
        return self._context


@lru_cache(maxsize=4096)
def _target(url: str) -> tuple[Endpoint, str, Mapping[str, str]]:
    """Return the server of a URL, the path to ask for, and the headers of every request."""
    parts = split_url(url)
    if parts.scheme not in _PORTS or not parts.hostname:
        raise etcd_error(Failure.NOT_ETCD, without_userinfo(url), "it is no HTTP URL")
    userinfo, _, host = parts.netloc.rpartition("@")
    headers = {"Host": host, "User-Agent": "etcdscope", "Accept-Encoding": "gzip"}
    if userinfo:
        pair = unquote_to_bytes(f"{parts.username}:{parts.password or ''}")
        headers["Authorization"] = f"Basic {b64encode(pair).decode()}"
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    server = Endpoint(parts.scheme, parts.hostname, parts.port or _PORTS[parts.scheme])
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
