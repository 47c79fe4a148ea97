"""Recognizes snapshot files and checks their SHA-256 trailer.

A snapshot is the bbolt database followed by the SHA-256 of its bytes.
"""

import hashlib
import re
from collections.abc import Iterable
from contextlib import closing
from typing import IO, Final, NamedTuple

from etcdscope.etcd.bolt.file import HASH_BYTES
from etcdscope.etcd.bolt.pages import is_database
from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import unpacked_chunks

NO_CHECKSUM: Final = "has no checksum: it is cut off, or a copy of a member's database"
_SECTOR_BYTES: Final = 512  # every page size is a multiple of it, and the trailer is not
_UNFINISHED: Final = re.compile(r"^\.|\.(part|partial|tmp)$")
_PACKED: Final = re.compile(r"(\.(gz|bz2|xz|zstd?|zip|lz4|7z|age|gpg|enc)){1,3}$")
_DATABASE_NAME: Final = re.compile(r"(?<!^thumbs)\.(db|snap|snapshot)$")
# k3s, RKE and many scripts end the name with a time and give it no extension.
_BACKUP_WORD: Final = re.compile(r"snapshot|backup|etcd|on-demand")
_ENDS_WITH_TIME: Final = re.compile(r"\d\dz?$")
_COMPANION: Final = re.compile(r"\.(log|sha\d)")


class TrailerCheck(NamedTuple):
    """``size``: unpacked bytes. ``problem`` continues a sentence that starts with the file name."""

    size: int
    problem: str


def is_unfinished(name: str) -> bool:
    """Return whether the name is that of a file which etcdctl or rsync is still writing."""
    return bool(_UNFINISHED.search(name))


def has_snapshot_name(name: str) -> bool:
    """Return whether a file counts as a backup even if it is empty or its start is damaged."""
    stem = _PACKED.sub("", name.lower())
    if stem in ("snapshot", "backup", "db") or _DATABASE_NAME.search(stem):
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
    if size % _SECTOR_BYTES != HASH_BYTES:
        return TrailerCheck(size, NO_CHECKSUM)
    return TrailerCheck(size, "" if tail == digest.digest() else "has a wrong checksum")
