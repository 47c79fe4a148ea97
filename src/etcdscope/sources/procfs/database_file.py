"""Finds out whether a running member's database file still exists."""

from typing import Final

from etcdscope.sources.procfs.files import Files
from etcdscope.sources.procfs.storage import DataPaths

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


def _has_only_a_wal(files: Files, paths: DataPaths) -> bool:
    """This needs no access to the process, and shows a moved file too.

    etcd creates its database before its WAL.
    """
    files = type(files)(files.proc, files.sys)  # with no denials yet
    has_wal = any(name.endswith(".wal") for name in files.names(paths.wal))
    has_database = "db" in files.names(f"{paths.data}/member/snap", "snapshot directory")
    return has_wal and not has_database and not files.denied
