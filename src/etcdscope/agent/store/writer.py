"""Writes the history, in a single thread."""

import logging
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import islice
from math import inf
from pathlib import Path
from typing import Final

import apsw

from etcdscope.agent.store import causes, disruptions, flight, ledger, samples, setups, summaries
from etcdscope.agent.store.chunks import LENGTH
from etcdscope.agent.store.codec import FrameError, FrameTally, decode, frames
from etcdscope.agent.store.database import (
    DamagedStoreError,
    open_for_writing,
    rows,
    set_aside,
    transaction,
    translated,
)
from etcdscope.agent.store.facts import UnknownFact
from etcdscope.agent.store.sampler import SLOT, Sampler, SampleStep
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.model.cluster_setup import ClusterSetup
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation, StoreError
from etcdscope.runtime.threads import Breaks

log = logging.getLogger(__name__)

_DAY: Final = 86_400.0
_TIDY: Final = 60.0  # seconds between two clean-ups
# A cluster needs a step of clean-up a minute: one a second is enough for so many.
_CLUSTERS_A_STEP: Final = 40
# After a clock jump of more than a minute no old rows are deleted for ten minutes.
_JUMP: Final = 60.0
_STEADY: Final = 600.0
# New rows reuse free pages. The file shrinks only if more pages and a larger share are free.
_SPARE_PAGES, _SPARE_SHARE = 1_024, 0.1
# By this time after its end, the samples of an hour have been merged.
_MERGED_SECONDS: Final = samples.READY * SLOT + 300.0
# Of one clean-up. The summaries of a migrated month must not hold up the merging of new rows.
_SUMMARY_STEPS: Final = 40

_LAST_SLOT: Final = "SELECT slot FROM sample_fresh WHERE cluster = ? ORDER BY id DESC LIMIT 1"
_LAST_FRAMES: Final = (
    "SELECT data FROM flight_fresh WHERE cluster = ? AND end >= ? ORDER BY id DESC LIMIT 32"
)


@dataclass(slots=True)
class Batch:
    """The data of one cluster since the last write."""

    evaluations: list[Evaluation] = field(default_factory=list)
    events: list[Event] = field(default_factory=list)
    memory: dict[str, bytes] = field(default_factory=dict)
    record: ServiceRecord = field(default_factory=ServiceRecord)  # what has changed in it
    setups: list[ClusterSetup] = field(default_factory=list)


@dataclass(slots=True)
class _Parcel:
    """Data to write for one cluster."""

    cluster: str
    batch: Batch
    frame: flight.Frame | None = None
    slots: list[SampleStep] = field(default_factory=list)


