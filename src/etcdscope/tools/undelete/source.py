"""Chooses the revision, reads its keys, and checks them against what the history has after it."""

from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sources.registry.bursts import Burst, last_large
from etcdscope.agent.sources.registry.deletion_history import DeletionHistory
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.text.formatting import clock, count, day, elapsed
from etcdscope.tools.undelete.accident import Accident, suggestion
from etcdscope.tools.undelete.errors import UndeleteError, UnknownStateError
from etcdscope.tools.undelete.guard import NO_CONNECTION, ClusterGuard
from etcdscope.tools.undelete.history import read_history
from etcdscope.tools.undelete.later_values import LaterValues
from etcdscope.tools.undelete.live_history import LiveHistory
from etcdscope.tools.undelete.old_keys import KeyFilter, OldKeys, ShowProgress
from etcdscope.tools.undelete.origin import is_same_cluster
from etcdscope.tools.undelete.results import DeletionCandidate, KeyState, UndeleteRequest
from etcdscope.tools.undelete.snapshot import last_values, read_file, require_intact
from etcdscope.tools.undelete.spool import ValueSpool
from etcdscope.tools.undelete.target import Ledger, UndeleteTarget

# Kubernetes renews its leases every ten seconds, so the newest time is normally younger.
_USUAL_CLOCK_LAG_SECONDS: Final = 60.0
_NO_TIMES: Final = (
    "The history has no times, since only Kubernetes objects record them, so the deletion may be"
    " older than --since."
)
_ONLY_SNAPSHOT: Final = (
    "Without a direct connection to etcd, values that were written after the snapshot are unknown."
)


