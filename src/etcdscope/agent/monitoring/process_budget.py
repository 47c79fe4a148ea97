"""Divides the CPU of one process among its clusters.

Fast polling costs five times as much as the healthy rates, so only a few clusters get it at a time.
The others are *rationed*: they poll only what shows liveness and quorum more often than usual.
"""

from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from math import inf
from typing import Final

from etcdscope.agent.monitoring.evaluation_queue import EvaluationQueue
from etcdscope.agent.monitoring.turns import TurnQueue
from etcdscope.core.scheduling.urgency import Demand, Urgency

# Costs are measured in healthy clusters. This many take about half of a slow core.
AFFORDABLE_CLUSTERS: Final = 20
FAST_POLLING_EXTRA_CLUSTERS: Final = 4
# While others wait, a cluster polls fast for this long. Detectors need about six scrapes.
SLOT_SECONDS: Final = 10.0
# In a fleet some response is always slow, so a mere suspicion must last this long to get a slot.
SUSPICION_PATIENCE_SECONDS: Final = 3.0


class ProcessBudget:
    """Grants slots for fast polling, and orders the clusters' polls and evaluations."""

    def __init__(self) -> None:
        self._clusters = 0
        self._demands: dict[Hashable, Demand] = {}
        self._slots: dict[Hashable, float] = {}  # when each holder got its slot
        self._queued_at: dict[Hashable, float] = {}  # since when each other one has waited
        self._evaluations = EvaluationQueue()
        self.turns = TurnQueue()

    @contextmanager
    def including(self, cluster: Hashable) -> Iterator[None]:
        """Count a cluster for as long as it is polled."""
        self._clusters += 1
        try:
            yield
        finally:
            self._clusters -= 1
            self._forget(cluster)

    def rations(self, cluster: Hashable, demand: Demand, now: float) -> bool:
        """Record what the cluster wants now, and return whether it must do without."""
        if demand is Demand.NONE:
            self._forget(cluster)
            return False
        self._demands[cluster] = demand
        if self._may_poll_fast(cluster, now):
            self._queued_at.pop(cluster, None)
            self._slots.setdefault(cluster, now)
            return False
        self._slots.pop(cluster, None)
        self._queued_at.setdefault(cluster, now)
        return True

    def _may_poll_fast(self, cluster: Hashable, now: float) -> bool:
        slots = max((AFFORDABLE_CLUSTERS - self._clusters) // FAST_POLLING_EXTRA_CLUSTERS, 1)
        waited = now - self._queued_at.get(cluster, now)
        is_brief = cluster not in self._slots and waited < SUSPICION_PATIENCE_SECONDS
        if self._demands[cluster] is Demand.SUSPECTED and is_brief:
            return False
        if len(self._demands) <= slots:
            return True
        if self._demands[cluster] is Demand.EXPLAINED:
            return False
        waiting = [
            at for c, at in self._queued_at.items() if self._demands[c] is not Demand.EXPLAINED
        ]
        if cluster in self._slots:
            return not waiting or now - self._slots[cluster] < SLOT_SECONDS
        # A holder whose problems are explained gives up its slot at its next evaluation.
        taken = sum(self._demands[holder] is not Demand.EXPLAINED for holder in self._slots)
        ahead = sum(at < self._queued_at.get(cluster, inf) for at in waiting)
        return taken + ahead < slots

    def _forget(self, cluster: Hashable) -> None:
        for by_cluster in (self._demands, self._slots, self._queued_at):
            by_cluster.pop(cluster, None)

    async def wait_to_evaluate(self, priority: Urgency) -> None:
        """Return when the caller may evaluate, which it must do without another ``await``."""
        if self._clusters > 1:
            await self._evaluations.wait(priority)
