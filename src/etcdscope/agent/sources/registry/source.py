"""Counts the keys of a watched cluster on its least busy follower."""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractAsyncContextManager
from statistics import median

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.registry import recount
from etcdscope.agent.sources.registry.live import Scan
from etcdscope.agent.sources.registry.outdated import (
    VIEW_PAUSE_SECONDS,
    OutdatedCount,
    outdated_count,
)
from etcdscope.agent.sources.registry.reader.member import PageReader
from etcdscope.agent.sources.registry.reader.pace import ReadLimits
from etcdscope.agent.sources.registry.shortage import QuotaShortage
from etcdscope.agent.sources.registry.tally import DEFINITIONS
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.finding import Finding
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import REGISTRY, REGISTRY_BYTES, REGISTRY_KEYS, STATUS_SECONDS
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import rough_duration
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import (
    DAY_SECONDS,
    MAX_NEWEST_CELLS,
    REGISTRY_ENDPOINT,
    CountHistory,
    KeyspaceCount,
)

SCAN_INTERVAL_SECONDS = 3600.0
# The delay lets the members' latencies be measured first, and keeps a crash-looping agent from
# scanning repeatedly. Only a small database that runs out of space is counted earlier.
FIRST_SCAN_DELAY_SECONDS = 60.0
# The pause after a failure.
RETRY_SECONDS = 900.0
MIN_SLEEP_SECONDS = 1.0
# Somebody looks for this long after a request. The web UI repeats it more often.
VIEWED_SECONDS = 60.0
# These limits cause very little load. 2 GB take four minutes, during which the API server compacts
# about once. A page occupies the agent's event loop for about 5 ms.
BACKGROUND_LIMITS = ReadLimits(page_keys=500, rate=8e6)
# A member with a higher Status latency is too busy to scan.
BUSY_LATENCY_SECONDS = 0.1
PAGE_TIMEOUT_SECONDS = 30.0
CHARTED_RESOURCES = 12  # this many of the largest resources get their own series

PageReaderFactory = Callable[[str], AbstractAsyncContextManager[PageReader]]


def least_busy(window: Window) -> str:
    """Return the endpoint of the fastest follower, or of the leader if no follower is reachable.

    Return "" if there is no leader, no member is reachable, or the chosen member is too busy.
    """
    leader_id = leader(window)
    latencies: dict[str, float] = {}
    for member in window.voters:
        if leader_reported_by(window, member.id) == "":  # it is cut off, and its data is stale
            continue
        samples = window.numbers(member.id, STATUS_SECONDS, over=60.0)
        if samples and responds(window, member.id) and window.polled_url(member.id):
            latencies[member.id] = median(samples)
    if not leader_id or not latencies:
        return ""
    best = min(latencies, key=lambda m: (m == leader_id, round(latencies[m], 3), m))
    return window.polled_url(best) if latencies[best] < BUSY_LATENCY_SECONDS else ""


