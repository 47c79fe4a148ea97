"""Finds the key range of each resource, such as /registry/pods/, and counts it in etcd's index."""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from etcdscope.agent.sources.registry.places import (
    ROOTS,
    KeyLocation,
    group_and_plural,
    is_kubernetes_key,
    locate_key,
)
from etcdscope.agent.sources.registry.reader.cursor import ZERO_KEY
from etcdscope.agent.sources.registry.reader.member import (
    FIRST_PAGE_KEYS,
    MemberReader,
    concurrently,
)
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.model.records import replace
from etcdscope.model.values.keyspace import OTHER

# The maximum number of ranges to look for in one partition. Any remaining keys are treated as a
# single range. A limit is needed because each lookup makes etcd count the rest of the partition.
# Kubernetes has about a dozen resources per partition, but other applications may have a million
# top-level prefixes.
MAX_KUBERNETES_RANGES, MAX_OTHER_RANGES = 2_000, 20
DISCOVERY_CONCURRENCY = 4  # parallel requests while listing resources
LONG_WALK_KEYS = 10_000  # writes wait for milliseconds while etcd counts this many
_OVERFLOW_LOCATION = KeyLocation(OTHER.encode(), OTHER, "", shared=False)


@dataclass(frozen=True, slots=True)
class KeyRange:
    """The key range of one resource. ``place`` names the resource, ``keys`` is the key count."""

    place: KeyLocation
    begin: bytes
    end: bytes
    keys: int


async def resource_ranges(
    reader: MemberReader, revision: int, stop: Callable[[], bool] = bool
) -> list[KeyRange]:
    """Return the ranges in the order of their keys. Errors: EtcdError."""
    pending = deque(await _partitions(reader, revision))
    ranges: list[KeyRange] = []

    async def worker() -> None:
        while pending and not stop():
            ranges.extend(await _ranges_in_partition(reader, revision, *pending.popleft()))

    await concurrently(worker() for _ in range(DISCOVERY_CONCURRENCY))
    return sorted(ranges, key=lambda key_range: key_range.begin)


async def count_all(reader: MemberReader, ranges: Iterable[KeyRange], revision: int) -> int:
    """Count all keys, and let writes pass after each large range. Errors: EtcdError."""
    ends = {one.end for one in ranges if one.keys > LONG_WALK_KEYS}
    spans = pairwise([*sorted({ZERO_KEY, *ends}), ZERO_KEY])
    return sum([await reader.count(begin, end, revision) for begin, end in spans])


async def count_keys(reader: MemberReader, revision: int) -> int:
    """Count all keys without finding their resources first. Errors: EtcdError."""
    return sum([await reader.count(*one, revision) for one in await _partitions(reader, revision)])


async def _partitions(reader: MemberReader, revision: int) -> list[tuple[bytes, bytes]]:
    """Split the key space at the Kubernetes prefixes, and those by the resource's first letter.

    Small partitions are cheaper to search, because etcd counts all keys in a range even if it
    returns only the first.
    """
    bounds = []
    for root in sorted(b"/" + name + b"/" for name in ROOTS):
        letters = []
        # The namespaces are few, and spare a walk of the whole prefix where it is in use.
        for prefix in (root + b"namespaces/", root):
            if await reader.count(prefix, prefix_end(prefix), revision):
                letters = [root + bytes([octet]) for octet in range(ord("a"), ord("z") + 2)]
                break
        bounds += [root, *letters, prefix_end(root)]
    return list(pairwise([ZERO_KEY, *bounds, ZERO_KEY]))


async def _ranges_in_partition(
    reader: MemberReader, revision: int, begin: bytes, end: bytes
) -> list[KeyRange]:
    """Return the key range of each resource in a partition.

    Each request returns the first key of the next resource, and the number of keys left in the
    partition. The difference between two consecutive counts is the key count of one resource.
    """
    ranges: list[KeyRange] = []
    max_ranges = MAX_KUBERNETES_RANGES if is_kubernetes_key(begin) else MAX_OTHER_RANGES
    page = await reader.page(begin, end, revision, keys_only=True)
    while page.size:
        location = locate_key(page.last)
        range_begin, range_end = _resource_bounds(page.last, location)
        range_begin, remaining = max(range_begin, begin), page.total
        if len(ranges) >= max_ranges:
            return [*ranges, KeyRange(_OVERFLOW_LOCATION, range_begin, end, remaining)]
        if remaining == 1:
            return [*ranges, KeyRange(location, range_begin, range_end, 1)]
        group_end = prefix_end(location.prefix.rpartition(b"/")[0] + b"/")
        if group_and_plural(location.resource) and group_end < end:
            # Otherwise etcd would walk the later resources again for each kind of this API group.
            ranges += await _ranges_in_partition(reader, revision, range_begin, group_end)
            begin = group_end
            page = await reader.page(begin, end, revision, keys_only=True)
            continue
        begin = range_end
        page = await reader.page(begin, end, revision, keys_only=True)
        ranges.append(KeyRange(location, range_begin, range_end, remaining - page.total))
    return ranges


def _resource_bounds(key: bytes, location: KeyLocation) -> tuple[bytes, bytes]:
    """Return the start and end of the range that holds all keys of this key's resource.

    A key that is not inside a resource directory, such as /registry/health, is a range by itself.
    """
    if not location.shared:
        return key, key + b"\0"
    begin = location.prefix + b"/"
    return begin, prefix_end(begin)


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
