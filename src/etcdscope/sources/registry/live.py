"""Counts the keys of a running etcd member, using serializable Range requests at one revision.

A scan has two steps:

1. Find the key range of each resource, such as /registry/pods/. The key space is split into fixed
   partitions, which are searched in parallel.
2. Read each range page by page, by default with two requests in flight.

Reading each resource separately has three advantages:

- The page size can adapt to the size of that resource's values.
- Requests are cheaper, because etcd walks the index of the whole range regardless of the limit.
- The number of keys is known after step 1, so the scan can report its progress.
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
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import OTHER, KeyspaceCount
from etcdscope.sources.registry.places import ROOTS, KeyLocation, is_kubernetes_key, locate_key
from etcdscope.sources.registry.tally import KeyspaceTally

# The maximum number of ranges to look for in one partition. Any remaining keys are treated as a
# single range. A limit is needed because each lookup makes etcd count the rest of the partition.
# Kubernetes has about a dozen resources per partition, but other applications may have a million
# top-level prefixes.
MAX_KUBERNETES_RANGES, MAX_OTHER_RANGES = 400, 20
COMPACTED = "required revision has been compacted"
# A resource's first page is small, because the size of its values is not known yet. The key limit
# then grows by at most MAX_PAGE_GROWTH_FACTOR from one page to the next.
FIRST_PAGE_KEYS, MAX_PAGE_GROWTH_FACTOR = 100, 8
DISCOVERY_CONCURRENCY = 4  # parallel requests while listing resources
# The lowest possible key. As a range end, it means "no upper bound".
_ZERO_KEY = b"\0"
_OVERFLOW_LOCATION = KeyLocation(OTHER.encode(), OTHER, "", shared=False)
_EMPTY_PAGE = RangePage(0, 0, False, 0, b"", 0, iter(()))


class PageReader(Protocol):
    """The methods of ``EtcdClient`` that a scan needs. Both raise EtcdError on failure."""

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
    """Limits on the load that a scan puts on etcd.

    ``page_keys``: the maximum number of keys per page. A scan is seven to ten times slower with 100
        than with 2,000, and larger pages do not speed it up.
    ``page_bytes``: the target size of a page.
    ``concurrency``: the number of requests in flight. With two, etcd can read one page while the
        other is being transferred or counted.
    ``rate``: the maximum read rate in bytes per second, or 0 for no limit.
    """

    page_keys: int = 2_000
    page_bytes: int = 4 << 20
    concurrency: int = 2
    rate: float = 0.0


@dataclass(frozen=True, slots=True)
class KeyRange:
    """The key range of one resource. ``place`` names the resource, ``keys`` is the key count."""

    place: KeyLocation
    begin: bytes
    end: bytes
    keys: int


class ScanProgress(Struct, frozen=True):
    keys: int
    of_keys: int  # the total number of keys to read
    bytes: int


class Scan:
    """Counts the keys of one member.

    ``origin``: the name of the member in the result.
    ``hashed``: whether to hash the names of Secrets in the result.
    ``since``: the revision of the previous scan. Keys written after it count as changed.
    ``revision``: the revision to read, or 0 for the current one.
    ``progress``: called after every page.
    ``stop``: called between requests. The scan ends early if it returns True.
    """

    def __init__(
        self,
        client: PageReader,
        origin: str,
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
        self._origin = origin
        self._clock = clock
        self._limits = limits or ScanLimits()
        self._progress = progress
        self._should_stop = stop
        self._tally = KeyspaceTally(since, hashed)
        self._started_at = clock.now()
        self._revision = self._first_revision = revision
        self._bytes = self._total_keys = 0
        self._notes: list[str] = []

    # ---- results

    async def counts(self) -> KeyspaceCount:
        """Return each resource's key count without sizes, which takes only a few small requests."""
        for key_range in await self._discover_ranges():
            self._tally.add_count(key_range.place._replace(namespace=""), key_range.keys)
        keyspace = self._build_result(complete=not self._should_stop())
        return replace(keyspace, sized=False, kinds=(), orphans=None, leases_used=None)

    async def keyspace(self) -> KeyspaceCount:
        """Read all keys and values, and return their counts and sizes.

        Raise EtcdError if a request fails before any key is counted. After a later failure, return
        a partial result.
        """
        ranges = await self._discover_ranges()
        self._total_keys = sum(key_range.keys for key_range in ranges)
        try:
            complete = await self._read_ranges(ranges)
        except EtcdError as error:
            if not self._tally.seen:
                raise
            complete = False
            self._notes.append(f"The count ended early: {error.detail}")
        if self._should_stop():
            self._notes.append("The count was interrupted.")
        leases = await self._count_leases() if complete else None
        return replace(self._build_result(complete=complete), leases=leases)

    def _build_result(self, *, complete: bool) -> KeyspaceCount:
        tally = self._tally
        if self._first_revision < self._revision:
            self._notes.append(
                "A compaction overtook the count: the first keys are of revision"
                f" {self._first_revision}, the last of {self._revision}."
            )
        if not complete:
            self._notes.append(
                f"Only {tally.seen} of {max(self._total_keys, tally.seen)} keys were counted."
            )
        return KeyspaceCount(
            at=self._clock.now(),
            of=self._origin,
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
            seconds=self._clock.now() - self._started_at,
            notes=tuple(self._notes),
        )

    async def _count_leases(self) -> int | None:
        try:
            return len(await self._client.leases())
        except EtcdError:  # with auth on, this needs more permissions than reading keys
            return None

    # ---- step 1: find the ranges

    async def _discover_ranges(self) -> list[KeyRange]:
        """Find the key range of each resource, searching several partitions in parallel."""
        await self._page(_ZERO_KEY, b"\0\0", 1, count_only=True)  # pins the revision
        spans = [span for span in _split_keyspace() if await self._has_keys(span)]
        partitions = deque(
            enumerate(partition for span in spans for partition in span.partitions())
        )
        ranges_by_partition: dict[int, list[KeyRange]] = {}

        async def worker() -> None:
            while partitions and not self._should_stop():
                index, (begin, end) = partitions.popleft()
                ranges_by_partition[index] = await self._ranges_in_partition(begin, end)

        await _run_concurrently(worker() for _ in range(DISCOVERY_CONCURRENCY))
        return [
            key_range for _, ranges in sorted(ranges_by_partition.items()) for key_range in ranges
        ]

    async def _has_keys(self, span: "ResourceSpan") -> bool:
        return (await self._page(span.begin, span.end, 1, keys_only=True)).size > 0

    async def _ranges_in_partition(self, begin: bytes, end: bytes) -> list[KeyRange]:
        """Return the key range of each resource in a partition.

        Each request returns the first key of the next resource, and the number of keys left in the
        partition. The difference between two consecutive counts is the key count of one resource.
        """
        ranges: list[KeyRange] = []
        max_ranges = MAX_KUBERNETES_RANGES if is_kubernetes_key(begin) else MAX_OTHER_RANGES
        page = await self._page(begin, end, 1, keys_only=True)
        while page.size and not self._should_stop():
            location = locate_key(page.last)
            range_begin, range_end = _resource_bounds(page.last, location)
            range_begin, remaining = max(range_begin, begin), page.total
            if len(ranges) >= max_ranges:
                return [*ranges, KeyRange(_OVERFLOW_LOCATION, range_begin, end, remaining)]
            begin = range_end
            page = (
                await self._page(range_end, end, 1, keys_only=True)
                if remaining > 1
                else _EMPTY_PAGE
            )
            ranges.append(KeyRange(location, range_begin, range_end, remaining - page.total))
        return ranges

    async def _page(
        self,
        key: bytes,
        end: bytes,
        limit: int,
        *,
        keys_only: bool = False,
        count_only: bool = False,
    ) -> RangePage:
        """Read a page at the scan's revision. If that is compacted, switch to the current one."""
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

    # ---- step 2: read the ranges

    async def _read_ranges(self, ranges: Sequence[KeyRange]) -> bool:
        """Read all ranges. Return False if the scan was stopped."""
        pending = deque(
            (key_range.begin, key_range.end) for key_range in merge_small_ranges(ranges)
        )

        async def worker() -> None:
            while pending and not self._should_stop():
                await self._read_range(*pending.popleft())

        await _run_concurrently(worker() for _ in range(self._limits.concurrency))
        return not self._should_stop()

    async def _read_range(self, begin: bytes, end: bytes) -> None:
        """Read a range to its end, or until the scan stops."""
        limit, more = min(FIRST_PAGE_KEYS, self._limits.page_keys), True
        while more and not self._should_stop():
            page, limit = await self._read_page_that_fits(begin, end, limit)
            for key in page.keys:
                self._tally.add_live_key(key)
            self._bytes += page.bytes
            self._progress(ScanProgress(self._tally.seen, self._total_keys, self._bytes))
            begin, more = page.last + b"\0", page.more
            limit = self._next_limit(page, limit) if more else limit
            await self._throttle()

    async def _read_page_that_fits(
        self, begin: bytes, end: bytes, limit: int
    ) -> tuple[RangePage, int]:
        """Read a page, retrying with fewer keys if the response is too large.

        Return the page and the key limit that succeeded.
        """
        while True:
            try:
                return await self._page(begin, end, limit), limit
            except EtcdError as error:
                if error.failure is not Failure.TOO_LARGE or limit == 1:
                    raise
                limit = max(limit // 4, 1)

    def _next_limit(self, page: RangePage, limit: int) -> int:
        """Return the key limit for the next page, aiming for a response of ``page_bytes``."""
        keys_that_fit = int(self._limits.page_bytes / max(page.bytes / page.size, 1.0))
        return max(min(keys_that_fit, limit * MAX_PAGE_GROWTH_FACTOR, self._limits.page_keys), 1)

    async def _throttle(self) -> None:
        if self._limits.rate:
            resume_at = self._started_at + self._bytes / self._limits.rate
            await self._clock.sleep(resume_at - self._clock.now())


def _resource_bounds(key: bytes, location: KeyLocation) -> tuple[bytes, bytes]:
    """Return the start and end of the range that holds all keys of this key's resource.

    A key that is not inside a resource directory, such as /registry/health, is a range by itself.
    """
    if not location.shared:
        return key, key + b"\0"
    begin = location.prefix + b"/"
    return begin, prefix_end(begin)


class ResourceSpan(Struct, frozen=True):
    """A Kubernetes prefix such as /registry/, or the keys before, between or after those."""

    begin: bytes
    end: bytes
    is_kubernetes: bool = False

    def partitions(self) -> list[tuple[bytes, bytes]]:
        """Split a Kubernetes prefix by the first letter of the resource. Leave other spans whole.

        Small partitions are cheaper to search, because etcd counts all keys in a range even if it
        returns only the first.
        """
        if not self.is_kubernetes:
            return [(self.begin, self.end)]
        letters = [self.begin + bytes([octet]) for octet in range(ord("a"), ord("z") + 2)]
        return list(pairwise([self.begin, *letters, self.end]))


def _split_keyspace() -> list[ResourceSpan]:
    """Split the whole key space at the boundaries of the Kubernetes prefixes."""
    spans, begin = [], _ZERO_KEY
    for root in sorted(b"/" + name + b"/" for name in ROOTS):
        spans += [
            ResourceSpan(begin, root),
            ResourceSpan(root, prefix_end(root), is_kubernetes=True),
        ]
        begin = prefix_end(root)
    return [*spans, ResourceSpan(begin, _ZERO_KEY)]


async def _run_concurrently(coroutines: Iterable[Coroutine[None, None, None]]) -> None:
    """Run coroutines concurrently. The first error cancels the others and is raised."""
    try:
        async with asyncio.TaskGroup() as group:
            for coroutine in coroutines:
                group.create_task(coroutine)
    except ExceptionGroup as failed:  # before Python 3.11.4, except* would wrap the error again
        if all(isinstance(error, EtcdError) for error in failed.exceptions):
            raise failed.exceptions[0] from None
        raise


def merge_small_ranges(ranges: Sequence[KeyRange]) -> list[KeyRange]:
    """Merge adjacent ranges of up to ``FIRST_PAGE_KEYS`` keys in total, to save requests."""
    merged: list[KeyRange] = []
    for key_range in ranges:
        if merged and merged[-1].keys + key_range.keys <= FIRST_PAGE_KEYS:
            previous = merged.pop()
            merged.append(replace(previous, end=key_range.end, keys=previous.keys + key_range.keys))
        else:
            merged.append(key_range)
    return merged
