"""Reads how etcd and Kubernetes served in a period. `report` and the web UI show these figures."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from typing import Final

from etcdscope.agent.store.archive import Archive
from etcdscope.core.diagnose.disruption_cause import DisruptionCause, disruption_cause
from etcdscope.model.cluster_setup import ClusterSetup
from etcdscope.model.disruption import KUBERNETES_API, Disruption, Interval, ServiceRecord
from etcdscope.model.finding import CLUSTER
from etcdscope.tools.report.availability import Availability, availability_in

# The incidents are read for so many outages without a stored cause, the longest first.
_MOST_LOOKUPS: Final = 20
# An incident can open this long after the end of a short outage that it explains.
_OPENS_WITHIN_SECONDS: Final = 60.0


@dataclass(frozen=True)
class ServiceHistory:
    """``kubernetes``: None where it is unknown. ``recorded_from``: the start of the service record.

    ``disruptions``: those of etcd and Kubernetes as a whole, and of the controllers.
    ``setups``: all that are kept, also those outside the span.
    """

    span: Interval
    etcd: Availability
    kubernetes: Availability | None
    recorded_from: float
    disruptions: tuple[Disruption, ...]
    causes: tuple[DisruptionCause, ...]
    setups: tuple[ClusterSetup, ...]

    @property
    def services(self) -> dict[str, Availability]:
        """Return the availability by name. Kubernetes comes first, since users see that."""
        known = {"Kubernetes": self.kubernetes} if self.kubernetes else {}
        return known | {"etcd": self.etcd}

    @property
    def main_service(self) -> str:
        """Return the service that a target is about: Kubernetes, unless it was added meanwhile."""
        covers = (
            self.kubernetes and 2 * self.kubernetes.observed_seconds > self.etcd.observed_seconds
        )
        return "Kubernetes" if covers else "etcd"


async def read_service(
    archive: Archive, keys: Sequence[str], span: Interval, *, under_kubernetes: bool
) -> ServiceHistory:
    """``keys``: the names of one cluster in the history. Errors: StoreError."""
    begin, end = span
    record = ServiceRecord.joined([await archive.record_of_all(key, *span) for key in keys])
    causes = [one for key in keys for one in await archive.causes(key, *span)]
    causes += await _causes_in_incidents(archive, keys, record, causes)
    setups = sorted([one for key in keys for one in await archive.setups(key)], key=_time)
    recorded_from = min(max(record.began, begin), end)
    estimate = await archive.outages_before(record, keys, span)
    whole = record.updated(estimate.record)
    etcd, disruptions = availability_in(whole, CLUSTER, span), whole.disruptions
    causes += estimate.causes
    kubernetes = None
    watched = _watched_spans(record, setups, under_kubernetes=under_kubernetes)
    if any(first < end and begin < last for first, last in watched):
        kubernetes = availability_in(
            ServiceRecord(watched, record.disruptions), KUBERNETES_API, span
        )
    else:  # earlier releases took the keys of Kubernetes for a running one
        disruptions = tuple(one for one in disruptions if one.affected != KUBERNETES_API)
    return ServiceHistory(
        span, etcd, kubernetes, recorded_from, disruptions, tuple(causes), tuple(setups)
    )


async def _causes_in_incidents(
    archive: Archive, keys: Sequence[str], record: ServiceRecord, known: Sequence[DisruptionCause]
) -> list[DisruptionCause]:
    """Return what the stored incidents say about the outages that the table of causes lacks."""
    unexplained = [
        outage
        for outage in record.disruptions
        if outage.is_outage
        if not any(one.began <= outage.until and one.until >= outage.began for one in known)
    ]
    found: dict[str, DisruptionCause] = {}
    for outage in sorted(unexplained, key=lambda one: -one.seconds)[:_MOST_LOOKUPS]:
        span = outage.began, outage.until + _OPENS_WITHIN_SECONDS
        for incident in [one for key in keys for one in await archive.incidents(key, *span)]:
            if not incident.merged_into and (cause := disruption_cause(incident)):
                found[incident.id] = cause
    return [*found.values()]


def _time(setup: ClusterSetup) -> float:
    return setup.at


def _watched_spans(
    record: ServiceRecord, setups: Sequence[ClusterSetup], *, under_kubernetes: bool
) -> tuple[Interval, ...]:
    """Return the record's spans without the time in which the agent watched only etcd."""
    if not setups:  # as on managed Kubernetes, where no member is known
        is_recorded = any(one.affected == KUBERNETES_API for one in record.disruptions)
        return record.spans if under_kubernetes or is_recorded else ()
    edges = pairwise([-inf, *map(_time, setups[1:]), inf])
    watched = [span for one, span in zip(setups, edges, strict=True) if one.under_kubernetes]
    cut = ((max(a, c), min(b, d)) for a, b in record.spans for c, d in watched)
    return tuple((begin, end) for begin, end in cut if begin < end)
