"""Files whose checksums fit again after a change, so that it reaches what they protect."""

from zlib import crc32

from tests.clients.etcd.raft_files import segment

from etcdscope.agent.store.recording import _HEAD, _MAGIC, _MARK
from etcdscope.clients.etcd.bolt.pages import HEADER, META, PAGE_SIZES, fnv1a

_META_END = HEADER.size + META.size


def database(data: bytes) -> bytes:
    """Return a bbolt file with valid checksums of its meta pages."""
    for page in (0, PAGE_SIZES[0]):
        body = data[page + HEADER.size : page + _META_END - 8]
        if len(data) >= page + _META_END:
            checksum = fnv1a(body).to_bytes(8, "little")
            data = data[: page + _META_END - 8] + checksum + data[page + _META_END :]
    return data


def wal(data: bytes) -> bytes:
    """Return a WAL segment of records: a type, one byte of length and the data each."""
    records = []
    while len(data) > 1:
        records.append((data[0], data[2 : 2 + data[1]]))
        data = data[2 + data[1] :]
    return segment(records)


def recording(data: bytes) -> bytes:
    """Return a recording of blocks: a kind, two bytes of length and the payload each."""
    file = _MAGIC
    while len(data) > 3:
        kind, size = data[0], int.from_bytes(data[1:3], "little")
        payload, data = data[3 : 3 + size], data[3 + size :]
        file += _HEAD.pack(_MARK, kind, len(payload), crc32(payload)) + payload
    return file + data
