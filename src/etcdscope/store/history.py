"""The embedded history: readings, samples, events and incidents in one SQLite file."""

import asyncio
import logging
from collections import deque
from collections.abc import AsyncIterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import asynccontextmanager
from pathlib import Path
from threading import Lock as Mutex
from typing import Any

from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation, StoreHealth
from etcdscope.store import ledger
from etcdscope.store.archive import Archive
from etcdscope.store.database import FILE, Lock
from etcdscope.store.facts import Made
from etcdscope.store.settings import StoreSettings
from etcdscope.store.worker import Worker
from etcdscope.store.writer import Batch, StoreWriter

log = logging.getLogger(__name__)


class History:
    """Writes about once a second in its own thread; the event loop never waits for the disk.

    ``archive`` reads the history. Only one agent may write into a data directory.
    """

    def __init__(
        self, writer: StoreWriter, archive: Archive, worker: Worker, settings: StoreSettings
    ) -> None:
        self.archive = archive
        self._writer = writer
        self._worker = worker
        self._settings = settings
        self._mutex = Mutex()  # protects the buffers between event loop and writer thread
        self._evaluations: deque[tuple[str, Evaluation, int]] = deque()
        self._batches: dict[str, Batch] = {}
        self._values = 0
        self._memory: dict[tuple[str, str], Any] = {}
        self._recalled: dict[str, Mapping[str, Any]] = {}  # of the previous run, by key
        self._writing: Future[None] | None = None
        self._since: float | None = None  # time of the oldest buffered evaluation
        self._now = 0.0
        self._dropped = 0
        self._writing_since = 0.0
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
                history = cls(writer, Archive(directory / FILE, reader), worker, settings)
                try:
                    yield history
                finally:
                    await history._close()
            finally:
                if lock:
                    lock.release()

    async def _close(self) -> None:
        try:
            async with asyncio.timeout(self._settings.stop_seconds):
                await self.flush()
                await self._worker.do(self._writer.close)
        except TimeoutError:
            log.error("the last write to the history timed out")  # noqa: TRY400 - no traceback

    # --- writing ---------------------------------------------------------------------------------

    def append(self, cluster: str, evaluation: Evaluation, events: Sequence[Event] = ()) -> None:
        """Add one evaluation and its events. Never blocks; events are written immediately."""
        weight = 1 + sum(len(reading.observations) + 1 for reading in evaluation.readings)
        with self._mutex:
            self._evaluations.append((cluster, evaluation, weight))
            self._values += weight
            if events:
                self._batch(cluster).events.extend(events)
            while self._values > self._settings.waiting_values:
                self._values -= self._evaluations.popleft()[2]
                self._dropped += 1
            if self._since is None:
                self._since = evaluation.now
            since = self._since
        self._now = evaluation.now
        if events or not 0 <= evaluation.now - since < self._every:
            self._write_soon(urgent=bool(events))

    def persist(self, cluster: str, key: str, value: object) -> None:
        data = ledger.packed(value)
        self._memory[cluster, key] = value
        with self._mutex:
            self._batch(cluster).memory[key] = data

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
        self._writer.breaks.end()
        await self._worker.do(self._write)

    def _batch(self, cluster: str) -> Batch:
        return self._batches.setdefault(cluster, Batch())

    # --- the writer thread -----------------------------------------------------------------------

    @property
    def _every(self) -> float:
        return self._settings.flush_seconds / self._writer.pace

    def _write_soon(self, *, urgent: bool) -> None:
        """Begin a write. With many clusters it may last until the next is due, unless urgent."""
        if urgent:
            self._writer.breaks.end()
        if self._writing is None or self._writing.done():
            self._writing_since = self._now
            self._writer.breaks.allow(0.0 if urgent or self._writer.pace == 1 else self._every)
            self._writing = self._worker.submit(self._write)
            self._writing.add_done_callback(self._written)

    def _write(self) -> None:
        with self._mutex:
            batches, self._batches = self._batches, {}
            waiting, self._evaluations = self._evaluations, deque()
            self._values, self._since = 0, None
        for cluster, evaluation, _ in waiting:
            batches.setdefault(cluster, Batch()).evaluations.append(evaluation)
        try:
            self._writer.write(batches)
        except BaseException as error:
            self._bug = f"a bug in etcdscope: {error!r}"
            with self._mutex:
                self._dropped += len(waiting)
            raise
        self._bug = ""

    def _written(self, future: Future[None]) -> None:
        if not future.cancelled() and (error := future.exception()):
            log.error("writing the history failed", exc_info=error)
        elif any(batch.events for batch in self._batches.values()):
            self._write_soon(urgent=True)  # new events are written immediately

    # --- state -----------------------------------------------------------------------------------

    def health(self) -> StoreHealth:
        writer = self._writer
        failing_since, error = writer.failing_since, self._bug or writer.error
        if self._bug:
            failing_since = failing_since or self._writing_since
        busy = self._writing is not None and not self._writing.done()
        if busy and self._now - self._writing_since > self._settings.hung_seconds:
            error = f"a write hangs for {self._now - self._writing_since:.0f} s"
            failing_since = failing_since or self._writing_since
        lost = writer.lost_evaluations + self._dropped
        return StoreHealth(failing_since, error, lost, writer.notice)
