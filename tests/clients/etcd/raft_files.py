"""Writes WAL segments and raft snapshots as etcd does."""

import google_crc32c

from etcdscope.clients.etcd.disk_messages import message_class, parse
from etcdscope.clients.etcd.wal import RecordType

TERM = 2


def built(name, **fields):
    return bytes(message_class(name)(**fields).SerializeToString())


def identity(member_id=0xA1, cluster_id=0xC1):
    return RecordType.IDENTITY, built("Identity", member_id=member_id, cluster_id=cluster_id)


def entry(index, data=b"", term=TERM):
    return RecordType.ENTRY, built("Entry", term=term, index=index, data=data)


def commit(index):
    return RecordType.HARD_STATE, built("HardState", term=TERM, commit=index)


def marker(index):
    return RecordType.SNAPSHOT, built("SnapshotMarker", term=TERM, index=index)


def writes(first, last, data=b"value"):
    return [one for at in range(first, last + 1) for one in (entry(at, data), commit(at))]


def segment(records, after=()):
    """Return a segment that continues the checksum of the last of the files ``after``."""
    crc = _last_crc(after[-1].read_bytes()) if after else 0
    content = _frame(built("Record", type=RecordType.CRC, crc=crc))
    for kind, data in records:
        crc = google_crc32c.extend(crc, data)
        content += _frame(built("Record", type=kind, crc=crc, data=data))
    return content


def snapshot_file(index, store=b"{}"):
    metadata = built("SnapshotMetadata", index=index, term=TERM)
    data = built("Snapshot", data=store, metadata=metadata)
    return built("SnapshotFile", crc=google_crc32c.value(data), data=data)


def _frame(record):
    padding = -len(record) % 8
    length = len(record).to_bytes(7, "little") + bytes([0x80 | padding if padding else 0])
    return length + record + bytes(padding)


def _last_crc(content):
    while size := int.from_bytes(content[:7], "little"):
        record, content = content[8 : 8 + size], content[8 + size + -size % 8 :]
    return parse("Record", record).crc
