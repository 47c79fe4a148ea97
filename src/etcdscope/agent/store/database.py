"""The SQLite file: how it is opened, the lock on the data directory, and error messages.

WAL with ``synchronous=NORMAL``: committed data survives a crash of the process. A power failure may
cost the last minutes, but does not corrupt the file. Only checkpoints call fsync, which are
rare, since etcd may use the same disk.
"""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import apsw

from etcdscope.agent.store.migration.tables import STEPS, convert_file, convert_in_memory
from etcdscope.agent.store.schema import FORMAT, SCHEMA
from etcdscope.model.protocols import StoreError

FILE: Final = "history.db"
_APPLICATION: Final = 0x45536370  # "EScp"
# Of new files. A commit writes whole pages, and changes only a few bytes in most of them.
_PAGE_BYTES: Final = 1_024
_CHECKPOINT_BYTES: Final = 4 * 2**20


class DamagedStoreError(StoreError):
    """The file is not a valid SQLite database."""


class DiskError(StoreError):
    """The disk is full, or fails."""


@contextmanager
def translated(path: Path) -> Iterator[None]:
    """Convert SQLite's errors to ``StoreError``."""
    try:
        yield
    except (apsw.CorruptError, apsw.NotADBError) as error:
        raise DamagedStoreError(f"{path} is damaged ({error})") from error
    except apsw.FullError as error:
        raise DiskError(f"no space left for {path}") from error
    except apsw.IOError as error:  # as well if the disk is too full to open the file
        raise DiskError(f"{path}: {error}; check whether its disk is full") from error
    except (apsw.ReadOnlyError, apsw.CantOpenError, apsw.PermissionsError) as error:
        raise StoreError(
            f"{path} cannot be opened for writing: check its owner and mode"
        ) from error
    except apsw.Error as error:
        raise StoreError(f"{path}: {error}") from error


@contextmanager
def transaction(connection: apsw.Connection) -> Iterator[None]:
    """Commit, or roll back on an error. SQLite itself rolls back if the disk is full."""
    connection.execute("BEGIN IMMEDIATE")
    try:
        yield
        connection.execute("COMMIT")
    except BaseException:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        raise


def rows(
    connection: apsw.Connection, question: str, values: tuple[Any, ...] = ()
) -> list[tuple[Any, ...]]:
    return connection.execute(question, values).fetchall()


class Lock:
    """The write lock on a data directory, for one process at a time."""

    def __init__(self, directory: Path) -> None:
        path = directory / "lock"
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise StoreError(
                f"the data directory {directory} is not writable by the user {os.geteuid()}"
                f" ({error.strerror}): change its owner, or use another --data-dir"
            ) from error
        try:
            fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            holder = os.pread(self._descriptor, 20, 0).decode(errors="replace").strip()
            self.release()
            raise StoreError(
                f"another etcdscope (pid {holder or 'unknown'}) uses the data directory "
                f"{directory}: stop it, or use another --data-dir"
            ) from error
        with suppress(OSError):  # the pid is only informative, and the disk may be full
            os.ftruncate(self._descriptor, 0)
            os.pwrite(self._descriptor, f"{os.getpid()}\n".encode(), 0)

    def release(self) -> None:
        os.close(self._descriptor)


def open_for_writing(path: Path, max_pages: int | None = None) -> apsw.Connection:
    """Open the history for writing; create the file if necessary."""
    with translated(path):
        connection = apsw.Connection(os.fspath(path))
        try:
            _prepare(connection, path)
            if max_pages is not None:
                connection.pragma("max_page_count", max_pages)
        except BaseException:
            connection.close()
            raise
    return connection


def _prepare(connection: apsw.Connection, path: Path) -> None:
    connection.set_busy_timeout(5_000)
    tables = connection.execute("SELECT count(*) FROM sqlite_schema").get
    if tables:
        _check(connection, path)
    else:
        connection.pragma("page_size", _PAGE_BYTES)
        connection.pragma("auto_vacuum", 2)  # incremental: the file can shrink
    connection.pragma("journal_mode", "wal")
    connection.pragma("synchronous", 1)  # NORMAL
    connection.pragma("journal_size_limit", 16 * 2**20)
    connection.pragma("wal_autocheckpoint", _CHECKPOINT_BYTES // connection.pragma("page_size"))
    connection.pragma("cache_size", -2_000)
    if not tables:
        path.chmod(0o600)
        with transaction(connection):
            connection.execute(SCHEMA)
            connection.pragma("application_id", _APPLICATION)
            connection.pragma("user_version", FORMAT)
    elif connection.pragma("user_version") != FORMAT:
        with transaction(connection):
            convert_file(connection)


def _check(connection: apsw.Connection, path: Path) -> None:
    if connection.pragma("application_id") != _APPLICATION:
        raise StoreError(f"{path} belongs to another program: use another --data-dir")
    version = connection.pragma("user_version")
    if version != FORMAT and version not in STEPS:
        raise StoreError(
            f"{path} has format {version}, this version reads up to {FORMAT}: "
            "update etcdscope, or use another --data-dir"
        )


def open_for_reading(path: Path) -> apsw.Connection:
    """Open the history read-only; another process may write it."""
    if not path.exists():
        raise StoreError(f"there is no history at {path}: check --data-dir")
    with translated(path):
        connection = apsw.Connection(os.fspath(path), flags=apsw.SQLITE_OPEN_READONLY)
        try:
            connection.set_busy_timeout(5_000)
            connection.pragma("cache_size", -4_000)
            _check(connection, path)
            convert_in_memory(connection)
        except BaseException:
            connection.close()
            raise
    return connection


def set_aside(path: Path) -> Path:
    """Rename a damaged file and its WAL, replacing an earlier one; return the new path."""
    aside = path.with_name(path.name + ".damaged")
    for suffix in ("", "-wal", "-shm"):
        source, target = (p.with_name(p.name + suffix) for p in (path, aside))
        target.unlink(missing_ok=True)
        if source.exists():
            source.replace(target)
    return aside