class StoreWriter:
    """Writes data, buffers it while writes fail, and merges and deletes old rows in small steps.

    ``shared``: other processes write other clusters into the same file. They would wait for a break
    within a transaction, so ``breaks`` are taken only between two.
    """

    def __init__(self, path: Path, settings: StoreSettings, shared: bool = False) -> None:
        self._path = path
        self._settings = settings
        self._shared = shared
        self._pending: deque[_Parcel] = deque()
        self._names = samples.NameTable()
        self._samplers: dict[str, Sampler] = {}
        self._slices: Iterator[None] | None = None
        self._summarizing: Iterator[None] = iter(())
        self._now = self._steady_since = self._tidied = self._stepped = 0.0
        self._expired_chunk: int | None = None  # all before it are deleted
        self.breaks = Breaks()
        self.error = ""
        self.failing = False
        self.lost_evaluations = 0
        self.notice = ""
        self._connection = self._opened()

    def write(self, batches: dict[str, Batch], now: float = -inf) -> None:
        """Write the batches, all buffered data, and the slots that have ended by ``now``.

        Raises only on bugs in etcdscope.
        """
        with self._surviving_errors():
            for cluster, batch in batches.items():
                self._pending.extend(self._parcels(cluster, batch))
                self.breaks.take()
            for cluster, sampler in self._samplers.items():
                if sampler.has_ended(now) and (slot := sampler.rest()):
                    self._pending.append(_Parcel(cluster, Batch(), slots=[slot]))
                    self.breaks.take()
            self._deliver()

    @contextmanager
    def _surviving_errors(self) -> Iterator[None]:
        before = self._waiting
        try:
            yield
        except DamagedStoreError as error:
            if self._shared:  # the next start of the agent replaces the file
                self._fail(error)
            else:
                self._start_afresh()
        except StoreError as error:
            self._fail(error)
        except BaseException:  # drop the data, so that later writes succeed
            self.lost_evaluations += before
            self._pending.clear()
            self._forget_rows()
            raise

    @property
    def clusters(self) -> int:
        return len(self._samplers)

    def has_ended_slot(self, now: float) -> bool:
        """Return whether a write would add samples without new evaluations. For any thread."""
        return any(sampler.has_ended(now) for sampler in [*self._samplers.values()])

    def close(self) -> None:
        """Write the unfinished sample steps and close the file."""
        self.write({}, inf)
        if self._pending:
            log.error("%s: lost %d evaluations: %s", self._path, self._waiting, self.error)
        self._connection.close()

    # --- buffers ---------------------------------------------------------------------------------

    def _parcels(self, cluster: str, batch: Batch) -> Iterator[_Parcel]:
        if self._shared and cluster not in self._samplers:
            with translated(self._path):
                known = ledger.known_cluster(self._connection, cluster)
                self._resume_sampler(self._connection, known or 0, cluster)
        sampler = self._samplers.setdefault(cluster, Sampler())
        for evaluations in frames(batch.evaluations):
            slots = [slot for evaluation in evaluations for slot in sampler.add(evaluation)]
            self._note(evaluations[-1].now)
            yield _Parcel(cluster, Batch(), flight.framed(evaluations), slots)
        batch.evaluations = []
        yield _Parcel(cluster, batch)

    def _note(self, now: float) -> None:
        """Follow the clock; the evaluations of several clusters come a little out of order."""
        if abs(now - self._now) >= _JUMP:
            self._steady_since = self._now = now
        self._now = max(self._now, now)

    @property
    def _waiting(self) -> int:
        return sum(parcel.frame.evaluations for parcel in self._pending if parcel.frame)

    # --- writing ---------------------------------------------------------------------------------

    def _opened(self) -> apsw.Connection:
        try:
            connection = open_for_writing(self._path, self._settings.max_pages)
            try:
                if not self._shared:
                    self._resume(connection)
            except BaseException:
                connection.close()
                raise
        except DamagedStoreError as error:
            self._set_aside(error)
            connection = open_for_writing(self._path, self._settings.max_pages)
        return connection

    def _set_aside(self, error: StoreError) -> None:
        aside = set_aside(self._path)
        self.notice = f"{error}. It was renamed to {aside}, and a new history was created"
        log.error("%s", self.notice)

    def _resume(self, connection: apsw.Connection) -> None:
        """Continue after the previous run, which may have been killed."""
        with translated(self._path):
            clusters = rows(connection, "SELECT id, name FROM cluster")
            for cluster, name in clusters:
                self._resume_sampler(connection, cluster, name)
        try:
            with translated(self._path):
                for cluster, _ in clusters:
                    for _ in samples.compact(connection, cluster, self.breaks.take):
                        pass
                samples.forget_series(connection)
        except DamagedStoreError:
            raise
        except StoreError as error:  # disk full: merging can wait
            log.warning("%s", error)

    def _resume_sampler(self, connection: apsw.Connection, cluster: int, name: str) -> None:
        """Pass the evaluations after the last written sample step to the sampler."""
        sampler = self._samplers.setdefault(name, Sampler())
        slot = rows(connection, _LAST_SLOT, (cluster,))
        after = (slot[0][0] + 1) * SLOT if slot else -inf
        for (data,) in reversed(rows(connection, _LAST_FRAMES, (cluster, after))):
            for evaluation in _decoded(data):
                done = sampler.add(evaluation) if evaluation.now >= after else []
                if done:
                    self._pending.append(_Parcel(name, Batch(), slots=done))

    def _deliver(self) -> None:
        with translated(self._path), transaction(self._connection):
            for parcel in self._pending:
                self._put(parcel)
        self._pending.clear()
        self.failing = False

    def _put(self, parcel: _Parcel) -> None:
        connection, batch = self._connection, parcel.batch
        cluster = ledger.cluster_id(connection, parcel.cluster)
        if parcel.frame:
            flight.keep(connection, cluster, parcel.frame)
        for slot in parcel.slots:
            samples.keep(connection, self._names, cluster, slot)
        for event in batch.events:
            try:
                ledger.write_event(connection, cluster, event)
            except UnknownFact as error:
                log.error("cannot store an event: %s", error)  # noqa: TRY400 - no traceback needed
            else:
                if event.incident:
                    causes.write(connection, cluster, event.incident)
        for setup in batch.setups:
            setups.write(connection, cluster, setup)
        for key, data in batch.memory.items():
            ledger.persist(connection, cluster, key, data)
        if batch.record.spans:
            disruptions.write(connection, cluster, batch.record)

    def _fail(self, error: StoreError) -> None:
        self._forget_rows()
        if not self.failing:
            log.error("%s", error)
        self.failing, self.error = True, str(error)
        kept = sum(len(parcel.frame.data) for parcel in self._pending if parcel.frame)
        for parcel in self._pending:  # drop the oldest evaluations, but keep all events
            if kept <= self._settings.pending_bytes:
                break
            if parcel.frame:
                kept -= len(parcel.frame.data)
                self.lost_evaluations += parcel.frame.evaluations
            parcel.frame, parcel.slots = None, []
        self._join_emptied()

    def _forget_rows(self) -> None:
        """Drop caches of rows that may not be in the file."""
        self._names.forget()
        self._slices, self._summarizing = None, iter(())

    def _join_emptied(self) -> None:
        """Merge the parcels without evaluations into one per cluster."""
        kept: deque[_Parcel] = deque()
        joined: dict[str, _Parcel] = {}
        for parcel in self._pending:
            if parcel.frame or parcel.slots:
                kept.append(parcel)
                continue
            into = joined.setdefault(parcel.cluster, _Parcel(parcel.cluster, Batch()))
            into.batch.events += parcel.batch.events
            into.batch.setups += parcel.batch.setups
            into.batch.memory |= parcel.batch.memory
            into.batch.record = ServiceRecord.joined((into.batch.record, parcel.batch.record))
        for parcel in joined.values():
            del parcel.batch.events[: -self._settings.pending_events]
        self._pending = deque([*joined.values(), *kept])

    def _start_afresh(self) -> None:
        error = DamagedStoreError(f"{self._path} is damaged")
        try:
            self._connection.close()
            self._set_aside(error)
            self._connection = open_for_writing(self._path, self._settings.max_pages)
            self._forget_rows()
            self._deliver()
        except (StoreError, OSError) as again:
            self._fail(StoreError(f"{self._path} is damaged and cannot be renamed: {again}"))

    # --- clean-up --------------------------------------------------------------------------------

    def tidy(self, interrupted: Callable[[], bool] = bool) -> None:
        """Merge and delete old rows in small steps: one, and more for the time since the last call.

        Raises only on bugs in etcdscope.
        """
        seconds, self._stepped = self._now - self._stepped, self._now
        pace = 1 + self.clusters // _CLUSTERS_A_STEP
        with self._surviving_errors():
            if not 0 <= self._now - self._tidied < _TIDY and self._slices is None:
                self._tidied, self._slices = self._now, self._round()
            for _ in range(max(round(pace * min(seconds, _TIDY)), 1)):
                if self._slices is None or next(self._slices, self) is self:
                    self._slices = None
                    return
                if interrupted():
                    return

    def _round(self) -> Iterator[None]:
        with translated(self._path):
            clusters = rows(self._connection, "SELECT id, name FROM cluster")
            own = [row for row, name in clusters if not self._shared or name in self._samplers]
            ready = samples.ready_clusters(self._connection)
            for turn, cluster in enumerate(own):
                while flight.compact(self._connection, cluster, self.breaks.take):
                    yield
                if cluster in ready:
                    yield from samples.compact(self._connection, cluster, self.breaks.take)
                if turn % 8 == 7:
                    yield
            yield from islice(self._summarize(own), _SUMMARY_STEPS)
            while self._forget():
                yield

    def _summarize(self, own: list[int]) -> Iterator[None]:
        """Continue the work of the previous clean-up, and then begin with the next days."""
        for _ in self._summarizing:  # `yield from` would close it together with this generator
            yield
        before, expiring = map(self._hour_before, (_MERGED_SECONDS, self._settings.samples_seconds))
        self._summarizing = summaries.update(
            self._connection, own, max(before, expiring), expiring, self.breaks.take
        )
        for _ in self._summarizing:
            yield

    def _hour_before(self, seconds: float) -> int:
        return int((self._now - seconds) // SLOT) // LENGTH

    def _forget(self) -> bool:
        """Delete a batch of expired rows; return whether there may be more."""
        settings, connection = self._settings, self._connection
        trusted = self._now - self._steady_since >= _STEADY
        now = self._now if trusted else -inf
        more = flight.forget(connection, now - settings.flight_seconds, settings.flight_bytes)
        if trusted:
            more = self._forget_samples() or more
            ledger.forget(connection, now - settings.events_seconds)
            oldest = now - settings.summaries_seconds
            for table in (disruptions, causes, setups):
                table.forget(connection, oldest - oldest % _DAY)
        spare = max(_SPARE_PAGES, _SPARE_SHARE * connection.pragma("page_count"))
        if connection.pragma("freelist_count") > spare:
            connection.execute("PRAGMA incremental_vacuum(1024)").fetchall()
        return more

    def _forget_samples(self) -> bool:
        """The search reads all samples, so it is repeated only when another hour has expired."""
        chunk = self._hour_before(self._settings.samples_seconds)
        if (due := summaries.oldest_due_hour(self._connection)) is not None:
            chunk = min(chunk, due)
        if chunk == self._expired_chunk:
            return False
        more = samples.forget(self._connection, chunk * LENGTH)
        if not more:
            summaries.forget(self._connection, self._hour_before(self._settings.summaries_seconds))
            self._expired_chunk = chunk
        return more


def _decoded(data: bytes) -> list[Evaluation]:
    try:
        return decode(data, FrameTally())
    except FrameError:
        return []
