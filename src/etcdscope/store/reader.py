"""What the page and a restarted agent read of the history, wherever it is stored."""

from collections.abc import AsyncIterator, Collection, Sequence
from typing import Protocol

from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.source import SourceName
from etcdscope.store.charts import Wanted
from etcdscope.store.series import Points, Run


class HistoryReader(Protocol):
    """``Archive`` reads a data directory, ``RemoteArchive`` a Prometheus. Errors: StoreError."""

    async def clusters(self) -> list[str]: ...
    def evaluations(
        self,
        cluster: str,
        begin: float,
        end: float,
        *,
        sources: Collection[SourceName] | None = None,
    ) -> AsyncIterator[Evaluation]: ...
    async def charts(
        self, cluster: str, wanted: Sequence[Wanted], begin: float, end: float, step: float
    ) -> list[Points]: ...
    async def runs(
        self, cluster: str, member: str, signal: str, key: str = "", *, begin: float, end: float
    ) -> list[Run]: ...
    async def known_series(self, cluster: str) -> list[Wanted]: ...
    async def events(
        self, cluster: str, begin: float, end: float, limit: int = ...
    ) -> list[Event]: ...
    async def incidents(
        self, cluster: str, begin: float, end: float, limit: int = ...
    ) -> list[Incident]: ...
    async def incident(self, cluster: str, name: str) -> Incident | None: ...
    async def events_of(self, cluster: str, incident: Incident) -> list[Event]: ...
    async def open_incidents(self, cluster: str) -> list[Incident]: ...
