"""Reads changes from a database file or a snapshot."""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry.changes.summarizer import ChangeSummarizer
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.offline import damage_notes
from etcdscope.agent.sources.registry.reader.change import KeyChange, write_of
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.proto import message
from etcdscope.clients.etcd.stored_revisions import revisions_of
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.records import replace

_BATCH_CHANGES: Final = 2_000
_KeyValue: Final = type(message("PutResponse")().prev_kv)


class FileReader:
    """Summarizes a file in steps, so that the caller can show progress and stop."""

    def __init__(
        self, file: BoltFile, query: ChangeQuery, times: RevisionTimes, now: float
    ) -> None:
        self._file = file
        self._first, self.last = revisions_of(file)
        self.summarizer = ChangeSummarizer(query, self._first, times, now)
        self._changes = self._read()
        self._finished = False

    def step(self, progress: Callable[[int, int], None]) -> bool:
        """Read some changes, and return whether there are more."""
        batch = list(islice(self._changes, _BATCH_CHANGES))
        self.summarizer.add(batch)
        progress(self.summarizer.revision - self._first, self.last - self._first)
        self._finished = not batch or self.summarizer.done
        return not self._finished

    def summary(self, limit: int, ended_at: float | None = None) -> ChangeSummary:
        file = self._file
        found = self.summarizer.summary(limit, ended_at if self._finished else None)
        intact = file.intact() if self._finished else None
        return replace(
            found,
            of=str(file.path),
            oldest_revision=self._first,
            complete=self._finished and not file.damage_count and intact is not False,
            notes=(*damage_notes(file, intact), *found.notes),
        )

    def _read(self) -> Iterator[KeyChange]:
        file = self._file
        for entry in file.bucket_ascending(b"key"):
            try:
                revision, deleted = mvcc.revision(entry.key)
                pair = _KeyValue.FromString(file.value(entry))
            except (mvcc.MalformedMessageError, DecodeError):
                file.note(f"an entry at byte {entry.offset + entry.begin} cannot be decoded")
                continue
            if not pair.key:  # etcdutl --bump-revision stores an empty record
                continue
            if not deleted:
                yield write_of(pair, is_context=revision <= self._first)
            elif revision > self._first:
                yield KeyChange(pair.key, revision)
