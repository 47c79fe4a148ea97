"""Reads the buckets of a database file or a snapshot.

Pages are read with ``pread`` instead of mmap. A bad sector or a truncated file therefore raises an
error instead of SIGBUS, and memory use is bounded by the largest page. A file that etcd has open
stays readable, because bbolt is copy-on-write and reuses the pages of the current root only after
two more transactions.
"""

import hashlib
import os
from collections.abc import Iterator
from enum import Enum, auto
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple, Self

from etcdscope.clients.etcd.bolt import pages
from etcdscope.clients.etcd.bolt.freelist import check_freelist
from etcdscope.clients.etcd.bolt.pages import BUCKET, DamagedPageError, MetaPage
from etcdscope.clients.etcd.bolt.unpacking import database_path
from etcdscope.inputs.age import Identities

# etcd appends a SHA-256 to snapshots. Page sizes are multiples of 512, unlike a hash.
HASH_BYTES = 32
_CHUNK_BYTES = 1 << 20
# Limits the initial read of a page with very large values.
MAX_PAGE_READ_BYTES = 1 << 20
# Further damage is only counted.
MAX_DAMAGE_MESSAGES = 20
_Element = tuple[bytes, bytes, int, int, int, int]  # the fields of a LeafEntry, and its flags
# The inclusive lower and exclusive upper bound for the keys of a page.
_KeyRange = tuple[bytes, bytes]
_ANY_KEY: _KeyRange = (b"\0", b"\xff" * (pages.MAX_KEY_BYTES + 1))  # bbolt has no empty key


class FileError(Exception):
    """The file is not an etcd database; the message has the reason and what to do."""


class Damage(Enum):
    PAGE = auto()  # unreadable, malformed or used twice
    KEY_ORDER = auto()
    FREELIST = auto()
    META_HEADER = auto()  # bbolt opens such a file, but its check panics
    TRUNCATED = auto()
    CONTENT = auto()  # the pages are intact, but etcd cannot decode an entry


class LeafEntry(NamedTuple):
    """A key of a bucket, and its value at ``data[begin:end]``.

    ``data`` may end before ``end``. ``offset``: position of ``data`` in the file.
    """

    key: bytes
    data: bytes
    begin: int
    end: int
    offset: int


