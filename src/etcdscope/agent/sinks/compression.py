"""Compresses the remote write requests that wait in a queue."""

from etcdscope.inputs import zstd


def compress(request: bytes) -> bytes:
    return zstd.compress(request)


def decompress(body: bytes) -> bytes:
    """Errors: ``ValueError``."""
    try:
        return zstd.decompress(body)
    except zstd.ZstdError as error:
        raise ValueError(str(error)) from None
