"""Counts the seconds of each service in each state, for ``/metrics``."""

from collections import defaultdict
from math import inf
from typing import Final

from etcdscope.model.disruption import KUBERNETES_API, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.tools.report.availability import ServiceState, availability_in

# The record dates an outage back once it is sure, and a counter must not fall.
SETTLED_AFTER_SECONDS: Final = 60.0
_STEP_SECONDS: Final = 5.0


class ServiceCounters:
    """Follows the service record of one cluster, from the end of the agent's previous run on."""

    def __init__(self, started_at: float) -> None:
        self._started_at = started_at
        self._counted_until = -inf
        self._previous = ServiceRecord()
        self._seconds = defaultdict[tuple[str, str], float](float)

    def seconds(self) -> dict[tuple[str, str], float]:
        """Return the seconds by service and state."""
        return dict(self._seconds)

    def take(self, record: ServiceRecord, *, under_kubernetes: bool = False) -> None:
        before = self._previous
        services = {"etcd": CLUSTER} | ({"kubernetes": KUBERNETES_API} if under_kubernetes else {})
        if record.until < self._started_at and self._counted_until == -inf:
            return
        if self._counted_until == -inf or record.until < before.until:  # or the clock was set back
            self._counted_until = self._first_time(record)
        elif record.until - before.until > SETTLED_AFTER_SECONDS:
            self._count(services, before, before.until)  # the new record may have dropped that time
        self._previous = record
        if (settled := record.until - SETTLED_AFTER_SECONDS) >= self._counted_until + _STEP_SECONDS:
            self._count(services, record, settled)

    def _first_time(self, record: ServiceRecord) -> float:
        gaps = (one for one in record.disruptions if one.witness is Witness.AGENT)
        own = (one.began for one in gaps if one.affected == CLUSTER and one.until >= record.until)
        return min(own, default=record.until)

    def _count(self, services: dict[str, Subject], record: ServiceRecord, until: float) -> None:
        for name, service in services.items():
            found = availability_in(record, service, (self._counted_until, until))
            for state in ServiceState:
                self._seconds[name, state.name.lower()] += found.seconds(state)
        self._counted_until = max(until, self._counted_until)
