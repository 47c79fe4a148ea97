"""The sources that watch Kubernetes for one etcd cluster."""

from collections.abc import Callable, Mapping, Sequence

from etcdscope.app.access import EtcdRoute
from etcdscope.detect.facts.kubernetes_use import may_serve_kubernetes
from etcdscope.etcd.clients import Clients
from etcdscope.model.protocols import Source
from etcdscope.model.reading import Reading
from etcdscope.model.signal_kubernetes import KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


class KubernetesSources:
    """``given``: the endpoints of etcd. If the user named them, they may be any etcd's."""

    def __init__(
        self, route: EtcdRoute, clients: Clients, given: Sequence[str], window: Callable[[], Window]
    ) -> None:
        self._kubernetes, self._window = route.kubernetes, window
        self._with_keys = None
        if route.kubernetes and given and not route.found:
            from etcdscope.sources.kubernetes.stored_keys import WithStoredKeys

            def endpoints() -> Sequence[str]:
                polled = [url for source, url in window().targets if source is SourceName.STATUS]
                return polled or given

            api = route.kubernetes.sources()[KUBERNETES]
            self._with_keys = WithStoredKeys(api, clients, endpoints)

    async def first_readings(self, now: float) -> list[Reading]:
        """Return what the keys show, which must be known before an API server is judged."""
        if self._with_keys is None:
            return []
        observations = (await self._with_keys.observe(now),)
        return [Reading(SourceName.SELF, KUBERNETES, now, observations=observations)]

    def current(self) -> Mapping[str, Source]:
        """Return the sources by endpoint. API servers that do not use this etcd are left out."""
        if self._kubernetes is None:
            return {}
        sources = self._kubernetes.sources()
        api = {KUBERNETES: self._with_keys or sources[KUBERNETES]}
        return {**sources, **api} if may_serve_kubernetes(self._window()) else api
