"""Searches the raw bytes of a database for entries, including those in free pages."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.mvcc import VALUE_PREFIX_BYTES

CHUNK_BYTES: Final = 4 << 20
_OVERLAP_BYTES: Final = 4096
_VARINT: Final = rb"[\x80-\xff]{0,9}[\x00-\x7f]"
# In a KeyValue, the key is followed by create_revision, mod_revision, version and the value.
_AFTER_KEY: Final = rb"\x10%b\x18(%b)\x20%b\x2a%b" % ((_VARINT,) * 4)


def raw_entries(file: BoltFile, prefixes: Sequence[bytes]) -> Iterator[tuple[bytes, int, bytes]]:
    """Yield the key, revision and first value bytes of every copy of an entry under a prefix."""
    # A namespace has up to 63 characters, and a name up to 253.
    patterns = [re.compile(rb"(%b[!-~]{1,317}+)%b" % (re.escape(p), _AFTER_KEY)) for p in prefixes]
    for offset in range(0, file.bytes, CHUNK_BYTES):
        data = file.read(offset, CHUNK_BYTES + _OVERLAP_BYTES)
        for match in (found for pattern in patterns for found in pattern.finditer(data)):
            if match.start() < CHUNK_BYTES:
                revision = sum((byte & 0x7F) << 7 * place for place, byte in enumerate(match[2]))
                yield match[1], revision, data[match.end() : match.end() + VALUE_PREFIX_BYTES]
