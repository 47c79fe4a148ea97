"""Checksums of the keys in a database, with which two databases are compared."""

from array import array
from collections.abc import Iterator
from dataclasses import dataclass, field
from heapq import merge
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple
from zlib import crc32


class ContentDifference(NamedTuple):
    """The oldest revision that differs, and the numbers of differing and of equal records."""

    revision: int
    differing: int
    equal: int


@dataclass(slots=True)
class Contents:
    """16 bytes for each record of the bucket ``key``, newest first.

    ``settings``: one checksum of the leases, users and roles, which have no revisions.
    """

    compacted: int = 0
    settings: int = 0
    revisions: "array[int]" = field(default_factory=lambda: array("Q"))
    sub_revisions: "array[int]" = field(default_factory=lambda: array("I"))
    checksums: "array[int]" = field(default_factory=lambda: array("I"))

    def add(self, key: bytes, value: bytes) -> None:
        """Add a record. Its key is the revision, "_", and its position in the transaction."""
        self.revisions.append(int.from_bytes(key[:8]))
        self.sub_revisions.append(int.from_bytes(key[13:17]))
        self.checksums.append(crc32(value, len(key)))

    def records(self) -> Iterator[tuple[int, int, int]]:
        return zip(self.revisions, self.sub_revisions, self.checksums, strict=True)


def share_oldest_key(one: Contents, other: Contents) -> bool:
    """Return whether the oldest record of one database is in the other too."""
    return any(
        (a.revisions[-1], a.sub_revisions[-1], a.checksums[-1]) in b.records()
        for a, b in ((one, other), (other, one))
        if a.revisions
    )


def difference(one: Contents, other: Contents, newest: int) -> ContentDifference | None:
    """Compare two databases up to the revision ``newest``, which both must have reached."""
    if not one.revisions or not other.revisions or one == other:
        return None
    # Members compact at their own pace, so up to here a record may be missing in either.
    compacted = max(one.compacted, other.compacted, one.revisions[-1], other.revisions[-1])
    oldest = differing = equal = 0
    both = merge(one.records(), other.records(), reverse=True)
    for (revision, _), (first, *second) in groupby(both, itemgetter(0, 1)):
        if revision > newest or not (second or revision > compacted):
            continue
        if second == [first]:
            equal += 1
        else:
            oldest, differing = revision, differing + 1
    return ContentDifference(oldest, differing, equal) if differing else None
