"""Keeps all objects of one kind up to date: a list, then a watch, as client-go's reflector does.

lightkube's watch was tried: after a 410 it starts without a version, so deleted objects stay for
ever; an error while connecting ends it; and it never notices that the other side is gone. Here:

- the first list comes from the API server's cache (version 0), which answers without etcd;
- other lists are read in pages; if a page's token has expired (410), the list starts again in one;
- a watch continues from the last version, bookmarks included, and ends by itself after minutes;
- a version that is no longer kept (410, as status or as event) means a new list;
- errors wait longer each time, and at least as long as Retry-After asks;
- a watch is restarted if its host is gone, or if it is silent for longer than bookmarks take.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from typing import Any, Generic, TypeVar

import msgspec

from etcdscope.clients.kubernetes.client import KubernetesClient, Params
from etcdscope.clients.kubernetes.errors import KubernetesError, of_event
from etcdscope.clients.kubernetes.objects import KubernetesObject, ObjectMeta
from etcdscope.model.reading import Failure

T = TypeVar("T", bound=KubernetesObject)
D = TypeVar("D")

PAGE = 500  # as client-go
LIST_SECONDS = 30.0
# The server ends a watch after that; with jitter, so that not all restart at once.
WATCH_SECONDS = 240.0
# Bookmarks come about once a minute (bookmarkFrequency in the cacher).
SILENT_SECONDS = 150.0
FIRST_PAUSE, LAST_PAUSE = 1.0, 60.0
# With more objects of a kind, the reflector fails instead of filling the memory.
MOST = 50_000


class _ListMeta(msgspec.Struct, frozen=True):
    resource_version: str = msgspec.field(name="resourceVersion", default="")
    continue_: str = msgspec.field(name="continue", default="")


class _Metadata(msgspec.Struct, frozen=True):
    metadata: _ListMeta = _ListMeta()


class _Event(msgspec.Struct, frozen=True):
    type: str
    object: msgspec.Raw


class _Bookmark(msgspec.Struct, frozen=True):
    metadata: ObjectMeta = ObjectMeta()


_META = msgspec.json.Decoder(_Metadata)
_EVENT = msgspec.json.Decoder(_Event)
_BOOKMARK = msgspec.json.Decoder(_Bookmark)


def _list_of(kind: type[T]) -> type[Any]:
    return msgspec.defstruct("List", [("items", list[kind] | None, None)])  # type: ignore[valid-type]


class Reflector(Generic[T]):
    """All objects of one kind, by name (``namespace/name`` if it has a namespace).

    ``on_update``: called with the new object and the one that it replaces.
    ``failure``: why the objects are unknown or outdated. ``relists``: how often the list was read.
    ``silent_seconds``: after which a watch is restarted. Lower it for objects that change often.
    """

    def __init__(
        self,
        client: KubernetesClient,
        path: str,
        kind: type[T],
        *,
        params: Params | None = None,
        on_update: Callable[[T, T | None], None] = lambda _, __: None,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self.items: dict[str, T] = {}
        self.failure: KubernetesError | None = None
        self.relists = 0
        self.silent_seconds = SILENT_SECONDS
        self.tried = asyncio.Event()  # set after the first list or failure
        self._client = client
        self._path = path
        self._params = dict(params or {})
        self._on_update = on_update
        self._sleep = sleep
        self._kind = msgspec.json.Decoder(kind)
        self._list = msgspec.json.Decoder(_list_of(kind))
        self._version = ""
        self._relist_now = False
        self._cached = True  # whether a list may be as old as the API server's cache
        self._silence: asyncio.Timeout | None = None
        self._jitter = random.Random()  # noqa: S311 - no secret

    @property
    def known(self) -> bool:
        return self.relists > 0

    def relist(self) -> None:
        """Read the list again now, because the watch misses updates."""
        self._relist_now = True
        if self._silence:
            self._silence.reschedule(asyncio.get_running_loop().time())

    async def run(self) -> None:
        """Follow the objects until cancelled."""
        pause = FIRST_PAUSE
        while True:
            try:
                if not self._version:
                    await self._read_list()
                    pause = FIRST_PAUSE
                if await self._watch():
                    pause = FIRST_PAUSE
                continue
            except KubernetesError as error:
                if error.gone:
                    self._version, self._cached = "", False
                else:
                    self.failure = error
                wait = max(error.retry_after, pause * self._jitter.uniform(0.8, 1.2))
            self.tried.set()
            await self._sleep(wait)
            pause = min(pause * 2, LAST_PAUSE)

    # --- the list ------------------------------------------------------------------------------

    async def _read_list(self) -> None:
        try:
            items, version = await self._pages(PAGE)
        except KubernetesError as error:
            if self._cached and error.failure is Failure.TOO_LARGE:  # the cache ignores the limit
                self._cached = False
                items, version = await self._pages(PAGE)
            elif error.gone:
                items, version = await self._pages(0)  # a page's token has expired
            else:
                raise
        for key, item in items.items():
            if (before := self.items.get(key)) is not None:
                self._on_update(item, before)
        self.items, self._version = items, version
        self.relists += 1
        self.failure = None
        self._relist_now = False
        self.tried.set()

    async def _pages(self, limit: int) -> tuple[dict[str, T], str]:
        items: dict[str, T] = {}
        token = ""
        while True:
            params = dict(self._params)
            if limit:
                params["limit"] = str(limit)
            if token:
                params["continue"] = token
            elif self._cached:
                params["resourceVersion"] = "0"
            body = await self._page(params)
            meta = self._decoded(_META, body).metadata
            for item in self._decoded(self._list, body).items or ():
                items[item.key] = item
            if len(items) > MOST:
                raise KubernetesError(
                    Failure.TOO_LARGE, f"{self._path} returns more than {MOST} objects."
                )
            token = meta.continue_
            if not token:
                return items, meta.resource_version

    async def _page(self, params: Params) -> bytes:
        try:
            async with asyncio.timeout(LIST_SECONDS):
                _, body = await self._client.get(self._path, params)
        except TimeoutError:
            raise KubernetesError(
                Failure.TIMEOUT,
                f"{self._client.server}{self._path} returned no list in {LIST_SECONDS:.0f} s.",
            ) from None
        return body

    def _decoded(self, decoder: "msgspec.json.Decoder[D]", raw: bytes | msgspec.Raw) -> D:
        try:
            return decoder.decode(raw)
        except (ValueError, RecursionError):
            raise KubernetesError(
                Failure.NOT_ETCD,
                f"{self._client.server}{self._path} does not answer like a Kubernetes API server.",
            ) from None

    # --- the watch -----------------------------------------------------------------------------

    async def _watch(self) -> bool:
        """Follow the watch until it ends; return whether it brought anything."""
        seconds = WATCH_SECONDS * self._jitter.uniform(0.8, 1.2)
        params = {
            **self._params,
            "watch": "1",
            "allowWatchBookmarks": "true",
            "resourceVersion": self._version,
            "timeoutSeconds": f"{seconds:.0f}",
        }
        came = False
        clock = asyncio.get_running_loop().time
        try:
            async with asyncio.timeout(self.silent_seconds) as self._silence:
                async with aclosing(self._client.lines(self._path, params)) as lines:
                    async for line in lines:
                        came = True
                        self._apply(line)
                        self._silence.reschedule(clock() + self.silent_seconds)
        except TimeoutError:  # silent, or a new list is wanted: use another connection
            came = came or self._relist_now
        finally:
            self._silence = None
            if self._relist_now:
                self._version, self._cached = "", False
        if not came:
            await self._sleep(FIRST_PAUSE)  # a watch that ends at once must not spin
        return came

    def _apply(self, line: bytes) -> None:
        event = self._decoded(_EVENT, line)
        if event.type == "ERROR":
            raise of_event(bytes(event.object), self._client.server)
        self.failure = None
        if event.type == "BOOKMARK":
            self._version = self._decoded(_BOOKMARK, event.object).metadata.version
            return
        item = self._decoded(self._kind, event.object)
        if event.type == "DELETED":
            self.items.pop(item.key, None)
        elif event.type in {"ADDED", "MODIFIED"}:
            self._on_update(item, self.items.get(item.key))
            self.items[item.key] = item
        self._version = item.metadata.version or self._version
