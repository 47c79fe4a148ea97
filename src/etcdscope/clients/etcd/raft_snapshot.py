"""Reads a raft snapshot, member/snap/*.snap: a position in the log, and the v2 store.

It holds no keys of the v3 API. Those are in the database.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

import google_crc32c
import msgspec
from google.protobuf.message import DecodeError

from etcdscope.clients.etcd.disk_messages import parse, parse_strictly
from etcdscope.inputs.errors import FileContentError

# Without v2 keys a file has a few kilobytes. Parsing takes several times its size in memory.
_LARGEST_BYTES: Final = 2**30
_TOO_LARGE: Final = "it is too large to be read into memory"


class LogPosition(NamedTuple):
    """The term and index of a log entry. The log with the greater last position is more recent."""

    term: int = 0
    entry: int = 0  # the Raft index


class RaftSnapshot(NamedTuple):
    position: LogPosition
    v2_store: bytes  # JSON


class V2Node(msgspec.Struct):
    """A key or a directory of the v2 store."""

    value: str = msgspec.field(name="Value", default="")
    children: "dict[str, V2Node] | None" = msgspec.field(name="Children", default=None)

    def list(self, directory: str) -> "Mapping[str, V2Node]":
        return (self.children or {}).get(directory, V2Node()).children or {}


class _V2Store(msgspec.Struct):
    root: V2Node = msgspec.field(name="Root")


def v2_directories(store: bytes) -> Mapping[str, V2Node]:
    """Return the top level of a v2 store. Errors: ValueError, RecursionError."""
    return msgspec.json.decode(store, type=_V2Store).root.children or {}


def read_raft_snapshot(path: Path) -> RaftSnapshot:
    """Parse a .snap file. Errors: DecodeError if etcd would reject the file; OSError."""
    if path.stat().st_size > _LARGEST_BYTES:
        raise FileContentError(path, _TOO_LARGE)
    try:
        return _parsed(path.read_bytes())
    except MemoryError:
        raise FileContentError(path, _TOO_LARGE) from None


def _parsed(content: bytes) -> RaftSnapshot:
    file = parse_strictly("SnapshotFile", content)
    if not file.data or google_crc32c.value(file.data) != file.crc:
        raise DecodeError("wrong checksum")
    snapshot = parse("Snapshot", file.data)
    metadata = parse("SnapshotMetadata", snapshot.metadata)
    return RaftSnapshot(LogPosition(metadata.term, metadata.index), snapshot.data)
