"""The latest load test of each cluster, as `etcdscope bench` hands it to the agent."""

import logging
from typing import TYPE_CHECKING, Final

import msgspec

from etcdscope.model.protocols import StoreError
from etcdscope.model.values.bench import BenchRecord

if TYPE_CHECKING:
    from etcdscope.agent.store.history import History

log = logging.getLogger(__name__)
_KEY: Final = "bench"


class BenchRecords:
    """Results by the cluster's key. Without a history they last until the agent stops."""

    def __init__(self, history: "History | None" = None) -> None:
        self._history = history
        self._records: dict[str, BenchRecord] = {}

    async def load(self) -> None:
        try:
            stored = await self._history.recall_all(_KEY) if self._history else {}
            for cluster, text in stored.items():
                self._records[cluster] = msgspec.json.decode(str(text), type=BenchRecord)
        except (StoreError, msgspec.DecodeError) as error:
            log.warning("the results of load tests cannot be read: %s", error)

    def get(self, cluster: str) -> BenchRecord | None:
        return self._records.get(cluster)

    def keep(self, cluster: str, record: BenchRecord) -> None:
        self._records[cluster] = record
        if self._history:
            self._history.persist(cluster, _KEY, msgspec.json.encode(record).decode())
