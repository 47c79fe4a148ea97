"""Counts the keys of a database file or a snapshot."""

import time
from collections.abc import Callable
from pathlib import Path

import numpy as np

from etcdscope.agent.sources.registry.key_set import KeySet
from etcdscope.agent.sources.registry.tally import KeyspaceTally
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile, LeafEntry
from etcdscope.clients.etcd.mvcc import KeyMetadata, MalformedMessageError
from etcdscope.inputs.age import Identities
from etcdscope.model.values.keyspace import File, KeyspaceCount

BATCH_ENTRIES = 16_384
# Only the start of a long entry is read. It has the key, the revisions and the value's first bytes.
_HEAD_BYTES = 1 << 16
_TAIL_BYTES = 64  # enough for the lease id that follows the value

Progress = Callable[[int, int], None]  # bytes read so far, total bytes


def count_file(
    path: Path,
    *,
    hashed: bool = False,
    since: int = 0,
    progress: Progress | None = None,
    identities: Identities = (),
) -> KeyspaceCount:
    """Count the keys in a file. Errors: FileError if it is not an etcd database, OSError."""
    started = time.monotonic()
    with BoltFile(path, identities) as file:
        scan = _HistoryScan(file, KeyspaceTally(since, hashed, with_history=True), progress)
        intact = file.intact()
        scan.count_entries()
        leases = sum(1 for _ in file.bucket(b"lease"))
        compacted = scan.compact_revision()
        tally = scan.tally
        return KeyspaceCount(
            at=path.stat().st_mtime,
            of=str(path),
            revision=max(tally.revision, compacted),
            first_revision=max(tally.revision, compacted),
            since=since,
            cells=tally.cells(),
            namespaces=tally.namespaces(),
            largest=tally.largest,
            rewritten=tally.rewritten,
            kinds=tally.kinds,
            helm=tally.helm,
            orphans=tally.orphans() if not file.damage_count else None,
            leases=leases,
            leases_used=len(tally.leases),
            compact_revision=compacted or None,
            complete=not file.damage_count and intact is not False,
            seconds=time.monotonic() - started,
            file=File(
                bytes=file.bytes,
                page_size=file.meta.page_size,
                pages=file.meta.pages,
                intact=intact,
                damaged=tuple(file.damaged),
            ),
            notes=(*damage_notes(file, intact), *tally.notes),
        )


def stored_key(file: BoltFile, entry: LeafEntry) -> KeyMetadata:
    """Parse an entry of the bucket ``key``. Errors: MalformedMessageError."""
    if entry.end <= len(entry.data):
        return mvcc.parse_key_value(entry.data, entry.begin, entry.end)
    begin, size = entry.offset + entry.begin, entry.end - entry.begin

    def read_tail(offset: int) -> bytes:
        return file.read(begin + offset, min(size - offset, _TAIL_BYTES))

    return mvcc.parse_key_value(file.read(begin, min(size, _HEAD_BYTES)), 0, size, read_tail)


def damage_notes(file: BoltFile, intact: bool | None) -> tuple[str, ...]:
    notes = []
    if intact is False:
        notes.append("The snapshot's checksum is wrong: the file is damaged or cut off.")
    if file.damage_count:
        notes.append(
            f"{file.damage_count} pages or entries are damaged and not counted:"
            f" {'; '.join(file.damaged)}{'; …' if file.damage_count > len(file.damaged) else ''}."
        )
    if commits := file.transactions_since_open():
        notes.append(
            f"etcd is writing to this file ({commits} transactions during the count), so the counts"
            " are not exact. Take a snapshot for exact ones."
        )
    return tuple(notes)


class _HistoryScan:
    """Reads the history from newest to oldest, so that a key's first entry is its latest."""

    def __init__(self, file: BoltFile, tally: KeyspaceTally, progress: Progress | None) -> None:
        self.file = file
        self.tally = tally
        self._progress = progress
        self._seen = KeySet()
        self._batch: list[tuple[KeyMetadata, bool]] = []
        self._bytes_read = 0

    def count_entries(self) -> None:
        """Count every entry of the bucket ``key``."""
        for entry in self.file.bucket(b"key"):
            try:
                revision, tombstone = mvcc.revision(entry.key)
                key = stored_key(self.file, entry)
            except MalformedMessageError as error:
                self.file.note(f"an entry at byte {entry.offset + entry.begin} is {error}")
                continue
            if not self.tally.revision:
                self.tally.revision = revision
            if not key.key:  # etcdutl --bump-revision stores an empty record
                continue
            self.tally.add_revision(key.key, key.value_bytes, tombstone)
            self._batch.append((key, tombstone))
            self._bytes_read += entry.end - entry.begin
            if len(self._batch) >= BATCH_ENTRIES:
                self._count_batch()
        self._count_batch()

    def _count_batch(self) -> None:
        """Count the keys whose latest entries are in the batch."""
        hashes = np.fromiter((hash(key.key) for key, _ in self._batch), dtype=np.int64)
        for (key, tombstone), first in zip(
            self._batch, self._seen.new(hashes).tolist(), strict=True
        ):
            if first and not tombstone:
                self.tally.add_live_key(key)
        self._batch.clear()
        if self._progress:
            self._progress(self._bytes_read, self.file.bytes)

    def compact_revision(self) -> int:
        """Return the revision of the last compaction, 0 if there was none."""
        for entry in self.file.bucket(b"meta"):
            if entry.key == b"finishedCompactRev" and entry.end - entry.begin >= 8:
                return int.from_bytes(entry.data[entry.begin : entry.begin + 8], "big")
        return 0
