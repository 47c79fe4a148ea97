"""The module `compression.zstd` of Python 3.14, or its backport, and a decoder with a limit."""

# ruff: noqa: F403, F405 - this module stands for the library

import sys
from typing import Final

if sys.version_info >= (3, 14):
    from compression.zstd import *
else:
    from backports.zstd import *

MAGIC: Final = b"\x28\xb5\x2f\xfd"
MAX_FRAME_BYTES: Final = 64 * 2**20
WITH_CHECKSUM: Final[dict[int, int]] = {CompressionParameter.checksum_flag: 1}


def decompress_frame(data: bytes) -> bytes:
    """Decompress one stored frame of less than ``MAX_FRAME_BYTES``. Errors: ZstdError."""
    frame = ZstdDecompressor()
    content = frame.decompress(data, MAX_FRAME_BYTES)
    if not frame.eof:
        raise ZstdError("the frame is truncated, or too large")
    return content
