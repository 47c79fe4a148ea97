"""Client of one Kubernetes API with bounded answers."""

import asyncio
import ssl
import time
import zlib
from base64 import b64encode
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from email.utils import mktime_tz, parsedate_tz
from typing import TYPE_CHECKING, Self

from etcdscope.clients.kubernetes.bodies import body_of, pieces
from etcdscope.clients.kubernetes.errors import KubernetesError, of_library, of_status
from etcdscope.clients.kubernetes.identity import Identity
from etcdscope.clients.kubernetes.kubeconfig import Credentials
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.keepalive import enable_keepalive
from etcdscope.clients.net.proxies import proxy_for
from etcdscope.clients.net.sessions import new_session, proxy_errors, proxy_failure
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import split_url
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.redact import without_secrets

if TYPE_CHECKING:
    import aiohttp

# A page of 500 nodes with their images has 7 MB.
PAGE_BYTES = 64 << 20
# No object is larger than etcd accepts; managed fields and the envelope come on top.
LINE_BYTES = 8 << 20
_REFUSAL_BYTES = 1 << 16
# A throttled request waits this long in all: client-go tries ten times, usually a second apart.
THROTTLED_SECONDS = 10
# Every API server's certificate has this name. A kubelet's lacks it, and no public CA signs it.
APISERVER_NAME = "kubernetes.default.svc"
Params = Mapping[str, str] | Sequence[tuple[str, str]]


