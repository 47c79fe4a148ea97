"""Compresses the remote write requests that wait in a queue."""

from typing import Final

import zstandard

_compressor: Final = zstandard.ZstdCompressor()
_decompressor: Final = zstandard.ZstdDecompressor()


def compress(request: bytes) -> bytes:
    return _compressor.compress(request)


def decompress(body: bytes) -> bytes:
    """Return the request; version 0.1 queued it uncompressed. Errors: ``ValueError``."""
    if not body.startswith(zstandard.FRAME_HEADER):
        return body
    try:
        return _decompressor.decompress(body)
    except zstandard.ZstdError as error:
        raise ValueError(str(error)) from None
