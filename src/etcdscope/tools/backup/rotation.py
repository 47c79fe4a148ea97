"""Adds one snapshot to the backups of a cluster. No other module prunes them.

The invariant: a good snapshot is deleted only after a later one has been stored that was compared
with it and is fit to replace it, or that the operator has accepted. ``retention`` chooses which.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile
from pathlib import Path
from typing import Final

import msgspec

from etcdscope.clients.etcd.snapshot_marks import SUSPICIONS, Mark, mark_of, suspicion_of
from etcdscope.clients.etcd.snapshot_summary import SnapshotSummary, sha256_of, summary_name
from etcdscope.inputs.packed import temporary_copy
from etcdscope.model.records import replace
from etcdscope.tools.backup.contents import SnapshotContents
from etcdscope.tools.backup.directory import file_chunks, require_temporary_space
from etcdscope.tools.backup.earlier import EarlierBackups
from etcdscope.tools.backup.fitness import Objection, loss_since, summary_of
from etcdscope.tools.backup.location import BackupLocation
from etcdscope.tools.backup.naming import cluster_of, earlier_than, of_other_ids, snapshot_name
from etcdscope.tools.backup.packing import PLAIN, Packing, compressed, write_stored
from etcdscope.tools.backup.results import HashResult, Progress, no_progress
from etcdscope.tools.backup.retention import expired

_MAX_CLOCK_SKEW: Final = timedelta(minutes=5)  # between hosts that save at the same time
_LOSSES: Final = (Mark.ROLLBACK, Mark.KEYS_LOST)
_ALARM: Final = Objection(
    Mark.CORRUPT, "etcd's CORRUPT alarm is active, so this snapshot may hold wrong data."
)
_DIVERGED: Final = Objection(
    Mark.DIVERGED, "The members have different data, and no majority confirms this member's hash."
)
_ONLY_DISARMED: Final = Objection(
    Mark.CORRUPT, "The CORRUPT alarm was disarmed, but the member of --endpoints is not repaired."
)
_UNTIL_CONFIRMED: Final = {
    Mark.CORRUPT: "The CORRUPT alarm was disarmed",
    Mark.DIVERGED: "The members had different data at an earlier backup",
}


@dataclass(frozen=True, slots=True)
class RotationPolicy:
    """``keep``: None keeps all. ``accept``: the operator vouches for the cluster's present data.

    ``trust_member``: the operator does without a comparison of the members.
    """

    keep: int | None = None
    accept: bool = False
    packing: Packing = PLAIN
    trust_member: bool = False


class Rotation:
    """One run of ``backup save``. Call the methods in order; they block.

    ``predecessor``: for the first snapshot with a cluster id, the last good one with another id.
    Errors: BackupError, OSError.
    """

    def __init__(
        self,
        location: BackupLocation,
        cluster: str,
        now: datetime,
        policy: RotationPolicy,
        progress: Progress = no_progress,
    ) -> None:
        self._location = location
        self._cluster = cluster
        self._now = now
        self._policy = policy
        self._progress = progress
        # Listed once, so that a file which a concurrent run adds is never deleted uncompared.
        self._files = set(location.names())
        managed = [*filter(self._is_managed, self._files)]
        self._earlier = earlier_than(self._name(), managed)
        self._relevant = [*self._since_acceptance()]
        self._summaries: dict[str, SnapshotSummary] = {}
        self._unreadable: Objection | None = None
        self.stored = EarlierBackups(location, self._files, progress)
        others = [] if self._earlier or policy.accept else of_other_ids(cluster, managed)
        self.predecessor = next((name for name in others if not suspicion_of(name)), None)

    def read_earlier(self) -> None:
        """Summarize the newest snapshot, the last good one, and all that would be deleted."""
        keep = self._policy.keep
        expiring = expired(self._earlier, self._name(), keep) if keep else []
        if self._unaccepted_loss():
            return
        if self.predecessor and (summary := self.stored.summary(self.predecessor)):
            self._summaries[self.predecessor] = summary
        found_good = False
        for name in self._relevant:
            recent = not found_good and (name == self._relevant[0] or not suspicion_of(name))
            if (recent or name in expiring) and (summary := self._summary(name)):
                # Over weeks, ordinary work can replace most keys, so only their number counts.
                self._summaries[name] = summary if recent else replace(summary, key_sample=())
                found_good = found_good or (summary.reliable and not suspicion_of(name))

    def receiving(self, size: int) -> AbstractContextManager[Path]:
        """Provide the file for the download. Plaintext to be encrypted stays in $TMPDIR."""
        if not self._policy.packing.suffix:
            return self._location.staged(self._name(), size)
        require_temporary_space(size)
        return temporary_copy(())

    def objections(
        self, new: SnapshotContents, member: HashResult, *, stands_in: bool = False
    ) -> list[Objection]:
        """Return why the snapshot is suspect. A loss comes first, because its mark must last."""
        losses = (loss_since(name, old, new) for name, old in self._summaries.items())
        found = (
            self._unaccepted_loss() or next(filter(None, losses), None),
            _ALARM if new.corrupt_alarm else self._wrong_data(member, stands_in=stands_in),
            self._unreadable,
            self._dated_in_future(),
        )
        return [*filter(None, found)]

    def store(
        self,
        received: Path,
        new: SnapshotContents,
        objections: list[Objection],
        member: HashResult = "confirmed",
        *,
        caught_up: bool = True,
    ) -> str:
        """Publish the verified snapshot, and return its name."""
        if objections:
            name = self._name(objections[0].mark)
        elif self._policy.accept:
            name = self._name(Mark.ACCEPTED)
        else:
            trusted = caught_up and (member == "confirmed" or self._policy.trust_member)
            name = self._name(None if trusted else Mark.UNCONFIRMED)
        if self._policy.packing.suffix:
            self._store_packed(received, name, summary_of(new))
        else:
            self._location.publish(received, name, self._progress)
        return name

    def prune(self, saved: str) -> list[str]:
        keep = self._policy.keep
        if not keep or not expired(self._earlier, saved, keep):
            return []  # which spares reading the files
        names = expired(self._earlier, saved, keep, self.stored.condition)
        for name in reversed(names):  # an acceptance must outlive the snapshots before it
            self._location.delete(name)
        if names:
            self._delete_unused_summaries(names)
        return names

    def _delete_unused_summaries(self, pruned: list[str]) -> None:
        """Failed runs leave some too. One newer than all pruned files may be of a run under way."""
        described = {name[1:].removesuffix(".json") for name in self._files}
        remaining = self._files.difference(pruned)
        for name in (pruned[0], *earlier_than(pruned[0], described)):
            if name not in remaining and summary_name(name) in self._files:
                self._location.delete(summary_name(name))

    def _name(self, mark: Mark | None = None) -> str:
        return snapshot_name(self._cluster, self._now, mark, self._policy.packing.suffix)

    def _is_managed(self, name: str) -> bool:
        """Leave alone what the operator's own script has made of our plain snapshots."""
        packed_by_us = bool(self._policy.packing.suffix) or summary_name(name) in self._files
        return name.endswith(".db") or packed_by_us

    def _since_acceptance(self) -> Iterator[str]:
        if self._policy.accept:
            return
        for name in self._earlier:
            yield name
            if mark_of(name) is Mark.ACCEPTED:
                return

    def _unaccepted_loss(self) -> Objection | None:
        """New writes soon outgrow a loss, so it counts until the operator accepts it."""
        for name in reversed(self._relevant):
            if (mark := mark_of(name)) and mark in _LOSSES:
                return Objection(mark, f"Before {name} was saved, {SUSPICIONS[mark]}.")
        return None

    def _wrong_data(self, member: HashResult, *, stands_in: bool) -> Objection | None:
        """Once members have differed, only a majority of hashes proves that this one is right."""
        if member == "differs":
            return _DIVERGED
        marks = map(mark_of, takewhile(suspicion_of, self._relevant))
        for mark in marks:
            if mark is Mark.CORRUPT and stands_in:
                return _ONLY_DISARMED
            if mark in _UNTIL_CONFIRMED and member != "confirmed":
                reason = "but no majority of the members confirms this member's hash"
                return Objection(mark, f"{_UNTIL_CONFIRMED[mark]}, {reason}.")
        return None

    def _dated_in_future(self) -> Objection | None:
        """With a wrong clock, the names no longer tell which backup is the last good one."""
        limit = snapshot_name(self._cluster, self._now + _MAX_CLOCK_SKEW)
        own = (name for name in self._files if cluster_of(name) == self._cluster)
        if (latest := max(filter(self._is_managed, own), default="")) <= limit:
            return None
        return Objection(
            Mark.UNCOMPARED,
            f"{latest} is dated in the future, so the order of the backups is unknown. First"
            " correct this host's clock or, if it is right, move that file elsewhere.",
        )

    def _summary(self, name: str) -> SnapshotSummary | None:
        summary = self.stored.summary(name)
        reason = self.stored.unverified.get(name)
        if reason and name in self._location.names():  # else a concurrent run has pruned it
            self._unreadable = Objection(Mark.UNCOMPARED, f"{name} cannot be compared. {reason}")
        return summary

    def _store_packed(self, plain: Path, name: str, summary: SnapshotSummary) -> None:
        packing, location = self._policy.packing, self._location
        with ExitStack() as stack:
            source = compressed(plain, stack, self._progress) if packing.compress else plain
            staged = stack.enter_context(location.staged(name, source.stat().st_size))
            write_stored(source, staged, packing.recipients, self._progress)
            with self._progress("checking SHA-256") as advance:
                summary = replace(summary, sha256=sha256_of(file_chunks(staged, advance)))
            # The summary comes first, so that no encrypted snapshot is ever without one.
            location.write(summary_name(name), msgspec.json.encode(summary))
            location.publish(staged, name, self._progress)
