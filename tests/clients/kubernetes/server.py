"""A small Kubernetes API: serves objects with pages and watches, and fails as it is set to."""

import asyncio
import contextlib
import ctypes
import functools
import gzip
import json
import socket
import ssl
import struct
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.authorizer import refusal, request_of
from tests.clients.kubernetes.kubelet import Kubelet
from tests.clients.kubernetes.recorded import Object

SO_ATTACH_FILTER, BPF_RET = 26, 6
TOKEN = "a-token-of-the-tests"
# What /readyz says without a quorum of etcd, and after how long; recorded from Kubernetes 1.34.
NO_QUORUM = b"[+]ping ok\n[-]etcd failed: reason withheld\n[+]etcd-readiness excluded: ok\n"
READYZ_SECONDS = 2.0
_VERBS = {"POST": "create", "DELETE": "delete"}


@dataclass
class Trouble:
    """What a path answers instead; ``times``: how often, -1 for ever."""

    status: int = 0
    times: int = -1
    retry_after: str = ""
    hang: bool = False
    body: bytes | None = None


@dataclass
class FakeKubernetes:
    """What is served, and what was asked.

    ``lists``: objects by path. ``troubles``: by path, with ``watch:``, ``create:`` or ``delete:``
    before it for these verbs; or ``*``. ``denied``: what the account may not, such as ``pods/exec``
    or ``delete pods``. ``created``: every object that was. ``waiting``: why its
    containers do not start.
    ``page``: most objects in one answer. ``floor``: versions below it are gone (410).
    ``cached``: whether a list of version 0 comes from a cache, whole and without etcd.
    ``quorum``: whether etcd answers; without it, all else hangs. ``balanced``: whether every third
    connection leads to an API server that has no etcd, as behind a load balancer.
    """

    lists: dict[str, list[Object]] = field(default_factory=recorded.lists)
    troubles: dict[str, Trouble] = field(default_factory=dict)
    denied: set[str] = field(default_factory=set)
    metrics: bytes = field(default_factory=lambda: recorded.raw("metrics.txt"))
    readyz: bytes = field(default_factory=lambda: recorded.raw("readyz-verbose.txt"))
    ready: bool = True
    kubelet: Kubelet = field(default_factory=Kubelet)
    token: str = TOKEN
    page: int = 500
    cached: bool = True
    quorum: bool = True
    balanced: bool = False
    floor: int = 0
    expire_pages: int = 0  # so many continue tokens are refused with 410
    created: list[Object] = field(default_factory=list)
    waiting: str = ""
    asked: list[str] = field(default_factory=list)
    selected: list[tuple[str, str]] = field(default_factory=list)  # a request, and its object
    queries: list[dict[str, str]] = field(default_factory=list)
    url: str = ""
    version: int = 30_000
    _connections: dict[object, int] = field(default_factory=dict)
    _history: list[tuple[int, str, str, Object]] = field(default_factory=list)
    _news: asyncio.Condition = field(default_factory=asyncio.Condition)
    _cut: asyncio.Event = field(default_factory=asyncio.Event)

    # --- what tests do -------------------------------------------------------------------------

    async def put(self, path: str, one: Object) -> None:
        """Add an object, or replace the one of that name; watchers are notified."""
        name = one["metadata"]["name"]
        before = [o for o in self.lists[path] if o["metadata"]["name"] == name]
        self.lists[path] = [o for o in self.lists[path] if o["metadata"]["name"] != name] + [one]
        await self._tell(path, "MODIFIED" if before else "ADDED", one)

    async def delete(self, path: str, name: str) -> None:
        """Take an object away; watchers are notified."""
        (gone,) = [o for o in self.lists[path] if o["metadata"]["name"] == name]
        self.lists[path].remove(gone)
        await self._tell(path, "DELETED", gone)

    async def bookmark(self, path: str) -> None:
        """Send every watcher of a path a bookmark."""
        await self._tell(path, "BOOKMARK", {"kind": "x", "metadata": {}})

    def lose(self, path: str, name: str) -> None:
        """Take an object away without telling anybody, as while a watcher is away."""
        self.lists[path] = [o for o in self.lists[path] if o["metadata"]["name"] != name]
        self.version += 1

    def forget(self) -> None:
        """Compact: all versions up to now are gone."""
        self.version += 1
        self.floor = self.version

    async def cut(self) -> None:
        """End all watches."""
        self._cut.set()
        self._cut = asyncio.Event()
        async with self._news:
            self._news.notify_all()

    def lose_power(self) -> None:
        """Drop every packet of the present connections, as if their host were gone."""
        drop_all = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, 0))
        program = struct.pack("HP", 1, ctypes.addressof(drop_all))
        for transport in self._connections:
            if connection := transport.get_extra_info("socket"):
                connection.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)

    def watches(self, path: str) -> int:
        """Return how many watches of a path were begun."""
        return self.asked.count(f"watch:{path}")

    async def _tell(self, path: str, kind: str, one: Object) -> None:
        self.version += 1
        one["metadata"]["resourceVersion"] = str(self.version)
        async with self._news:
            self._history.append((self.version, path, kind, json.loads(json.dumps(one))))
            self._news.notify_all()

    # --- what is served ------------------------------------------------------------------------

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer one request."""
        path, query = request.path, dict(request.query)
        verb = "watch" if query.get("watch") else _VERBS.get(request.method, "")
        what = f"{verb}:{path}" if verb else path
        self.asked.append(what)
        if name := query.get("fieldSelector", "").partition("metadata.name=")[2]:
            self.selected.append((what, name))
        self.queries.append(query)
        if (response := await self._troubled(what)) is not None:
            return response
        sent = request.headers.get("Authorization", "")
        if not request.secure:  # as kubectl proxy, which needs no credentials
            assert not sent, "credentials were sent without TLS"
        elif self.token and sent != f"Bearer {self.token}":
            return web.Response(status=401, body=recorded.raw("unauthorized.json"))
        if request.method == "POST":
            return await self._create(path, await request.json())
        if request.method == "DELETE":
            return await self._remove(*path.rsplit("/", 1))
        return await self._served(request, path, query)

    async def _served(
        self, request: web.BaseRequest, path: str, query: dict[str, str]
    ) -> web.StreamResponse:
        number = self._connections.setdefault(request.transport, len(self._connections))
        quorum = self.quorum and not (self.balanced and number % 3 == 2)
        if not quorum and path in {"/readyz", "/livez"}:
            await asyncio.sleep(READYZ_SECONDS)
            return web.Response(status=500, body=NO_QUORUM)
        if not (quorum or "watch" in query or self._from_cache(query)):
            await asyncio.Event().wait()
        if path == "/readyz":
            return web.Response(status=200 if self.ready else 500, body=self.readyz)
        if path.endswith(("/exec", "/portforward", "/log")):
            return await self.kubelet.answer(request)
        if path == "/metrics":
            return await self._big(request)
        if path in self.lists:
            return await (self._watch(request) if "watch" in query else self._list(path, query))
        return self._one(path)

    async def _create(self, path: str, one: Object) -> web.Response:
        """Add a pod, whose kubelet starts it at once."""
        state = {"waiting": {"reason": self.waiting}} if self.waiting else {"running": {}}
        states = [{"name": c["name"], "state": state} for c in one["spec"]["containers"]]
        one["status"] = {"phase": "Running", "containerStatuses": states}
        self.created.append(one)
        await self.put(path, one)
        return web.json_response(one, status=201)

    async def _remove(self, path: str, name: str) -> web.Response:
        if not any(o["metadata"]["name"] == name for o in self.lists[path]):
            return web.json_response({"kind": "Status", "code": 404}, status=404)
        await self.delete(path, name)
        return web.json_response({"kind": "Status"})

    def _one(self, path: str) -> web.Response:
        if path in recorded.DISCOVERY:
            return web.json_response(recorded.DISCOVERY[path])
        parent, _, name = path.rpartition("/")
        found = [o for o in self.lists.get(parent, ()) if o["metadata"]["name"] == name]
        kind = {"kind": "Pod", "apiVersion": "v1"} if parent == recorded.PODS else {}
        return web.json_response(kind | found[0]) if found else web.Response(status=404)

    async def _troubled(self, what: str) -> web.Response | None:
        trouble = self.troubles.get(what) or self.troubles.get("*")
        asked = request_of(what)
        if self.denied & {asked.resource, f"{asked.verb} {asked.resource}"}:
            trouble = Trouble(status=403)
        if trouble is None or trouble.times == 0:
            return None
        trouble.times -= 1
        if trouble.hang:
            await asyncio.Event().wait()
        if trouble.body is not None:
            return web.Response(status=trouble.status or 200, body=trouble.body)
        if trouble.status == 403:
            return web.Response(status=403, body=refusal(what))
        headers = {"Retry-After": trouble.retry_after} if trouble.retry_after else {}
        said = {"kind": "Status", "code": trouble.status, "message": f"told to be {trouble.status}"}
        return web.json_response(said, status=trouble.status, headers=headers)

    async def _list(self, path: str, query: dict[str, str]) -> web.StreamResponse:
        found = [o for o in self.lists[path] if _selected(o, query)]
        start = int(query.get("continue", "0"))
        if start and self.expire_pages:
            self.expire_pages -= 1
            return web.json_response({"kind": "Status", "code": 410, "message": "gone"}, status=410)
        size = min(int(query.get("limit", "0")) or len(found) or 1, self.page)
        if "limit" not in query or self._from_cache(query):
            size = len(found) or 1
        meta: dict[str, Any] = {"resourceVersion": str(self.version)}
        if start + size < len(found):
            meta["continue"] = str(start + size)
        return web.json_response({"metadata": meta, "items": found[start : start + size]})

    def _from_cache(self, query: dict[str, str]) -> bool:
        return self.cached and query.get("resourceVersion") == "0"

    async def _big(self, request: web.BaseRequest) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Encoding": "gzip"})
        await response.prepare(request)
        packed = _packed(self.metrics)
        for at in range(0, len(packed), 20_000):
            await response.write(packed[at : at + 20_000])
        await response.write_eof()
        return response

    async def _watch(self, request: web.BaseRequest) -> web.StreamResponse:
        path, query = request.path, request.query
        cut = self._cut
        response = web.StreamResponse()
        await response.prepare(request)
        version = int(query.get("resourceVersion") or self.version)
        if "resourceVersion" not in query:  # then a watch begins with all there is
            for one in self.lists[path]:
                await _line(response, "ADDED", one)
        while not cut.is_set() and request.transport and not request.transport.is_closing():
            if version < self.floor:
                gone = {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old"}
                await _line(response, "ERROR", gone)
                break
            for at, where, kind, one in list(self._history):
                if at > version and where == path:
                    version = at
                    if kind == "BOOKMARK" or _selected(one, query):
                        await _line(response, kind, one)
            async with self._news:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(0.2):
                        await self._news.wait()
        await response.write_eof()
        return response


@functools.lru_cache(4)
def _packed(body: bytes) -> bytes:
    return gzip.compress(body, 1)


async def _line(response: web.StreamResponse, kind: str, one: Object) -> None:
    await response.write(json.dumps({"type": kind, "object": one}).encode() + b"\n")


def _selected(one: Object, query: Mapping[str, str]) -> bool:
    field, _, wanted = query.get("fieldSelector", "").partition("=")
    if field == "metadata.name" and one["metadata"]["name"] != wanted:
        return False
    name, _, value = query.get("labelSelector", "").partition("=")
    return not value or (one["metadata"].get("labels") or {}).get(name) == value


@contextlib.asynccontextmanager
async def serving(
    kubernetes: FakeKubernetes,
    host: str = "127.0.0.1",
    port: int = 0,
    context: ssl.SSLContext | None = None,
) -> AsyncIterator[FakeKubernetes]:
    """Serve until the block ends."""

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        with contextlib.suppress(ConnectionError):
            return await kubernetes.answer(request)
        return web.Response()

    runner = web.ServerRunner(web.Server(handle), shutdown_timeout=0.1)
    await runner.setup()
    site = web.TCPSite(runner, host, port, ssl_context=context)
    await site.start()
    (address,) = runner.addresses
    kubernetes.url = f"{'https' if context else 'http'}://{host}:{address[1]}"
    try:
        yield kubernetes
    finally:
        await kubernetes.cut()
        await runner.cleanup()