class BoltFile:
    """Reads a database file, which may be compressed, archived or encrypted.

    ``identities``: the keys for a file that is encrypted with age.
    ``damaged``: descriptions of the first problems found.
    ``damage_count``: the total number of problems.
    ``damage_kinds``: the kinds of all problems.

    Errors: FileError if it is not an etcd database; OSError.
    """

    def __init__(self, path: Path, identities: Identities = ()) -> None:
        with database_path(path, identities) as plain:
            descriptor = os.open(plain, os.O_RDONLY | os.O_CLOEXEC)
        self._start(path, descriptor)

    def _start(self, path: Path, descriptor: int) -> None:
        self.path, self._file = path, descriptor
        try:
            self.bytes = os.fstat(self._file).st_size
            self.meta = self._meta()
        except BaseException:
            os.close(self._file)
            raise
        self.damaged: list[str] = []
        self.damage_kinds: set[Damage] = set()
        self.damage_count = 0
        self._page_count = self.bytes // self.meta.page_size

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._file)

    # ---- the file

    def _meta(self) -> MetaPage:
        """Return the newer one of the two valid meta pages."""
        metas = self._metas()
        if not metas:
            why = "it is empty" if not self.path.stat().st_size else "it has no valid meta page"
            raise FileError(
                f"{self.path} is not an etcd database: {why}; use a snapshot, or member/snap/db."
            )
        return max(metas, key=lambda meta: meta.transaction)

    def _metas(self) -> list[MetaPage]:
        return pages.valid_metas(self.read)

    def transactions_since_open(self) -> int:
        """Return the number of transactions committed since the file was opened."""
        newest = max((m.transaction for m in self._metas()), default=self.meta.transaction)
        return newest - self.meta.transaction

    def intact(self) -> bool | None:
        """Return whether the snapshot's SHA-256 matches; None if it has none."""
        if self.bytes % 512 != HASH_BYTES:
            return None
        digest, offset, end = hashlib.sha256(), 0, self.bytes - HASH_BYTES
        while offset < end:
            chunk = self.read(offset, min(_CHUNK_BYTES, end - offset))
            if not chunk:
                return False
            digest.update(chunk)
            offset += len(chunk)
        return digest.digest() == self.read(end, HASH_BYTES)

    def read(self, offset: int, size: int) -> bytes:
        """Return up to ``size`` bytes, fewer at the end of the file."""
        return os.pread(self._file, size, offset)

    # ---- buckets

    def bucket(self, name: bytes) -> Iterator[LeafEntry]:
        """Yield the entries of a top-level bucket in reverse order, skipping damaged pages."""
        for entry in self._walk_tree(self.meta.root):
            if entry[0] == name and entry[5] & pages.IS_BUCKET:
                yield from self._entries(LeafEntry(*entry[:5]))
                return

    def bucket_ascending(self, name: bytes) -> Iterator[LeafEntry]:
        """Yield the entries of a top-level bucket in their order, skipping damaged pages."""
        for entry in self._walk_tree(self.meta.root):
            if entry[0] != name or not entry[5] & pages.IS_BUCKET:
                continue
            _, data, begin, end, _ = bucket = LeafEntry(*entry[:5])
            has_root = end - begin >= BUCKET.size and end <= len(data)
            if not (root := BUCKET.unpack_from(data, begin)[0] if has_root else 0):
                yield from reversed([*self._entries(bucket)])
                return
            for number, page, count, size, leaf in self._walk_pages(root, ascending=True):
                if leaf:
                    offset = number * self.meta.page_size
                    entries = [*self._readable_leaf_entries(page, number, size, offset, count)]
                    yield from (LeafEntry(*one[:5]) for one in reversed(entries))
            return

    def bucket_names(self) -> set[bytes]:
        return {entry[0] for entry in self._walk_tree(self.meta.root)}

    def walk(self) -> Iterator[tuple[bytes, LeafEntry]]:
        """Yield (bucket, entry) for the whole file in reverse order, and check its structure.

        Afterwards, ``damaged`` lists the problems that bbolt's own check finds: keys outside the
        range of their branch page, pages referenced twice or never, and a wrong freelist.
        """
        self._check_meta_pages()
        seen = bytearray(self._page_count + 1)
        for bucket in self._walk_tree(self.meta.root, seen):
            if not bucket[5] & pages.IS_BUCKET:
                self.note(f"the entry {bucket[0][:40]!r} of the root bucket is not a bucket")
                continue
            for entry in self._entries(LeafEntry(*bucket[:5]), seen):
                yield bucket[0], entry
        if (last := seen.rfind(1)) >= self.meta.pages:
            self.note(f"page {last} is in use, but the meta page declares {self.meta.pages} pages")
        if not self.damage_count:  # else the pages below a damaged one would all be reported
            try:
                check_freelist(self.read, self.meta, seen)
            except DamagedPageError as damage:
                self.note(str(damage), Damage.FREELIST)

    def _check_meta_pages(self) -> None:
        if self.meta.pages > self._page_count:
            self.note(
                f"the file has {self._page_count} of {self.meta.pages} pages", Damage.TRUNCATED
            )
        if len({meta.page_size for meta in self._metas()}) > 1:
            self.note("the meta pages disagree about the page size")
        for number in (0, 1):
            expected = pages.HEADER.pack(number, pages.IS_META, 0, 0)
            if self.read(number * self.meta.page_size, len(expected)) != expected:
                self.note(f"meta page {number} has a damaged header", Damage.META_HEADER)

    def value(self, entry: LeafEntry) -> bytes:
        """Return the whole value, reading from the file if it extends beyond ``entry.data``."""
        if entry.end <= len(entry.data):
            return entry.data[entry.begin : entry.end]
        return self.read(entry.offset + entry.begin, entry.end - entry.begin)

    def _entries(self, bucket: LeafEntry, seen: bytearray | None = None) -> Iterator[LeafEntry]:
        name, data, begin, end, offset = bucket
        if end - begin < BUCKET.size or end > len(data):
            self.note(f"the bucket {name[:40].decode(errors='replace')} has no root")
            return
        root, _ = BUCKET.unpack_from(data, begin)
        if root:
            elements = self._walk_tree(root, seen)
        else:  # a small bucket is stored in its parent, as a page without an id
            start = begin + BUCKET.size
            elements = self._readable_leaf_entries(data[start:end], 0, end - start, offset + start)
            if seen:
                elements = self._check_key_order(elements, offset // self.meta.page_size, _ANY_KEY)
        for entry in elements:
            if seen and entry[5] & pages.IS_BUCKET:
                self.note(f"page {entry[4] // self.meta.page_size} marks a key as a bucket")
            yield LeafEntry(*entry[:5])

    def reachable(self) -> Iterator[int]:
        """Yield the pages of the root bucket and its buckets."""
        roots = [self.meta.root]
        for _, data, begin, end, _, flags in self._walk_tree(self.meta.root):
            if flags & pages.IS_BUCKET and end - begin >= BUCKET.size and end <= len(data):
                root, _ = BUCKET.unpack_from(data, begin)
                roots += [root] if root else []
        for root in roots:
            yield from (number for number, *_ in self._walk_pages(root))

    def _walk_tree(self, root: int, seen: bytearray | None = None) -> Iterator[_Element]:
        """Yield the entries below a page, last first. With ``seen``, check their order too."""
        ranges: dict[int, _KeyRange] = {}
        for number, data, count, size, leaf in self._walk_pages(root, seen):
            allowed = ranges.pop(number, _ANY_KEY)
            if leaf:
                entries = self._readable_leaf_entries(
                    data, number, size, number * self.meta.page_size, count
                )
                yield from self._check_key_order(entries, number, allowed) if seen else entries
            elif seen:
                ranges.update(self._child_ranges(data, number, count, allowed))

    def _child_ranges(
        self, data: bytes, number: int, count: int, allowed: _KeyRange
    ) -> Iterator[tuple[int, _KeyRange]]:
        try:
            keys = pages.branch_keys(data, number, count)
        except DamagedPageError as damage:
            self.note(str(damage))
            return
        ranges = [*pairwise([*keys, allowed[1]])]
        if keys[0] < allowed[0] or any(low >= high for low, high in ranges):
            self.note(f"branch page {number} has keys out of order", Damage.KEY_ORDER)
            return
        yield from zip(pages.children(data, number, count), ranges, strict=True)

    def _check_key_order(
        self, entries: Iterator[_Element], number: int, allowed: _KeyRange
    ) -> Iterator[_Element]:
        lower_bound, upper_bound = allowed
        ordered = True
        for entry in entries:
            ordered = ordered and lower_bound <= entry[0] < upper_bound
            upper_bound = entry[0]
            yield entry
        if not ordered:
            self.note(
                f"page {number} has keys out of order, or outside the range of its branch",
                Damage.KEY_ORDER,
            )

    def _walk_pages(
        self, root: int, seen: bytearray | None = None, *, ascending: bool = False
    ) -> Iterator[tuple[int, bytes, int, int, bool]]:
        """Yield each page of a subtree once, even if a damaged file contains a cycle."""
        seen = seen or bytearray(self._page_count + 1)
        stack = [root]
        while stack:
            number = stack.pop()
            try:
                self._mark_visited(number, seen)
                data, count, size, leaf = self._read_page(number, seen)
                if not leaf:
                    children = [*pages.children(data, number, count)]
                    stack.extend(reversed(children) if ascending else children)
            except DamagedPageError as damage:
                self.note(str(damage))
            except OSError as error:
                self.note(f"page {number} cannot be read: {error.strerror}")
            else:
                yield number, data, count, size, leaf

    def _mark_visited(self, number: int, seen: bytearray) -> None:
        if number >= self._page_count:
            raise DamagedPageError(f"page {number} is beyond the end of the file")
        if number < 2:
            raise DamagedPageError(f"page {number} has no keys")
        if seen[number]:
            raise DamagedPageError(f"page {number} is used twice")
        seen[number] = 1

    def _read_page(self, number: int, seen: bytearray) -> tuple[bytes, int, int, bool]:
        """Return a page's bytes, entries, size with its overflow, and whether it is a leaf."""
        page_size = self.meta.page_size
        data = self.read(number * page_size, page_size)
        flags, count, overflow = pages.header(data, number)
        if overflow:
            if number + overflow >= self._page_count:
                raise DamagedPageError(f"page {number} continues beyond the end of the file")
            if any(seen[number + 1 : number + overflow + 1]):
                raise DamagedPageError(f"page {number} overlaps other pages")
            seen[number + 1 : number + overflow + 1] = b"\1" * overflow
            read_limit = max(
                MAX_PAGE_READ_BYTES, page_size, pages.HEADER.size + count * pages.LEAF.size
            )
            size = min((overflow + 1) * page_size, read_limit)
            data += self.read(number * page_size + page_size, size - page_size)
        return data, count, (overflow + 1) * page_size, flags == pages.IS_LEAF

    def _readable_leaf_entries(
        self, data: bytes, number: int, size: int, offset: int, count: int = -1
    ) -> Iterator[_Element]:
        """Yield the entries of a leaf. At the first damaged one, record the damage and stop."""
        try:
            yield from self._leaf(data, number, size, offset, count)
        except DamagedPageError as damage:
            self.note(str(damage))
        except OSError as error:
            self.note(f"page {number} cannot be read: {error.strerror}")

    def _leaf(
        self, data: bytes, number: int, size: int, offset: int, count: int = -1
    ) -> Iterator[_Element]:
        if count < 0:  # an inline bucket, whose header has not been parsed yet
            kind, count, _ = pages.header(data, number)
            if kind != pages.IS_LEAF:
                raise DamagedPageError("the page of an inline bucket is not a leaf")
        for flags, begin, value, end in pages.elements(data, number, count, size):
            key = data[begin:value]
            if value > len(data):
                key = self.read(offset + begin, min(value - begin, _CHUNK_BYTES))
            yield key, data, value, end, offset, flags

    def note(self, description: str, kind: Damage = Damage.PAGE) -> None:
        """Record damage in the file."""
        self.damage_kinds.add(kind)
        self.damage_count += 1
        if self.damage_count <= MAX_DAMAGE_MESSAGES:
            self.damaged.append(description)
