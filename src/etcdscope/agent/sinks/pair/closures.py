"""The closures that the agents of a pair pass to each other."""

from collections.abc import Iterable
from typing import Final

from etcdscope.agent.sinks.pair.content import digest
from etcdscope.agent.sinks.queue import Queue
from etcdscope.model.closure import CLOSURE_SECONDS, ClusterClosure
from etcdscope.model.incident import Event

MAX_CLOSURES: Final = 1_000
_RECORD: Final = "pair-closure"


class SharedClosures:
    """They are saved with the queue, because the partner may be down for a while."""

    def __init__(self, queue: Queue) -> None:
        self._queue = queue
        self._closures = queue.load_records(_RECORD, ClusterClosure)

    def all(self) -> tuple[ClusterClosure, ...]:
        return tuple(filter(self._is_recent, self._closures.values()))

    def follow(self, event: Event) -> None:
        if event.incident and event.incident.closure:
            self.merge([ClusterClosure(event.cluster_name, event.incident.closure)])

    def merge(self, closures: Iterable[ClusterClosure]) -> None:
        for key in [key for key, one in self._closures.items() if not self._is_recent(one)]:
            del self._closures[key]
            self._queue.save_record(_RECORD, key, None)
        for one in filter(self._is_recent, closures):
            if (key := digest(one)) not in self._closures and len(self._closures) < MAX_CLOSURES:
                self._closures[key] = one
                self._queue.save_record(_RECORD, key, one)

    def _is_recent(self, one: ClusterClosure) -> bool:
        return abs(self._queue.clock.now() - one.closure.at) <= CLOSURE_SECONDS
