"""Chooses the revision, reads its keys, and checks them against what the history has after it."""

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Final

from etcdscope.etcd.bolt.file import BoltFile
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.proto import Message
from etcdscope.model.commands.undelete import DeletionCandidate, KeyState, UndeleteRequest
from etcdscope.model.text.formatting import clock, count, day, elapsed
from etcdscope.runtime.threads import in_thread
from etcdscope.sources.registry.bursts import last_large
from etcdscope.sources.registry.deletion_history import (
    Deletion,
    DeletionHistory,
    DeletionSearch,
)
from etcdscope.sources.registry.reader.events import MAX_REVISIONS
from etcdscope.sources.registry.reader.member import MemberReader
from etcdscope.undelete.accident import Accident, suggestion
from etcdscope.undelete.errors import UndeleteError, UnknownStateError
from etcdscope.undelete.guard import NO_CONNECTION, ClusterGuard
from etcdscope.undelete.history import USE_SNAPSHOT, read_history
from etcdscope.undelete.old_keys import KeyFilter, OldKey, OldKeys, Progress, old_key
from etcdscope.undelete.origin import is_same_cluster
from etcdscope.undelete.snapshot import read_snapshot, read_versions, require_intact
from etcdscope.undelete.spool import ValueSpool
from etcdscope.undelete.target import Ledger, UndeleteTarget

# The start of a burst is certain only with this many revisions before it, and as many as it lasts.
_QUIET_REVISIONS: Final = 5_000
# Kubernetes renews its leases every ten seconds, so the newest time is normally younger.
_USUAL_CLOCK_LAG_SECONDS: Final = 60.0
_NO_TIMES: Final = (
    "The history has no times, since only Kubernetes objects record them. All of it was searched,"
    " so the deletion may be older than --since."
)
_CREATED_LATER: Final = "It was created after that revision. To create it, add --latest-values."
_HAD_LATER_VALUE: Final = "It had a later value when it was deleted."
_IS_LATER_VALUE: Final = "This is the value that it had when it was deleted, after that revision."


