"""Counts the keys of a live member: serializable pages at one revision, two at a time.

Each resource is a range of its own. So pages of large values come without small ones before them,
etcd counts only one resource's index for each page (it walks the whole range, whatever the limit),
and the progress is known.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Protocol

from msgspec import Struct

from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.mvcc import RangePage, prefix_end
from etcdscope.model.keyspace import OTHER, KeyspaceCount
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.sources.registry.places import ROOTS, KeyPlace, kubernetes, place
from etcdscope.sources.registry.tally import KeyspaceTally

# To find the next resource, etcd counts the rest of the window. An API server has a dozen resources
# for each letter; other keys may have a million top-level names: the rest is then one range.
MOST_RANGES, MOST_FOREIGN = 400, 20
COMPACTED = "required revision has been compacted"
# Keys in a resource's first page, whose sizes are unknown, and the growth limit from page to page.
FIRST_PAGE, GROWTH = 100, 8
SURVEYS = 4  # parallel requests while listing resources
_ALL = b"\0"
_REST = KeyPlace(OTHER.encode(), OTHER, "", shared=False)
_NOTHING = RangePage(0, 0, False, 0, b"", 0, iter(()))


class PageReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def page(
        self,
        key: bytes,
        range_end: bytes,
        *,
        limit: int,
        revision: int = 0,
        keys_only: bool = False,
        count_only: bool = False,
    ) -> RangePage: ...

    async def leases(self) -> tuple[str, ...]: ...


class ScanLimits(Struct, frozen=True):
    """The load that a scan may cause. ``rate``: bytes per second, 0 without a limit.

    With 100 keys a page, a scan is seven to ten times slower than with 2,000; with more it is not
    faster. ``concurrency``: pages in parallel; with two, etcd reads one while the other is
    transferred or counted.
    """

    page_keys: int = 2_000
    page_bytes: int = 4 << 20
    concurrency: int = 2
    rate: float = 0.0


@dataclass(frozen=True, slots=True)
class KeyRange:
    """A range of keys of one resource, and their number."""

    place: KeyPlace
    begin: bytes
    end: bytes
    keys: int


class ScanProgress(Struct, frozen=True):
    keys: int
    of_keys: int
    bytes: int


class Scan:
    """Counts the keys of one member. ``stop``: called after every page; returns whether to stop.

    ``since``: revision of the last count, to count changes since then. ``revision``: the revision
    to count, 0 for the present one. ``progress``: called after every page.
    """

    def __init__(
        self,
        client: PageReader,
        of: str,
        clock: Clock,
        limits: ScanLimits | None = None,
        *,
        hashed: bool = False,
        since: int = 0,
        revision: int = 0,
        progress: Callable[[ScanProgress], None] = lambda _: None,
        stop: Callable[[], bool] = lambda: False,
    ) -> None:
        self._client = client
        self._of = of
        self._clock = clock
        self._limits = limits or ScanLimits()
        self._progress = progress
        self._stop = stop
        self._tally = KeyspaceTally(since, hashed)
        self._began = clock.now()
        self._revision = self._first_revision = revision
        self._bytes = self._ahead = 0
        self._notes: list[str] = []

    # ---- results

    async def counts(self) -> KeyspaceCount:
        """Return the number of keys of each resource, without sizes: a few small requests."""
        for key_range in await self._survey():
            self._tally.counted(key_range.place._replace(namespace=""), key_range.keys)
        keyspace = self._counted_keyspace(complete=not self._stop())
        return replace(keyspace, sized=False, kinds=(), orphans=None, leases_used=None)

    async def keyspace(self) -> KeyspaceCount:
        """Return counts and sizes. Errors: EtcdError, if nothing could be read."""
        ranges = await self._survey()
        self._ahead = sum(key_range.keys for key_range in ranges)
        try:
            complete = await self._read(ranges)
        except EtcdError as error:
            if not self._tally.seen:
                raise
            complete = False
            self._notes.append(f"The count ended early: {error.detail}")
        if self._stop():
            self._notes.append("The count was interrupted.")
        leases = await self._leases() if complete else None
        return replace(self._counted_keyspace(complete=complete), leases=leases)

    def _counted_keyspace(self, *, complete: bool) -> KeyspaceCount:
        tally = self._tally
        if self._first_revision < self._revision:
            self._notes.append(
                "A compaction overtook the count: the first keys are of revision"
                f" {self._first_revision}, the last of {self._revision}."
            )
        if not complete:
            self._notes.append(
                f"Only {tally.seen} of {max(self._ahead, tally.seen)} keys were counted."
            )
        return KeyspaceCount(
            at=self._clock.now(),
            of=self._of,
            revision=self._revision,
            first_revision=self._first_revision,
            since=tally.since,
            cells=tally.cells(),
            largest=tally.largest,
            rewritten=tally.rewritten,
            kinds=tally.kinds,
            helm=tally.helm,
            orphans=tally.orphans() if complete else None,
            leases_used=len(tally.leases),
            complete=complete,
            seconds=self._clock.now() - self._began,
            notes=tuple(self._notes),
        )

    async def _leases(self) -> int | None:
        try:
            return len(await self._client.leases())
        except EtcdError:  # with auth on, this needs more permissions than reading keys
            return None

    # ---- resources

    async def _survey(self) -> list[KeyRange]:
        """Find the key range of each resource, a few windows in parallel."""
        await self._page(_ALL, b"\0\0", 1, count_only=True)  # fixes the revision
        spans = [span for span in _spans() if await self._has(span)]
        windows = deque(enumerate(window for span in spans for window in span.windows()))
        found: dict[int, list[KeyRange]] = {}

        async def work() -> None:
            while windows and not self._stop():
                number, (begin, end) = windows.popleft()
                found[number] = await self._window(begin, end)

        await _together(work() for _ in range(SURVEYS))
        return [key_range for _, ranges in sorted(found.items()) for key_range in ranges]

    async def _has(self, span: "ResourceSpan") -> bool:
        return (await self._page(span.begin, span.end, 1, keys_only=True)).size > 0

    async def _window(self, begin: bytes, end: bytes) -> list[KeyRange]:
        """Return the key ranges of a window, each counted by what is left of it afterwards."""
        found: list[KeyRange] = []
        most = MOST_RANGES if kubernetes(begin) else MOST_FOREIGN
        page = await self._page(begin, end, 1, keys_only=True)
        while page.size and not self._stop():
            where = place(page.last)
            at, after = _bounds(page.last, where)
            at, ahead = max(at, begin), page.total
            if len(found) >= most:
                return [*found, KeyRange(_REST, at, end, ahead)]
            begin = after
            page = await self._page(after, end, 1, keys_only=True) if ahead > 1 else _NOTHING
            found.append(KeyRange(where, at, after, ahead - page.total))
        return found

    async def _page(
        self,
        key: bytes,
        end: bytes,
        limit: int,
        *,
        keys_only: bool = False,
        count_only: bool = False,
    ) -> RangePage:
        """Read at the scan's revision; if it was compacted, continue at the present one."""
        while True:
            try:
                page = await self._client.page(
                    key,
                    end,
                    limit=limit,
                    revision=self._revision,
                    keys_only=keys_only,
                    count_only=count_only,
                )
            except EtcdError as error:
                if not self._revision or COMPACTED not in error.code:
                    raise
                self._revision = 0
                continue
            self._revision = self._revision or page.revision
            self._first_revision = self._first_revision or self._revision
            return page

    # ---- reading

    async def _read(self, ranges: Sequence[KeyRange]) -> bool:
        """Read all ranges; return False if it was stopped."""
        waiting = deque((one.begin, one.end) for one in joined(ranges))

        async def work() -> None:
            while waiting and not self._stop():
                await self._key_range(*waiting.popleft())

        await _together(work() for _ in range(self._limits.concurrency))
        return not self._stop()

    async def _key_range(self, begin: bytes, end: bytes) -> None:
        """Read a range to its end, or until the scan stops."""
        limit, more = min(FIRST_PAGE, self._limits.page_keys), True
        while more and not self._stop():
            page, limit = await self._fitting(begin, end, limit)
            for key in page.keys:
                self._tally.live(key)
            self._bytes += page.bytes
            self._progress(ScanProgress(self._tally.seen, self._ahead, self._bytes))
            begin, more = page.last + b"\0", page.more
            limit = self._next(page, limit) if more else limit
            await self._throttle()

    async def _fitting(self, begin: bytes, end: bytes, limit: int) -> tuple[RangePage, int]:
        """Read a page, with fewer keys if the answer is too large."""
        while True:
            try:
                return await self._page(begin, end, limit), limit
            except EtcdError as error:
                if error.failure is not Failure.TOO_LARGE or limit == 1:
                    raise
                limit = max(limit // 4, 1)

    def _next(self, page: RangePage, limit: int) -> int:
        """Return the number of keys for a page of the wanted size."""
        fits = int(self._limits.page_bytes / max(page.bytes / page.size, 1.0))
        return max(min(fits, limit * GROWTH, self._limits.page_keys), 1)

    async def _throttle(self) -> None:
        if self._limits.rate:
            due = self._began + self._bytes / self._limits.rate
            await self._clock.sleep(due - self._clock.now())


def _bounds(key: bytes, where: KeyPlace) -> tuple[bytes, bytes]:
    """Return the range of all keys of the resource; a name without a path is a single key."""
    if not where.shared:
        return key, key + b"\0"
    begin = where.prefix + b"/"
    return begin, prefix_end(begin)


class ResourceSpan(Struct, frozen=True):
    """A part of the key space: below one of Kubernetes' roots, or between two of them."""

    begin: bytes
    end: bytes
    root: bool = False

    def windows(self) -> list[tuple[bytes, bytes]]:
        """Return the windows to search: below a root, one for each first letter of a resource.

        etcd counts a whole range to find its first key, so windows are narrow.
        """
        if not self.root:
            return [(self.begin, self.end)]
        letters = [self.begin + bytes([octet]) for octet in range(ord("a"), ord("z") + 2)]
        return list(pairwise([self.begin, *letters, self.end]))


def _spans() -> list[ResourceSpan]:
    found, at = [], _ALL
    for root in sorted(b"/" + name + b"/" for name in ROOTS):
        found += [ResourceSpan(at, root), ResourceSpan(root, prefix_end(root), root=True)]
        at = prefix_end(root)
    return [*found, ResourceSpan(at, _ALL)]


async def _together(work: Iterable[Coroutine[None, None, None]]) -> None:
    """Run these in parallel; the first error ends all, and is raised."""
    try:
        async with asyncio.TaskGroup() as group:
            for one in work:
                group.create_task(one)
    except ExceptionGroup as failed:  # before Python 3.11.4, except* would wrap the error again
        if all(isinstance(error, EtcdError) for error in failed.exceptions):
            raise failed.exceptions[0] from None
        raise


def joined(ranges: Sequence[KeyRange]) -> list[KeyRange]:
    """Join neighbours that fit into one first page."""
    found: list[KeyRange] = []
    for one in ranges:
        if found and found[-1].keys + one.keys <= FIRST_PAGE:
            before = found.pop()
            found.append(replace(before, end=one.end, keys=before.keys + one.keys))
        else:
            found.append(one)
    return found
