"""The scheduler and the controller manager, which exit if they cannot renew their Lease in time.

A planned restart changes the holder of a Lease too. So a change counts only if the last renewal
of the former holder falls into a disruption that could have kept it from writing.
"""

from collections.abc import Iterator
from functools import partial
from math import inf
from typing import Final

from etcdscope.core.detect.facts.nodes import apiserver_name, apiservers
from etcdscope.core.detect.service.members import CLIENT_TIMEOUT_SECONDS
from etcdscope.model.disruption import (
    CONTROLLER,
    KUBERNETES_API,
    Disruption,
    Harm,
    Requests,
    ServiceRecord,
    Witness,
)
from etcdscope.model.finding import Subject
from etcdscope.model.signal_kubernetes import KUBE_CONTROLLERS, KUBERNETES
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import ControllerLease

# By default a controller renews its Lease of 15 s every 2 s, and exits after 10 s without success.
# These are shares of the Lease's duration, since distributions scale all three alike.
OVERDUE_SHARE, BEFORE_SHARE = 0.4, 0.5
# A renewal is a read and a write, and each may take 5 s.
SLOW_ENOUGH_SECONDS: Final = 1.0
# A kubelet starts a controller again after 10 s or more, which then waits for the Lease to expire.
SUCCESSOR_SECONDS: Final = 90.0
LONGEST_WAIT_SECONDS: Final = 600.0
_FACT_MAX_AGE_SECONDS: Final = 120.0


def of_controllers(window: Window, record: ServiceRecord) -> Iterator[Disruption]:
    """``record``: it already has the present disruptions of the API servers."""
    for lease in controller_leases(window) if record.disruptions else ():
        read_at = window.columns(KUBERNETES, KUBE_CONTROLLERS).newest.at
        yield from _of_controller(window, record, lease, read_at)


def controller_leases(window: Window) -> list[ControllerLease]:
    point = window.last(KUBERNETES, KUBE_CONTROLLERS, within=_FACT_MAX_AGE_SECONDS)
    leases = point.value if point and isinstance(point.value, tuple) else ()
    return [lease for lease in leases if isinstance(lease, ControllerLease)]


def _of_controller(
    window: Window, record: ServiceRecord, lease: ControllerLease, read_at: float
) -> Iterator[Disruption]:
    subject = Subject(CONTROLLER, lease.name)
    made = partial(Disruption, subject, Requests.LEADERSHIP, witness=Witness.LEASE, name=lease.name)
    recorded = (
        one.until
        for one in record.disruptions
        if one.ended_a_controller and one.affected == subject
    )
    is_new = lease.taken > max(recorded, default=0.0)
    if is_new and (left := _left_at(window, record, lease)):
        yield made(Harm.FAILING, began=left, until=lease.taken)
        return
    is_overdue = (
        read_at - lease.renewed > OVERDUE_SHARE * lease.duration or read_at < window.now - 15.0
    )
    if is_overdue and window.now - lease.renewed < LONGEST_WAIT_SECONDS:
        cause = _cause(window, record, lease, lease.renewed, lease.node)
        if cause and window.now - cause.until < SUCCESSOR_SECONDS + lease.duration:
            yield made(Harm.STALLED, began=lease.renewed, until=window.now)


def _left_at(window: Window, record: ServiceRecord, lease: ControllerLease) -> float | None:
    """Return the last renewal of the former holder, if a disruption has made it the last one."""
    if lease.left:
        return lease.left if _cause(window, record, lease, lease.left, lease.former_node) else None
    # This run of the agent has not seen the change. It is news if the earlier run had ended.
    stopped_at = next((began for began, until in record.absences if until >= window.began), inf)
    if lease.taken < stopped_at:
        return None
    waits = (
        one.began
        for one in record.disruptions
        if lease.taken - LONGEST_WAIT_SECONDS < one.began < lease.taken - lease.duration / 2
        if one.until > stopped_at - lease.duration and not one.ended_a_controller
        if one.affected == Subject(CONTROLLER, lease.name) or _stops_an_apiserver(one)
    )
    return min(waits, default=None)


def _stops_an_apiserver(one: Disruption) -> bool:
    is_long = one.stops_writes and one.seconds >= CLIENT_TIMEOUT_SECONDS
    return is_long and one.affected.kind in ("apiserver", KUBERNETES_API.kind)


def _cause(
    window: Window, record: ServiceRecord, lease: ControllerLease, renewed: float, node: str
) -> Disruption | None:
    """Return the latest disruption that can explain why a renewal was the last one."""
    nodes = {apiserver_name(window, endpoint) for endpoint in apiservers(window)}
    causes = [
        one
        for one in record.disruptions
        if one.affected == KUBERNETES_API
        or (one.affected.kind == "apiserver" and (node not in nodes or one.affected.name == node))
        if one.began - BEFORE_SHARE * lease.duration <= renewed <= _last_renewal(one, lease)
    ]
    return max(causes, key=lambda one: one.until, default=None)


def _last_renewal(disruption: Disruption, lease: ControllerLease) -> float:
    """Return the latest time of a renewal that this disruption can have made the last one."""
    # A write that hung may land when the disruption ends, with the time at which it was sent.
    if disruption.stops_writes and disruption.seconds >= CLIENT_TIMEOUT_SECONDS:
        return min(disruption.until, disruption.began + lease.duration)
    is_slow = disruption.harm is Harm.SLOW and disruption.latency >= SLOW_ENOUGH_SECONDS
    # Counters spread the errors of an election over the whole time between two scrapes.
    fails_long = disruption.share * disruption.seconds >= CLIENT_TIMEOUT_SECONDS
    hinders = is_slow or fails_long or disruption.harm is Harm.STALLED
    return disruption.until if hinders else 0.0
