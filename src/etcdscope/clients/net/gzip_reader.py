"""Unpacks an HTTP body in small pieces, so that a gzip bomb is measured before it is whole."""

import zlib
from collections.abc import Iterator
from typing import Final

PIECE_BYTES: Final = 1 << 16
GZIP: Final = frozenset({"gzip", "x-gzip"})  # values of Content-Encoding


class GzipReader:
    """One gzip stream. Errors: ``zlib.error`` if it is damaged, cut off, or has a tail."""

    def __init__(self) -> None:
        self._stream = zlib.decompressobj(16 + zlib.MAX_WBITS)

    def pieces(self, packed: bytes | bytearray) -> Iterator[bytes]:
        """Yield what the next bytes unpack to, ``PIECE_BYTES`` at most; a piece may be empty."""
        for start in range(0, len(packed), PIECE_BYTES):
            rest = packed[start : start + PIECE_BYTES]
            while rest:
                piece = self._stream.decompress(rest, PIECE_BYTES)
                rest = self._stream.unconsumed_tail
                if self._stream.unused_data:
                    raise zlib.error("more data after the end")
                yield piece

    def end(self) -> None:
        if not self._stream.eof:
            raise zlib.error("cut off")
