"""Reads the keys of one member in bounded and paced requests."""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncIterator, Coroutine, Iterable, Sequence
from typing import Final, Protocol, Self, TypeVar

from etcdscope.agent.sources.registry.reader.cursor import ZERO_KEY, RangeCursor
from etcdscope.agent.sources.registry.reader.pace import Pace, ReadLimits
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import RangePage
from etcdscope.clients.etcd.proto import Message
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure

COMPACTED: Final = "required revision has been compacted"
# The first page is small, because the size of its values is not known yet. The key limit then
# grows by at most MAX_PAGE_GROWTH_FACTOR from one page to the next.
FIRST_PAGE_KEYS, MAX_PAGE_GROWTH_FACTOR = 64, 8
# etcd loads the values of a page even if it returns only keys, so their size stays unknown.
NAMES_PAGE_KEYS: Final = 500
_SHRINK_FACTOR: Final = 4  # after a response that was too large
# Keys are read one by one if their range has this many times as many.
_SCATTERED_FACTOR: Final = 4
PARALLEL_KEYS: Final = 16
_MAX_SINGLE_KEYS: Final = 1_024  # before a range is tried again

_T = TypeVar("_T")


class PageReader(Protocol):
    """The methods of ``EtcdClient`` that bulk reads need. They raise EtcdError on failure."""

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

    def watching_caller(self) -> Caller: ...


