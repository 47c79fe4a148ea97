"""Finds the keys that were deleted since a given revision, in bounded time."""

from collections import Counter
from collections.abc import Sequence
from os.path import commonprefix
from typing import Final

from etcdscope.etcd.caller import Caller
from etcdscope.etcd.mvcc import KeyMetadata, prefix_end
from etcdscope.model.protocols import Clock
from etcdscope.model.values.deletion import DeletedGroup, KeyDeletion
from etcdscope.sources.registry.bursts import find_bursts, is_routine
from etcdscope.sources.registry.deletion_history import read_deletions, read_last_writes
from etcdscope.sources.registry.live import PageReader
from etcdscope.sources.registry.places import is_kubernetes_key, key_prefix, key_text, locate_key

_ALL: Final = b"\0"  # the lowest key, and also etcd's range end for "no upper bound"
# etcd loads the values of a page even if it returns only keys.
PAGE_KEYS: Final = 500
# After this time, one page of each prefix is compared and its other keys are only counted.
FULL_COMPARISON_SECONDS: Final = 3.0
# After this many sampled pages, all remaining keys are counted together.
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


async def start_of_deletion(caller: Caller, revision: int, *, keys_only: bool) -> int | None:
    """Return the last revision before the bursts that went on after a revision.

    Errors: EtcdError.
    """
    history = await read_deletions(caller, max(revision - _EARLIER_REVISIONS, 0))
    losses = [one for one in history.deletions if not is_routine(one.key)]
    await read_last_writes(caller, history.first, losses, keys_only=keys_only)
    bursts = find_bursts((one for one in losses if not one.leased), history.deletions)
    recent = [one for one in bursts if one.last > revision and one.remaining]
    largest = max((one.remaining for one in recent), default=0)
    return next((one.before for one in recent if one.remaining >= _BURST_RATIO * largest), None)


class KeyComparison:
    """Compares the keys at two revisions. Use a new instance for each comparison.

    Raises EtcdError if a request fails, for example because the old revision was compacted.
    """

    def __init__(self, client: PageReader, clock: Clock, *, keys_only: bool = True) -> None:
        self._client = client
        self._clock = clock
        self._keys_only = keys_only
        self._old_revision = self._new_revision = 0
        self._prefixes = Counter[bytes]()
        self._namespaces = Counter[str]()
        self._estimated = False

    async def since(self, revision: int, *, exact: bool = False) -> KeyDeletion:
        """Unless ``exact``, compare with a later revision if one request deleted the keys."""
        current = await self._client.page(_ALL, _ALL, limit=0, count_only=True)
        self._new_revision = current.revision
        if exact:
            self._old_revision, keys_before = revision, await self._count(revision)
        else:
            self._old_revision, keys_before = await self._recovery_revision(revision, current.total)
        await self._compare()
        prefixes = +self._prefixes
        objects = Counter(
            {prefix: keys for prefix, keys in prefixes.items() if is_kubernetes_key(prefix)}
        )
        mostly_kubernetes = 2 * objects.total() > prefixes.total()
        selected = list(objects if mostly_kubernetes else prefixes)
        common = commonprefix(selected) or b""  # noqa: RUF071 - keys are not paths
        return KeyDeletion(
            revision=self._old_revision,
            lost=prefixes.total(),
            keys_before=keys_before,
            keys_after=current.total,
            groups=_largest(_counts_by_name(prefixes)),
            namespaces=_largest(self._namespaces),
            prefix=key_text(common[: common.rfind(b"/", 0, _MAX_NAME_LENGTH) + 1]),
            kubernetes=mostly_kubernetes,
            estimated=self._estimated,
            routine=sum(keys for prefix, keys in objects.items() if comes_and_goes(prefix)),
        )

    async def _count(self, revision: int, start: bytes = _ALL, end: bytes = _ALL) -> int:
        page = await self._client.page(start, end, limit=0, revision=revision, count_only=True)
        return page.total

    async def _recovery_revision(self, revision: int, keys_now: int) -> tuple[int, int]:
        """Return the revision to recover from, and its number of keys.

        If one request deleted the keys, a bisection finds the revision just before it, which has
        their newest values. ``start_of_deletion`` finds the start of a gradual deletion.
        """
        keys = await self._count(revision)
        lost = keys - keys_now
        low, keys_at_low, high = revision, keys, self._new_revision
        while lost > 0 and high - low > 1:
            middle = (low + high) // 2
            if (keys_at_middle := await self._count(middle)) > keys - lost / 2:
                low, keys_at_low = middle, keys_at_middle
            else:
                high = middle
        single_request = keys - keys_at_low <= min(_UNRELATED_KEYS, _UNRELATED_RATIO * lost)
        return (low, keys_at_low) if single_request else (revision, keys)

    async def _compare(self) -> None:
        deadline, sampled, start = self._clock.now() + FULL_COMPARISON_SECONDS, 0, _ALL
        while True:
            page = await self._client.page(
                start, _ALL, limit=PAGE_KEYS, revision=self._old_revision, keys_only=self._keys_only
            )
            if not (old := list(page.keys)):
                return
            compared = await self._compare_page(old)
            if compared == page.last and not page.more:
                return
            start, prefix = compared + b"\0", key_prefix(compared)
            past_deadline = self._clock.now() > deadline
            sampled += past_deadline
            if sampled > _SAMPLED_PAGES:
                await self._estimate(b"", start, old)
                return
            if prefix and (past_deadline or _is_event(compared)):
                await self._estimate(prefix, start, old)
                start = prefix_end(prefix)

    async def _compare_page(self, old: Sequence[KeyMetadata]) -> bytes:
        """Count the keys in ``old`` that no longer exist, and return the last key compared.

        If many keys were created in the same range, the comparison may not reach the end of
        ``old``.
        """
        last = old[-1].key
        if all(map(_is_temporary, old)):
            return last
        page = await self._client.page(
            old[0].key,
            last + b"\0",
            limit=2 * PAGE_KEYS,
            revision=self._new_revision,
            keys_only=True,
        )
        present = {entry.key for entry in page.keys}
        last = page.last if page.more else last
        for entry in old:
            if entry.key <= last and entry.key not in present and not _is_temporary(entry):
                self._prefixes[key_prefix(entry.key)] += 1
                if namespace := locate_key(entry.key).namespace:
                    self._namespaces[namespace] += 1
        return last

    async def _estimate(self, prefix: bytes, start: bytes, page: Sequence[KeyMetadata]) -> None:
        """Estimate from key counts how many keys were deleted in the rest of a prefix.

        Events and leased keys are expected to disappear, so the estimate is reduced by their share
        of ``page``.
        """
        sample = [entry for entry in page if entry.key.startswith(prefix)] or page
        if permanent := sum(not _is_temporary(entry) for entry in sample):
            end = prefix_end(prefix)
            before = await self._count(self._old_revision, start, end)
            if (lost := before - await self._count(self._new_revision, start, end)) > 0:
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
        resource = locate_key(prefix).resource if is_kubernetes_key(prefix) else ""
        names[resource or key_text(key_prefix(prefix, levels)) or "other keys"] += keys
    return names


def _largest(counts: Counter[str]) -> tuple[DeletedGroup, ...]:
    largest = counts.most_common(_MAX_GROUPS)
    return tuple(DeletedGroup(name[:_MAX_NAME_LENGTH], keys) for name, keys in largest)
