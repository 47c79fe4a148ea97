"""Reads a whole database file: its revision, its keys, and whether its pages are consistent."""

import re
from array import array
from dataclasses import dataclass, field
from hashlib import blake2s
from typing import Final

import numpy as np
from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry.key_set import KeySet
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile, Damage, LeafEntry
from etcdscope.clients.etcd.proto import Message, message
from etcdscope.clients.etcd.snapshot import is_corrupt_alarm, note_missing_buckets
from etcdscope.model.knowledge.version import version_of
from etcdscope.tools.backup.results import Advance

_BATCH: Final = 4096
_MEMBER_ID: Final = re.compile(rb"[0-9a-fA-F]{1,16}")
_OF_KUBERNETES: Final = b"/services/specs/default/kubernetes"  # after any --etcd-prefix
_COMPACTION_KEYS: Final = (b"finishedCompactRev", b"scheduledCompactRev")


@dataclass(slots=True)
class SnapshotContents:
    """``fingerprint``: the sum of ``fingerprint_of`` over the current keys, if it was requested.

    ``unleased_hashes``: a stable hash of each current key without a lease, if they were requested.
    ``series``: the cluster's version, such as 3.5, or "" if the file does not record it.
    """

    revision: int = 1  # of a cluster that nobody has written to
    keys: int = 0
    fingerprint: int = 0
    nospace_alarm: bool = False
    corrupt_alarm: bool = False
    kubernetes: bool = False  # it has the objects that every API server creates
    series: str = ""
    unleased_hashes: "array[int]" = field(default_factory=lambda: array("I"))


def fingerprint_of(pair: Message) -> int:
    """Hash a KeyValue. The result is comparable only within this process."""
    return hash((pair.key, pair.value, pair.create_revision, pair.mod_revision, pair.version))


def _stable_hash(key: bytes) -> int:
    """The summaries of stored backups contain these, so the function must never change."""
    return int.from_bytes(blake2s(key, digest_size=4).digest())


def read_contents(
    file: BoltFile, advance: Advance, *, fingerprint: bool = False, key_hashes: bool = False
) -> SnapshotContents:
    """Read every page in use. Damage is noted in ``file.damaged``."""
    contents = SnapshotContents()
    counter = _KeyCounter(file, contents, advance, fingerprint=fingerprint, key_hashes=key_hashes)
    is_etcd = False
    for bucket, entry in file.walk():
        is_etcd = is_etcd or bucket in (b"key", b"members")
        if bucket == b"key":
            counter.add(entry)
        elif bucket == b"alarm":
            contents.nospace_alarm |= not is_corrupt_alarm(entry.key)
            contents.corrupt_alarm |= is_corrupt_alarm(entry.key)
        elif bucket in (b"members", b"members_removed") and not _MEMBER_ID.fullmatch(entry.key):
            file.note("the id of a member cannot be decoded", Damage.CONTENT)
        elif (bucket, entry.key) == (b"cluster", b"clusterVersion"):
            version = version_of(bytes(file.value(entry)).decode(errors="replace"))
            contents.series = f"{version[0]}.{version[1]}" if version else ""
        elif bucket == b"meta" and entry.key in _COMPACTION_KEYS:
            # A compaction can remove the entry of the last revision, if that was a deletion.
            contents.revision = max(contents.revision, int.from_bytes(file.value(entry)[:8]))
    counter.flush()
    note_missing_buckets(file)
    if not is_etcd:
        file.note("the file has neither keys nor members of etcd", Damage.CONTENT)
    return contents


class _KeyCounter:
    """Takes revisions newest first, so that the first entry of a key is its current state."""

    def __init__(
        self,
        file: BoltFile,
        contents: SnapshotContents,
        advance: Advance,
        *,
        fingerprint: bool,
        key_hashes: bool,
    ) -> None:
        self._file = file
        self._contents = contents
        self._advance = advance
        self._fingerprint = fingerprint
        self._key_hashes = key_hashes
        self._parse = type(message("PutResponse")().prev_kv).FromString  # mvccpb.KeyValue
        self._seen = KeySet()
        # The hash of the key, whether it is deleted, its fingerprint, and its stable hash.
        self._batch: list[tuple[int, bool, int, int | None]] = []
        self._bytes = 0

    def add(self, entry: LeafEntry) -> None:
        try:
            revision, deleted = mvcc.revision(entry.key)
            pair = self._parse(self._file.value(entry))
        except (mvcc.MalformedMessageError, DecodeError):
            self._file.note(
                f"the key at byte {entry.offset + entry.begin} cannot be decoded", Damage.CONTENT
            )
            return
        self._contents.revision = max(self._contents.revision, revision)
        self._bytes += entry.end - entry.begin
        if not pair.key:  # etcdutl --bump-revision stores an empty record
            return
        self._contents.kubernetes |= pair.key.endswith(_OF_KUBERNETES)
        fingerprint = fingerprint_of(pair) if self._fingerprint else 0
        stable = _stable_hash(pair.key) if self._key_hashes and not pair.lease else None
        self._batch.append((hash(pair.key), deleted, fingerprint, stable))
        if len(self._batch) >= _BATCH:
            self.flush()

    def flush(self) -> None:
        newest = self._seen.new(np.fromiter((row[0] for row in self._batch), np.int64)).tolist()
        for (_, deleted, fingerprint, stable), is_newest in zip(self._batch, newest, strict=True):
            if is_newest and not deleted:
                self._contents.keys += 1
                self._contents.fingerprint += fingerprint
                if stable is not None:
                    self._contents.unleased_hashes.append(stable)
        self._batch.clear()
        self._advance(self._bytes, self._file.bytes)
