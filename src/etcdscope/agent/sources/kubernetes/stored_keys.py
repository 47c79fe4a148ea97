"""Asks etcd whether it has keys of Kubernetes, which shows whether the two can be compared."""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress

from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.protocols import Source
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import KUBE_KEYS
from etcdscope.model.values.kubernetes import KubernetesUse

TIMEOUT_SECONDS = 1.0
RETRY_SECONDS, REFRESH_SECONDS = 30.0, 300.0
# The first prefix that has a key decides.
_PREFIXES = (
    (b"/registry/namespaces/", KubernetesUse.ALL),
    (b"/kubernetes.io/namespaces/", KubernetesUse.ALL),
    # API servers write these again even if etcd has lost everything.
    (b"/registry/masterleases/", KubernetesUse.ALL),
    (b"/registry/events/", KubernetesUse.SOME),
    # They write this key whatever their --etcd-prefix is, and to each of their etcd clusters.
    (b"compact_rev_key", KubernetesUse.UNPROVEN),
)


class WithStoredKeys:
    """Adds to the readings of Kubernetes what the keys in etcd show.

    The reads are serializable, so that a member answers without a quorum. Errors: never raised.
    """

    def __init__(
        self,
        source: Source,
        client: Callable[[str], EtcdClient],
        endpoints: Callable[[], Iterable[str]],
    ) -> None:
        self.name, self.schedule = source.name, source.schedule
        self._source, self._client, self._endpoints = source, client, endpoints
        self._use, self._due = KubernetesUse.UNPROVEN, float("-inf")

    async def read(self, endpoint: str, at: float) -> Reading:
        reading, keys = await asyncio.gather(self._source.read(endpoint, at), self.observe(at))
        return replace(reading, observations=(*reading.observations, keys))

    async def observe(self, now: float) -> Observation:
        if self._use is not KubernetesUse.ALL and now >= self._due:
            answer = await self._first_answer()
            self._use = answer or self._use
            self._due = now + (REFRESH_SECONDS if answer else RETRY_SECONDS)
        return Observation(KUBE_KEYS, self._use.value)

    async def _first_answer(self) -> KubernetesUse | None:
        tasks = [asyncio.create_task(self._ask(url)) for url in set(self._endpoints())]
        try:
            with suppress(TimeoutError):
                for earliest in asyncio.as_completed(tasks, timeout=TIMEOUT_SECONDS):
                    if answer := await earliest:
                        return answer
            return None
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _ask(self, endpoint: str) -> KubernetesUse | None:
        try:
            for prefix, use in _PREFIXES:
                end = prefix[:-1] + bytes([prefix[-1] + 1])
                page = await self._client(endpoint).page(prefix, end, limit=1, keys_only=True)
                if page.total:
                    return use
        except EtcdError:
            return None
        # One that was never written to may be that of Kubernetes, after the loss of its data.
        return KubernetesUse.NONE if page.revision > 1 else KubernetesUse.UNPROVEN
