"""Chooses the snapshot to restore, and reads what a plan must know of it."""

import os
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.snapshot_summary import sha256_of
from etcdscope.clients.etcd.stored_members import StoredMember
from etcdscope.core.runbooks.chosen_snapshot import ChosenSnapshot
from etcdscope.inputs.age import Identities
from etcdscope.model.plan import MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.directory import file_chunks
from etcdscope.tools.backup.last_good import with_last_good, with_wipe_noticed
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.naming import cluster_of, is_cluster_id
from etcdscope.tools.backup.results import BackupError, Progress, SnapshotReport
from etcdscope.tools.backup.verify import check_file, failure_report, with_mark

# Other tools go on saving after a wipe, and mark nothing. Each comparison reads a whole file.
COMPARED_SNAPSHOTS: Final = 5


async def choose_snapshot(
    location: BackupLocation, cluster: str, identities: Identities, progress: Progress
) -> ChosenSnapshot:
    """Return the newest good one, or the only file that the location names.

    ``cluster``: its name in the file names, if there are several. Errors: BackupError, OSError.
    """
    names = _of_cluster(await in_thread(lambda: [*location.snapshots()]), cluster)
    if not names:
        of_cluster = f" of the cluster {cluster}" if cluster else ""
        raise BackupError(f"{location.address()} has no snapshot{of_cluster}.")
    reader = _Reader(location, identities, progress)
    name, *earlier = names
    report = await with_wipe_noticed(await reader.verify(name), name, earlier, reader.verify)
    notes: tuple[str, ...] = (*report.problems, *report.notes)
    if name and report.status in ("suspect", "damaged"):
        found = await with_last_good(replace(report, notes=()), name, earlier, reader.verify)
        notes = (f"{report.path} is newer, but {report.status}.", *report.problems, *found.notes)
        if not found.last_good:
            hint = " To restore a suspect file anyway, name it." * (report.status == "suspect")
            raise BackupError(f"{report.path} is {report.status}. {' '.join(notes[1:])}{hint}")
        name = next(one for one in earlier if location.address(one) == found.last_good)
        report, notes = await reader.verify(name), notes[:-1]
    if name not in reader.intact:
        raise BackupError(unusable(report))
    if name and not cluster_of(name):
        await _refuse_after_rollback(report, names[names.index(name) + 1 :], reader)
    return replace(reader.intact[name], notes=notes)


def unusable(report: SnapshotReport) -> str:
    state = "is damaged" if report.status == "damaged" else "cannot be read"
    return f"{report.path} {state}. {' '.join(report.problems)}"


def _of_cluster(names: list[str], cluster: str) -> list[str]:
    """A wipe or a restore changes the id of a cluster, so only names tell clusters apart."""
    if cluster and names != [""]:
        return [name for name in names if cluster_of(name) == cluster]
    named = {one for one in map(cluster_of, names) if one and not is_cluster_id(one)}
    if len(named) > 1:
        raise BackupError(
            f"There are snapshots with the names {join_with_and(sorted(named))}. Choose one of"
            " them with --name."
        )
    return names


async def _refuse_after_rollback(
    chosen: SnapshotReport, earlier: Sequence[str], reader: "_Reader"
) -> None:
    """Nothing shows whether a wipe has lowered the revision, or an intended restore."""
    for name in earlier[:COMPARED_SNAPSHOTS]:
        before = await reader.verify(name)
        if (before.revision or 0) > (chosen.revision or 0):
            raise BackupError(
                f"{chosen.path} has revision {chosen.revision} and {chosen.keys} keys, but the"
                f" older {before.path} has revision {before.revision} and {before.keys} keys. The"
                " cluster lost its data or was restored between them, or they are of two clusters."
                " Name the file that you want."
            )


class _Reader:
    """Fetches each snapshot once. ``intact``: those whose pages could be read, by name."""

    def __init__(
        self, location: BackupLocation, identities: Identities, progress: Progress
    ) -> None:
        self._location, self._identities, self._progress = location, identities, progress
        self._reports: dict[str, SnapshotReport] = {}
        self.intact: dict[str, ChosenSnapshot] = {}

    async def verify(self, name: str) -> SnapshotReport:
        if name not in self._reports:
            self._reports[name] = with_mark(await in_thread(partial(self._read, name)))
        return self._reports[name]

    def _read(self, name: str) -> SnapshotReport:
        address = self._location.address(name)
        try:
            with self._location.fetched(name, self._progress, self._identities) as path:
                report, contents = check_file(path, address, self._progress)
                if contents:
                    self.intact[name] = ChosenSnapshot(
                        # A link such as latest.db moves on with the next backup.
                        address=address if "://" in address else os.path.realpath(address),
                        sha256=file_sha256(path, self._progress),
                        revision=contents.revision,
                        keys=contents.keys,
                        saved_at=self._location.saved_at(name),
                        is_dated=bool(cluster_of(address.rpartition("/")[2])),
                        members=_members(path),
                        series=contents.series,
                        kubernetes=contents.kubernetes,
                    )
        except (BackupError, OSError) as error:
            return failure_report(address, error)
        return report


def file_sha256(path: Path, progress: Progress) -> str:
    with progress("checking SHA-256") as advance:
        return sha256_of(file_chunks(path, advance))


def _members(path: Path) -> tuple[MemberFacts, ...]:
    """Return no member at all if one record is damaged."""
    with BoltFile(path) as file, suppress(ValueError, RecursionError):
        values = (file.value(entry) for entry in file.bucket(b"members"))
        return tuple(
            MemberFacts(
                name=stored.name,
                peer_url=",".join(stored.peer_urls or ()),
                endpoint=next(iter(stored.client_urls or ()), ""),
                is_learner=stored.learner,
            )
            for stored in (msgspec.json.decode(value, type=StoredMember) for value in values)
        )
    return ()
