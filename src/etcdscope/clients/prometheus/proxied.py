"""Requests to a Prometheus behind a proxy, which the HTTP client for etcd never uses."""

import time
import zlib
from collections.abc import Mapping

import aiohttp

from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.failures import etcd_error, to_etcd_error
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.gzip_reader import GZIP, GzipReader
from etcdscope.clients.net.http_pool import HttpAnswer
from etcdscope.clients.net.sessions import new_session, proxy_errors, proxy_failure
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import split_url


class ProxiedHttpClient:
    """Sends requests like ``HttpPool``. Errors: EtcdError; PrometheusError if the proxy fails."""

    def __init__(self, security: Security, proxy: str, idle_seconds: float) -> None:
        self._proxy = proxy
        self._idle_seconds = idle_seconds
        self._session: aiohttp.ClientSession | None = None
        self._tls = tls.ReloadingContext(security)

    async def get(self, url: str, *, max_bytes: int, headers: Mapping[str, str]) -> HttpAnswer:
        return await self._request("GET", url, None, max_bytes, headers)

    async def post(
        self, url: str, body: bytes, *, max_bytes: int, headers: Mapping[str, str]
    ) -> HttpAnswer:
        return await self._request("POST", url, body, max_bytes, headers)

    async def _request(
        self, method: str, url: str, body: bytes | None, max_bytes: int, headers: Mapping[str, str]
    ) -> HttpAnswer:
        parts, began = split_url(url), time.monotonic()
        where = parts.netloc.rpartition("@")[2]
        if "Authorization" in headers:  # it takes precedence over a user in the URL
            url = parts._replace(netloc=where).geturl()
        self._session = self._session or new_session(self._idle_seconds, proxy=self._proxy)
        try:
            async with self._session.request(
                method,
                url,
                data=body,
                headers={**headers, "Accept-Encoding": "gzip"},
                ssl=self._tls.current(),
                allow_redirects=False,
            ) as answer:
                read = await _body(answer, max_bytes, where)
        except proxy_errors(self._proxy) as error:
            detail = proxy_failure(error, self._proxy, where)
            raise PrometheusError(Failure.UNREACHABLE, detail) from None
        except (aiohttp.ClientError, OSError) as error:
            raise to_etcd_error(error, where) from None
        except (zlib.error, ValueError):
            raise etcd_error(Failure.NOT_ETCD, where, "a malformed request or answer") from None
        return HttpAnswer(answer.status, {}, read, time.monotonic() - began)

    async def aclose(self) -> None:
        if self._session:
            await self._session.close()


async def _body(answer: aiohttp.ClientResponse, max_bytes: int, where: str) -> bytes:
    reader = GzipReader() if answer.headers.get("Content-Encoding", "").lower() in GZIP else None
    body = bytearray()
    async for received in answer.content.iter_any():
        for piece in reader.pieces(received) if reader else (received,):
            body += piece
            if max(len(body), answer.content.total_bytes) > max_bytes:
                raise etcd_error(Failure.TOO_LARGE, where, f"more than {max_bytes} bytes")
    return bytes(body)
