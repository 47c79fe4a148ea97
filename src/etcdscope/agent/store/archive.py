"""Reads the history, also while another process writes it."""

from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Generator,
    Iterator,
    Sequence,
)
from contextlib import asynccontextmanager, contextmanager
from itertools import islice
from pathlib import Path
from threading import Event as Flag
from typing import Concatenate, Final, ParamSpec, TypeVar

import apsw

from etcdscope.agent.store import causes, charts, disruptions, flight, ledger, setups, summaries
from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.codec import FrameTally
from etcdscope.agent.store.database import FILE, open_for_reading, translated
from etcdscope.agent.store.estimates import members, outages
from etcdscope.agent.store.facts import Made, UnknownFact
from etcdscope.agent.store.series import Points, Run
from etcdscope.agent.store.unreadable import report_unreadable
from etcdscope.agent.store.worker import Worker
from etcdscope.core.diagnose.disruption_cause import DisruptionCause
from etcdscope.model.cluster_setup import ClusterSetup
from etcdscope.model.disruption import Interval, ServiceRecord
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Evaluation, StoreError
from etcdscope.model.source import SourceName

T = TypeVar("T")
P = ParamSpec("P")
_MOST: Final = 1_000
_AT_ONCE: Final = 64  # evaluations per batch from the reader thread


