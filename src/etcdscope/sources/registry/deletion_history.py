"""Collects the deletions in the history of a cluster or a snapshot. It keeps no values."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

import numpy as np
from msgspec import Struct

from etcdscope.etcd import history
from etcdscope.etcd.caller import Caller
from etcdscope.etcd.proto import Message
from etcdscope.sources.registry import places
from etcdscope.sources.registry.object_marks import WriteMarks, marks_of

Decrypt = Callable[[bytes, bytes], bytes]  # key and stored value; returns that value if it cannot
_ROOTS: Final = tuple(b"/" + root + b"/" for root in places.ROOTS)
_DELETE: Final = 1  # mvccpb.Event.DELETE
_NO_MARKS: Final = WriteMarks()


class Deletion(Struct, gc=False):
    """One key's deletion. All numbers are revisions.

    ``began``: when the object was marked for deletion; otherwise the same as ``revision``.
    ``revision``: when the key was removed, or last written if it is not ``finished``.
    ``created``, ``written``: its first and last write before ``began``; 0 if those are unknown.
    ``superseded``: the key was written again later.
    """

    key: bytes
    began: int
    revision: int
    finished: bool = True
    created: int = 0
    written: int = 0
    leased: bool = False
    superseded: bool = False


@dataclass
class DeletionHistory:
    """The deletions after revision ``first`` and up to ``last``, in the order of their ends.

    Plain etcd records no times. Under Kubernetes, they come from the objects that were written.
    """

    first: int
    last: int
    deletions: list[Deletion] = field(default_factory=list)
    _revisions: list[int] = field(default_factory=list)
    _times: list[float] = field(default_factory=list)

    def note_time(self, revision: int, not_before: float) -> None:
        """Revisions must come in ascending order."""
        if not_before > (self._times[-1] if self._times else 0):
            self._revisions.append(revision)
            self._times.append(not_before)

    def time_of(self, revision: int) -> float | None:
        """Return the latest time that was seen up to the revision, or else the first after it."""
        index = max(bisect_right(self._revisions, revision) - 1, 0)
        return self._times[index] if self._times else None

    def revision_before(self, at: float) -> int | None:
        """Return the last revision that is known to be older; None if there is no such one."""
        index = bisect_left(self._times, int(at))  # objects have whole seconds
        return self._revisions[index - 1] if index else None


class DeletionCollector:
    """Takes the changes of all keys, newest first, as a database file lists them."""

    def __init__(self, first: int, last: int, decrypt: Decrypt | None = None) -> None:
        self._first, self._last, self._decrypt = first, last, decrypt
        self._deletions: list[Deletion] = []
        self._open: dict[bytes, Deletion] = {}  # their last write is still to come
        self._put_hashes, self._put_revisions = array("q"), array("q")
        self._times: list[tuple[int, float]] = []

    def facts_of(self, pair: Message) -> tuple[int, int, WriteMarks]:
        """Return the further arguments of ``written`` for a KeyValue."""
        marks = _NO_MARKS
        if (key := pair.key).startswith(_ROOTS):
            marks = marks_of(self._decrypt(key, pair.value) if self._decrypt else pair.value)
        return pair.create_revision, pair.lease, marks

    def needs(self, key: bytes, revision: int) -> bool:
        return revision >= self._first or key in self._open

    def deleted(self, key: bytes, revision: int) -> None:
        if revision > self._first:
            self._open[key] = deletion = Deletion(key, revision, revision)
            self._deletions.append(deletion)

    def written(
        self, key: bytes, revision: int, created: int, lease: int, marks: WriteMarks
    ) -> None:
        if marks.not_before:
            self._times.append((revision, marks.not_before))
        if revision > self._first:
            self._put_hashes.append(hash(key))
            self._put_revisions.append(revision)
            if marks.is_terminating or marks.is_uninstalling:
                if key not in self._open:
                    self.deleted(key, revision)
                    self._open[key].finished = False
                self._open[key].began = revision
                return
        if deletion := self._open.pop(key, None):
            deletion.created, deletion.written, deletion.leased = created, revision, bool(lease)

    def history(self) -> DeletionHistory:
        found = DeletionHistory(self._first, self._last, self._deletions[::-1])
        for revision, at in reversed(self._times):
            found.note_time(revision, at)
        if found.deletions and self._put_hashes:
            hashes, newest = np.unique(np.array(self._put_hashes), return_index=True)
            wanted = np.fromiter((hash(one.key) for one in found.deletions), np.int64)
            indexes = np.minimum(np.searchsorted(hashes, wanted), len(hashes) - 1)
            puts = np.array(self._put_revisions)[newest[indexes]] * (hashes[indexes] == wanted)
            for deletion, put in zip(found.deletions, puts, strict=True):
                deletion.superseded = bool(put > deletion.revision)
        return found


async def read_deletions(
    caller: Caller,
    after: int = 0,
    *,
    decrypt: Decrypt | None = None,
) -> DeletionHistory:
    """Read as much of the history after a revision as etcd has and can bear. Errors: EtcdError."""
    last = await history.current_revision(caller)
    first = await history.oldest_revision(
        caller, b"", last, max(after, last - history.MAX_REVISIONS, 1) - 1
    )
    collector = DeletionCollector(first, last, decrypt)
    changes: list[tuple[bytes, int] | tuple[bytes, int, int, int, WriteMarks]] = []
    async for events in history.changes(caller, first, last):
        for event in events:
            pair = event.kv
            if event.type == _DELETE:
                changes.append((pair.key, pair.mod_revision))
            else:
                changes.append((pair.key, pair.mod_revision, *collector.facts_of(pair)))
    while changes:
        if len(change := changes.pop()) == 2:
            collector.deleted(*change)
        else:
            collector.written(*change)
    return collector.history()


async def read_last_writes(
    caller: Caller, first: int, deletions: Iterable[Deletion], *, keys_only: bool = False
) -> None:
    """Complete the deletions of keys that were last written before the history's first revision."""
    unknown = {one.key: one for one in deletions if not one.written}
    async for pair in history.pairs_of(caller, sorted(unknown), first, keys_only=keys_only):
        one = unknown[pair.key]
        one.created, one.written = pair.create_revision, pair.mod_revision
        one.leased = bool(pair.lease)