class MemberReader:
    """Sends a request only when its caller waits for the result. Errors: EtcdError.

    Pages and counts are serializable. Call ``current_revision`` first if they must not be stale.
    """

    def __init__(self, client: PageReader, clock: Clock, limits: ReadLimits | None = None) -> None:
        self.limits = limits or ReadLimits()
        self.pace = Pace(clock, self.limits.rate)
        self._client = client
        self._applied_revision = 0

    @classmethod
    def of(cls, caller: Caller, clock: Clock, limits: ReadLimits | None = None) -> Self:
        return cls(EtcdClient(caller.url, call=caller), clock, limits)

    @property
    def caller(self) -> Caller:
        return self._client.watching_caller()

    # ---- revisions

    async def current_revision(self, key: bytes = ZERO_KEY) -> int:
        """Wait until the member has caught up. ``key``: any that the user may read."""
        response = await self._range(0, key=key or ZERO_KEY, count_only=True)
        self._applied_revision = int(response.header.revision)
        return self._applied_revision

    async def oldest_revision(self, last: int, compacted: int = 0, key: bytes = ZERO_KEY) -> int:
        """Return the oldest revision after ``compacted`` that can be read, by bisection."""
        readable, probe = last, compacted + 1
        while readable - compacted > 1:
            try:
                await self.count(key or ZERO_KEY, b"", probe)
                readable = probe
            except EtcdError as error:
                if COMPACTED not in error.code:
                    raise
                compacted = probe
            probe = (compacted + readable) // 2
        return readable

    # ---- ranges

    async def page(
        self,
        begin: bytes,
        end: bytes,
        revision: int = 0,
        *,
        limit: int = 1,
        keys_only: bool = False,
        count_only: bool = False,
    ) -> RangePage:
        """Send one request, for which etcd walks its index over the whole range."""
        sent_at = await self.pace.wait()
        page = await self._client.page(
            begin, end, limit=limit, revision=revision, keys_only=keys_only, count_only=count_only
        )
        self.pace.record(sent_at, page.bytes)
        return page

    async def count(self, begin: bytes, end: bytes, revision: int = 0) -> int:
        return (await self.page(begin, end, revision, count_only=True)).total

    async def pages(
        self, begin: bytes, end: bytes, revision: int = 0, *, keys_only: bool = False
    ) -> AsyncIterator[RangePage]:
        """Yield the keys of a range. A page's ``total`` counts its own keys and all later ones."""
        cursor = RangeCursor(begin or ZERO_KEY, end)
        limit = min(FIRST_PAGE_KEYS, self.limits.page_keys)
        while not cursor.done:
            try:
                page = await self.page(
                    cursor.begin, cursor.end, revision, limit=limit, keys_only=keys_only
                )
            except EtcdError as error:
                limit = _smaller_limit(limit, error)
                continue
            if page.more and page.last < cursor.begin:
                raise EtcdError(Failure.NOT_ETCD, "the member returned keys out of order.")
            cursor.advance(page)
            if page.size:
                yield page._replace(total=page.size + cursor.remaining, more=not cursor.done)
                limit = self._next_limit(limit, page.bytes / page.size, keys_only=keys_only)

    def _next_limit(self, limit: int, bytes_per_key: float, *, keys_only: bool) -> int:
        fitting = NAMES_PAGE_KEYS if keys_only else int(self.limits.page_bytes / bytes_per_key)
        return max(min(fitting, limit * MAX_PAGE_GROWTH_FACTOR, self.limits.page_keys), 1)

    # ---- known keys

    async def pairs(
        self, keys: Sequence[bytes], revision: int = 0, *, keys_only: bool = False
    ) -> AsyncIterator[Message]:
        """Yield the KeyValue of each of the sorted keys that exists; by default, that exists now.

        Neighbours are read as one range, and scattered keys one by one.
        """
        index, limit, singles = 0, PARALLEL_KEYS, PARALLEL_KEYS
        while len(keys) - index > PARALLEL_KEYS:
            wanted = keys[index : index + limit]
            span = {"key": wanted[0], "range_end": wanted[-1] + b"\0", "keys_only": keys_only}
            try:
                page = await self._range(revision, limit=limit, **span)
            except EtcdError as error:
                limit = _smaller_limit(limit, error)
                continue
            pairs, names = page.kvs, set(wanted)
            for pair in pairs:
                if pair.key in names:
                    yield pair
            index += bisect_right(wanted, pairs[-1].key) if page.more else len(wanted)
            if page.count > _SCATTERED_FACTOR * len(wanted):
                limit, singles = PARALLEL_KEYS, min(2 * singles, _MAX_SINGLE_KEYS)
                scattered = keys[index : index + singles]
                async for pair in self._one_by_one(scattered, revision, keys_only=keys_only):
                    yield pair
                index += len(scattered)
            elif pairs:
                limit = self._next_limit(limit, page.ByteSize() / len(pairs), keys_only=keys_only)
            else:
                limit = min(2 * limit, self.limits.page_keys)
        async for pair in self._one_by_one(keys[index:], revision, keys_only=keys_only):
            yield pair

    async def _one_by_one(
        self, keys: Sequence[bytes], revision: int, *, keys_only: bool
    ) -> AsyncIterator[Message]:
        for start in range(0, len(keys), PARALLEL_KEYS):
            sent_at = await self.pace.wait()
            responses = await concurrently(
                self._unpaced_range(revision, key=key, keys_only=keys_only)
                for key in keys[start : start + PARALLEL_KEYS]
            )
            self.pace.record(sent_at, sum(response.ByteSize() for response in responses))
            for response in responses:
                for pair in response.kvs:
                    yield pair

    async def _range(self, revision: int, **fields: object) -> Message:
        sent_at = await self.pace.wait()
        response = await self._unpaced_range(revision, **fields)
        self.pace.record(sent_at, response.ByteSize())
        return response

    async def _unpaced_range(self, revision: int, **fields: object) -> Message:
        """A revision that the member is known to have needs no round trip to the leader."""
        is_applied = 0 < revision <= self._applied_revision
        return await self.caller.unary(
            "KV", "Range", revision=revision, serializable=is_applied, **fields
        )


def _smaller_limit(limit: int, error: EtcdError) -> int:
    """Return the limit with which to repeat a failed request, or raise its error."""
    if error.failure is not Failure.TOO_LARGE or limit == 1:
        raise error
    return max(limit // _SHRINK_FACTOR, 1)


async def concurrently(coroutines: Iterable[Coroutine[None, None, _T]]) -> list[_T]:
    """Return the results in order. The first error cancels the others and is raised."""
    try:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(coroutine) for coroutine in coroutines]
    except ExceptionGroup as failed:  # before Python 3.11.4, except* would wrap the error again
        if all(isinstance(error, EtcdError) for error in failed.exceptions):
            raise failed.exceptions[0] from None
        raise
    return [task.result() for task in tasks]
