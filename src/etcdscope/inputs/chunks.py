"""Converts between files and iterators of chunks of bytes."""

from collections.abc import Iterable, Iterator
from functools import partial
from io import BufferedIOBase, BufferedReader, RawIOBase
from itertools import chain
from typing import IO, TYPE_CHECKING, Final

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

CHUNK_BYTES: Final = 2**18  # fits the cache of a CPU


def chunk_reader(chunks: Iterable[bytes]) -> BufferedReader:
    """Return a file object that reads from the chunks."""
    return BufferedReader(_ChunkStream(chunks))


class _ChunkStream(RawIOBase):
    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = filter(None, chunks)
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: "WriteableBuffer") -> int:
        target = memoryview(buffer)
        source = self._rest or memoryview(next(self._chunks, b""))
        size = min(len(target), len(source))
        target[:size], self._rest = source[:size], source[size:]
        return size


def chunks_of(file: IO[bytes] | BufferedIOBase) -> Iterator[bytes]:
    return iter(partial(file.read, CHUNK_BYTES), b"")


def peek(chunks: Iterator[bytes]) -> tuple[bytes, Iterator[bytes]]:
    """Return the first chunk, and all chunks including the first."""
    first = next(chunks, b"")
    return first, chain([first] if first else [], chunks)
