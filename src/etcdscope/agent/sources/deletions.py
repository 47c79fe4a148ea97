"""Identifies deleted keys. This source runs only after the metrics show a large drop in keys."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, Self

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.registry.places import is_kubernetes_key
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.agent.sources.registry.reader.pace import IN_AGENT
from etcdscope.agent.sources.registry.source import least_busy
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.facts.closures import closures_of, covers
from etcdscope.core.detect.facts.deletions import (
    KeyDrop,
    compacted_loss,
    compacted_revision,
    filler_prefixes,
    is_data_loss,
    key_drop,
    last_deletion,
    resumed_drop,
)
from etcdscope.core.detect.families.database.deletions import description_in, keys_deleted
from etcdscope.model.finding import Limits
from etcdscope.model.incident import Incident
from etcdscope.model.knowledge.behaviours import KEYS_ONLY_HAS_LEASES
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import COMPACT_REVISION, KEY_DELETION, KEYS
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import (
    COMMON_PREFIX,
    DELETIONS_ENDPOINT,
    KEYS_AFTER,
    KEYS_BEFORE,
    KEYS_LOST,
    LAST_REVISION,
    KeyDeletion,
)

_REQUEST_TIMEOUT_SECONDS, _COMPARISON_TIMEOUT_SECONDS = 5.0, 20.0
# The search for the start of a deletion delays the page, and holds the names of the deleted keys.
_SEARCH_TIMEOUT_SECONDS: Final = 8.0
_MAX_SEARCHED_KEYS: Final = 200_000
# The pause between comparisons while a deletion is in progress.
_PAUSE_SECONDS: Final = 4.0
# The keys are compared again only after this further fraction of them has been deleted.
_FURTHER_LOSS_RATIO: Final = 0.02
# A recovery does not restore every key: `undelete` skips some, and controllers recreate fewer.
_RECOVERED_RATIO: Final = 0.8
_NO_CONNECTION_REASON: Final = "etcdscope has no direct connection to etcd."


class DeletionSource:
    """Reports a KeyDeletion for a new or growing deletion, and an empty one after recovery.

    ``connect``: opens a client for an endpoint and a timeout. It is None without a direct
        connection to etcd.
    ``incidents``: returns the open incidents, which at startup are those of the previous run.

    Errors: never raised; if the keys cannot be read, the result is based on the metrics alone.
    """

    name = SourceName.DELETIONS
    schedule = Schedule(
        interval=2.0,
        timeout=_COMPARISON_TIMEOUT_SECONDS + _SEARCH_TIMEOUT_SECONDS + _REQUEST_TIMEOUT_SECONDS,
    )

    def __init__(
        self,
        connect: Callable[[str, float], EtcdClient] | None,
        clock: Clock,
        window: Callable[[], Window],
        limits: Callable[[], Limits],
        incidents: Callable[[], Sequence[Incident]],
    ) -> None:
        self._connect = connect
        self._clock = clock
        self._window = window
        self._limits = limits
        self._incidents = incidents
        self._polled = False
        self._compared_drop: KeyDrop | None = None
        # A drop whose comparison has failed. The window forgets it during a long outage.
        self._pending_drop: KeyDrop | None = None
        self._paused_until = 0.0
        # Up to this revision, only keys with leases were deleted.
        self._no_loss_until_revision = 0

    def when_needed(self) -> Mapping[str, Self]:
        """Return this source, keyed by its endpoint, while there is a deletion to track."""
        needed = self._unresolved_deletion() or self._deletion_from_previous_run() or self._drop()
        return {DELETIONS_ENDPOINT: self} if needed else {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        inherited, self._polled = self._deletion_from_previous_run(), True
        if inherited:
            return poll.result([Observation(KEY_DELETION, inherited)])
        drop, earlier = self._drop(), self._unresolved_deletion()
        update = None
        if drop and self._compared_drop and drop.before.at >= self._compared_drop.after.at:
            self._compared_drop, self._no_loss_until_revision = None, 0  # this is a separate drop
        if drop and self._is_new(drop):
            if at >= self._paused_until:
                update = await self._examine(drop, earlier)
                self._paused_until = self._clock.now() + _PAUSE_SECONDS
        elif earlier and self._has_recovered(earlier):
            update, self._no_loss_until_revision = KeyDeletion(), drop.after.revision if drop else 0
            self._compared_drop = drop
        if drop and not (update or earlier):
            update = compacted_loss(self._window(), drop)
        return poll.result([Observation(KEY_DELETION, update)] if update else [])

    def _drop(self) -> KeyDrop | None:
        window, limits, pending = self._window(), self._limits(), self._pending_drop
        if (drop := key_drop(window, limits)) or pending is None:
            return drop
        return resumed_drop(window, pending, limits)

    def _deletion_from_previous_run(self) -> KeyDeletion | None:
        """Return the deletion reported before a restart, which the new metrics no longer show."""
        if self._polled:
            return None
        return next(filter(None, map(_deletion_from_incident, self._incidents())), None)

    def _unresolved_deletion(self) -> KeyDeletion | None:
        deletion = last_deletion(self._window())
        if deletion is None or not is_data_loss(deletion, self._limits()):
            return None
        closures = closures_of(self._window(), keys_deleted.id)
        is_closed = any(covers(one, deletion.revision, deletion.lost) for one in closures)
        return None if is_closed else deletion

    def _closed_revision(self) -> int:
        """Return the revision up to which a person has called the deletions intended."""
        closures = closures_of(self._window(), keys_deleted.id)
        return max((one.revision for one in closures), default=0)

    def _is_new(self, drop: KeyDrop) -> bool:
        if self._compared_drop is None:
            return True
        compared_keys = self._compared_drop.after.keys
        return compared_keys - drop.after.keys > _FURTHER_LOSS_RATIO * compared_keys

    def _has_recovered(self, deletion: KeyDeletion) -> bool:
        window = self._window()
        age = window.now - window.columns(DELETIONS_ENDPOINT, KEY_DELETION).newest.at
        counts = [
            keys for m in window.members for keys in window.numbers(m.id, KEYS, over=age)[-1:]
        ]
        missed = deletion.lost - deletion.filler
        return min(counts, default=0) - deletion.keys_after >= _RECOVERED_RATIO * missed

    async def _examine(self, drop: KeyDrop, earlier: KeyDeletion | None) -> KeyDeletion | None:
        compacted = compacted_revision(self._window())
        # A deletion that lasts for minutes is always compared with the revision before it began.
        settled = max(self._no_loss_until_revision, self._closed_revision())
        start = earlier.revision if earlier else max(drop.before.revision, settled)
        revision = max(start, compacted)
        try:
            deletion = await self._compare(drop, revision, is_new=earlier is None)
        except EtcdError as error:
            if COMPACTED in error.code and self._window().fresh(drop.member, COMPACT_REVISION):
                return None  # the next scrape shows the compaction, which may mean a clean-up
            deletion = drop.without_leases(f"The keys cannot be read: {error.detail.rstrip('.')}.")
        except TimeoutError:
            deletion = drop.without_leases("Reading the keys took too long.")
        is_undecided = deletion.unread and not is_data_loss(deletion, self._limits())
        self._pending_drop = drop if is_undecided else None
        if deletion.unread:
            # A defragmentation, which follows a compaction, can have blocked the comparison.
            is_compacted = compacted_revision(self._window()) > drop.before.revision
            return None if earlier or is_compacted else deletion
        self._compared_drop = drop
        if not deletion.lost:
            self._no_loss_until_revision = drop.after.revision
        large = is_data_loss(deletion, self._limits())
        return deletion if large or not earlier else None

    async def _compare(self, drop: KeyDrop, revision: int, *, is_new: bool) -> KeyDeletion:
        # The import loads numpy, which would slow down `check` on a healthy cluster.
        from etcdscope.agent.sources.registry.deleted_keys import (  # noqa: PLC0415
            KeyComparison,
            start_of_deletion,
        )

        window = self._window()
        follower = least_busy(window)
        if self._connect is None or not (endpoint := follower or window.polled_url(drop.member)):
            return drop.without_leases(_NO_CONNECTION_REASON)
        member = window.endpoints.get(endpoint, drop.member)
        keys_only = holds(window, member, KEYS_ONLY_HAS_LEASES)
        fillers = filler_prefixes(window, drop)
        comparison = partial(KeyComparison, clock=self._clock, keys_only=keys_only, fillers=fillers)
        async with self._connect(endpoint, _REQUEST_TIMEOUT_SECONDS) as client:
            reader = MemberReader(client, self._clock, IN_AGENT)
            async with asyncio.timeout(_COMPARISON_TIMEOUT_SECONDS):
                if member != drop.member:
                    await reader.current_revision()  # it may not have applied the deletion yet
                found = await comparison(reader).since(revision)
            is_small = not is_data_loss(found, self._limits())
            if is_small or not is_new or found.lost > _MAX_SEARCHED_KEYS:
                return found
            # A slow deletion may have begun long before the metrics showed it.
            with suppress(EtcdError, TimeoutError):
                async with asyncio.timeout(_SEARCH_TIMEOUT_SECONDS):
                    began = await start_of_deletion(reader, revision, keys_only=keys_only)
                    began = began and max(began, self._closed_revision())
                    if began is not None and began != found.revision:
                        whole = await comparison(reader).since(began, exact=True)
                        if is_data_loss(whole, self._limits()):
                            return whole
            return found


def _deletion_from_incident(incident: Incident) -> KeyDeletion | None:
    values = {evidence.signal: evidence.value for evidence in incident.evidence}
    if not values.keys() >= {LAST_REVISION, KEYS_LOST, KEYS_BEFORE, KEYS_AFTER}:
        return None
    prefix = str(values.get(COMMON_PREFIX, ""))
    return KeyDeletion(
        revision=int(values[LAST_REVISION]),
        lost=int(values[KEYS_LOST]),
        keys_before=int(values[KEYS_BEFORE]),
        keys_after=int(values[KEYS_AFTER]),
        description=description_in(incident.cause_summary or incident.summary),
        prefix=prefix,
        kubernetes=is_kubernetes_key(prefix.encode()),
        unread="" if prefix else "etcdscope has restarted since.",
    )
