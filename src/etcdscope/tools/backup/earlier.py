"""Reads the backups that are already stored, and remembers what is wrong with them."""

from collections.abc import Collection

from etcdscope.clients.etcd.bolt.file import BoltFile, FileError
from etcdscope.clients.etcd.snapshot import check_trailer, is_corrupt_alarm
from etcdscope.clients.etcd.snapshot_marks import suspicion_of
from etcdscope.clients.etcd.snapshot_summary import CHANGED, SnapshotSummary, summary_name
from etcdscope.inputs.errors import FileContentError, UnsupportedPackingError, reason_of
from etcdscope.tools.backup.contents import read_contents
from etcdscope.tools.backup.directory import file_chunks
from etcdscope.tools.backup.fitness import summary_of
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.results import BackupError, Progress
from etcdscope.tools.backup.retention import Soundness


class EarlierBackups:
    """``damaged``, ``unverified``: the files that were found so, each with a sentence on why.

    The methods block, and raise nothing for a file that cannot be read.
    """

    def __init__(
        self, location: BackupLocation, files: Collection[str], progress: Progress
    ) -> None:
        self._location = location
        self._files = files
        self._progress = progress
        self._checked: set[str] = set()
        self.damaged: dict[str, str] = {}
        self.unverified: dict[str, str] = {}

    def summary(self, name: str) -> SnapshotSummary | None:
        """Return None if the file is unverified, or if nothing in it can be restored."""
        try:
            return self._stored_summary(name) or self._read(name, summarize=True)
        except (FileError, BackupError, OSError) as error:
            self._note(name, error)
            return None

    def condition(self, name: str) -> Soundness:
        """Check that the file is as it was saved. Its pages were verified then."""
        if name not in self._checked:
            try:
                self._check(name)
            except (FileError, BackupError, OSError) as error:
                self._note(name, error)
            self._checked.add(name)
        if name in self.damaged:
            return Soundness.DAMAGED
        return Soundness.UNKNOWN if name in self.unverified else Soundness.SOUND

    def _stored_summary(self, name: str) -> SnapshotSummary | None:
        return self._location.summary(name) if summary_name(name) in self._files else None

    def _check(self, name: str) -> None:
        summary = self._stored_summary(name)
        recorded = summary.sha256 if summary else ""
        if recorded and recorded == self._location.sha256(name, self._progress):
            return
        try:
            self._read(name, summarize=False)  # the summary may be what has changed
        except UnsupportedPackingError:
            if summary is None:
                raise
            if recorded:
                self.damaged[name] = f"It {CHANGED}."
            else:
                self.unverified[name] = "It is encrypted, and its summary has no SHA-256."

    def _read(self, name: str, *, summarize: bool) -> SnapshotSummary | None:
        with self._location.fetched(name, self._progress) as path:
            with self._progress("checking an earlier backup") as advance:
                trailer = check_trailer(file_chunks(path, advance))
            if trailer.problem:
                self.damaged[name] = f"It {trailer.problem}."
            with BoltFile(path) as file, self._progress("reading an earlier backup") as advance:
                contents = read_contents(file, advance, key_hashes=True) if summarize else None
                alarm = any(is_corrupt_alarm(entry.key) for entry in file.bucket(b"alarm"))
        self._checked.add(name)
        if file.damaged:
            self.damaged.setdefault(name, f"It has damaged pages: {file.damaged[0]}.")
        if alarm and not suspicion_of(name):  # version 0.2.0 set no marks
            self.damaged.setdefault(name, "It has a CORRUPT alarm, so its data may be wrong.")
        intact = not file.damaged and (trailer.absent or not trailer.problem)
        return summary_of(contents, intact=intact) if contents else None

    def _note(self, name: str, error: Exception) -> None:
        self._checked.add(name)
        if isinstance(error, UnsupportedPackingError) and name.endswith(".age"):
            missing = f"It is encrypted, and {summary_name(name)} is missing or damaged."
            self.unverified[name] = missing
        elif isinstance(error, FileError):
            self.damaged.setdefault(name, "It has no valid meta page.")
        elif isinstance(error, OSError):
            reason = reason_of(error)
            unsupported = isinstance(error, UnsupportedPackingError)
            is_damage = isinstance(error, FileContentError) and not unsupported
            found = self.damaged if is_damage else self.unverified
            found[name] = f"{reason[:1].upper()}{reason[1:]}."
        else:
            self.unverified[name] = str(error)
