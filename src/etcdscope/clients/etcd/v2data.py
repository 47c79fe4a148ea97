"""Finds v2 API data in a data directory: keys in the newest Raft snapshot, requests in the WAL.

etcd 3.6 rejects both, except for the requests that 3.5 uses to publish member attributes and the
cluster version. etcd 3.7 rejects those too. No file is locked or written, so etcd may be running.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from google.protobuf.message import DecodeError

from etcdscope.clients.etcd.bolt.file import FileError
from etcdscope.clients.etcd.disk_messages import parse
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.raft_snapshot import V2Node, read_raft_snapshot, v2_directories
from etcdscope.clients.etcd.wal import (
    RecordType,
    WalError,
    WalReader,
    WalSegment,
    segments_from,
    segments_of,
)
from etcdscope.model.values.start import V2Data

_ENTRY_NORMAL = 0  # EntryNormal of raftpb
_METHODS = frozenset({b"DELETE", b"GET", b"POST", b"PUT", b"QGET", b"SYNC"})
# The v2 requests that etcd 3.6 accepts: v2ToV3Request in server/etcdserver/apply_v2.go.
_ACCEPTED_PATHS = re.compile(rb"/0/(version|members/[0-9a-f]+/attributes)")
_CLUSTER, _KEYS, _USERS = "0", "1", "2"  # the directories of the v2 store


def v2_data(data_dir: Path, wal_dir: Path | None = None, member: str = "") -> V2Data:
    """Return the v2 keys and requests in a data directory. Errors: FileError, OSError."""
    try:
        index, keys = _read_snapshot(data_dir / "member" / "snap")
        requests = Counter(_request_methods(wal_dir or data_dir / "member" / "wal", index))
        published = requests.pop("", 0)
    except (DecodeError, WalError, ValueError, RecursionError):
        raise FileError(f"{data_dir}: its snapshots or WAL cannot be read.") from None
    return V2Data(str(data_dir), keys, requests, published, member)


def _read_snapshot(directory: Path) -> tuple[int, tuple[str, ...]]:
    """Return the last log index that the newest snapshot covers, and the snapshot's v2 keys."""
    files = sorted(directory.glob("*.snap"))
    if not files:
        return 0, ()
    snapshot = read_raft_snapshot(files[-1])
    return snapshot.position.entry, tuple(_custom_keys(v2_directories(snapshot.v2_store)))


def _custom_keys(directories: Mapping[str, V2Node]) -> Iterator[str]:
    """Yield the keys that IsMetaStoreOnly in etcd's membership/storev2.go treats as custom data."""
    for name, node in directories.items():
        children = node.children or {}
        if name == _KEYS:
            yield from (f"/{key}" for key in children)
        elif name == _USERS:
            yield from (f"v2 {kind}" for kind, child in children.items() if child.children)
        elif name != _CLUSTER and children:
            yield f"/{name}"


def _request_methods(directory: Path, index: int) -> Iterator[str]:
    """Yield the method of each v2 request after ``index``, or "" if etcd 3.6 accepts it."""
    segments = segments_of({file.name: file for file in directory.glob("*.wal")})
    if not segments:
        return
    method_by_index: dict[int, str] = {}
    for entry in _entries(segments_from(segments, index) or segments):
        # A later WAL entry supersedes an earlier one with the same index, after a leader change.
        method_by_index.pop(entry.index, None)
        if entry.index > index and (method := _rejected_method(entry.data)) is not None:
            method_by_index[entry.index] = method
    yield from method_by_index.values()


def _entries(segments: Sequence[WalSegment]) -> Iterator[Message]:
    """Yield the requests in the log, up to a record that etcd is still writing."""
    try:
        for kind, entry in WalReader(segments):
            if kind == RecordType.ENTRY and entry.type == _ENTRY_NORMAL:
                yield entry
    except WalError as error:
        if not error.unfinished or error.segment != segments[-1]:
            raise


def _rejected_method(data: bytes) -> str | None:
    """Return the method of a v2 request, "" if etcd 3.6 accepts it, or None for other entries."""
    for _ in range(2):  # the request may be nested in field 2 of an InternalRaftRequest
        try:
            request = parse("Request", data)
        except DecodeError:
            return None
        if request.method in _METHODS:
            accepted = request.method == b"PUT" and _ACCEPTED_PATHS.fullmatch(request.path)
            return "" if accepted else request.method.decode()
        data = request.method
    return None
