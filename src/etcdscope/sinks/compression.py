"""Compresses the remote write requests that wait in a queue."""

from typing import Final

import zstandard

_compressor: Final = zstandard.ZstdCompressor()
_decompressor: Final = zstandard.ZstdDecompressor()


def compress(request: bytes) -> bytes:
    return _compressor.compress(request)


def decompress(body: bytes) -> bytes:
    """Errors: ``ValueError``."""
    try:
        return _decompressor.decompress(body)
    except zstandard.ZstdError as error:
        raise ValueError(str(error)) from None