class KubernetesClient:
    """Requests to one API. The caller sets the timeout. Errors: KubernetesError."""

    def __init__(self, credentials: Credentials) -> None:
        self.server = credentials.server
        self.context = credentials.context
        # Whether a server must prove who it is before it gets the credentials.
        self.verifies = self.server.startswith("https:") and not credentials.insecure
        self.clock_ahead = 0.0  # seconds by which our clock is ahead of the server's
        self.kubectl_flags = credentials.kubectl_flags
        self._request_seconds = credentials.request_seconds
        self._server_name = credentials.server_name
        self._proxy = credentials.proxy
        self._identity = Identity(credentials)
        self._impersonation = credentials.impersonation
        self._oidc = credentials.oidc_user is not None
        self._sessions: dict[str, aiohttp.ClientSession] = {}  # by proxy

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        await self._identity.aclose()
        while self._sessions:
            await self._sessions.popitem()[1].close()

    async def log_in(self) -> None:
        """Get the credentials, however long the user needs. The next request reports a failure."""
        with suppress(KubernetesError):
            await self._headers(self.server)

    async def get(
        self,
        path: str,
        params: Params | None = None,
        *,
        accept: str = "application/json",
        server: str = "",
        max_bytes: int = PAGE_BYTES,
        statuses: tuple[int, ...] = (200,),
    ) -> tuple[int, bytes]:
        """Return status and body of a path; ``server``: another URL than the kubeconfig's."""
        async with self.open(
            path, params, accept=accept, server=server, statuses=statuses
        ) as answer:
            async with self._request_timeout(server):
                body = await body_of(answer, max_bytes)
            if body is None:
                raise _too_large(self._where(server), path, max_bytes)
            return answer.status, body

    async def create(self, path: str, body: bytes) -> None:
        """Create an object; ``body``: the object in JSON."""
        headers = {"Content-Type": "application/json"}
        async with self.open(path, headers=headers, method="POST", body=body, statuses=(201,)):
            pass

    async def delete(self, path: str) -> None:
        """Delete an object, which may be gone already."""
        async with self.open(path, method="DELETE", statuses=(200, 202, 404)):
            pass

    @asynccontextmanager
    async def open(
        self,
        path: str,
        params: Params | None = None,
        *,
        accept: str = "application/json",
        server: str = "",
        statuses: tuple[int, ...] = (200,),
        headers: Mapping[str, str] | None = None,
        method: str = "GET",
        body: bytes | None = None,
    ) -> "AsyncGenerator[aiohttp.ClientResponse, None]":
        """Open an answer. After a 401, a newer token is tried once; after a 429 it waits."""
        where = self._where(server)
        url = (server or self.server) + path
        more = {"Accept": accept, **(headers or {})}
        try:
            answer = await self._unthrottled(method, url, params, more, body)
            if answer.status == 401 and self._identity.discard_token():
                answer.release()
                answer = await self._unthrottled(method, url, params, more, body)
            async with answer:
                if answer.status == 401 and self._oidc:
                    detail = f"{where} rejects the OIDC token; run any kubectl command to renew it."
                    raise KubernetesError(Failure.UNAUTHENTICATED, detail, answer.status)
                if answer.status not in statuses:
                    raise await _refusal(answer, where)
                yield answer
        except proxy_errors(self._proxy_to(url)) as error:
            raise self._of_proxy(error, url) from None
        except _library_errors() as error:
            raise of_library(error, where) from None
        except zlib.error:
            raise KubernetesError(Failure.CLOSED, f"{where} sent damaged gzip data.") from None

    async def lines(self, path: str, params: Params) -> AsyncGenerator[bytes, None]:
        """Yield the lines of a watch until the server ends it, or its connection is lost.

        As in client-go, a lost connection is no error, since another API server may take over.
        """
        import aiohttp  # noqa: PLC0415

        rest = bytearray()
        async with self.open(path, params) as answer:
            if answer.connection and (transport := answer.connection.transport):
                enable_keepalive(transport)
            with suppress(aiohttp.ClientPayloadError):
                async for piece in pieces(answer):
                    rest += piece
                    if b"\n" in piece:  # else a long line would be searched again and again
                        *whole, rest = rest.split(b"\n")
                        for line in filter(bytearray.strip, whole):
                            yield bytes(line)
                    if len(rest) > LINE_BYTES:
                        raise _too_large(self._where(""), path, LINE_BYTES)

    @asynccontextmanager
    async def socket(
        self, path: str, params: Sequence[tuple[str, str]], protocols: tuple[str, ...]
    ) -> "AsyncGenerator[aiohttp.ClientWebSocketResponse, None]":
        """Open a WebSocket that speaks one of the protocols, the first by preference."""
        import aiohttp  # noqa: PLC0415

        where = self._where("")
        tls = self.server.startswith("https:")
        try:
            async with self._opened(self.server).ws_connect(
                self.server + path,
                params=params,
                protocols=protocols,
                headers=await self._headers(self.server),
                ssl=self._identity.tls() if tls else False,
                server_hostname=self._expected_name(self.server) if tls else None,
                max_msg_size=LINE_BYTES,
                compress=0,
            ) as socket:
                yield socket
        except proxy_errors(self._proxy_to(self.server)) as error:
            raise self._of_proxy(error, self.server) from None
        except aiohttp.WSServerHandshakeError as error:
            if error.status == 500:  # its body says why, which the library drops
                async with self.open(path, params, accept="*/*", headers=_upgrade(protocols)):
                    pass
            raise of_status(error.status, b"", where) from None
        except _library_errors() as error:
            raise of_library(error, where) from None

    async def _unthrottled(
        self,
        method: str,
        url: str,
        params: Params | None,
        more: Mapping[str, str],
        body: bytes | None,
    ) -> "aiohttp.ClientResponse":
        """Repeat a request for as long as the server asks for that with Retry-After."""
        waited = 0
        while True:
            answer = await self._ask(method, url, params, more, body)
            asked = parse_uint(answer.headers.get("Retry-After", ""))
            again = answer.status == 429 or (answer.status >= 500 and method == "GET")
            waited += (seconds := asked or 1)
            if not again or asked is None or waited > THROTTLED_SECONDS:
                return answer
            answer.release()
            await asyncio.sleep(seconds)

    async def _headers(self, url: str) -> list[tuple[str, str]]:
        # As kubectl, which sends no credentials to http:// either.
        own = await self._identity.headers() if url.startswith("https:") else {}
        headers = [*own.items(), *self._impersonation]
        if not all(value.isprintable() for _, value in headers):
            detail = "the token or the impersonated user has a line break or a control character."
            raise KubernetesError(Failure.UNAUTHENTICATED, detail)
        return headers

    async def _ask(
        self,
        method: str,
        url: str,
        params: Params | None,
        more: Mapping[str, str],
        body: bytes | None,
    ) -> "aiohttp.ClientResponse":
        encrypted = url.startswith("https:")
        own = await self._headers(url)
        async with self._request_timeout(url):
            answer = await self._opened(url).request(
                method,
                url,
                params=params,
                data=body,
                headers=[*own, *{"Accept-Encoding": "gzip", **more}.items()],
                allow_redirects=False,  # no other server gets the token
                ssl=self._identity.tls() if encrypted else False,
                server_hostname=self._expected_name(url) if encrypted else None,
            )
        if date := parsedate_tz(answer.headers.get("Date", "")):
            self.clock_ahead = time.time() - mktime_tz(date)
        return answer

    def _expected_name(self, url: str) -> str | None:
        """Return the name that the server's certificate must have, or None for the URL's host.

        Any node can announce an API server at an address for which it has a valid certificate.
        """
        is_configured = f"{url}/".startswith(f"{self.server.rstrip('/')}/")
        return (self._server_name or None) if is_configured else APISERVER_NAME

    @asynccontextmanager
    async def _request_timeout(self, url: str) -> AsyncGenerator[None, None]:
        """Apply --request-timeout. It covers neither a login nor the length of a watch."""
        timeout = Deadline(self._request_seconds)
        try:
            async with timeout:
                yield
        except TimeoutError:
            if not timeout.expired():
                raise
            seconds = f"{self._request_seconds:g} s"
            detail = f"{self._where(url)} did not answer in {seconds} (--request-timeout)."
            raise KubernetesError(Failure.TIMEOUT, detail) from None

    def _opened(self, url: str) -> "aiohttp.ClientSession":
        # A new connection through a load balancer may reach another API server with other counters,
        # and scrapes come every 15 s.
        if (proxy := self._proxy_to(url)) not in self._sessions:
            self._sessions[proxy] = new_session(60.0, connect_seconds=10.0, proxy=proxy)
        return self._sessions[proxy]

    def _proxy_to(self, url: str) -> str:
        return self._proxy or proxy_for(url)

    def _of_proxy(self, error: Exception, url: str) -> KubernetesError:
        detail = proxy_failure(error, self._proxy_to(url), self._where(url))
        return KubernetesError(Failure.UNREACHABLE, detail)

    def _where(self, server: str) -> str:
        return split_url(server or self.server).netloc.rpartition("@")[2]


async def _refusal(answer: "aiohttp.ClientResponse", where: str) -> KubernetesError:
    body = await body_of(answer, _REFUSAL_BYTES) or b""
    if token := answer.request_info.headers.get("Authorization", "").partition(" ")[2]:
        body = without_secrets(body.decode(errors="replace"), [token]).encode()
    return of_status(answer.status, body, where, answer.headers.get("Retry-After", ""))


def _upgrade(protocols: Sequence[str]) -> dict[str, str]:
    """Return the headers that ask for a WebSocket."""
    return {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": b64encode(bytes(16)).decode(),
        "Sec-WebSocket-Protocol": ",".join(protocols),
    }


def _library_errors() -> tuple[type[BaseException], ...]:
    import aiohttp  # noqa: PLC0415

    # asyncio's TimeoutError is an OSError and belongs to the caller.
    return (aiohttp.ClientError, ConnectionError, ssl.SSLError, aiohttp.ServerTimeoutError)


def _too_large(where: str, path: str, most: int) -> KubernetesError:
    return KubernetesError(
        Failure.TOO_LARGE, f"{where}{path} returns more than {most >> 20} MiB at once."
    )
