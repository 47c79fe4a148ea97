"""Recognizes snapshot files and checks their SHA-256 trailer.

A snapshot is the bbolt database followed by the SHA-256 of its bytes.

A packed file is one that is compressed, archived or encrypted.
"""

import hashlib
import re
from collections.abc import Iterable
from contextlib import closing
from typing import IO, Final, NamedTuple

from etcdscope.clients.etcd.bolt.file import HASH_BYTES, BoltFile, Damage
from etcdscope.clients.etcd.bolt.pages import is_database
from etcdscope.clients.etcd.bolt.unpacking import ENCRYPTED_SUFFIXES, UNKNOWN_COMPRESSION_SUFFIXES
from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import unpacked_chunks

SECTOR_BYTES: Final = 512  # every page size is a multiple of it, and the trailer is not
_UNFINISHED: Final = re.compile(r"^\.|\.(part|partial|tmp)$")
_PACKED: Final = re.compile(
    r"(\.(gz|bz2|xz|zstd?|zlib|zip|7z|bak|bkp|final"
    rf"|{ENCRYPTED_SUFFIXES}|{UNKNOWN_COMPRESSION_SUFFIXES})){{1,4}}$"
)
# Gardener names a full snapshot after its revision range and time. Incr-… files are not databases.
_GARDENER_NAME: Final = re.compile(r"full-\d+-\d+-\d+")
_DATABASE_NAME: Final = re.compile(r"(?<!^thumbs)\.(db|snap|snapshot)$")
# k3s, RKE and many scripts end the name with a time and give it no extension.
_BACKUP_WORD: Final = re.compile(r"snapshot|backup|etcd|on-demand")
_ENDS_WITH_TIME: Final = re.compile(r"\d\dz?$")
_COMPANION: Final = re.compile(r"\.(log|sha\d)")
_SERVER_BUCKETS: Final = {b"authRoles", b"authUsers", b"cluster"}
_REQUIRED_BUCKETS: Final = {b"key", b"lease", b"members", b"meta"}
_CORRUPT_ALARM_FIELD: Final = b"\x10\x02"  # the last field of an AlarmMember: alarm = CORRUPT


class TrailerCheck(NamedTuple):
    """``size``: unpacked bytes. ``problem`` continues a sentence that starts with the file name.

    ``absent``: the file has no trailer, as is the case for a copy of a member's database.
    """

    size: int
    problem: str
    absent: bool = False


def note_missing_buckets(file: BoltFile) -> None:
    """Report required buckets that are missing. etcd creates all of them at its first start.

    Without ``meta`` a restore fails, and without ``key`` it yields an empty cluster.
    """
    if not file.damaged and (names := file.bucket_names()) & _SERVER_BUCKETS:
        for name in sorted(_REQUIRED_BUCKETS - names):
            file.note(f"the bucket {name.decode()} is missing", Damage.CONTENT)


def is_corrupt_alarm(key: bytes) -> bool:
    """Return whether a key of the bucket ``alarm`` is a CORRUPT alarm."""
    return key.endswith(_CORRUPT_ALARM_FIELD)


def is_unfinished(name: str) -> bool:
    """Return whether the name is that of a file which etcdctl or rsync is still writing."""
    return bool(_UNFINISHED.search(name))


def has_snapshot_name(name: str) -> bool:
    """Return whether a file counts as a backup even if it is empty or its start is damaged."""
    stem = _PACKED.sub("", name.lower())
    if stem in ("snapshot", "backup", "db") or _DATABASE_NAME.search(stem):
        return True
    if _GARDENER_NAME.fullmatch(stem):
        return True
    dated = _BACKUP_WORD.search(stem) and _ENDS_WITH_TIME.search(stem)
    return bool(dated) and not _COMPANION.search(stem)


def has_snapshot_content(file: IO[bytes]) -> bool:
    """Return whether a plain or packed file begins like a database. Errors: OSError."""
    try:
        with closing(unpacked_chunks(file, "", is_database)) as chunks:
            return is_database(next(chunks, b""))
    except FileContentError:
        return False


def check_trailer(chunks: Iterable[bytes]) -> TrailerCheck:
    digest, size, tail = hashlib.sha256(), 0, b""
    for chunk in chunks:
        if not size and not is_database(chunk):
            return TrailerCheck(0, "is not an etcd database")
        size += len(chunk)
        data = tail + chunk
        digest.update(memoryview(data)[:-HASH_BYTES])
        tail = data[-HASH_BYTES:]
    if not size:
        return TrailerCheck(0, "is empty, not an etcd database")
    if size % SECTOR_BYTES == 0:
        problem = "has no checksum: it is cut off, or a copy of a member's database"
        return TrailerCheck(size, problem, absent=True)
    if size % SECTOR_BYTES != HASH_BYTES:
        return TrailerCheck(size, "is cut off, and has no checksum")
    return TrailerCheck(size, "" if tail == digest.digest() else "has a wrong checksum")
