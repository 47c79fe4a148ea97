"""Checks the WAL and the raft snapshots in the order in which a starting etcd reads them.

etcd first scans all segments for snapshot markers (ValidSnapshotEntries), then loads the newest
snapshot file that has a marker (LoadNewestAvailable), and replays the WAL from there (ReadAll).
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Final
from zlib import crc32

from google.protobuf.message import DecodeError

from etcdscope.clients.etcd.membership import (
    MemberChange,
    MembersAtIndex,
    list_in_v2_store,
    member_change,
    version_in_entry,
    version_in_v2_store,
)
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.raft_snapshot import LogPosition, read_raft_snapshot
from etcdscope.clients.etcd.wal import (
    RecordType,
    WalError,
    WalFault,
    WalReader,
    WalSegment,
    has_later_writes,
    segments_from,
    segments_of,
)
from etcdscope.model.knowledge.behaviours import (
    IGNORES_SNAPSHOT_FILES,
    REFUSES_FIELD_OVERRUN,
    REFUSES_LONG_RECORDS,
)
from etcdscope.model.knowledge.version import Version
from etcdscope.tools.inspect.files import MemberFiles
from etcdscope.tools.inspect.results import BytesRead, DataProblem, Part

_LONG_RECORD_BYTES: Final = 10 * 2**20  # maxWALEntrySizeLimit
BOOTSTRAP_TERM: Final = 1  # each member writes these entries itself, from its own flags


@dataclass(slots=True)
class RaftLog:
    """``snapshot``: where etcd begins its replay. ``last``: the last entry that it can read.

    ``checksums``: of the replayed entries, by index.
    ``unbroken``: the last series of entries without a gap, even if etcd would refuse the WAL.
    ``changes``: those of the member list in it. ``lists``: the member list of each raft snapshot.
    """

    member_id: int | None = None
    cluster_id: int | None = None
    version: Version | None = None  # of the cluster
    commit: int = 0
    markers: list[LogPosition] = field(default_factory=list)
    snapshot: LogPosition = field(default_factory=LogPosition)
    last: LogPosition | None = None
    checksums: dict[int, int] = field(default_factory=dict)
    unbroken: range = range(0)
    changes: list[MemberChange] = field(default_factory=list)
    lists: dict[LogPosition, MembersAtIndex | None] = field(default_factory=dict)
    problems: list[DataProblem] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def restored(self) -> bool:
        """Return whether the WAL still shows the raft snapshot with which a restore begins it."""
        return any(marker.entry and marker.term == BOOTSTRAP_TERM for marker in self.markers)

    def scan_entry(self, entry: Message) -> None:
        index = entry.index
        continues = self.unbroken and self.unbroken.start <= index <= self.unbroken.stop
        self.unbroken = range(self.unbroken.start if continues else index, index + 1)
        while self.changes and self.changes[-1].entry >= index:  # a new leader has replaced them
            self.changes.pop()
        if change := member_change(entry):
            self.changes.append(change)
        self.version = version_in_entry(entry) or self.version

    def list_after(self, start: MembersAtIndex, index: int) -> MembersAtIndex:
        """Apply the entries up to ``index`` to a member list, as far as the WAL has them."""
        if start.index + 1 not in self.unbroken:
            return start
        return start.after(self.changes, min(index, self.unbroken.stop - 1))

    def add_entry(self, entry: Message) -> None:
        self.last = LogPosition(entry.term, entry.index)
        if entry.term > BOOTSTRAP_TERM:
            self.checksums[entry.index] = crc32(entry.data, entry.term)

    def add_problem(self, message: str, *, prevents_start: bool, part: Part = "wal") -> None:
        self.problems.append(DataProblem(part, message, prevents_start))


class _Refusal(Exception):
    """etcd would exit at this point. The message says why."""


def check_raft_log(files: MemberFiles, version: Version | None, progress: BytesRead) -> RaftLog:
    """Check a WAL of at least one segment. Errors: OSError."""
    log, segments = RaftLog(), segments_of(files.wal)
    _check_sequence(log, segments)
    _scan(log, segments, version, progress)
    _choose_snapshot(log, files.snap, version)
    if any(problem.prevents_start for problem in log.problems):
        return log
    try:
        _replay(log, segments_from(segments, log.snapshot.entry))
    except _Refusal as refusal:
        # The WAL need not reach back further than the newest snapshot.
        lost_snapshot = {problem.part for problem in log.problems} == {"raft_snapshots"}
        part: Part = "raft_snapshots" if lost_snapshot else "wal"
        log.add_problem(str(refusal), prevents_start=True, part=part)
    return log


def _check_sequence(log: RaftLog, segments: Sequence[WalSegment]) -> None:
    for before, after in pairwise(segments):
        if after.sequence != before.sequence + 1:
            message = f"A segment is missing between {before.name} and {after.name}."
            log.add_problem(message, prevents_start=True)


def _scan(
    log: RaftLog, segments: Sequence[WalSegment], version: Version | None, progress: BytesRead
) -> None:
    reader = WalReader(segments)
    try:
        for kind, record in _with_progress(reader, progress):
            if kind == RecordType.ENTRY:
                log.scan_entry(record)
            elif kind == RecordType.HARD_STATE:
                log.commit = record.commit
            elif kind == RecordType.SNAPSHOT:
                log.markers.append(LogPosition(record.term, record.index))
            elif kind == RecordType.IDENTITY and log.member_id is None:
                log.member_id, log.cluster_id = record.member_id, record.cluster_id
    except WalError as error:
        if not _is_repaired(error, segments, version):
            log.add_problem(str(error), prevents_start=True)
        elif error.fault is WalFault.OVERRUN:  # no crash leaves that, but etcd cannot tell
            log.add_problem(f"{error} A start erases the log from there.", prevents_start=False)
        else:
            _check_tail(log, reader, torn=True)
    else:
        _check_tail(log, reader, torn=False)


def _with_progress(reader: WalReader, progress: BytesRead) -> Iterator[tuple[int, Message]]:
    offset = 0
    for record in reader:
        progress(max(reader.offset - offset, 0))
        offset = reader.offset
        yield record


def _is_repaired(error: WalError, segments: Sequence[WalSegment], version: Version | None) -> bool:
    if REFUSES_LONG_RECORDS.of(version) and error.claimed_bytes >= _LONG_RECORD_BYTES:
        return False
    if REFUSES_FIELD_OVERRUN.of(version) and error.fault is WalFault.OVERRUN:
        return False
    return error.unfinished and error.segment == segments[-1]


def _check_tail(log: RaftLog, reader: WalReader, *, torn: bool) -> None:
    where = f"byte {reader.offset} of {reader.segment.name}"
    if has_later_writes(reader.segment, reader.offset):
        log.add_problem(
            f"The log breaks off at {where}, although more writes follow. A start erases them.",
            prevents_start=False,
        )
    elif not reader.offset:
        log.add_problem(f"{reader.segment.name} has no records.", prevents_start=False)
    elif torn:
        log.notes.append(
            f"The last record, at {where}, is incomplete, as after a crash. etcd removes it when"
            " it starts."
        )


def read_snapshots(log: RaftLog, snap: Mapping[str, Path]) -> list[str]:
    """Fill ``log.lists``, and return the names of the damaged files. Errors: OSError."""
    damaged = []
    for name in sorted(name for name in snap if name.endswith(".snap")):
        try:
            position, store = read_raft_snapshot(snap[name])
        except DecodeError:
            damaged.append(name)
        else:
            log.lists[position] = list_in_v2_store(store, position.entry)
            log.version = max(filter(None, (log.version, version_in_v2_store(store))), default=None)
    return damaged


def _choose_snapshot(log: RaftLog, snap: Mapping[str, Path], version: Version | None) -> None:
    # A crash while a snapshot arrives from the leader leaves a marker that is not committed.
    markers = {marker for marker in log.markers if marker.entry <= log.commit}
    newest = max(markers, default=LogPosition())
    if IGNORES_SNAPSHOT_FILES.of(version):
        log.snapshot = newest
        return
    needed = f"{newest.term:016x}-{newest.entry:016x}.snap"
    for name in read_snapshots(log, snap):
        if name != needed:
            log.notes.append(f"{name} cannot be decoded, but etcd does not need it.")
    readable = log.lists.keys()
    log.snapshot = max(markers & readable, default=LogPosition())
    # Where the WAL breaks off early, its last marker may be of a file that etcd has purged.
    if log.snapshot != newest and not any(position > newest for position in readable):
        state = "is damaged" if needed in snap else "is missing"
        log.add_problem(
            f"{needed} {state}, so etcd replays the WAL from entry {log.snapshot.entry + 1}.",
            prevents_start=False,
            part="raft_snapshots",
        )


def _replay(log: RaftLog, segments: Sequence[WalSegment]) -> None:
    start = log.snapshot.entry
    if not segments:
        raise _Refusal(f"The WAL segment with entry {start + 1} is missing.")
    log.last, identity = log.snapshot, None
    for kind, record in _replayed_records(segments):
        if kind == RecordType.ENTRY and record.index > start:
            if record.index > log.last.entry + 1:
                raise _Refusal(f"The WAL lacks entries {log.last.entry + 1} to {record.index - 1}.")
            log.add_entry(record)
        elif kind == RecordType.IDENTITY:
            if identity not in (None, record):
                raise _Refusal("The WAL has records of different members.")
            identity = record
    if identity is None or not identity.member_id:
        raise _Refusal("The WAL does not say which member it belongs to.")
    if log.commit > log.last.entry:
        raise _Refusal(f"Entry {log.commit} is committed, but the WAL ends at {log.last.entry}.")
    if not log.last.entry and (log.problems or log.notes):
        raise _Refusal("The WAL has no entries, not even the list of members.")


def _replayed_records(segments: Sequence[WalSegment]) -> Iterator[tuple[int, Message]]:
    reader = WalReader(segments)
    try:
        for kind, record in reader:
            if record is None:
                raise _Refusal(f"{reader.segment.name} has a record of the unknown type {kind}.")
            yield kind, record
    except WalError as error:
        if not error.unfinished:  # the scan has reported an unfinished record
            raise _Refusal(str(error)) from None