@dataclass(kw_only=True)
class KeySource:
    """``blind``: if --since found no deletion, why there may have been one, and what to do.

    ``outside_revision``: the last revision that had the keys in the ledger's ``outside``.
    ``passed_over``: a deletion that began before the chosen revision, and whose keys are missing.
    """

    request: UndeleteRequest
    snapshot: BoltFile | None
    guard: ClusterGuard | None
    target: UndeleteTarget
    ledger: Ledger
    progress: ShowProgress
    now: float
    notes: list[str] = field(default_factory=list, init=False)
    candidates: tuple[DeletionCandidate, ...] = field(default=(), init=False)
    blind: str = field(default="", init=False)
    outside_revision: int | None = field(default=None, init=False)
    passed_over: Burst | None = field(default=None, init=False)
    _live: LiveHistory = field(init=False)
    _later: LaterValues = field(init=False)
    # Why a part of etcd's history was not searched, and the keys deleted in the other part.
    _unsearched: str = field(default="", init=False)
    _searched_keys: set[bytes] = field(default_factory=set, init=False)

    async def read(self, stack: AsyncExitStack) -> OldKeys:
        """``stack``: keeps the values. Errors: UndeleteError, EtcdError, KubernetesError."""
        spool = stack.enter_context(closing(ValueSpool()))
        self._live = LiveHistory(
            reader=self._reader, target=self.target, progress=self.progress, stack=stack
        )
        if self.snapshot:
            old = await self._from_snapshot(self.snapshot, spool)
        else:
            old = await self._from_history(spool)
        if self.request.latest_values:
            self._later.apply()
        return old

    def report_later_values(self) -> None:
        """Call this when the keys are planned."""
        self.notes += self._later.report(self.ledger)

    def require_last_values(self) -> None:
        """Refuse to create a value that may be outdated, since no later run would replace it."""
        if not (self._unsearched and self.request.latest_values):
            return
        if unknown := set(self.ledger.keys_in(KeyState.MISSING)) - self._searched_keys:
            raise UndeleteError(
                f"The last value of {count(len(unknown))} of the keys to create is unknown."
                f" {self._unsearched} To accept values that may be older, add --no-latest-values."
            )

    async def _from_history(self, spool: ValueSpool) -> OldKeys:
        reader, accident, revision = self._reader(), None, self.request.revision or 0
        if self.request.since is not None:
            history = await self._live.since(self.request.since)
            if shortfall := self._live.shortfall(history):
                self.ledger.warnings.append(shortfall)
            accident, revision = self._search(history, self.request.since)
            if lag := self._clock_lag(history, self.now, accident):
                history = await self._live.since(self.request.since - lag)
                self._doubt_the_clocks(history, self.request.since, lag)
        wanted = await self.target.key_filter()
        if accident and accident.chosen and (file := self._live.snapshot):
            old, _ = await read_file(file, revision, wanted, self.target, self.progress)
        else:
            with self.progress("reading", "keys") as progress:
                old = await read_history(reader, revision, wanted, spool, progress)
        self._later = LaterValues(old, self.target, spool)
        if not old.incomplete:
            await self._check_live_history(old, old.revision, accident)
        return old

    async def _from_snapshot(self, file: BoltFile, spool: ValueSpool) -> OldKeys:
        await require_intact(file)
        accident, revision = None, self.request.revision
        if self.request.since is not None:
            _, history = await read_file(file, None, KeyFilter(()), self.target, self.progress)
            accident, revision = self._search(history, self.request.since)
            if lag := self._clock_lag(history, min(file.path.stat().st_mtime, self.now), accident):
                self._doubt_the_clocks(history, self.request.since, lag)
        wanted = await self.target.key_filter()
        old, history = await read_file(file, revision, wanted, self.target, self.progress)
        is_ours = await is_same_cluster(file, old, self.target, self.guard)
        if not is_ours:
            self._allow_other_cluster(file)
        if accident is None:
            accident = Accident.find(history, self.target.is_loss, old.revision)
            self._suggest(accident, old.revision)
            await self._note_passed_over(accident, old.revision)
        later = self._later = LaterValues(old, self.target, spool)
        await later.keep(last_values(file, later.outdating(history, accident.taken_once())))
        await self._name_outside(accident)
        saved_at, has_accident = history.last, accident.chosen is not None
        del accident, history  # the next history needs their memory
        if is_ours and self.guard and self.guard.connect:
            await self._check_live_history(old, saved_at, None, only_values=has_accident)
            if self.passed_over and await self._has_recreated_keys(old, saved_at):
                self.passed_over = None
        elif is_ours and self.request.latest_values and not has_accident:
            self.ledger.warnings.append(_ONLY_SNAPSHOT)
        return old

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

    def _search(self, history: DeletionHistory, since: float) -> tuple[Accident, int]:
        """Return the revision before the accident, or else the one of that time."""
        start, oldest_time = history.revision_before(since), history.time_of(history.first)
        accident = Accident.find(history, self.target.is_loss, start or 0)
        self.candidates = accident.candidates(accident.chosen)
        reach, further = f"revision {history.first}", self._live.how_to_reach_further(history)
        if oldest_time is not None:
            reach += f" ({day(oldest_time)} {clock(oldest_time)})"
        if chosen := accident.chosen:
            if oldest_time is None:
                self.ledger.warnings.append(_NO_TIMES)
            if chosen is accident.bursts[0] and _may_be_older(accident):
                advice = "If keys are not listed, use an older snapshot."
                self.ledger.warnings.append(
                    f"The history that was searched begins at {reach}, and the deletion may have"
                    f" begun before. {further if history.too_long else advice}"
                )
            if earlier := accident.earlier_loss(start or 0):
                self.ledger.warnings.append(
                    f"An earlier deletion took {count(earlier.remaining)} more of the selected"
                    " keys, which this run leaves missing. To bring them back, use"
                    f" --from-revision {earlier.before}."
                )
            return accident, max(chosen.before, history.first)
        if start is None and history.first > 1:
            self.blind = (
                f"The history that was searched begins at {reach}, and no selected key was deleted"
                f" after it. {further}"
            )
        else:
            self.notes.append("The history has no deletion of a selected key in that time.")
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
                f" {_clocks_may_lag(lag)} {self._live.how_to_reach_further(history)}"
            )

    def _suggest(self, accident: Accident, revision: int) -> None:
        """Point to the accident if the revision is not the one before it."""
        burst = accident.chosen or last_large(accident.bursts)
        if not accident.bursts:
            return
        self.candidates = accident.candidates(burst)
        if burst and burst.remaining and _misses(burst.before, revision, accident):
            self.notes.append(suggestion(burst))

    async def _note_passed_over(self, accident: Accident, revision: int) -> None:
        burst = accident.chosen or last_large(accident.bursts)
        if burst is None or burst.before >= revision:
            return
        keys = {one.key for one in burst.deletions if one.finished and not one.superseded}
        if await self._missing(keys):
            self.passed_over = burst

    async def _has_recreated_keys(self, old: OldKeys, after: int) -> bool:
        """Such keys show a deletion after that revision, even if its history is compacted."""
        keys = [one.key for one in old.keys if not one.has_lease and self.target.is_loss(one.key)]
        pairs = self._reader().pairs(sorted(keys))
        return bool([pair.key async for pair in pairs if pair.create_revision > after])

    async def _missing(self, keys: set[bytes]) -> set[bytes]:
        """Without a direct connection, every deleted key counts as missing."""
        if not (self.guard and self.guard.connect):
            return keys
        return keys - {pair.key async for pair in self._reader().pairs(sorted(keys))}

    async def _check_live_history(
        self, old: OldKeys, after: int, accident: Accident | None, *, only_values: bool = False
    ) -> None:
        """Search the revisions ``after`` one for later values, and for deletions of other keys.

        ``only_values``: the accident was found in a snapshot.
        """
        live, later = self._live, self._later
        try:
            history = accident.history if accident else await live.after(after)
            if accident is None and (shortfall := live.shortfall(history)):
                self._note_unsearched(shortfall, {one.key for one in history.deletions})
            if history.first > max(old.revision, 1):
                deletions = history.deletions
                ours = (d for d in deletions if later.has(d.key) or self.target.selects(d.key))
                await live.add_last_writes(history, ours)
            if accident is None and not only_values:
                accident = Accident.find(history, self.target.is_loss, old.revision)
                if accident.chosen:  # the snapshot is from before the accident, as it should be
                    self.passed_over = None
                if not self.snapshot:
                    self._suggest(accident, old.revision)
            taken = accident.taken_once() if accident else ()
            await later.keep(live.last_values(later.outdating(history, taken)))
            if accident:
                await self._name_outside(accident, is_live=True)
        except EtcdError as error:
            problem = (
                "etcd's history could not be searched for later values, and for deletions outside"
                f" the selection: {error.detail}"
            )
            if COMPACTED in error.code and self.request.latest_values and not self.snapshot:
                old.incomplete = (
                    problem  # the run goes on, since it has the only copy of the values
                )
            else:
                self._note_unsearched(problem, set())

    def _note_unsearched(self, why: str, searched_keys: set[bytes]) -> None:
        self._unsearched, self._searched_keys = why, searched_keys
        self.ledger.warnings.append(why)

    async def _name_outside(self, accident: Accident, *, is_live: bool = False) -> None:
        deletions = accident.outside(self.target.selects)
        if not deletions:
            return
        if is_live:  # a watch does not show whether a deleted key had a lease
            await self._live.add_last_writes(accident.history, deletions)
        began = {one.key: one.began for one in deletions if not one.leased}
        missing = await self._missing(set(began))
        self.ledger.outside += missing
        self.outside_revision = min(began[key] for key in missing) - 1 if missing else None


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
