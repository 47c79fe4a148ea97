"""The embedded history: readings, samples, events and incidents in one SQLite file."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from math import inf
from pathlib import Path
from threading import Lock as Mutex
from typing import Any, Final

from etcdscope.agent.store import ledger
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.buffer import EvaluationBuffer
from etcdscope.agent.store.database import FILE, Lock
from etcdscope.agent.store.facts import Made
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.schedule import WriteSchedule
from etcdscope.agent.store.settings import StoreSettings
from etcdscope.agent.store.worker import Worker
from etcdscope.agent.store.writer import Batch, StoreWriter
from etcdscope.model.cluster_setup import ClusterSetup
from etcdscope.model.disruption import ServiceRecord, merge
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation, StoreHealth

log = logging.getLogger(__name__)

# Seconds by which the agent's own readers, and saved values, may be behind.
_PROMPT_SECONDS: Final = 1.0
# With so many clusters a write lasts long enough to hold up the event loop.
_MANY_CLUSTERS: Final = 4


class History:
    """Writes in batches in its own thread; the event loop never waits for the disk.

    ``archive`` reads the history, including what was still buffered. Only one agent may write into
    a data directory.
    """

    def __init__(
        self,
        writer: StoreWriter,
        path: Path,
        reader: Worker,
        worker: Worker,
        settings: StoreSettings,
    ) -> None:
        self.archive = Archive(path, reader, self._catch_up, self._unwritten_record)
        self._writer = writer
        self._worker = worker
        self._settings = settings
        self._loop = asyncio.get_running_loop()
        self._schedule = WriteSchedule(
            worker, writer.breaks, self._write, self._tidy, self._now, self._plan_next_write
        )
        self._mutex = Mutex()  # protects the buffers between event loop and writer thread
        self._evaluations = EvaluationBuffer(settings.waiting_values)
        self._batches: dict[str, Batch] = {}
        self._memory: dict[tuple[str, str], Any] = {}
        self._deferred: dict[tuple[str, str], bytes] = {}  # values that change all the time
        self._deferred_due = inf
        self._records: dict[str, ServiceRecord] = {}  # as they were last passed to the writer
        self._unconfirmed: dict[str, ServiceRecord] = {}  # what no write has stored of them
        self._recalled: dict[str, Mapping[str, Any]] = {}  # of the previous run, by key
        self._evaluated_at = 0.0
        self._appended_at = self._loop.time()
        self._written_at = self._all_written_at = -inf
        self._failing_since: float | None = None
        self._dropped = 0
        self._bug = ""

    @classmethod
    @asynccontextmanager
    async def open(
        cls, directory: Path, settings: StoreSettings | None = None, *, shared: bool = False
    ) -> AsyncIterator["History"]:
        """Open the history in a data directory; create it if necessary.

        ``shared``: workers of one agent write together, each its own clusters; the agent has locked
        the directory. Errors: ``StoreError``. A damaged file is renamed and replaced by a new one
        (``health().notice``), so that monitoring goes on.
        """
        settings = settings or StoreSettings()
        async with Worker("history-writer") as worker, Worker("history-reader") as reader:
            lock = None if shared else await worker.do(Lock, directory)
            try:
                writer = await worker.do(StoreWriter, directory / FILE, settings, shared)
                history = cls(writer, directory / FILE, reader, worker, settings)
                try:
                    yield history
                finally:
                    await history._close()
            finally:
                if lock:
                    lock.release()

    async def _close(self) -> None:
        self._schedule.stop()
        try:
            async with asyncio.timeout(self._settings.stop_seconds):
                await self.flush()
                await self._worker.do(self._writer.close)
        except TimeoutError:
            log.error("the last write to the history timed out")  # noqa: TRY400 - no traceback

    # --- writing ---------------------------------------------------------------------------------

    def append(
        self,
        cluster: str,
        evaluation: Evaluation,
        events: Sequence[Event] = (),
        *,
        steady: bool = False,
    ) -> None:
        """Add one evaluation and its events. Never blocks; events are written immediately.

        ``steady``: all is well, so that the evaluation may wait for a larger batch.
        """
        is_calm = steady and not events
        wait = self._settings.steady_flush_seconds if is_calm else self._settings.flush_seconds
        with self._mutex:
            self._dropped += self._evaluations.add(cluster, evaluation, self._loop.time() + wait)
            is_full = self._evaluations.is_full
            if events:
                self._batch(cluster).events.extend(events)
        self._evaluated_at, self._appended_at = evaluation.now, self._loop.time()
        self._schedule.takes_breaks = self._writer.clusters >= _MANY_CLUSTERS
        if events:
            self._schedule.begin(hurry=True)
            self._schedule.within(SLOT)  # for the samples of its slot, which a report needs
        elif is_full:
            self._schedule.begin()
        else:
            self._schedule.within(wait)

    def _plan_next_write(self) -> None:
        with self._mutex:
            due = min(self._evaluations.due, self._deferred_due)
        if due < inf:
            self._schedule.within(max(due - self._loop.time(), 0.0))

    def _make_all_due(self) -> bool:
        """Return whether any evaluation waits."""
        with self._mutex:
            self._evaluations.make_all_due()
            return self._evaluations.due < inf

    def keep_record(self, cluster: str, record: ServiceRecord) -> None:
        """Write what is new in a cluster's service record, with the next batch of evaluations."""
        written, self._records[cluster] = self._records.get(cluster, ServiceRecord()), record
        if record is written:
            return
        known = set(written.disruptions)
        changed = (one for one in record.disruptions if one not in known and one.is_notable)
        with self._mutex:
            batch = self._batch(cluster)
            batch.record = ServiceRecord(record.spans, merge(batch.record.disruptions, changed))

    def _unwritten_record(self, cluster: str) -> ServiceRecord:
        with self._mutex:
            waiting = self._batches.get(cluster, Batch()).record
            return self._unconfirmed.get(cluster, ServiceRecord()).updated(waiting)

    def keep_setup(self, cluster: str, setup: ClusterSetup) -> None:
        """Write the members and their versions with the next batch, if they have changed."""
        with self._mutex:
            self._batch(cluster).setups.append(setup)

    def persist(self, cluster: str, key: str, value: object, *, promptly: bool = True) -> None:
        """Save a value within a second, or else as late as the evaluations of a steady cluster."""
        data = ledger.packed(value)
        self._memory[cluster, key] = value
        wait = _PROMPT_SECONDS if promptly else self._settings.steady_flush_seconds
        with self._mutex:
            if promptly:
                self._deferred.pop((cluster, key), None)
                self._batch(cluster).memory[key] = data
            else:
                self._deferred[cluster, key] = data
                self._deferred_due = min(self._deferred_due, self._loop.time() + wait)
        self._schedule.within(wait)

    async def recall(self, cluster: str, key: str) -> Made:
        if (cluster, key) in self._memory:
            return self._memory[cluster, key]
        return await self.archive.recall(cluster, key)

    async def recall_all(self, key: str) -> Mapping[str, Made]:
        """Return the value of every cluster that has one; the file is read once."""
        if key not in self._recalled:
            self._recalled[key] = await self.archive.recall_all(key)
        own = {cluster: value for (cluster, of), value in self._memory.items() if of == key}
        return {**self._recalled[key], **own}

    async def flush(self) -> None:
        """Write all buffers; errors only affect ``health()``."""
        self._make_all_due()
        await self._schedule.flush()

    async def events_written(self) -> None:
        """Wait until all events so far are in the file, unless the disk fails or takes too long."""
        await self._schedule.committed()

    async def _catch_up(self) -> None:
        """Write what a reader would miss: the buffers, and the samples of a slot that has ended."""
        now = self._now()
        is_recent = 0 <= now - self._all_written_at < _PROMPT_SECONDS
        if not is_recent and (
            self._make_all_due() or self._batches or self._writer.has_ended_slot(now)
        ):
            self._schedule.begin()
        self._schedule.hurry()
        await self._schedule.committed()

    def _batch(self, cluster: str) -> Batch:
        return self._batches.setdefault(cluster, Batch())

    def _now(self) -> float:
        """Return the time on the clock of the evaluations, which may be many seconds apart."""
        return self._evaluated_at + self._loop.time() - self._appended_at

    # --- the writer thread -----------------------------------------------------------------------

    def _write(self, now: float) -> bool:
        with self._mutex:
            waiting, self._written_at = self._evaluations.take(self._loop.time()), now
            if takes_all := self._evaluations.due == inf:
                self._all_written_at = now
            if takes_all or self._loop.time() >= self._deferred_due - _PROMPT_SECONDS:
                self._add_deferred()
            batches, self._batches = self._batches, {}
            for cluster, batch in batches.items():
                before = self._unconfirmed.get(cluster)
                self._unconfirmed[cluster] = (
                    before.updated(batch.record) if before else batch.record
                )
        for cluster, evaluations in waiting.items():
            batches.setdefault(cluster, Batch()).evaluations = evaluations
        try:
            self._writer.write(batches, now)
        except Exception as error:  # noqa: BLE001 - monitoring goes on
            self._report_bug(error)
            with self._mutex:
                self._dropped += sum(map(len, waiting.values()))
        else:
            self._bug = ""
        self._note_failure()
        if self._failing_since is None:
            self._unconfirmed = {}
        return self._failing_since is None

    def _add_deferred(self) -> None:
        for (cluster, key), data in self._deferred.items():
            self._batch(cluster).memory[key] = data
        self._deferred, self._deferred_due = {}, inf

    def _tidy(self, interrupted: Callable[[], bool]) -> None:
        try:
            self._writer.tidy(interrupted)
        except Exception as error:  # noqa: BLE001 - monitoring goes on
            self._report_bug(error)

    def _report_bug(self, error: Exception) -> None:
        log.error("writing the history failed", exc_info=error)
        self._bug = f"a bug in etcdscope: {error!r}"

    def _note_failure(self) -> None:
        if not (self._bug or self._writer.failing):
            self._failing_since = None
        elif self._failing_since is None:
            self._failing_since = self._written_at

    # --- state -----------------------------------------------------------------------------------

    def health(self) -> StoreHealth:
        writer, busy_since = self._writer, self._schedule.busy_since
        failing_since, error = self._failing_since, self._bug or writer.error
        if busy_since is not None and self._now() - busy_since > self._settings.hung_seconds:
            error = f"a write hangs for {self._now() - busy_since:.0f} s"
            failing_since = failing_since or busy_since
        lost = writer.lost_evaluations + self._dropped
        return StoreHealth(failing_since, error, lost, writer.notice)