@dataclass(kw_only=True)
class KeySource:
    """``blind``: if --since found no deletion, why there may have been one, and what to do.

    ``outside_revision``: the last revision that had the keys in the ledger's ``outside``.
    """

    request: UndeleteRequest
    snapshot: BoltFile | None
    guard: ClusterGuard | None
    target: UndeleteTarget
    ledger: Ledger
    progress: Callable[[str, str], AbstractContextManager[Progress]]
    now: float
    notes: list[str] = field(default_factory=list, init=False)
    candidates: tuple[DeletionCandidate, ...] = field(default=(), init=False)
    blind: str = field(default="", init=False)
    outside_revision: int | None = field(default=None, init=False)
    _later: dict[bytes, OldKey] = field(default_factory=dict, init=False)
    _created_later: set[bytes] = field(default_factory=set, init=False)

    async def read(self, spool: ValueSpool) -> OldKeys:
        """Errors: UndeleteError, EtcdError, KubernetesError."""
        if self.snapshot:
            old = await self._from_snapshot(self.snapshot, spool)
        else:
            old = await self._from_history(spool)
        if self.request.latest_values and self._later:
            keys = {one.key: one for one in old.keys} | self._later
            old.keys, value_of = [keys[key] for key in sorted(keys)], old.value_of
            old.value_of = lambda one: (
                spool.read(one.offset, one.length) if one.key in self._later else value_of(one)
            )
        return old

    def report_later_values(self) -> None:
        """Call this when the keys are planned. An outdated value would never be overwritten."""
        planned = [key for key in self._later if self.ledger.state_of(key) is KeyState.MISSING]
        for key in planned:
            self.ledger.remark(
                key, _IS_LATER_VALUE if self.request.latest_values else _HAD_LATER_VALUE
            )
        if self.request.latest_values:
            return
        for key in sorted(self._created_later - self.ledger.outcomes.keys()):
            self.ledger.set(key, KeyState.SKIPPED, _CREATED_LATER)
        if planned:
            self.ledger.warnings.append(
                f"{count(len(planned))} of the keys to create had a later value when they were"
                " deleted. Unless that value was wrong, add --latest-values: no later run replaces"
                " what this one creates."
            )

    async def _from_history(self, spool: ValueSpool) -> OldKeys:
        reader, accident, revision = self._reader(), None, self.request.revision or 0
        if self.request.since is not None:
            history = await self._live_history_since(self.request.since)
            accident, revision = self._search(history, self.request.since)
            if lag := self._clock_lag(history, self.now, accident):
                history = await self._live_history_since(self.request.since - lag)
                self._doubt_the_clocks(history, self.request.since, lag)
        wanted = await self.target.key_filter()
        with self.progress("reading", "keys") as progress:
            old = await read_history(reader, revision, wanted, spool, progress)
        if not old.incomplete:
            await self._check_live_history(old, spool, accident)
        return old

    async def _from_snapshot(self, file: BoltFile, spool: ValueSpool) -> OldKeys:
        await in_thread(lambda: require_intact(file))
        accident, revision = None, self.request.revision
        if self.request.since is not None:
            _, history = await self._read_file(file, None, KeyFilter(()))
            accident, revision = self._search(history, self.request.since)
            if lag := self._clock_lag(history, min(file.path.stat().st_mtime, self.now), accident):
                self._doubt_the_clocks(history, self.request.since, lag)
        old, history = await self._read_file(file, revision, await self.target.key_filter())
        is_ours = await is_same_cluster(file, old, self.target, self.guard)
        if not is_ours:
            self._allow_other_cluster(file)
        if accident is None:
            accident = Accident.find(history, self.target.is_loss, old.revision)
            self._suggest(accident, old.revision)
        if later := list(accident.written_after(old.revision, self.target.selects)):
            versions = {(one.key, one.written) for one in later}
            await self._keep_later(_each(read_versions(file, versions)), accident, old, spool)
        await self._name_outside(accident)
        if is_ours and not accident.chosen and self.guard and self.guard.connect:
            del accident, history  # the next history needs their memory
            await self._check_live_history(old, spool, None)
        return old

    async def _read_file(
        self, file: BoltFile, revision: int | None, wanted: KeyFilter
    ) -> tuple[OldKeys, DeletionHistory]:
        decrypt = self.target.decrypted
        with self.progress("reading", "bytes") as progress:
            return await in_thread(lambda: read_snapshot(file, revision, wanted, decrypt, progress))

    def _allow_other_cluster(self, file: BoltFile) -> None:
        doubt = f"{file.path} seems to be a snapshot of another cluster."
        if not self.request.allow_other_cluster:
            raise UndeleteError(
                f"{doubt} If that is intended, or this cluster was restored or rebuilt since, add"
                " --allow-other-cluster."
            )
        self.ledger.warnings.append(doubt)

    def _reader(self) -> MemberReader:
        if self.guard is None:
            raise UnknownStateError(NO_CONNECTION)
        return self.guard.reader()

    def _deletions(self) -> DeletionSearch:
        return DeletionSearch(self._reader(), self.target.decrypted)

    async def _live_history(self, after: int) -> DeletionHistory:
        with self.progress("searching", "revisions") as progress:
            history = await self._deletions().after(after, progress)
        if history.first > max(after, 1):
            selected = (one for one in history.deletions if self.target.selects(one.key))
            await self._deletions().add_last_writes(history.first, selected)
        return history

    async def _live_history_since(self, since: float) -> DeletionHistory:
        def began_earlier(history: DeletionHistory) -> bool:
            start = history.revision_before(since) or 0
            burst = Accident.find(history, self.target.is_loss, start).chosen
            if burst is None:
                return False
            return burst.before - history.first < max(burst.last - burst.before, _QUIET_REVISIONS)

        with self.progress("searching", "revisions") as progress:
            return await self._deletions().since(
                since, self.target.selects, began_earlier, progress
            )

    def _search(self, history: DeletionHistory, since: float) -> tuple[Accident, int]:
        """Return the revision before the accident, or else the one of that time."""
        start, oldest_time = history.revision_before(since), history.time_of(history.first)
        accident = Accident.find(history, self.target.is_loss, start or 0)
        self.candidates = accident.candidates(accident.chosen)
        reach = f"revision {history.first}"
        if oldest_time is not None:
            reach += f" ({day(oldest_time)} {clock(oldest_time)})"
        if chosen := accident.chosen:
            if oldest_time is None:
                self.ledger.warnings.append(_NO_TIMES)
            if chosen is accident.bursts[0] and _may_be_older(accident):
                self.ledger.warnings.append(
                    f"The history that was searched begins at {reach}, and the deletion may have"
                    " begun before. If keys are not listed, use an older snapshot."
                )
            if earlier := accident.earlier_loss(start or 0):
                self.ledger.warnings.append(
                    f"An earlier deletion took {count(earlier.remaining)} more of the selected"
                    " keys, which this run leaves missing. To bring them back, use"
                    f" --from-revision {earlier.before}."
                )
            return accident, max(chosen.before, history.first)
        self.notes.append("The history has no deletion of a selected key in that time.")
        if start is None and history.first > 1:
            self.blind = f"The history that was searched begins at {reach}. {USE_SNAPSHOT}"
        if oldest_time is None:
            self.notes.append("For the value of a key that was overwritten, use --from-revision.")
            return accident, history.last
        return accident, start or history.first

    def _clock_lag(self, history: DeletionHistory, ends_at: float, accident: Accident) -> float:
        """Return how far the API servers' clocks may be behind, if that may hide the deletion.

        The newest time in an object was written before the history ends, which limits the lag.
        """
        lag = max(ends_at - (history.time_of(history.last) or ends_at), 0.0)
        if lag > _USUAL_CLOCK_LAG_SECONDS:
            self.ledger.warnings.append(
                f"{_clocks_may_lag(lag)} --since may then miss what happened in the first"
                f" {elapsed(lag)} of its period."
            )
        return 0.0 if accident.chosen else lag

    def _doubt_the_clocks(self, history: DeletionHistory, since: float, lag: float) -> None:
        """Look for a deletion that is within --since only if the clocks are behind."""
        start = history.revision_before(since - lag)
        accident = Accident.find(history, self.target.is_loss, start or 0)
        if accident.chosen and accident.chosen.remaining:
            self.candidates = accident.candidates(accident.chosen)
            self.blind = (
                f"A deletion may or may not be within --since. {_clocks_may_lag(lag)}"
                f" {suggestion(accident.chosen)}"
            )
        elif start is None and history.first > 1 and not self.blind:
            self.blind = (
                f"The history that was searched may not reach back to --since."
                f" {_clocks_may_lag(lag)} {USE_SNAPSHOT}"
            )

    def _suggest(self, accident: Accident, revision: int) -> None:
        """Point to the accident if the revision is not the one before it."""
        burst = accident.chosen or last_large(accident.bursts)
        if not accident.bursts:
            return
        self.candidates = accident.candidates(burst)
        if burst and burst.remaining and _misses(burst.before, revision, accident):
            self.notes.append(suggestion(burst))

    async def _check_live_history(
        self, old: OldKeys, spool: ValueSpool, accident: Accident | None
    ) -> None:
        try:
            if accident is None:
                history = await self._live_history(old.revision)
                accident = Accident.find(history, self.target.is_loss, old.revision)
                if not self.snapshot:
                    self._suggest(accident, old.revision)
                if history.last - history.first >= MAX_REVISIONS:
                    self.ledger.warnings.append(
                        f"Only the last {count(MAX_REVISIONS)} revisions were searched for later"
                        " values, and for deletions outside the selection."
                    )
            later = accident.written_after(old.revision, self.target.selects)
            await self._keep_later(self._last_values(later), accident, old, spool)
            await self._name_outside(accident, leases_unknown=True)
        except EtcdError as error:
            # The run goes on, since after a compaction it has the only copy of the values.
            problem = (
                "etcd's history could not be searched for later values, and for deletions outside"
                f" the selection: {error.detail}"
            )
            if self.request.latest_values:
                old.incomplete = problem
            else:
                self.ledger.warnings.append(problem)

    async def _last_values(self, deletions: Iterable[Deletion]) -> AsyncIterator[Message]:
        by_revision = defaultdict[int, list[bytes]](list)
        for one in deletions:
            by_revision[one.began - 1].append(one.key)
        for revision, keys in by_revision.items():
            async for pair in self._reader().pairs(sorted(keys), revision):
                yield pair

    async def _keep_later(
        self, pairs: AsyncIterator[Message], accident: Accident, old: OldKeys, spool: ValueSpool
    ) -> None:
        known: dict[bytes, OldKey] | None = None
        taken: set[bytes] = set()
        async for pair in pairs:
            if known is None:
                known, taken = {one.key: one for one in old.keys}, accident.taken_once()
            key, value = pair.key, pair.value
            if (earlier := known.get(key)) is None:
                if key not in taken:
                    continue
                self._created_later.add(key)
            elif hash(value) == earlier.digest or self.target.is_same(
                key, old.value_of(earlier), value
            ):
                continue
            self._later[key] = old_key(pair, *spool.append(value))

    async def _name_outside(self, accident: Accident, *, leases_unknown: bool = False) -> None:
        deletions: Sequence[Deletion] = accident.outside(self.target.selects)
        if not deletions:
            return
        if leases_unknown:
            await self._deletions().add_last_writes(accident.history.first, deletions)
        missing = {one.key: one.began for one in deletions if not one.leased}
        if self.guard and self.guard.connect:
            async for pair in self._reader().pairs(sorted(missing)):
                del missing[pair.key]
        self.ledger.outside += missing
        self.outside_revision = min(missing.values()) - 1 if missing else None


def _clocks_may_lag(lag: float) -> str:
    return (
        f"The newest time in a Kubernetes object is {elapsed(lag)} before the end of the history,"
        " so the API servers' clocks may be that far behind."
    )


def _misses(before: int, revision: int, accident: Accident) -> bool:
    """Return whether the revision lacks keys of the accident, or has those of other deletions."""
    return before < revision or any(revision < one.last <= before for one in accident.bursts)


def _may_be_older(accident: Accident) -> bool:
    """Return whether the first burst is no further from the start of the history than it lasts."""
    burst, first = accident.bursts[0], accident.history.first
    return first > 1 and burst.before - first < burst.last - burst.before - 1


async def _each(pairs: Iterable[Message]) -> AsyncIterator[Message]:
    for pair in pairs:
        yield pair
