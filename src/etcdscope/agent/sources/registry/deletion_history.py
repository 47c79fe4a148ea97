"""Collects the deletions in the history of a cluster or a snapshot. It keeps no values."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

import numpy as np
from msgspec import Struct

from etcdscope.agent.sources.registry import places
from etcdscope.agent.sources.registry.object_marks import WriteMarks, marks_of
from etcdscope.agent.sources.registry.reader.change import KeyChange
from etcdscope.agent.sources.registry.reader.events import Progress, no_progress
from etcdscope.agent.sources.registry.reader.history import HistoryTail
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import Message

Decrypt = Callable[[bytes, bytes], bytes]  # key and stored value; returns that value if it cannot
_ROOTS: Final = tuple(b"/" + root + b"/" for root in places.ROOTS)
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

    ``too_long``: the search had to go further back than a watch may.
    """

    first: int
    last: int
    deletions: list[Deletion] = field(default_factory=list)
    too_long: bool = False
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
        return pair.create_revision, pair.lease, _marks_of(pair, self._decrypt)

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


class DeletionSearch:
    """Collects the deletions of a running member, from the newest backwards. Errors: EtcdError.

    ``keys_only``: whether the member tells the lease of a key without its value.
    ``partly``: read the newest part of a history that is too long, as no snapshot will follow.
    """

    def __init__(
        self,
        reader: MemberReader,
        decrypt: Decrypt | None = None,
        *,
        keys_only: bool = False,
        partly: bool = True,
    ) -> None:
        self._reader, self._decrypt, self._keys_only = reader, decrypt, keys_only
        self._partly = partly

    async def after(self, revision: int, progress: Progress = no_progress) -> DeletionHistory:
        """Read as much of the history after a revision as etcd has and a watch may load."""
        tail, floor = await self._begin(revision)
        is_whole = await tail.extend(floor, progress, partly=self._partly)
        history = _deletions_of(tail)
        history.too_long = not is_whole
        return history

    async def since(
        self,
        at: float,
        selects: Callable[[bytes], bool],
        began_earlier: Callable[[DeletionHistory], bool],
        progress: Progress = no_progress,
    ) -> DeletionHistory:
        """Read back to a time, and further while the deletion that is sought ``began_earlier``."""
        tail, floor = await self._begin(0)
        while True:
            first, fits = tail.next_step(floor, None if tail.reaches(at) else at), True
            # With times, a step is only a guess, and a part of it may be enough.
            partly = self._partly or tail.is_dated or not tail.parts
            try:
                fits = await tail.extend(first, progress, partly=partly)
            except EtcdError as error:
                if COMPACTED not in error.code or not tail.parts:
                    raise
                floor = await self._reader.oldest_revision(tail.last, floor)
            is_early_enough = tail.reaches(at)
            if fits and tail.first > floor and not is_early_enough:
                continue
            history = _deletions_of(tail)
            selected = (one for one in history.deletions if selects(one.key))
            under_way = await self.add_last_writes(history.first, selected)
            if tail.first <= floor or (
                is_early_enough and not (under_way or began_earlier(history))
            ):
                return history
            if not fits:
                history.too_long = True
                return history

    async def add_last_writes(self, first: int, deletions: Iterable[Deletion]) -> bool:
        """Complete the deletions of keys that were last written up to the revision ``first``.

        Return whether one of them was already being deleted then.
        """
        unknown = {one.key: one for one in deletions if not one.written}
        under_way = False
        async for pair in self._reader.pairs(sorted(unknown), first, keys_only=self._keys_only):
            one = unknown[pair.key]
            one.created, one.written = pair.create_revision, pair.mod_revision
            one.leased = bool(pair.lease)
            under_way = under_way or is_being_deleted(pair, self._decrypt)
        return under_way

    async def _begin(self, after: int) -> tuple[HistoryTail, int]:
        """Return an empty history, and the oldest revision to which it may be extended."""
        last = await self._reader.current_revision()
        floor = await self._reader.oldest_revision(last, min(max(after, 1), last) - 1)
        return HistoryTail(self._reader, last, self._write_of), floor

    def _write_of(self, pair: Message) -> KeyChange:
        return KeyChange(
            pair.key,
            pair.mod_revision,
            version=pair.version or 1,
            created=pair.create_revision,
            lease=pair.lease,
            marks=_marks_of(pair, self._decrypt),
        )


def _deletions_of(tail: HistoryTail) -> DeletionHistory:
    collector = DeletionCollector(tail.first, tail.last)
    for one in reversed(list(tail)):
        if one.version:
            collector.written(one.key, one.revision, one.created, one.lease, one.marks)
        else:
            collector.deleted(one.key, one.revision)
    return collector.history()


def is_being_deleted(pair: Message, decrypt: Decrypt | None) -> bool:
    marks = _marks_of(pair, decrypt)
    return marks.is_terminating or marks.is_uninstalling


def _marks_of(pair: Message, decrypt: Decrypt | None) -> WriteMarks:
    if not (key := pair.key).startswith(_ROOTS):
        return _NO_MARKS
    return marks_of(decrypt(key, pair.value) if decrypt else pair.value)
