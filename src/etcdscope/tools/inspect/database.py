"""Checks a member's database: its pages, and every value that etcd decodes when it starts."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from zlib import crc32

import msgspec
from google.protobuf.message import DecodeError

from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile, Damage, FileError
from etcdscope.clients.etcd.disk_messages import parse_strictly
from etcdscope.clients.etcd.membership import MembersAtIndex
from etcdscope.clients.etcd.stored_members import StoredMember
from etcdscope.inputs.errors import FileContentError
from etcdscope.model.knowledge.behaviours import CHECKS_KEY_ORDER, READS_CLUSTER_FROM_DATABASE
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.tools.inspect.contents import Contents
from etcdscope.tools.inspect.results import BytesRead, DataProblem

_MESSAGE_OF_BUCKET: Final = {b"lease": "Lease", b"authUsers": "User", b"authRoles": "Role"}
_CLUSTER_BUCKETS: Final = (b"members", b"members_removed", b"cluster")
_NOSPACE_ALARM: Final = 1
_CORRUPT_ALARM: Final = 2
_MOST_PROBLEMS: Final = 3  # of each effect; more would not change what to do


@dataclass(slots=True)
class MemberDatabase:
    """``applied_index``: etcd's consistent index. ``corrupt``: members with a CORRUPT alarm.

    ``version``: that of the cluster, or else that of the file's format, which 3.6 began to record.
    """

    revision: int | None = None
    applied_index: int | None = None
    version: Version | None = None
    members: dict[int, StoredMember] = field(default_factory=dict)
    removed: set[int] = field(default_factory=set)
    corrupt: set[int] = field(default_factory=set)
    out_of_space: bool = False
    contents: Contents = field(default_factory=Contents)
    problems: list[DataProblem] = field(default_factory=list)

    @property
    def member_list(self) -> MembersAtIndex:
        return MembersAtIndex(self.applied_index or 0, self.members, frozenset(self.removed))

    def add_problem(self, message: str, *, prevents_start: bool) -> None:
        if sum(one.prevents_start == prevents_start for one in self.problems) < _MOST_PROBLEMS:
            self.problems.append(DataProblem("database", message, prevents_start))


def check_database(path: Path | None, progress: BytesRead) -> MemberDatabase:
    """Errors: OSError."""
    database = MemberDatabase()
    if path is None or not path.stat().st_size:
        # etcd creates a new one. Whether it gets further depends on the raft snapshots.
        database.add_problem(
            f"member/snap/db is {'empty' if path else 'missing'}.", prevents_start=False
        )
        return database
    try:
        with BoltFile(path) as file:
            _read(file, database, progress)
    except (FileError, FileContentError):
        database.add_problem("Neither of its two meta pages is valid.", prevents_start=True)
    return database


def _read(file: BoltFile, database: MemberDatabase, progress: BytesRead) -> None:
    database.revision, database.applied_index = 1, 0
    about_cluster: list[str] = []  # their effect depends on the version, which is read later
    for bucket, entry in file.walk():
        progress(entry.end - entry.begin)
        try:
            if bucket == b"key":
                _read_revision(database, entry.key, file.value(entry))
            else:
                _read_setting(database, bucket, entry.key, file.value(entry))
        except (DecodeError, mvcc.MalformedMessageError, ValueError, RecursionError):
            name = bucket.decode(errors="replace")
            message = f"The {name} record at byte {entry.offset + entry.begin} cannot be decoded."
            if bucket not in _CLUSTER_BUCKETS:
                database.add_problem(message, prevents_start=True)
            elif len(about_cluster) < _MOST_PROBLEMS:
                about_cluster.append(message)
    panics = READS_CLUSTER_FROM_DATABASE.holds_for(database.version)
    for message in about_cluster:
        database.add_problem(message, prevents_start=panics)
    # A short file opens if only free pages are missing; any other is noted as a damaged page.
    fatal = file.damage_kinds - {Damage.META_HEADER, Damage.TRUNCATED}
    if CHECKS_KEY_ORDER.of(database.version) is False:
        fatal -= {Damage.KEY_ORDER}  # bbolt checks it on opening only since its release 1.3.7
    for damage in file.damaged:
        database.add_problem(f"{damage[0].upper()}{damage[1:]}.", prevents_start=bool(fatal))


def _read_revision(database: MemberDatabase, key: bytes, value: bytes) -> None:
    revision, deleted = mvcc.revision(key)
    pair = parse_strictly("KeyValue", value)
    database.contents.add(key, value)
    # A restore with --bump-revision stores its new revision with an empty value.
    if deleted or not value or pair.mod_revision == revision:
        database.revision = max(database.revision or 1, revision)
    else:
        database.add_problem(
            f"Revision {revision} holds a value of revision {pair.mod_revision}.",
            prevents_start=False,
        )


def _read_meta(database: MemberDatabase, key: bytes, value: bytes) -> None:
    match key:
        case b"consistent_index":
            database.applied_index = _number(value)
        case b"finishedCompactRev" | b"scheduledCompactRev":
            # A compaction can remove the last revision, if that was a deletion.
            compacted = max(database.contents.compacted, mvcc.revision(value)[0])
            database.contents.compacted = compacted
            database.revision = max(database.revision or 1, compacted)
        case b"storageVersion":
            database.version = database.version or version_of(value.decode(errors="replace"))


def _read_setting(database: MemberDatabase, bucket: bytes, key: bytes, value: bytes) -> None:
    match bucket, key:
        case b"meta", _:
            _read_meta(database, key, value)
        case b"auth", b"authRevision":
            _number(value)
        case b"cluster", b"clusterVersion":
            if (version := version_of(value.decode())) is None:
                raise ValueError("no version")
            database.version = version
        case b"members", _:
            database.members[int(key, 16)] = msgspec.json.decode(value, type=StoredMember)
        case b"members_removed", _:
            database.removed.add(int(key, 16))
        case b"alarm", _:
            alarm = parse_strictly("Alarm", key)
            database.out_of_space |= alarm.type == _NOSPACE_ALARM
            database.corrupt |= {alarm.member_id} if alarm.type == _CORRUPT_ALARM else set()
        case _ if bucket in _MESSAGE_OF_BUCKET:
            parse_strictly(_MESSAGE_OF_BUCKET[bucket], value)
            database.contents.settings = crc32(value, database.contents.settings)


def _number(value: bytes) -> int:
    if len(value) != 8:
        raise ValueError("no 64-bit number")
    return int.from_bytes(value)
