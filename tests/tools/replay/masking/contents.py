"""Shows everything that an exported file contains, so that tests can search it for names."""

import gzip
import struct

from etcdscope.inputs import zstd


def unpacked(data):
    """Return the blocks of a recording without any compression, in lower case."""
    data = gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data
    position, blocks = data.index(b"\xf5BLK"), []
    while position < len(data):
        _, kind, length, _ = struct.unpack_from("<4scII", data, position)
        payload = data[position + 13 : (position := position + 13 + length)]
        blocks.append(zstd.decompress(payload) if kind == b"F" else payload)
    return b"\n".join(blocks).lower()
