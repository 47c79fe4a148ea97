"""The evaluations that wait to be written, and when those of each cluster are due.

A batch of several rounds is encoded once. Shorter ones are later decoded and merged, which doubles
their cost. A large fleet is therefore written a few clusters at a time.
"""

from collections import deque
from dataclasses import dataclass, field
from math import inf
from typing import Final

from etcdscope.model.protocols import Evaluation

# The limit holds for so many clusters, and grows with each further one.
_FEW_CLUSTERS: Final = 10
# From this share of the limit on, everything is written, long before any evaluation is dropped.
_FULL_SHARE: Final = 0.25
# A write also takes the clusters that are due within this time, since each commit costs pages.
_EARLY_SECONDS: Final = 4.5


@dataclass(slots=True)
class _Waiting:
    due: float = inf
    evaluations: deque[tuple[Evaluation, int]] = field(default_factory=deque)  # with their weights


class EvaluationBuffer:
    """``limit``: the most observations that wait. The caller must hold a lock."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._by_cluster: dict[str, _Waiting] = {}
        self._clusters: set[str] = set()
        self._values = 0

    @property
    def due(self) -> float:
        """Return when the next cluster must be written, or infinity if nothing waits."""
        return min((one.due for one in self._by_cluster.values()), default=inf)

    @property
    def is_full(self) -> bool:
        return self._values > _FULL_SHARE * self._capacity

    @property
    def _capacity(self) -> float:
        return self._limit * max(len(self._clusters) / _FEW_CLUSTERS, 1.0)

    def add(self, cluster: str, evaluation: Evaluation, due: float) -> int:
        """Return how many of the cluster's oldest evaluations were dropped to make room."""
        weight = 1 + sum(len(reading.observations) + 1 for reading in evaluation.readings)
        waiting = self._by_cluster.setdefault(cluster, _Waiting())
        self._clusters.add(cluster)
        waiting.due = min(waiting.due, due)
        waiting.evaluations.append((evaluation, weight))
        self._values += weight
        dropped = 0
        while self._values > self._capacity and waiting.evaluations:
            self._values -= waiting.evaluations.popleft()[1]
            dropped += 1
        return dropped

    def make_all_due(self) -> None:
        for waiting in self._by_cluster.values():
            waiting.due = -inf

    def take(self, now: float) -> dict[str, list[Evaluation]]:
        """Remove and return the evaluations that are due, or all those of a few clusters."""
        takes_all = self.is_full or len(self._clusters) <= _FEW_CLUSTERS
        until = inf if takes_all else now + _EARLY_SECONDS
        due = [cluster for cluster, one in self._by_cluster.items() if one.due <= until]
        taken = {cluster: self._by_cluster.pop(cluster).evaluations for cluster in due}
        self._values -= sum(weight for one in taken.values() for _, weight in one)
        return {cluster: [evaluation for evaluation, _ in one] for cluster, one in taken.items()}
