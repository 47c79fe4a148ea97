"""The layout of a bbolt file: https://pkg.go.dev/go.etcd.io/bbolt, page.go and db.go.

All numbers are little-endian, as on every machine that etcd supports. Every function checks its
input against the available bytes, so that a damaged page is an error, not a crash.
"""

import struct
from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct

HEADER = struct.Struct("<QHHI")  # page id, flags, count, overflow
LEAF = struct.Struct("<IIII")  # flags, position from here, key size, value size
BRANCH = struct.Struct("<IIQ")  # position from here, key size, page id
BUCKET = struct.Struct("<QQ")  # root page, sequence
META = struct.Struct("<IIIIQQQQQQ")
IS_BRANCH, IS_LEAF, IS_META, IS_FREELIST = 0x01, 0x02, 0x04, 0x10
IS_BUCKET = 0x01  # a flag of leaf elements

MAGIC, VERSION = 0xED0CDAED, 2
NO_FREELIST = 2**64 - 1
MAX_KEY_BYTES = 32_768  # bbolt's own limit
# bbolt uses the system's page size; 64 KiB is the largest on Linux.
PAGE_SIZES = tuple(1024 << i for i in range(7))


class DamagedPageError(Exception):
    """A page is damaged; the message has its number and the reason."""


class MetaPage(Struct, frozen=True):
    """One of a file's two meta pages. ``transaction``: the one that wrote it.

    ``root``: the page of the root bucket. ``pages``: number of pages in the file.
    ``freelist``: the page that lists the free pages, if one is stored.
    """

    page_size: int
    root: int
    pages: int
    transaction: int
    freelist: int | None = None


def is_database(head: bytes) -> bool:
    """Return whether a file that begins with these bytes has bbolt's magic number."""
    return head[HEADER.size : HEADER.size + 4] == MAGIC.to_bytes(4, "little")


def meta(data: bytes) -> MetaPage | None:
    """Parse a meta page; None if it is invalid."""
    if len(data) < HEADER.size + META.size:
        return None
    body = data[HEADER.size : HEADER.size + META.size]
    magic, version, size, _, root, _, freelist, pages, transaction, checksum = META.unpack(body)
    if (magic, version) != (MAGIC, VERSION) or checksum != fnv1a(body[:-8]):
        return None
    if size not in PAGE_SIZES:
        return None
    return MetaPage(size, root, pages, transaction, None if freelist == NO_FREELIST else freelist)


def valid_metas(read: Callable[[int, int], bytes]) -> list[MetaPage]:
    """Return the valid meta pages; the second one's position depends on the page size."""
    candidates = {
        offset: meta(read(offset, HEADER.size + META.size)) for offset in (0, *PAGE_SIZES)
    }
    return [page for offset, page in candidates.items() if page and offset in (0, page.page_size)]


def fnv1a(data: bytes) -> int:
    """Return the 64-bit FNV-1a hash."""
    digest = 0xCBF29CE484222325
    for byte in data:
        digest = ((digest ^ byte) * 0x100000001B3) & 0xFFFFFFFFFFFFFFFF
    return digest


def header(data: bytes, number: int) -> tuple[int, int, int]:
    """Return flags, count and overflow of a page. Errors: DamagedPageError."""
    if len(data) < HEADER.size:
        raise DamagedPageError(f"page {number} is cut off")
    page_id, flags, count, overflow = HEADER.unpack_from(data)
    if page_id != number:
        raise DamagedPageError(f"page {number} has the number {page_id}")
    if flags not in (IS_BRANCH, IS_LEAF):
        raise DamagedPageError(f"page {number} has no keys (flags {flags:#x})")
    return flags, count, overflow


def children(data: bytes, number: int, count: int) -> Sequence[int]:
    """Return the pages below a branch page, ordered by key. Errors: DamagedPageError."""
    _check_table(data, number, count)
    end = HEADER.size + count * BRANCH.size
    return [page for _, _, page in BRANCH.iter_unpack(data[HEADER.size : end])]


def branch_keys(data: bytes, number: int, count: int) -> list[bytes]:
    """Return the lower bound for the keys of each child. Errors: DamagedPageError."""
    if not count:
        raise DamagedPageError(f"page {number} is a branch without children")
    keys = []
    for offset in range(HEADER.size, HEADER.size + count * BRANCH.size, BRANCH.size):
        position, key_size, _ = BRANCH.unpack_from(data, offset)
        if not 0 < key_size <= MAX_KEY_BYTES or offset + position + key_size > len(data):
            raise DamagedPageError(f"page {number} has an entry outside its bounds")
        keys.append(data[offset + position : offset + position + key_size])
    return keys


def elements(
    data: bytes, number: int, count: int, size: int
) -> Iterator[tuple[int, int, int, int]]:
    """Yield flags, start of the key, and start and end of the value, last entry first.

    ``size``: bytes of the page with its overflow; ``data`` may be shorter. Entries must not
    overlap, which also limits the output of a damaged page. Errors: DamagedPageError.
    """
    _check_table(data, number, count)
    unpack, limit = LEAF.unpack_from, size
    for offset in range(HEADER.size + (count - 1) * LEAF.size, HEADER.size - 1, -LEAF.size):
        flags, position, key_size, value_size = unpack(data, offset)
        begin = offset + position
        value = begin + key_size
        end = value + value_size
        if end > limit or key_size > MAX_KEY_BYTES:
            raise DamagedPageError(f"page {number} has an entry outside its bounds")
        limit = begin
        yield flags, begin, value, end


def _check_table(data: bytes, number: int, count: int) -> None:
    if HEADER.size + count * LEAF.size > len(data):
        raise DamagedPageError(f"page {number} is too small for {count} entries")
