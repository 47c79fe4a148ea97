"""Keeps the history that a compaction discards, in a new snapshot or in an existing backup."""

import asyncio
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.runbooks.preconditions import defragmentation_bytes
from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.inputs.paths import state_directory, usable_bytes
from etcdscope.model.plan import ClusterState, Defragment, MemberFacts, Plan
from etcdscope.model.text.formatting import elapsed, size
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.backup.directory import BackupDirectory
from etcdscope.tools.backup.naming import cluster_of, snapshot_name
from etcdscope.tools.backup.results import BackupError, Progress
from etcdscope.tools.backup.source_member import choose_member
from etcdscope.tools.operations.results import HistoryCopy

if TYPE_CHECKING:
    from etcdscope.tools.backup.covering import SnapshotFile

_READ_SECONDS: Final = 5.0
_THROUGH_PODS: Final = "A snapshot needs a direct connection, and etcd is reached through its pods."
_OTHER_DIRECTORY: Final = "--snapshot-dir names another directory."


class HistoryNotKeptError(Exception):
    """The history cannot be kept; the message says why, in whole sentences."""


@dataclass(frozen=True, kw_only=True)
class HistorySnapshots:
    """``clients``: None without a direct connection. ``directory``: None for the default one.

    ``backups``: further files and directories in which a backup may be.
    """

    clients: Clients | None
    directory: Path | None
    backups: Sequence[Path]
    progress: Progress

    async def planned(self, cluster: ClusterState, plan: Plan, revision: int) -> HistoryCopy:
        """Return a backup that covers a compaction, or else the snapshot to save.

        Errors: HistoryNotKeptError.
        """
        with suppress(HistoryNotKeptError, OSError):  # a killed run leaves its partial file
            await in_thread(BackupDirectory(self._directory()).remove_abandoned)
        if found := await self.existing(cluster, revision):
            return HistoryCopy(str(found.path), found.bytes, found.revision, reused=True)
        directory = self._directory()
        expected = max(member.db_bytes or 0 for member in _sources(cluster))
        await in_thread(partial(_require_room, directory, expected, cluster, plan))
        name = snapshot_name(_name_of(cluster), datetime.now(UTC))
        return HistoryCopy(str(directory / name), expected)

    async def save(
        self, planned: HistoryCopy, cluster: ClusterState, seconds: float
    ) -> HistoryCopy:
        """Save and verify the planned snapshot, or leave no file. Errors: HistoryNotKeptError."""
        from etcdscope.tools.backup.save import save_one  # noqa: PLC0415 - it needs numpy

        clients, path, timeout = self._clients(), Path(planned.path), asyncio.timeout(seconds)
        try:
            if self.directory is None:
                await in_thread(partial(_make_private, path.parent))
            async with timeout:
                source = await choose_member([one.endpoint for one in _sources(cluster)], clients)
                location = BackupDirectory(path.parent)
                saved = await save_one(source, clients, location, path.name, self.progress)
        except (BackupError, EtcdError) as error:
            raise HistoryNotKeptError(str(error)) from error
        except OSError as error:
            if timeout.expired():
                raise HistoryNotKeptError(f"It took over {elapsed(seconds)} (--timeout).") from None
            raise HistoryNotKeptError(f"{path.parent}: {reason_of(error)}.") from error
        return HistoryCopy(planned.path, *saved)

    async def existing(self, cluster: ClusterState, revision: int) -> "SnapshotFile | None":
        """Return a backup that covers a compaction. Errors: HistoryNotKeptError."""
        from etcdscope.tools.backup.covering import covering_backup  # noqa: PLC0415 - it needs numpy

        clients, places = self._clients(), [*self.backups]
        with suppress(HistoryNotKeptError):
            places.insert(0, self._directory())
        with suppress(OSError):  # the printed steps save to the working directory
            places += sorted(Path.cwd().glob("etcdscope-*.db*"), reverse=True)
        member = min(_sources(cluster), key=lambda one: one.id == cluster.leader_id)
        async with clients.caller(member.endpoint, _READ_SECONDS) as caller:
            return await covering_backup(places, revision, caller, self.progress)

    def _clients(self) -> Clients:
        if self.clients is None:
            raise HistoryNotKeptError(_THROUGH_PODS)
        return self.clients

    def _directory(self) -> Path:
        try:
            return _or_default(self.directory)
        except SettingsError as error:
            reason = f"There is no directory for it: {error}. --snapshot-dir names one."
            raise HistoryNotKeptError(reason) from error


def newest_snapshot(cluster: ClusterState, directory: Path | None = None) -> Path | None:
    """Return the last snapshot that ``fix`` has saved of this cluster, if it still exists."""
    with suppress(SettingsError, OSError):
        files = _or_default(directory).iterdir()
        return max(
            (one for one in files if cluster_of(one.name) == _name_of(cluster)), default=None
        )
    return None


def _name_of(cluster: ClusterState) -> str:
    """Under a name of its own, a snapshot stays out of the rotation of `backup save`."""
    return f"fix-{cluster.id}"


def _or_default(directory: Path | None) -> Path:
    return (directory or state_directory() / "snapshots").absolute()


def _sources(cluster: ClusterState) -> list[MemberFacts]:
    """A compaction needs a healthy quorum, so there is at least one."""
    return [voter for voter in cluster.voters if voter.healthy]


def _require_room(directory: Path, needed: int, cluster: ClusterState, plan: Plan) -> None:
    try:
        existing = next(one for one in (directory, *directory.parents) if os.path.lexists(one))
        writable = existing.is_dir() and os.access(existing, os.W_OK | os.X_OK)
        usable = usable_bytes(existing) if writable else 0
    except OSError as error:
        raise HistoryNotKeptError(f"{directory}: {reason_of(error)}. {_OTHER_DIRECTORY}") from error
    if not writable:
        raise HistoryNotKeptError(f"{directory} cannot be written. {_OTHER_DIRECTORY}")
    reserve = defragmentation_reserve(needed, cluster, plan)
    if usable < needed + reserve:
        shared = f", and a defragmentation {size(reserve)} more if etcd uses the same disk"
        raise HistoryNotKeptError(
            f"{directory} has {size(usable)} to spare. The snapshot needs {size(needed)}"
            f"{shared if reserve else ''}. {_OTHER_DIRECTORY}"
        )


def defragmentation_reserve(needed: int, cluster: ClusterState, plan: Plan) -> float:
    """Return what must stay free beside a snapshot of ``needed`` bytes, for the plan to go on.

    Any member may share the disk: containers and subvolumes hide that. So only a member that is
    known to have room for both the snapshot and its defragmentation needs no reserve.
    """
    members = (one.member for one in plan.actions if isinstance(one, Defragment) and one.member)
    needs = ((one, defragmentation_bytes(cluster, one)) for one in members)
    return max(
        (need for one, need in needs if (one.disk_free_bytes or 0) < needed + need), default=0
    )


def _make_private(directory: Path) -> None:
    """Create the default directory, whose parent holds the user's other state."""
    directory.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    directory.mkdir(mode=0o700, exist_ok=True)
    if directory.stat().st_mode & 0o077:
        directory.chmod(0o700)
