"""Finds out whether a running member's database file and WAL still exist."""

from typing import Final

from etcdscope.agent.sources.procfs.command import configured_directories
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.storage import DataPaths

_DATABASE: Final = b"/member/snap/db"


def is_database_deleted(files: Files, pid: int, paths: DataPaths) -> bool | None:
    """Return None if that cannot be seen. etcd keeps the file open, and does not notice."""
    if paths.data and files.stat(f"{paths.data}/member/snap/db"):
        return False
    maps = files.of(pid, "maps")
    if _DATABASE + b"\n" in maps:  # also beside the old one, after a snapshot has replaced it
        return False
    if _DATABASE + b" (deleted)\n" in maps:
        return True
    return True if paths.data and _has_only_a_wal(files, paths) else None


def is_wal_deleted(files: Files, pid: int, paths: DataPaths) -> bool | None:
    """Return None if that cannot be seen. etcd keeps open the segments that a restart needs."""
    descriptors = f"{files.proc}/{pid}/fd"
    opened = [files.link(f"{descriptors}/{number}") for number in files.names(descriptors)]
    if any(path.endswith(".wal (deleted)") for path in opened):
        return True
    directory = paths.wal
    if directory == paths.data:  # the WAL's own directory was not found
        configured = configured_directories(files, pid)
        in_data = configured.wal_dir == f"{configured.data_dir}/member/wal"
        directory = f"{paths.data}/member/wal" if paths.data and in_data else ""
    files = type(files)(files.proc, files.sys)  # with no denials yet
    names = files.names(directory, "WAL directory") if directory else []
    if not directory or files.denied:
        return False if any(path.endswith(".wal") for path in opened) else None
    return not any(name.endswith(".wal") for name in names)  # this shows a moved WAL too


def _has_only_a_wal(files: Files, paths: DataPaths) -> bool:
    """This needs no access to the process, and shows a moved file too.

    etcd creates its database before its WAL.
    """
    files = type(files)(files.proc, files.sys)  # with no denials yet
    has_wal = any(name.endswith(".wal") for name in files.names(paths.wal))
    has_database = "db" in files.names(f"{paths.data}/member/snap", "snapshot directory")
    return has_wal and not has_database and not files.denied
