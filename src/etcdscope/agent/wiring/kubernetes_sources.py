"""The sources that watch Kubernetes for one etcd cluster."""

from collections.abc import Callable, Mapping, Sequence

from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.clients.etcd.clients import Clients
from etcdscope.core.detect.facts.kubernetes_use import may_serve_kubernetes
from etcdscope.model.protocols import Source
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal_kubernetes import KUBE_KEYS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import KubernetesUse


class KubernetesSources:
    """``given``: the endpoints of etcd. If the user named them, they may be any etcd's."""

    def __init__(
        self,
        route: EtcdRoute,
        clients: Clients,
        given: Sequence[str],
        window: Callable[[], Window],
        *,
        is_override: bool,
    ) -> None:
        self._kubernetes, self._window = route.kubernetes, window
        self._is_override, self._with_keys = is_override, None
        if route.kubernetes and given and not route.found:
            from etcdscope.agent.sources.kubernetes.stored_keys import WithStoredKeys

            def endpoints() -> Sequence[str]:
                polled = [url for source, url in window().targets if source is SourceName.STATUS]
                return polled or given

            api = route.kubernetes.sources()[KUBERNETES]
            self._with_keys = WithStoredKeys(api, clients, endpoints)

    async def first_readings(self, now: float) -> list[Reading]:
        """Return what etcd stores, which must be known before an API server is judged."""
        if self._is_override:
            stored = Observation(KUBE_KEYS, KubernetesUse.SOME.value)
        elif self._with_keys:
            stored = await self._with_keys.observe(now)
        else:
            return []
        return [Reading(SourceName.SELF, KUBERNETES, now, observations=(stored,))]

    def current(self) -> Mapping[str, Source]:
        """Return the sources by endpoint. API servers that do not use this etcd are left out."""
        if self._kubernetes is None:
            return {}
        sources = self._kubernetes.sources()
        api = {KUBERNETES: self._with_keys or sources[KUBERNETES]}
        return (
            {**sources, **api}
            if not self._is_override and may_serve_kubernetes(self._window())
            else api
        )
