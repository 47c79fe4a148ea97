"""The disk copy of the queue: a SQLite file, ``queue.db``, written by one thread at a time.

SQLite's write-ahead log discards a half-written tail after a crash and reuses the space of
delivered messages. With ``synchronous=FULL`` each commit waits for the disk, in a worker thread.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import apsw

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS queue (
  sink TEXT NOT NULL, seq INTEGER NOT NULL, at REAL NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY (sink, seq)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS dropped (sink TEXT PRIMARY KEY, count INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS record (
  kind TEXT NOT NULL, key TEXT NOT NULL, body BLOB NOT NULL, PRIMARY KEY (kind, key)
) WITHOUT ROWID;
"""
# Format 1 has no number. Format 2 adds the records, and compresses remote write requests.
# Format 3 has one kind of silence, and the keys of its alerts in each message.
FORMAT: Final = 3
# Another process that reads the file may lock it for this long.
_BUSY_MS: Final = 2_000


class QueueFileError(Exception):
    """The file could not be read or written; the message says which and why."""


@dataclass(frozen=True, slots=True)
class QueueEntry:
    """One message for one receiver. ``at``: unix seconds when it was queued."""

    sink: str
    seq: int
    at: float
    body: bytes


class QueueFile:
    """Stores entries until they are removed. Every call blocks; calls must not overlap."""

    def __init__(self, path: Path) -> None:
        """Open the file. A damaged one is renamed to ``*.damaged`` and reported in ``damage``."""
        self.path = path
        self.damage = ""
        try:
            self._connection = self._open_or_replace()
        except (apsw.Error, OSError) as error:
            raise QueueFileError(f"cannot open {path}: {error}") from error

    @property
    def format(self) -> int:
        """Return its number, which ``queue_upgrade.py`` raises to ``FORMAT``."""
        return int(self._connection.pragma("user_version"))

    def entries(self) -> list[QueueEntry]:
        """Return all entries by receiver, oldest first."""
        rows = self._connection.execute("SELECT sink, seq, at, body FROM queue ORDER BY sink, seq")
        return [QueueEntry(*row) for row in rows]

    def dropped(self) -> dict[str, int]:
        """Return the number of dropped messages by receiver."""
        return dict(self._connection.execute("SELECT sink, count FROM dropped"))

    def records(self) -> dict[tuple[str, str], bytes]:
        """Return the records of incidents, silences and receivers, by kind and key."""
        rows = self._connection.execute("SELECT kind, key, body FROM record")
        return {(kind, key): body for kind, key, body in rows}

    def write(
        self,
        added: Iterable[QueueEntry],
        removed: Iterable[tuple[str, int]],
        dropped: Iterable[tuple[str, int]] = (),
        records: Iterable[tuple[tuple[str, str], bytes | None]] = (),
    ) -> None:
        """Apply all changes in one transaction. A record without a body is deleted."""
        try:
            with self._connection:
                for key, body in records:
                    self._connection.execute("DELETE FROM record WHERE kind = ? AND key = ?", key)
                    if body is not None:
                        self._connection.execute(
                            "INSERT INTO record VALUES (?, ?, ?)", (*key, body)
                        )
                # First, because a renamed queue may take the keys of another.
                self._connection.executemany(
                    "DELETE FROM queue WHERE sink = ? AND seq = ?", removed
                )
                self._connection.executemany(
                    "INSERT OR REPLACE INTO queue VALUES (?, ?, ?, ?)",
                    ((e.sink, e.seq, e.at, e.body) for e in added),
                )
                self._connection.executemany(
                    "INSERT OR REPLACE INTO dropped VALUES (?, ?)", dropped
                )
        except apsw.Error as error:
            raise QueueFileError(f"cannot write {self.path}: {error}") from error

    def upgrade(
        self,
        added: Iterable[QueueEntry],
        removed: Iterable[tuple[str, int]],
        records: Iterable[tuple[tuple[str, str], bytes | None]],
    ) -> None:
        """Apply the changes and raise the format, in one transaction."""
        try:
            with self._connection:
                self.write(added, removed, (), records)
                self._connection.pragma("user_version", FORMAT)
        except apsw.Error as error:
            raise QueueFileError(f"cannot write {self.path}: {error}") from error

    def close(self) -> None:
        self._connection.close()

    def _open_or_replace(self) -> apsw.Connection:
        try:
            return _connect(self.path)
        except (apsw.NotADBError, apsw.CorruptError) as error:
            renamed = self.path.with_suffix(".damaged")
            self.path.replace(renamed)
            for suffix in ("-wal", "-shm"):  # they belong to the damaged file
                Path(f"{self.path}{suffix}").unlink(missing_ok=True)
            self.damage = (
                f"{self.path} was damaged ({error}): its messages are lost, the file is {renamed}"
            )
            return _connect(self.path)


def _connect(path: Path) -> apsw.Connection:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o600)  # messages contain the names and addresses of members
    connection = apsw.Connection(str(path))
    connection.set_busy_timeout(_BUSY_MS)
    try:
        connection.execute("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL").fetchall()
        version = connection.pragma("user_version")
        if version > FORMAT:
            raise apsw.CantOpenError(f"a newer etcdscope wrote it in format {version}")
        if not connection.table_exists(None, "queue"):
            connection.pragma("user_version", FORMAT)
        connection.execute(_SCHEMA)
        integrity = connection.execute("PRAGMA quick_check(1)").fetchall()
        if integrity != [("ok",)]:
            raise apsw.CorruptError(str(integrity))
    except apsw.Error:
        connection.close()
        raise
    return connection
