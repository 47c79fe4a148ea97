"""Counts the keys of a running etcd member, using serializable Range requests at one revision.

A scan finds the key range of each resource, and then reads each range page by page. The page size
can thus adapt to the resource's values, and the number of keys is known from the start.
"""

from collections import deque
from collections.abc import Callable, Sequence

from msgspec import Struct

from etcdscope.agent.sources.registry.reader.cursor import ZERO_KEY
from etcdscope.agent.sources.registry.reader.member import (
    COMPACTED,
    MemberReader,
    PageReader,
    concurrently,
)
from etcdscope.agent.sources.registry.reader.pace import ReadLimits
from etcdscope.agent.sources.registry.reader.resources import (
    KeyRange,
    merge_small_ranges,
    resource_ranges,
)
from etcdscope.agent.sources.registry.tally import KeyspaceTally
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import KeyspaceCount


class ScanProgress(Struct, frozen=True):
    keys: int
    of_keys: int  # the total number of keys to read
    bytes: int


class Scan:
    """Counts the keys of one member.

    ``origin``: the name of the member in the result.
    ``hashed``: whether to hash the names of Secrets in the result.
    ``for_incidents``: whether to name keys outside Kubernetes only by their prefixes.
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
        limits: ReadLimits | None = None,
        *,
        hashed: bool = False,
        for_incidents: bool = False,
        since: int = 0,
        revision: int = 0,
        progress: Callable[[ScanProgress], None] = lambda _: None,
        stop: Callable[[], bool] = lambda: False,
    ) -> None:
        self._client = client
        self._origin = origin
        self._clock = clock
        self._reader = MemberReader(client, clock, limits)
        self._progress = progress
        self._should_stop = stop
        self._tally = KeyspaceTally(since, hashed, for_incidents)
        self._started_at = clock.now()
        self._revision = self._first_revision = revision
        self.total_keys = 0
        self._notes: list[str] = []

    @property
    def revision(self) -> int:
        return self._revision

    @property
    def bytes_read(self) -> int:
        return self._reader.pace.bytes

    # ---- results

    async def counts(self) -> KeyspaceCount:
        """Return each resource's key count without sizes, which takes only a few small requests."""
        for key_range in await self.ranges():
            self._tally.add_count(key_range.place._replace(namespace=""), key_range.keys)
        keyspace = self._build_result(complete=not self._should_stop())
        return replace(keyspace, sized=False, kinds=(), orphans=None, leases_used=None)

    async def keyspace(self, only: Sequence[KeyRange] | None = None) -> KeyspaceCount:
        """Read all keys and values, or ``only`` those of some ranges.

        Raise EtcdError if a request fails before any key is counted. After a later failure, return
        a partial result.
        """
        ranges = merge_small_ranges(await self.ranges()) if only is None else only
        self.total_keys = sum(key_range.keys for key_range in ranges)
        try:
            complete = await self._read_ranges(ranges)
        except EtcdError as error:
            if not self._tally.seen:
                raise
            complete = False
            self._notes.append(f"The count ended early: {error.detail}")
        if self._should_stop():
            self._notes.append("The count was interrupted.")
        leases = await self._count_leases() if complete and only is None else None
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
                f"Only {tally.seen} of {max(self.total_keys, tally.seen)} keys were counted."
            )
        return KeyspaceCount(
            at=self._clock.now(),
            of=self._origin,
            revision=self._revision,
            first_revision=self._first_revision,
            since=tally.since,
            cells=tally.cells(),
            namespaces=tally.namespaces(),
            largest=tally.largest,
            rewritten=tally.rewritten,
            kinds=tally.kinds,
            helm=tally.helm,
            orphans=tally.orphans() if complete else None,
            leases_used=len(tally.leases),
            complete=complete,
            seconds=self._clock.now() - self._started_at,
            notes=(*self._notes, *tally.notes),
        )

    async def _count_leases(self) -> int | None:
        try:
            return len(await self._client.leases())
        except EtcdError:  # with auth on, this needs more permissions than reading keys
            return None

    # ---- reading

    async def ranges(self) -> list[KeyRange]:
        """Return the key range of each resource, with its number of keys."""
        if not self._revision:
            await self._pin_current_revision()
        while True:
            try:
                ranges = await resource_ranges(self._reader, self._revision, self._should_stop)
            except EtcdError as error:
                await self._survive_compaction(error, self._revision)
            else:
                return [replace(one, place=self._tally.named(one.place)) for one in ranges]

    async def _pin_current_revision(self) -> None:
        self._revision = (await self._reader.page(ZERO_KEY, b"\0\0", count_only=True)).revision
        self._first_revision = self._first_revision or self._revision

    async def _survive_compaction(self, error: EtcdError, revision: int) -> None:
        """Switch to the current revision if that one was compacted. Raise any other error."""
        if COMPACTED not in error.code:
            raise error
        await self._pin_current_revision()
        if self._revision == revision:
            raise error

    async def _read_ranges(self, ranges: Sequence[KeyRange]) -> bool:
        """Read all ranges. Return False if the scan was stopped."""
        pending = deque((key_range.begin, key_range.end) for key_range in ranges)

        async def worker() -> None:
            while pending and not self._should_stop():
                await self._read_range(*pending.popleft())

        await concurrently(worker() for _ in range(self._reader.limits.concurrency))
        return not self._should_stop()

    async def _read_range(self, begin: bytes, end: bytes) -> None:
        """Read a range to its end, or until the scan stops."""
        revision = self._revision
        try:
            async for page in self._reader.pages(begin, end, revision):
                for key in page.keys:
                    self._tally.add_live_key(key)
                self._progress(ScanProgress(self._tally.seen, self.total_keys, self.bytes_read))
                begin = page.last + b"\0"
                if self._should_stop():
                    return
        except EtcdError as error:
            await self._survive_compaction(error, revision)
            await self._read_range(begin, end)
