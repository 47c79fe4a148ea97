"""Finds the HTTP and metrics listeners of a member whose client port serves only gRPC."""

import asyncio
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.metrics import MAX_BYTES
from etcdscope.agent.sources.pages import PageFetcher, fetch_page
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.tls import shared_context
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint
from etcdscope.clients.net.http_pool import HttpAnswer
from etcdscope.clients.net.own_address import is_own_address
from etcdscope.model.reading import Failure
from etcdscope.model.text.addresses import host_port, split_url

# The platforms' other ports only go with this one.
CLIENT_PORT: Final = 2379
# For each step of a search, since a firewall may drop the packets.
STEP_SECONDS: Final = 2.0
RETRY_SECONDS: Final = 60.0
# What a gRPC server does with HTTP/1.1: it disconnects, or answers in HTTP/2.
_NO_HTTP: Final = (Failure.CLOSED, Failure.NOT_ETCD)
_ON_METRICS_LISTENER: Final = ("/metrics", "/health", "/livez", "/readyz")
_MEMBER_ID: Final = {
    "/debug/vars": re.compile(rb'"raft\.status": *\{"id":"([0-9a-f]{1,16})"'),
    "/metrics": re.compile(rb'\netcd_server_id\{server_id="([0-9a-f]{1,16})"'),
}
_SETTINGS_FRAME: Final = b"\0\0\0\4\0\0\0\0\0"
_HTTP2_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + _SETTINGS_FRAME


class _Listeners(Struct, frozen=True):
    """The result of a search. A URL is empty if none was found."""

    http: str
    metrics: str
    retry_at: float

    def serving(self, path: str) -> str:
        return self.metrics if path in _ON_METRICS_LISTENER else self.http


def _usual_http_listeners(client: Endpoint) -> list[str]:
    """Return where platforms put --listen-client-http-urls."""
    http = [
        f"{client.scheme}://{host_port(client.host, 2383)}",  # Talos
        f"{client.scheme}://{host_port(client.host, 2381)}",  # OpenShift
    ]
    if is_own_address(client.host):  # k3s and RKE2
        loopback = "::1" if ":" in client.host else "127.0.0.1"
        http.append(f"{client.scheme}://{host_port(loopback, 2382)}")
    return http


class ListenerSearch:
    """A PageFetcher that gets a page from another port if the client port serves only gRPC.

    ``member_at`` returns the hex id of the member at an endpoint, empty while it is not known. A
    listener of another member is not used: a host can run several etcd clusters.
    """

    def __init__(
        self, http: PageFetcher, security: Security, member_at: Callable[[str], str] = lambda _: ""
    ) -> None:
        self._http = http
        self._security = security
        self._member_at = member_at
        self._found: dict[str, _Listeners] = {}
        self._searches: dict[str, asyncio.Task[None]] = {}

    async def get(
        self, url: str, *, max_bytes: int, headers: Mapping[str, str] | None = None
    ) -> HttpAnswer:
        parts = split_url(url)
        endpoint = f"{parts.scheme}://{parts.netloc}"
        if self._tries_client_port(endpoint, parts.path):
            try:
                answer = await self._http.get(url, max_bytes=max_bytes, headers=headers)
            except EtcdError as error:
                if error.failure not in _NO_HTTP or parts.port != CLIENT_PORT or parts.username:
                    raise
                await self._start_search(endpoint)
                if endpoint not in self._found:
                    raise
            else:
                self._found.pop(endpoint, None)
                return answer
        if not (listener := self._found[endpoint].serving(parts.path)):
            detail = f"{parts.netloc} serves only gRPC, and no other port answers from here."
            raise EtcdError(Failure.UNSUPPORTED, detail)
        try:
            moved = listener + url.removeprefix(endpoint)
            return await self._http.get(moved, max_bytes=max_bytes, headers=headers)
        except EtcdError:
            self._found.pop(endpoint, None)  # it may restart with other listeners
            raise

    async def aclose(self) -> None:
        for search in self._searches.values():
            search.cancel()
        await asyncio.gather(*self._searches.values(), return_exceptions=True)

    def _tries_client_port(self, endpoint: str, path: str) -> bool:
        if (found := self._found.get(endpoint)) is None:
            return True
        return not found.serving(path) and asyncio.get_running_loop().time() >= found.retry_at

    async def _start_search(self, endpoint: str) -> None:
        """Wait only if there is no earlier result. A search can outlast the poll that began it."""
        if endpoint not in self._searches:
            search = self._searches[endpoint] = asyncio.create_task(self._search(endpoint))
            search.add_done_callback(lambda _: self._searches.pop(endpoint))
        if endpoint not in self._found:
            await asyncio.shield(self._searches[endpoint])

    async def _search(self, endpoint: str) -> None:
        client = parse_endpoint(endpoint)
        if not await _answers_http2(client, self._security):
            return  # it closed the connection because it stopped
        http = await self._first(endpoint, _usual_http_listeners(client), "/debug/vars")
        exposed = f"http://{host_port(client.host, 2381)}"  # etcd-expose-metrics of k3s and RKE2
        metrics = http or await self._confirm(endpoint, exposed, "/metrics")
        retry_at = asyncio.get_running_loop().time() + RETRY_SECONDS
        self._found[endpoint] = _Listeners(http, metrics, retry_at)

    async def _first(self, endpoint: str, listeners: Sequence[str], path: str) -> str:
        """Return the listener at which the endpoint's member answers first."""
        found = ""
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._confirm(endpoint, url, path)) for url in listeners]
            for result in asyncio.as_completed(tasks):
                if found := await result:
                    break
            for task in tasks:
                task.cancel()
        return found

    async def _confirm(self, endpoint: str, listener: str, path: str) -> str:
        with suppress(EtcdError, TimeoutError):
            async with asyncio.timeout(STEP_SECONDS):
                page = await fetch_page(self._http, listener + path, MAX_BYTES)
            member = _MEMBER_ID[path].search(page.body)
            if member and self._member_at(endpoint) in ("", member[1].decode()):
                return listener
        return ""


async def _answers_http2(client: Endpoint, security: Security) -> bool:
    try:
        context = shared_context(security, alpn=("h2",)) if client.tls else None
        async with asyncio.timeout(STEP_SECONDS):
            reader, writer = await asyncio.open_connection(client.host, client.port, ssl=context)
            try:
                writer.write(_HTTP2_PREFACE)
                header = await reader.readexactly(len(_SETTINGS_FRAME))
            finally:
                writer.transport.abort()
    except (OSError, EOFError, EtcdError):
        return False
    return header[3:] == _SETTINGS_FRAME[3:]  # after the length
