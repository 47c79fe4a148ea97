"""Which revisions a database file holds."""

from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile

# A compaction that is only scheduled has removed some of its revisions already.
_COMPACTION_KEYS = (b"finishedCompactRev", b"scheduledCompactRev")


def revisions_of(file: BoltFile) -> tuple[int, int]:
    """Return the first and the last revision that can be read."""
    marks = (file.value(one) for one in file.bucket(b"meta") if one.key in _COMPACTION_KEYS)
    first = max((int.from_bytes(mark[:8]) for mark in marks), default=1)
    newest = next(file.bucket(b"key"), None)
    return first, max(first, mvcc.revision(newest.key)[0] if newest else 1)
