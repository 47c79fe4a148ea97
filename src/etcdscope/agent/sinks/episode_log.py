"""The episodes of each cluster in the last hour, which are saved with the queue."""

from typing import Final

from etcdscope.agent.sinks.queue import Queue
from etcdscope.core.diagnose import recurrence
from etcdscope.core.diagnose.recurrence import Occurrence, Recurrence
from etcdscope.model.incident import Incident

_RECORD: Final = "episodes"


class EpisodeLog:
    def __init__(self, queue: Queue) -> None:
        self._queue = queue
        self._by_cluster: dict[str, list[Occurrence]] = {}
        for cluster, log in queue.load_records(_RECORD, list[Occurrence]).items():
            self._by_cluster[cluster] = recurrence.recent(log, queue.clock.now())
            self.save(cluster)

    def record(self, cluster: str, incident: Incident) -> None:
        """Take the present episode. It grows with each evaluation, so this does not save it."""
        self._by_cluster[cluster] = recurrence.with_episode(self._log(cluster), incident)

    def mark_counted(self, cluster: str, incident: Incident, receiver: str) -> None:
        self._by_cluster[cluster] = recurrence.as_counted(self._log(cluster), incident, receiver)
        self.save(cluster)

    def of(self, cluster: str, incident: Incident, receiver: str, *, critical: bool) -> Recurrence:
        return recurrence.recurrence_of(self._log(cluster), incident, receiver, critical=critical)

    def rename(self, old: str, new: str) -> None:
        if old in self._by_cluster:
            self._by_cluster[new] = self._by_cluster.pop(old)
            self.save(old)
            self.save(new)

    def save(self, cluster: str) -> None:
        self._queue.save_record(_RECORD, cluster, self._log(cluster) or None)

    def _log(self, cluster: str) -> list[Occurrence]:
        return self._by_cluster.get(cluster, [])
