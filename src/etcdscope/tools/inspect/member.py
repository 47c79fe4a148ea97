"""Checks one data directory: each of its parts, and whether they fit together."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Final

from msgspec import Struct, field

from etcdscope.clients.etcd.membership import MembersAtIndex
from etcdscope.clients.etcd.raft_snapshot import LogPosition
from etcdscope.clients.etcd.wal import segments_of
from etcdscope.inputs.errors import reason_of
from etcdscope.model.knowledge.behaviours import (
    KNOWN_FILE_FORMATS,
    NEWEST_KNOWN_SERIES,
    READS_CLUSTER_FROM_DATABASE,
)
from etcdscope.model.knowledge.version import Version, series_text
from etcdscope.model.records import replace
from etcdscope.tools.inspect.contents import Contents
from etcdscope.tools.inspect.database import (
    MemberDatabase,
    check_database,
)
from etcdscope.tools.inspect.files import DATABASE, MemberFiles, member_files
from etcdscope.tools.inspect.member_lists import amended
from etcdscope.tools.inspect.raft_log import RaftLog, check_raft_log, read_snapshots
from etcdscope.tools.inspect.results import (
    BytesRead,
    DataProblem,
    DirectoryReport,
    Part,
    PartStatus,
)

# Given a path and its size, returns what follows the reading.
Progress = Callable[[str, int], AbstractContextManager[BytesRead]]

_IN_USE: Final = (
    "etcd is running on this directory, so its files change while they are read. Use"
    " `etcdscope check`, or stop the member first."
)
_EMPTIED: Final = (
    "It is empty. If a volume belongs here, mount it and inspect it again. Do not start etcd on an"
    " empty directory with its old flags: it can found a second cluster."
)


class InspectedMember(Struct, frozen=True):
    """What is needed to compare a directory with others, and to plan a recovery.

    ``data_dir``, ``wal_dir``: absolute paths; "" for an archive, and for a WAL in its usual place.
    ``exact``: the member list from where etcd takes it, after the last committed entry that can
    be read. ``pending``: that list once all entries are committed. ``stored``: the database's.
    ``checksums``: of the committed entries since its raft snapshot, if the log is intact.
    ``logged_commit``: the committed index in the WAL, which can lag behind the database.
    """

    report: DirectoryReport
    data_dir: str = ""
    wal_dir: str = ""
    database_file: str = DATABASE
    exact: MembersAtIndex | None = None
    pending: MembersAtIndex = MembersAtIndex()
    stored: MembersAtIndex = MembersAtIndex()
    checksums: Mapping[int, int] = field(default_factory=dict)
    contents: Contents = field(default_factory=Contents)
    logged_commit: int = 0
    emptied: bool = False  # there are no files
    founded: bool = False  # the WAL reaches back to a start with an empty database
    rebuildable: bool = False  # and etcd replays all of it
    forgets_restore: bool = False  # as a leader, it would send new members a log without that data
    removed: bool = False
    out_of_space: bool = False  # a NOSPACE alarm is active
    alarm_active: bool = False  # CORRUPT, for any member
    corrupt_alarm: bool = False
    diverged: bool = False  # its keys differ from those of a majority
    stray: bool = False  # it would run apart from the other members

    @property
    def id(self) -> int:
        return int(self.report.member_id or "0", 16)

    @property
    def members(self) -> MembersAtIndex:
        """Return the member list as far as this directory shows it."""
        return amended(self.exact, [self.stored])


def _no_progress(_path: str, _total_bytes: int) -> AbstractContextManager[BytesRead]:
    return nullcontext(lambda _bytes: None)


def inspect_path(
    path: str, wal_dir: Path | None = None, progress: Progress = _no_progress
) -> list[InspectedMember]:
    """Inspect a directory, or each member in an archive. What cannot be read is "unknown"."""
    wal = str(wal_dir.absolute()) if wal_dir else ""
    try:
        with member_files(path, wal_dir) as members:
            return [replace(_inspect(files, progress), wal_dir=wal) for files in members]
    except OSError as error:
        note = f"Cannot read {error.filename or path}: {reason_of(error)}."
        if isinstance(error, PermissionError):
            note += " Run this as root or as etcd's user."
        return [InspectedMember(DirectoryReport(path=path, notes=(note,)))]


def _inspect(files: MemberFiles, progress: Progress) -> InspectedMember:
    if files.emptied and not files.wal:
        report = DirectoryReport(path=files.path, notes=(_EMPTIED,))
        return InspectedMember(report, files.data_dir, emptied=True)
    if files.in_use():
        return InspectedMember(DirectoryReport(path=files.path, notes=(_IN_USE,)))
    with progress(files.path, files.total_bytes()) as advance:
        database = check_database(files.snap.get(DATABASE), advance)
        if segments_of(files.wal):
            log = check_raft_log(files, database.version, advance)
        else:
            log = _missing_log(database)
            read_snapshots(log, files.snap)
        name, received = DATABASE, f"{log.snapshot.entry:016x}.snap.db"
        if received in files.snap and not database.problems and _is_behind(database, log):
            name, database = received, check_database(files.snap[received], advance)
            log.notes.append(f"A start replaces the database by {received}, which the leader sent.")
    exact = _exact_list(log, database)
    members = amended(exact, [database.member_list])
    if log.member_id is None and len(members.known) == 1:
        (log.member_id,) = members.known
    report = _report(files, log, database, members)
    return InspectedMember(
        report,
        files.data_dir,
        database_file=name,
        exact=exact,
        pending=log.list_after(members, log.unbroken.stop),
        stored=database.member_list,
        checksums={} if log.problems else _committed_checksums(log),
        contents=database.contents,
        logged_commit=log.commit,
        founded=report.wal == "intact" and LogPosition() in log.markers and not log.restored,
        rebuildable=report.wal == "intact" and not any(one.entry for one in log.markers),
        forgets_restore=log.restored and not log.snapshot.entry,
        removed=log.member_id in members.removed,
        out_of_space=database.out_of_space,
        alarm_active=bool(database.corrupt),
        corrupt_alarm=log.member_id in database.corrupt,
    )


def _exact_list(log: RaftLog, database: MemberDatabase) -> MembersAtIndex | None:
    applied = 0 if database.problems else database.applied_index or 0
    if applied and READS_CLUSTER_FROM_DATABASE.of(database.version):
        start = database.member_list
    elif log.last is not None and not log.problems and applied <= log.last.entry:
        start = log.lists.get(log.snapshot) or MembersAtIndex()
    else:  # a damaged WAL may not reach the newest raft snapshot
        readable = filter(None, log.lists.values())
        start = max(readable, key=lambda one: one.index, default=MembersAtIndex())
    found = log.list_after(start, max(log.commit, applied))
    return found if found.members else None


def _committed_checksums(log: RaftLog) -> dict[int, int]:
    return {index: checksum for index, checksum in log.checksums.items() if index <= log.commit}


def _missing_log(database: MemberDatabase) -> RaftLog:
    log = RaftLog()
    log.add_problem(
        "There is no segment, so etcd would take itself for a new member. If it runs with"
        " --wal-dir, give inspect the same flag, and check that its volume is mounted.",
        prevents_start=len(database.members) > 1,  # "member has already been bootstrapped"
    )
    return log


def _is_behind(database: MemberDatabase, log: RaftLog) -> bool:
    return (database.applied_index or 0) < log.snapshot.entry


def _mismatches(
    log: RaftLog, database: MemberDatabase, members: MembersAtIndex
) -> Iterator[DataProblem]:
    applied = database.applied_index or 0
    if _is_behind(database, log) and not any(one.prevents_start for one in database.problems):
        message = (
            f"It has applied {applied} entries, but etcd needs the {log.snapshot.entry} that its"
            " raft snapshot covers."
        )
        yield DataProblem("database", message, prevents_start=True)
    replayed = not any(one.prevents_start for one in log.problems)
    if log.last is not None and replayed and applied > log.last.entry and not database.problems:
        message = (
            f"It ends at entry {log.last.entry}, but the database has applied entry {applied}."
            " If started, the member can panic, or skip new writes."
        )
        yield DataProblem("wal", message, prevents_start=False)
    if log.member_id in members.removed:
        yield DataProblem("membership", "It was removed from its cluster.", prevents_start=True)
    if log.member_id in database.corrupt:
        message = "It has a CORRUPT alarm: its data differed from that of the other members."
        yield DataProblem("membership", message, prevents_start=False)


def _report(
    files: MemberFiles, log: RaftLog, database: MemberDatabase, members: MembersAtIndex
) -> DirectoryReport:
    problems = (*log.problems, *database.problems, *_mismatches(log, database, members))
    has_wal = bool(segments_of(files.wal))
    version = database.version or log.version
    own = members.members.get(log.member_id or 0)
    # etcd applies only committed entries, and does not sync the WAL for a commit alone.
    applied = 0 if database.problems else database.applied_index or 0
    return DirectoryReport(
        path=files.path,
        status="damaged" if problems else "intact",
        starts=not any(problem.prevents_start for problem in problems),
        wal=_status("wal", problems) if has_wal else "missing",
        raft_snapshots=_status("raft_snapshots", problems) if has_wal else "unknown",
        database=_status("database", problems) if DATABASE in files.snap else "missing",
        name=own.name if own and own.name else None,
        member_id=f"{log.member_id:x}" if log.member_id else None,
        cluster_id=f"{log.cluster_id:x}" if log.cluster_id else None,
        cluster_version="{}.{}".format(*version) if version else None,
        learner=own.learner if own else None,
        revision=database.revision,
        applied_index=database.applied_index,
        committed_index=max(log.commit, applied) or None,
        last_index=log.last.entry if log.last else None,
        last_term=log.last.term if log.last else None,
        problems=problems,
        notes=(*log.notes, *_unknown_format(version)),
    )


def _unknown_format(version: Version | None) -> Iterator[str]:
    if version and not KNOWN_FILE_FORMATS.holds_for(version):
        yield (
            f"etcdscope does not know etcd {series_text(version)}, and has read the files by the"
            f" rules of {series_text(NEWEST_KNOWN_SERIES)}. Do not rely on this result."
        )


def _status(part: Part, problems: Sequence[DataProblem]) -> PartStatus:
    return "damaged" if any(problem.part == part for problem in problems) else "intact"
