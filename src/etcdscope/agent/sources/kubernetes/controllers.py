"""Watches the Leases of the scheduler and of the controller manager."""

from collections import defaultdict, deque
from collections.abc import Callable
from typing import Final

from etcdscope.clients.kubernetes import objects
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.reflector import Reflector
from etcdscope.model.records import replace
from etcdscope.model.values.kubernetes import KUBE_SYSTEM, ControllerLease

_SCHEDULER: Final = "kube-scheduler"
CONTROLLERS: Final = (_SCHEDULER, "kube-controller-manager")
_OPENSHIFT_SCHEDULER: Final = "openshift-kube-scheduler"
_DEFAULT_SECONDS: Final = 15.0
# A holder renews several times within this share of its Lease's duration.
_SILENT_SHARE: Final = 2 / 3
# The quickest of a node's latest renewals shows how far its clock is off. A few may all be late.
_TIMED_RENEWALS, _MIN_TIMED_RENEWALS = 30, 3


class ControllerLeases:
    """Remembers the last change of each holder. Its owner runs the ``reflectors``.

    Each Lease has a watch of its own, since only then can a role be limited to these two names.
    """

    def __init__(self, client: KubernetesClient, now: Callable[[], float]) -> None:
        self._client, self._now = client, now
        self._holders: dict[str, str] = {}
        self._leases: dict[str, ControllerLease] = {}
        self._delays = defaultdict[str, deque[float]](lambda: deque(maxlen=_TIMED_RENEWALS))
        self.reflectors: dict[str, Reflector[objects.LeaseObject]] = {}
        for name in CONTROLLERS:
            self._watch(name, KUBE_SYSTEM)

    def use_openshift(self) -> str:
        """Look for the scheduler's Lease where OpenShift has it. Return the new reflector's key."""
        return self._watch(_SCHEDULER, _OPENSHIFT_SCHEDULER)

    def _watch(self, name: str, namespace: str) -> str:
        self.reflectors[key := _key(name)] = Reflector(
            self._client,
            f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases",
            objects.LeaseObject,
            params={"fieldSelector": f"metadata.name={name}"},
            on_update=self._take,
        )
        return key

    def leases(self) -> tuple[ControllerLease, ...]:
        """Return the Leases as they were last seen. A control plane without elections has none."""
        for reflector in self.reflectors.values():
            for lease in reflector.items.values():
                if lease.metadata.name not in self._leases:  # the first list is no update
                    self._take(lease)
        return tuple(self._leases[name] for name in CONTROLLERS if name in self._leases)

    def _take(self, lease: objects.LeaseObject, before: objects.LeaseObject | None = None) -> None:
        name, holder = lease.metadata.name, lease.spec.holder_identity
        if before and name not in self._leases:
            self._take(before)
        if not holder:  # its holder has given it up, and the next one is yet to come
            return
        # The identity is the host's name, an underscore, and an id of the process.
        node = holder.rpartition("_")[0]
        if before and before.spec.renew_time != lease.spec.renew_time:
            self._delays[node].append(self._now() - objects.moment(lease.spec.renew_time))
        renewed = self._time(lease.spec.renew_time, node)
        taken = self._time(lease.spec.acquire_time, node)
        duration = lease.spec.lease_duration_seconds or _DEFAULT_SECONDS
        # A load balancer may keep the connection open after its API server has died.
        self.reflectors[_key(name)].silent_seconds = _SILENT_SHARE * max(duration, _DEFAULT_SECONDS)
        first = ControllerLease(name, node, renewed, duration, taken=taken)
        known = self._leases.get(name, first)
        if self._holders.setdefault(name, holder) != holder:
            was_given_up = before is not None and not before.spec.holder_identity
            wait = 0.0 if was_given_up else min(duration, _DEFAULT_SECONDS) - 2.0
            if taken < known.renewed + wait:  # the successor's clock is behind, and not yet timed
                taken = renewed = self._now()
            known = replace(known, former_node=known.node, left=known.renewed, taken=taken)
        self._holders[name] = holder
        self._leases[name] = replace(known, node=node, renewed=renewed, duration=duration)

    def _time(self, text: str | None, node: str) -> float:
        """Return by our clock what a controller has written by that of its node."""
        delays = self._delays[node]
        ahead = min(delays) if len(delays) >= _MIN_TIMED_RENEWALS else self._client.clock_ahead
        return min(objects.moment(text) + ahead, self._now())


def _key(name: str) -> str:
    return f"the lease of {name}"
