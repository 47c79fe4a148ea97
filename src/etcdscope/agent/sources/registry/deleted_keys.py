"""Finds the keys that were deleted since a given revision, in bounded time."""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from os.path import commonprefix
from typing import Final

from etcdscope.agent.sources.registry.bursts import find_bursts, is_routine
from etcdscope.agent.sources.registry.deletion_history import DeletionSearch
from etcdscope.agent.sources.registry.places import (
    is_kubernetes_key,
    is_object_key,
    key_text,
    locate_key,
    reported_prefix,
)
from etcdscope.agent.sources.registry.reader.cursor import ZERO_KEY
from etcdscope.agent.sources.registry.reader.member import MemberReader, concurrently
from etcdscope.agent.sources.registry.reader.resources import (
    DISCOVERY_CONCURRENCY,
    LONG_WALK_KEYS,
    KeyRange,
    count_all,
    resource_ranges,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import KeyMetadata, prefix_end
from etcdscope.model.protocols import Clock
from etcdscope.model.text.keys import OTHER_KEYS
from etcdscope.model.values.deletion import DeletedGroup, KeyDeletion

# After this time, one page of each prefix is compared and its other keys are only counted.
FULL_COMPARISON_SECONDS: Final = 3.0
# After this time, the resources that are left get only the difference of their counts.
_LAST_PAGE_SECONDS: Final = 15.0
# After this time, the smallest resources are skipped if they cannot hold most of the loss.
_LAST_COUNT_SECONDS: Final = 6.0
# After this many sampled pages, the remaining keys of a range are counted together.
_SAMPLED_PAGES: Final = 40
# Up to this many keys may disappear just before a single bulk deletion and still count as ordinary
# traffic.
_UNRELATED_KEYS, _UNRELATED_RATIO = 20, 0.01
# The search for the start of a deletion makes etcd load this many revisions before the drop.
_EARLIER_REVISIONS: Final = 20_000
# A burst is a part of the drop if it has this share of the keys of the largest one.
_BURST_RATIO: Final = 0.1
_MAX_GROUPS: Final = 10
_MAX_NAME_LENGTH: Final = 100
_EVENTS: Final = ("events", "kubernetes.io/events")
# The Jobs of CI systems. No controller recreates them, so `undelete` does not take them as routine.
_CI_RUNS: Final = ("argoproj.io/workflows", "tekton.dev/pipelineruns", "tekton.dev/taskruns")


async def start_of_deletion(reader: MemberReader, revision: int, *, keys_only: bool) -> int | None:
    """Return the last revision before the bursts that went on after a revision.

    Errors: EtcdError.
    """
    search = DeletionSearch(reader, keys_only=keys_only)
    history = await search.after(max(revision - _EARLIER_REVISIONS, 0))
    losses = [one for one in history.deletions if not is_routine(one.key)]
    await search.add_last_writes(history.first, losses)
    bursts = find_bursts((one for one in losses if not one.leased), history.deletions)
    recent = [one for one in bursts if one.last > revision and one.remaining]
    largest = max((one.remaining for one in recent), default=0)
    return next((one.before for one in recent if one.remaining >= _BURST_RATIO * largest), None)


class KeyComparison:
    """Compares the keys at two revisions. Use a new instance for each comparison.

    It counts each resource in etcd's index, and then compares keys, where most are missing first.
    Raises EtcdError if the counts fail, for example because the old revision was compacted.

    ``fillers``: the prefixes of the keys that had filled the quota.
    """

    def __init__(
        self,
        reader: MemberReader,
        clock: Clock,
        *,
        keys_only: bool = True,
        fillers: Sequence[str] = (),
    ) -> None:
        self._fillers = [prefix.encode() for prefix in fillers]
        self._reader = reader
        self._clock = clock
        self._keys_only = keys_only
        self._old_revision = self._new_revision = 0
        self._prefixes = Counter[bytes]()
        self._namespaces = Counter[str]()
        self._directories = Counter[bytes]()  # of the objects in a namespace
        self._estimated = False
        self._recreated = self._sampled_pages = 0
        self._started_at = clock.now()

    async def since(self, revision: int, *, exact: bool = False) -> KeyDeletion:
        """Unless ``exact``, compare with a later revision if one request deleted the keys."""
        current = await self._reader.page(ZERO_KEY, b"\0\0", count_only=True)
        self._old_revision, self._new_revision = revision, current.revision
        losses = await self._losses()
        keys_now = await count_all(self._reader, losses, self._new_revision)
        if losses and not exact:
            self._old_revision = await self._recovery_revision(losses, keys_now)
            if self._old_revision != revision and self._elapsed() < _LAST_COUNT_SECONDS:
                losses = await self._losses()
        shrunk = await self._shrunk_fillers()  # before a compaction can make that impossible
        await self._compare(losses)
        prefixes = +self._prefixes
        filler = self._deleted_fillers(shrunk)
        objects = Counter(
            {prefix: keys for prefix, keys in prefixes.items() if is_kubernetes_key(prefix)}
        )
        mostly_kubernetes = 2 * objects.total() > prefixes.total()
        main = objects if mostly_kubernetes else prefixes
        selected = list(main - filler or prefixes - filler or main)
        common = commonprefix(selected) or b""  # noqa: RUF071 - keys are not paths
        return KeyDeletion(
            revision=self._old_revision,
            lost=prefixes.total(),
            keys_before=sum(key_range.keys for key_range in losses),
            keys_after=keys_now,
            groups=_largest(_counts_by_name(prefixes)),
            namespaces=_largest(self._namespaces),
            prefix=key_text(reported_prefix(common[:_MAX_NAME_LENGTH])),
            kubernetes=mostly_kubernetes,
            estimated=self._estimated,
            routine=sum(keys for prefix, keys in objects.items() if comes_and_goes(prefix)),
            filler=filler.total(),
            compared_revision=self._new_revision,
            recreated=self._recreated,
        )

    async def _shrunk_fillers(self) -> dict[bytes, int]:
        """Return by how many keys each filler that is only one namespace has shrunk."""
        shrunk = {}
        for prefix in self._fillers:
            if reported_prefix(prefix) != prefix:
                end = prefix_end(prefix)
                before = await self._reader.count(prefix, end, self._old_revision)
                shrunk[prefix] = before - await self._reader.count(prefix, end, self._new_revision)
        return shrunk

    def _deleted_fillers(self, shrunk: Mapping[bytes, int]) -> Counter[bytes]:
        """Return how many of the deleted keys of each resource or prefix had filled the quota."""
        blamed = Counter[bytes]()
        for prefix in self._fillers:
            if not (is_kubernetes_key(prefix) and comes_and_goes(prefix)):
                # A writer that goes on hides deleted keys from a count, but not from a comparison.
                compared = self._directories[prefix]
                lost = max(shrunk[prefix], compared) if prefix in shrunk else self._prefixes[prefix]
                blamed[reported_prefix(prefix)] += lost
        return blamed & self._prefixes

    def _elapsed(self) -> float:
        return self._clock.now() - self._started_at

    async def _losses(self) -> dict[KeyRange, int]:
        """Return by how many keys each resource of the old revision has shrunk, the most first."""
        ranges = await resource_ranges(self._reader, self._old_revision)
        ranges.sort(key=lambda one: -one.keys)
        losses = Counter(dict.fromkeys(ranges, 0))

        async def count(one: KeyRange) -> None:
            losses[one] = one.keys - await self._reader.count(
                one.begin, one.end, self._new_revision
            )

        while ranges:
            is_late = self._elapsed() > _LAST_COUNT_SECONDS
            if is_late and losses.total() > sum(one.keys for one in ranges):
                self._estimated = True
                break
            together = 1 if ranges[0].keys > LONG_WALK_KEYS else DISCOVERY_CONCURRENCY
            await concurrently(map(count, ranges[:together]))
            del ranges[:together]
        return dict(losses.most_common())

    async def _recovery_revision(self, losses: dict[KeyRange, int], keys_now: int) -> int:
        """Return the revision to recover from.

        If one request deleted the keys, a bisection finds the revision just before it, which has
        their newest values. ``start_of_deletion`` finds the start of a gradual deletion.
        """
        worst, lost = next(iter(losses.items()))
        low, high = self._old_revision, self._new_revision
        while lost > 0 and high - low > 1:
            middle = (low + high) // 2
            if await self._reader.count(worst.begin, worst.end, middle) > worst.keys - lost / 2:
                low = middle
            else:
                high = middle
        keys = sum(key_range.keys for key_range in losses)
        lost_before = keys - await count_all(self._reader, losses, low)
        single_request = lost_before <= min(_UNRELATED_KEYS, _UNRELATED_RATIO * (keys - keys_now))
        return low if single_request else self._old_revision

    async def _compare(self, losses: dict[KeyRange, int]) -> None:
        pending = {one: lost for one, lost in losses.items() if not _is_event(one.begin)}
        sample_from = self._clock.now() + FULL_COMPARISON_SECONDS
        try:
            async with asyncio.timeout(_LAST_PAGE_SECONDS - self._elapsed()):
                for key_range, lost in list(pending.items()):
                    # New keys can hide deleted ones from a count, so all are compared at first.
                    if lost > 0 or self._clock.now() <= sample_from:
                        await self._compare_range(key_range.begin, key_range.end, sample_from)
                    del pending[key_range]
        except (EtcdError, TimeoutError):
            # Outside Kubernetes, only the keys themselves show whether they had leases.
            counted = Counter[bytes]()
            for key_range, lost in pending.items():
                if lost > 0 and is_kubernetes_key(key_range.begin):
                    counted[reported_prefix(key_range.begin)] += lost
            self._prefixes |= counted
            self._estimated = True
            if not self._prefixes:
                raise

    async def _compare_range(self, begin: bytes, end: bytes, sample_from: float) -> None:
        pages = self._reader.pages(begin, end, self._old_revision, keys_only=self._keys_only)
        async for page in pages:
            old = list(page.keys)
            await self._compare_page(old)
            if not page.more or self._clock.now() <= sample_from:
                continue
            self._sampled_pages += 1
            start, prefix = page.last + b"\0", reported_prefix(page.last)
            if self._sampled_pages > _SAMPLED_PAGES:
                await self._estimate(
                    reported_prefix(begin) if begin.endswith(b"/") else b"", start, end, old
                )
                return
            if prefix and (end == ZERO_KEY or prefix_end(prefix) <= end):
                await self._estimate(prefix, start, prefix_end(prefix), old)
                if prefix_end(prefix) != end:
                    await self._compare_range(prefix_end(prefix), end, sample_from)
                return

    async def _compare_page(self, old: Sequence[KeyMetadata]) -> None:
        """Count the keys in ``old`` that no longer exist, and those that were created again."""
        missing = {entry.key for entry in old if not _is_temporary(entry)}
        if not missing:
            return
        begin, end = min(missing), max(missing) + b"\0"
        async for page in self._reader.pages(begin, end, self._new_revision, keys_only=True):
            present = [entry for entry in page.keys if entry.key in missing]
            self._recreated += sum(entry.create_revision > self._old_revision for entry in present)
            missing.difference_update(entry.key for entry in present)
        for key in sorted(missing):
            self._prefixes[reported_prefix(key)] += 1
            if is_object_key(key) and (namespace := locate_key(key).namespace):
                self._namespaces[namespace] += 1
                self._directories[key[: key.rfind(b"/") + 1]] += 1

    async def _estimate(
        self, prefix: bytes, start: bytes, end: bytes, page: Sequence[KeyMetadata]
    ) -> None:
        """Estimate from key counts how many keys were deleted in the rest of a prefix.

        Leased keys are expected to disappear, so their share of ``page`` is left out.
        """
        sample = [entry for entry in page if entry.key.startswith(prefix)] or page
        if permanent := sum(not _is_temporary(entry) for entry in sample):
            before = await self._reader.count(start, end, self._old_revision)
            if (lost := before - await self._reader.count(start, end, self._new_revision)) > 0:
                self._prefixes[prefix] += lost * permanent // len(sample)
                self._estimated = True


def comes_and_goes(prefix: bytes) -> bool:
    """Return whether clusters prune the objects of this resource as a matter of course."""
    return is_routine(prefix) or locate_key(prefix).resource in _CI_RUNS


def _is_event(key: bytes) -> bool:
    return is_kubernetes_key(key) and locate_key(key).resource in _EVENTS


def _is_temporary(stored: KeyMetadata) -> bool:
    return bool(stored.lease) or _is_event(stored.key)


def _counts_by_name(prefixes: Counter[bytes]) -> Counter[str]:
    """Label the counts by resource. If there are many, merge other prefixes into their parents."""
    levels = 1 if len(prefixes) > _MAX_GROUPS else 2
    names = Counter[str]()
    for prefix, keys in prefixes.items():
        resource = locate_key(prefix).resource if is_object_key(prefix) else ""
        parent = key_text(reported_prefix(prefix, levels))
        names[resource or (parent if parent.strip("/") else OTHER_KEYS)] += keys
    return names


def _largest(counts: Counter[str]) -> tuple[DeletedGroup, ...]:
    largest = counts.most_common(_MAX_GROUPS)
    return tuple(DeletedGroup(name[:_MAX_NAME_LENGTH], keys) for name, keys in largest)