class RegistrySource:
    """Counts all keys once an hour, starting after ``use_window`` has been called.

    Most counts read only etcd's index; ``recount`` decides which values are read. ``QuotaShortage``
    asks for further counts while space runs out, and so does a viewer of an outdated count.

    ``open_client``: opens a client for an endpoint.
    ``scan_slots``: limits how many clusters are scanned at once.
    ``saved_history``: the counts from the agent's previous run.
    ``viewed_at``: returns when somebody last looked at the count.

    Returns: the history of counts, and the keys and bytes of the largest resources.
    Errors: never raised; an incomplete count becomes a failed reading.
    """

    name = SourceName.REGISTRY
    # The interval is 0 because read() waits until the next scan is due.
    schedule = Schedule(interval=0.0, timeout=2 * SCAN_INTERVAL_SECONDS)

    def __init__(
        self,
        open_client: PageReaderFactory,
        clock: Clock,
        scan_slots: asyncio.Semaphore,
        saved_history: CountHistory | None,
        viewed_at: Callable[[], float] = lambda: float("-inf"),
    ) -> None:
        self._viewed_at, self._viewers_wait_until = viewed_at, 0.0
        self._open_client = open_client
        self._scan_slots = scan_slots
        self._window: Callable[[], Window] = Window
        self._clock = clock
        self.count_history = saved_history or CountHistory()
        last = self.count_history.last
        self._measured = last  # without what was extrapolated since
        self._values_paused_until = 0.0
        self._unfinished: KeyspaceCount | None = None
        self._first_scan_at = clock.now() + FIRST_SCAN_DELAY_SECONDS
        self._due = max(self._first_scan_at, last.at + SCAN_INTERVAL_SECONDS if last else 0.0)
        self._shortage = QuotaShortage(clock.now())
        self._pause: asyncio.Task[None] | None = None

    def use_window(self, window: Callable[[], Window]) -> None:
        """Set the window from which the least busy member is chosen."""
        self._window = window

    def observe(self, findings: Iterable[Finding]) -> None:
        """Begin the next count now if space runs out, or if a viewer needs it."""
        self._shortage.observe(self._window(), findings)
        if self._pause and self._is_due_early():
            self._pause.cancel()

    def _is_due_early(self) -> bool:
        due, now = self._shortage.due_at(), self._clock.now()
        may_scan = now >= self._first_scan_at or self._shortage.is_small
        return (due is not None and now >= due and may_scan) or self._for_viewer() is not None

    def _for_viewer(self) -> OutdatedCount | None:
        """Return how the count is outdated, if somebody looks at it and may get a new one."""
        now = self._clock.now()
        waits_until = max(self._viewers_wait_until, self._values_paused_until)
        if now - self._viewed_at() > VIEWED_SECONDS or now < waits_until:
            return None
        outdated = outdated_count(self._window())
        return outdated if outdated and outdated.can_be_renewed else None

    def restored(self) -> tuple[Reading, ...]:
        """Return the previous run's last count as a reading with its original timestamp."""
        last = self.count_history.last
        if last is None:
            return ()
        observation = Observation(REGISTRY, self.count_history)
        return (Reading(self.name, REGISTRY_ENDPOINT, last.at, observations=(observation,)),)

    async def read(self, endpoint: str, at: float) -> Reading:  # noqa: ARG002 - it waits first
        """Wait until the next scan is due, then run it."""
        while True:
            await self._wait_until_due()
            if self._clock.now() >= self._due or self._is_due_early():
                async with self._scan_slots:
                    if member := least_busy(self._window()):
                        return await self._read(member)
            await self._clock.sleep(MIN_SLEEP_SECONDS)

    async def _wait_until_due(self) -> None:
        """``observe`` ends the pause early."""
        seconds = max(self._due - self._clock.now(), 0.0)
        self._pause = pause = asyncio.create_task(self._clock.sleep(seconds))
        try:
            await asyncio.wait([pause])
        finally:
            pause.cancel()

    async def _read(self, endpoint: str) -> Reading:
        poll = Poll(self.name, REGISTRY_ENDPOINT, self._clock.now())
        viewed = self._for_viewer()
        self._due = self._viewers_wait_until = self._clock.now() + RETRY_SECONDS
        is_short = self._shortage.needs_all_values(self._clock.now())
        self._shortage.count_begins()
        try:
            async with self._open_client(endpoint) as client:
                keyspace = await self._count(client, endpoint, viewed, is_short=is_short)
        except EtcdError as error:
            return poll.failed(error)
        finally:
            self._shortage.count_ends(self._clock.now())
        if not keyspace.complete:
            return poll.failure(Failure.CLOSED, " ".join(keyspace.notes))
        self._due = self._clock.now() + SCAN_INTERVAL_SECONDS
        self._viewers_wait_until = self._clock.now() + VIEW_PAUSE_SECONDS
        self.count_history = self.count_history.extended(keyspace)
        return poll.result(_observations(self.count_history))

    async def _count(
        self, client: PageReader, endpoint: str, viewed: OutdatedCount | None, *, is_short: bool
    ) -> KeyspaceCount:
        last, now = self.count_history.last, self._clock.now()
        is_paused = now < self._values_paused_until
        needs_values = is_short or last is None or recount.needs_all_values(last, now)
        needs_values = needs_values or bool(viewed and viewed.is_affordable)
        if last and self._measured and (is_paused or not needs_values):
            return await self._count_in_index(client, endpoint, last, self._measured)
        if is_paused and self._unfinished:
            return self._unfinished
        keyspace = await self._read_all_values(client, endpoint, last.revision if last else 0)
        if is_short:
            self._shortage.spend(now, keyspace.total.bytes)
        elif viewed:  # the day's budget goes on
            return replace(keyspace, read_bytes=viewed.spent_bytes)
        return keyspace

    async def _read_all_values(
        self, client: PageReader, endpoint: str, since: int
    ) -> KeyspaceCount:
        scan = self._scan(client, endpoint, since=since)
        keyspace = (await scan.keyspace()).bounded(MAX_NEWEST_CELLS)
        if keyspace.complete:
            self._measured = keyspace
        elif scan.bytes_read > recount.SMALL_BYTES:
            # A count that fails again and again must keep to the budget too.
            share = keyspace.total.keys / scan.total_keys
            self._values_paused_until = self._clock.now() + min(share, 1.0) * DAY_SECONDS
            self._unfinished = keyspace
        return keyspace

    async def _count_in_index(
        self, client: PageReader, endpoint: str, last: KeyspaceCount, measured: KeyspaceCount
    ) -> KeyspaceCount:
        started_at, index = self._clock.now(), self._scan(client, endpoint)
        ranges = await index.ranges()
        budget = recount.extrapolated(measured, ranges).total.bytes
        spent = last.read_bytes + index.bytes_read
        for resource in recount.changed_ranges(measured, ranges, budget - spent):
            scan = self._scan(client, endpoint, revision=index.revision, max_bytes=budget - spent)
            found = await scan.keyspace(resource)
            spent += scan.bytes_read
            if not found.complete:
                break
            measured = recount.with_resource(measured, found).bounded(MAX_NEWEST_CELLS)
        measured = await _without_adopted_orphans(client, measured)
        self._measured, now, sized_at = measured, self._clock.now(), last.sized_at or last.at
        note = (
            "The keys of each resource are current. Sizes are estimated, and namespaces and single"
            f" objects are as of up to {rough_duration(now - sized_at)} earlier."
        )
        return replace(
            recount.extrapolated(measured, ranges),
            at=now,
            of=endpoint,
            revision=index.revision,
            first_revision=index.revision,
            since=0,
            seconds=now - started_at,
            sized_at=sized_at,
            read_bytes=spent,
            notes=(note,),
        )

    def _scan(
        self,
        client: PageReader,
        endpoint: str,
        *,
        since: int = 0,
        revision: int = 0,
        max_bytes: float = float("inf"),
    ) -> Scan:
        scan: Scan = Scan(
            client,
            endpoint,
            self._clock,
            BACKGROUND_LIMITS,
            hashed=True,  # the history is visible to other users
            for_incidents=True,
            since=since,
            revision=revision,
            stop=lambda: scan.bytes_read > max_bytes,
        )
        return scan


async def _without_adopted_orphans(client: PageReader, count: KeyspaceCount) -> KeyspaceCount:
    """Leave out the orphans whose definition has been created since their values were read."""
    orphans = []
    for orphan in count.orphans or ():
        group, _, plural = orphan.resource.partition("/")
        key = f"/registry/{DEFINITIONS}/{plural}.{group}".encode()
        if not (await client.page(key, key + b"\0", limit=1, count_only=True)).total:
            orphans.append(orphan)
    return replace(count, orphans=count.orphans and tuple(orphans))


def _observations(count_history: CountHistory) -> Iterator[Observation]:
    yield Observation(REGISTRY, count_history)
    for row in count_history.keyspaces[-1].by_resource()[:CHARTED_RESOURCES]:
        yield Observation(REGISTRY_KEYS, float(row.keys), row.resource)
        yield Observation(REGISTRY_BYTES, float(row.bytes), row.resource)