class Archive:
    """Reads the history at ``path``. Each method reads one consistent state.

    ``catch_up``: is awaited before each read, so that the writer can empty its buffers.
    ``unwritten``: returns the part of a cluster's service record that is not in the file yet.
    """

    def __init__(
        self,
        path: Path,
        worker: Worker,
        catch_up: Callable[[], Awaitable[None]] | None = None,
        unwritten: Callable[[str], ServiceRecord] = lambda _: ServiceRecord(),
    ) -> None:
        self._path = path
        self._worker = worker
        self._catch_up = catch_up
        self._unwritten = unwritten

    @classmethod
    @asynccontextmanager
    async def open(cls, directory: Path) -> AsyncIterator["Archive"]:
        """Open the history in a data directory, also while its agent runs."""
        async with Worker("history-reader") as worker:
            archive = cls(directory / FILE, worker)
            await archive.clusters()
            yield archive

    def without_buffers(self) -> "Archive":
        """Return a reader of what is in the file already, which makes nobody write."""
        return Archive(self._path, self._worker)

    async def clusters(self) -> list[str]:
        return await self._ask(lambda c: [n for (n,) in c.execute("SELECT name FROM cluster")])

    # --- the flight recorder ---------------------------------------------------------------------

    async def evaluations(
        self,
        cluster: str,
        begin: float,
        end: float,
        tally: FrameTally | None = None,
        sources: Collection[SourceName] | None = None,
    ) -> AsyncGenerator[Evaluation]:
        """Yield the evaluations with ``begin <= now < end`` in their original order.

        ``sources``: leave out the readings of all others.
        """
        if self._catch_up:
            await self._catch_up()
        tally = tally or FrameTally()
        source = self._flight(cluster, begin, end, tally, sources)
        try:
            while batch := await self._worker.do(lambda: list(islice(source, _AT_ONCE))):
                for evaluation in batch:
                    yield evaluation
        finally:
            await self._worker.do(source.close)
            if skipped := str(tally):
                report_unreadable(str(self._path), "recorded readings", skipped)

    def _flight(
        self,
        cluster: str,
        begin: float,
        end: float,
        tally: FrameTally,
        sources: Collection[SourceName] | None,
    ) -> Generator[Evaluation]:
        with self._reading() as connection:
            known = ledger.known_cluster(connection, cluster)
            if known is not None:
                yield from flight.read(connection, known, begin, end, tally, sources)

    # --- charts ----------------------------------------------------------------------------------

    async def charts(
        self, cluster: str, wanted: Sequence[Wanted], begin: float, end: float, step: float
    ) -> list[Points]:
        """Return series with the same timestamps. ``step``: rounded up to a multiple of 5 s."""
        return await self._of(charts.draw, cluster, wanted, (begin, end), step)

    async def runs(
        self, cluster: str, member: str, signal: str, key: str = "", *, begin: float, end: float
    ) -> list[Run]:
        return await self._of(charts.lane, cluster, Wanted(member, signal, key), begin, end)

    async def known_series(self, cluster: str) -> list[Wanted]:
        return await self._of(charts.known_series, cluster)

    async def samples_expired_before(self, cluster: str) -> float:
        """Return the time before which there are only summaries; 0 if no day has expired."""
        return await self._of(summaries.samples_expired_before, cluster)

    # --- availability ----------------------------------------------------------------------------

    async def record_of_all(self, cluster: str, begin: float, end: float) -> ServiceRecord:
        """Like ``record``, without the disruptions of single members and API servers."""
        return await self._record(cluster, begin, end, parts=False)

    async def outages_before(
        self, record: ServiceRecord, keys: Sequence[str], span: Interval
    ) -> outages.Estimate:
        """Estimate etcd's outages in the part of a span that lies before its record.

        ``keys``: the names of one cluster.
        """
        before = span[0], min(span[1], record.began)
        return await self._ask(lambda c: outages.estimate(c, _ids(c, keys), before, span[1]))

    async def members_before(
        self, record: ServiceRecord, keys: Sequence[str], span: Interval
    ) -> ServiceRecord:
        """Like ``outages_before``, for the disruptions of each member."""
        before = span[0], min(span[1], record.began)
        return await self._ask(lambda c: members.estimate(c, _ids(c, keys), before))

    async def recorded_until(self, cluster: str) -> float:
        return max(
            self._unwritten(cluster).until, await self._of(disruptions.recorded_until, cluster)
        )

    async def first_time(self, cluster: str) -> float:
        """Return when the service record or the samples begin; infinity if there are neither."""
        recorded_from = await self._of(disruptions.recorded_from, cluster)
        return min(recorded_from, await self._of(summaries.first_time, cluster))

    async def causes(self, cluster: str, begin: float, end: float) -> list[DisruptionCause]:
        return await self._of(causes.read, cluster, begin, end)

    async def setups(self, cluster: str) -> list[ClusterSetup]:
        return await self._of(setups.read, cluster)

    # --- events and incidents --------------------------------------------------------------------

    async def events(
        self, cluster: str, begin: float, end: float, limit: int = _MOST
    ) -> list[Event]:
        """Return the newest events of a span, oldest first."""
        return await self._of(ledger.events, cluster, begin, end, limit)

    async def incidents(
        self, cluster: str, begin: float, end: float, limit: int = _MOST
    ) -> list[Incident]:
        """Return the newest incidents that were open within the span, oldest first.

        Closed ones are at their worst; ``events_of`` has every version.
        """
        return await self._of(ledger.incidents, cluster, begin, end, limit)

    async def incident(self, cluster: str, name: str) -> Incident | None:
        return await self._of(ledger.incident, cluster, name)

    async def events_of(self, cluster: str, incident: Incident, limit: int = 200) -> list[Event]:
        """Return the first events of one incident, oldest first."""
        return await self._of(ledger.events_of, cluster, incident, limit)

    async def open_incidents(self, cluster: str) -> list[Incident]:
        return await self._of(ledger.open_incidents, cluster)

    async def record(self, cluster: str, begin: float, end: float) -> ServiceRecord:
        """Return the service record with the disruptions that overlap a period."""
        return await self._record(cluster, begin, end, parts=True)

    async def _record(
        self, cluster: str, begin: float, end: float, *, parts: bool
    ) -> ServiceRecord:
        """Include what waits for a disk that is full or hangs, so that no outage is missing."""
        if self._catch_up:
            await self._catch_up()
        newer = self._unwritten(cluster)  # first, since it may be written during the read
        stored = await self.without_buffers()._of(
            disruptions.read, cluster, begin, end, parts=parts
        )
        if not newer.spans:
            return stored
        wanted = (
            one
            for one in newer.disruptions
            if one.began <= end and one.until >= begin
            if parts or one.affected.kind not in disruptions.PARTS
        )
        return stored.updated(ServiceRecord(newer.spans, tuple(wanted)))

    async def recall(self, cluster: str, key: str) -> Made:
        """Return the value that ``History.persist`` stored under ``key``, None without one."""
        return self._value(key, await self._of(ledger.recall, cluster, key))

    async def recall_all(self, key: str) -> dict[str, Made]:
        """Return the value of every cluster that has one."""
        found = await self._ask(lambda c: ledger.recall_all(c, key))
        return {cluster: self._value(key, data) for cluster, data in found.items()}

    def _value(self, key: str, data: bytes | None) -> Made:
        try:
            return None if data is None else ledger.unpacked(data)
        except UnknownFact as error:
            report_unreadable(str(self._path), f"the saved value {key!r}", str(error))
            return None

    # --- connections -----------------------------------------------------------------------------

    @contextmanager
    def _reading(self) -> Iterator[apsw.Connection]:
        connection = open_for_reading(self._path)
        try:
            with translated(self._path):
                connection.execute("BEGIN")
                yield connection
        except ValueError as error:
            raise StoreError(f"{self._path} is damaged: {error}") from error
        finally:
            connection.close()

    async def _ask(self, question: Callable[[apsw.Connection], T]) -> T:
        if self._catch_up:
            await self._catch_up()
        left = Flag()

        def answer() -> T:
            with self._reading() as connection:
                connection.exec_trace = lambda *_: not left.is_set()
                return question(connection)

        try:
            return await self._worker.do(answer)
        finally:  # if nobody waits for the answer any more, its next statement ends it
            left.set()

    async def _of(
        self,
        question: Callable[Concatenate[apsw.Connection, int, P], T],
        cluster: str,
        *args: P.args,
        **named: P.kwargs,
    ) -> T:
        """Run a query for one cluster; an unknown cluster has no rows."""
        return await self._ask(
            lambda c: question(c, ledger.known_cluster(c, cluster) or 0, *args, **named)
        )


def _ids(connection: apsw.Connection, keys: Sequence[str]) -> list[int]:
    return [ledger.known_cluster(connection, key) or 0 for key in keys]
