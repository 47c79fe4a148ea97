"""Checks the list of free pages against the pages in use.

etcd on Linux stores no freelist and rebuilds it at each start. Files from other systems have one,
and so do files that another program has opened for writing.
"""

import struct
from collections.abc import Callable, Iterator
from typing import Final

from etcdscope.clients.etcd.bolt.pages import HEADER, IS_FREELIST, DamagedPageError, MetaPage

_PAGE_ID: Final = struct.Struct("<Q")
# This count in the header means that the first element holds the real count.
_COUNT_OVERFLOW: Final = 0xFFFF
_READ_BYTES: Final = 2**20
_IN_USE, _FREE = 1, 2

Read = Callable[[int, int], bytes]  # offset, size


def check_freelist(read: Read, meta: MetaPage, used: bytearray) -> None:
    """Require that each page is either in use or listed as free, once.

    ``used`` has a 1 for each page of a bucket. Errors: DamagedPageError, OSError.
    """
    if meta.freelist is None:
        return
    states = used[: meta.pages]
    for number in _free_pages(read, meta.freelist, meta.page_size, states):
        if not 2 <= number < meta.pages:
            raise DamagedPageError(f"the freelist names page {number}, which is not a data page")
        if states[number] == _FREE:
            raise DamagedPageError(f"the freelist names page {number} twice")
        if states[number] == _IN_USE:
            raise DamagedPageError(f"the freelist names page {number}, which is in use")
        states[number] = _FREE
    if (leaked := states.find(0, 2)) >= 0:
        raise DamagedPageError(f"page {leaked} is neither in use nor in the freelist")


def _free_pages(read: Read, number: int, page_size: int, states: bytearray) -> Iterator[int]:
    """Mark the freelist's own pages as in use, and yield the pages that it names."""
    if not 2 <= number < len(states):
        raise DamagedPageError(f"the freelist is at page {number}, which is not a data page")
    page_id, flags, count, overflow = HEADER.unpack(
        _read_exactly(read, number * page_size, HEADER.size)
    )
    if (page_id, flags) != (number, IS_FREELIST):
        raise DamagedPageError(f"page {number} should be the freelist, but is not")
    end_page = number + overflow + 1
    if end_page > len(states) or any(states[number:end_page]):
        raise DamagedPageError(f"the freelist at page {number} overlaps other pages")
    states[number:end_page] = bytes([_IN_USE]) * (overflow + 1)

    begin = number * page_size + HEADER.size
    if count == _COUNT_OVERFLOW:
        (count,) = _PAGE_ID.unpack(_read_exactly(read, begin, _PAGE_ID.size))
        begin += _PAGE_ID.size
    end = begin + count * _PAGE_ID.size
    if end > end_page * page_size:
        raise DamagedPageError(f"the freelist at page {number} is too small for {count} entries")
    for offset in range(begin, end, _READ_BYTES):
        for (free,) in _PAGE_ID.iter_unpack(
            _read_exactly(read, offset, min(_READ_BYTES, end - offset))
        ):
            yield free


def _read_exactly(read: Read, offset: int, size: int) -> bytes:
    data = read(offset, size)
    if len(data) < size:
        raise DamagedPageError("the freelist is cut off")
    return data
