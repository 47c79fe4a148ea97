"""The sources without a member URL: logs, key counts, deleted keys, Kubernetes and backups."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

from tests.simulation.cluster import SimMember
from tests.simulation.kubernetes_responses import KubernetesResponses
from tests.simulation.world import World
from tests.virtual_time import T0

from etcdscope.agent.sources.backups import BackupsSource
from etcdscope.agent.sources.kubernetes.apiserver import ApiserverSource
from etcdscope.agent.sources.kubernetes.client_certificate import ClientCertificateSource
from etcdscope.agent.sources.kubernetes.source import KubernetesSource
from etcdscope.model.protocols import Schedule, Source
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import KEY_DELETION, LOG_EVENT, REGISTRY
from etcdscope.model.signal_kubernetes import BACKUP, BACKUPS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.values.deletion import DELETIONS_ENDPOINT
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, CountHistory

# The default of kube-apiserver's --etcd-healthcheck-timeout.
ETCD_CHECK_SECONDS = 2.0


class EventSource:
    """Reports what the scenario announces, as soon as it does. ``take`` removes and returns it."""

    schedule = Schedule(interval=0.0, timeout=86_400.0)

    def __init__(
        self,
        world: World,
        name: SourceName,
        take: Callable[[], list[Observation]],
        member: str = "",
    ) -> None:
        self.name, self._world, self._take, self._member = name, world, take, member

    async def read(self, endpoint: str, at: float) -> Reading:
        taken: list[Observation] = []
        await self._world.until(lambda: taken.extend(self._take()) or taken)
        now = T0 + self._world.cluster.now
        return Reading(self.name, endpoint, now, 0.0, self._member, tuple(taken))


class PolledSource:
    """Stands in for ``real``. ``respond`` returns the reading for an endpoint and a time."""

    def __init__(self, real: type[Source], respond: Callable[[str, float], Reading]) -> None:
        self.name, self.schedule, self._respond = real.name, real.schedule, respond

    async def read(self, endpoint: str, at: float) -> Reading:
        reading = self._respond(endpoint, at)
        await asyncio.sleep(reading.took)
        return reading


class ApiserverPolls(PolledSource):
    """An API server fails its check of etcd only once that has timed out."""

    def __init__(self, world: World, responses: KubernetesResponses) -> None:
        super().__init__(ApiserverSource, responses.of_apiserver)
        self._world, self._waits_for_etcd = world, responses.waits_for_etcd

    async def read(self, endpoint: str, at: float) -> Reading:
        loop = asyncio.get_running_loop()
        sent_at = loop.time()
        with suppress(TimeoutError):
            async with asyncio.timeout(ETCD_CHECK_SECONDS):
                await self._world.until(lambda: not self._waits_for_etcd(endpoint))
        waited = loop.time() - sent_at
        reading = await super().read(endpoint, at)
        return replace(reading, took=waited + reading.took)


class AuxiliarySources:
    """Returns the sources by endpoint, for one run of the agent."""

    def __init__(self, world: World) -> None:
        self._world, self._cluster = world, world.cluster
        self._reported_counts = CountHistory()
        self._kubernetes = world.kubernetes and KubernetesResponses(world.kubernetes)
        self._verbs = {event.verb for event in world.scenario.events}

    def __call__(self) -> Mapping[str, Source]:
        world, sources = self._world, {}
        if "logs" in self._verbs:
            for m in self._cluster.members.values():
                lines = partial(self._log_lines, m)
                sources[f"log:{m.name}"] = EventSource(world, SourceName.LOGS, lines, m.id)
        if "counted" in self._verbs:
            sources[REGISTRY_ENDPOINT] = EventSource(world, SourceName.REGISTRY, self._counts)
        if "compared" in self._verbs:
            sources[DELETIONS_ENDPOINT] = EventSource(world, SourceName.DELETIONS, self._deletions)
        if self._kubernetes:
            sources[KUBERNETES] = PolledSource(KubernetesSource, self._kubernetes.of_api)
            apiserver = ApiserverPolls(world, self._kubernetes)
            sources |= dict.fromkeys(self._kubernetes.apiservers(), apiserver)
            file = PolledSource(ClientCertificateSource, self._kubernetes.of_certificate)
            sources |= dict.fromkeys(self._kubernetes.certificates(), file)
            if world.kubernetes.saved:
                sources[BACKUPS] = PolledSource(BackupsSource, self._newest_backup)
        return sources

    def _log_lines(self, m: SimMember) -> list[Observation]:
        lines, m.log_lines = m.log_lines, []
        return [Observation(LOG_EVENT, line, line.kind) for line in lines]

    def _counts(self) -> list[Observation]:
        counts = self._cluster.count_history
        if counts == self._reported_counts:
            return []
        self._reported_counts = counts
        return [Observation(REGISTRY, counts)]

    def _deletions(self) -> list[Observation]:
        deletions, self._cluster.deletions = self._cluster.deletions, []
        return [Observation(KEY_DELETION, deletion) for deletion in deletions]

    def _newest_backup(self, endpoint: str, at: float) -> Reading:
        newest = (Observation(BACKUP, self._world.kubernetes.saved),)
        return Reading(SourceName.BACKUP, endpoint, at, 0.1, observations=newest)
