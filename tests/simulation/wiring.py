"""Connects the engine that `agent/wiring/watching.py` builds to the simulated world."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import repeat
from unittest.mock import patch

from tests.simulation.auxiliary_sources import AuxiliarySources
from tests.simulation.client import SimClient, SimLivenessConnection
from tests.simulation.http_client import SimHttpClient
from tests.simulation.sources import simulated
from tests.simulation.world import World

from etcdscope.agent.monitoring.engine import Engine
from etcdscope.agent.monitoring.fleet import ClusterWatcher
from etcdscope.agent.sources.hashes import HashesSource
from etcdscope.agent.sources.liveness import LivenessSource
from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.source import STEADY_SCRAPE_SECONDS, SourceName

# Simulated members have no keys.
_READ_KEYS = (SourceName.DELETIONS, SourceName.CHANGES, SourceName.SCOPES, SourceName.REGISTRY)


@contextmanager
def connected_to(world: World) -> Iterator[None]:
    """A source that uses etcd's client or the HTTP client needs no line here."""

    def connect(endpoint, _security):
        return SimLivenessConnection.connect(world, endpoint.url)

    def watcher(**options):
        world.watchers.append(ClusterWatcher(**options))
        return world.watchers[-1]

    with (
        patch("etcdscope.app.watcher_factory.ClusterWatcher", watcher),
        patch("etcdscope.clients.etcd.clients.EtcdClient", partial(SimClient, world)),
        patch.object(EtcdRoute, "page_fetcher", lambda *_: SimHttpClient(world)),
        patch.multiple(
            "etcdscope.agent.wiring.watching",
            route_to=partial(_route, world),
            HttpClient=lambda *_: SimHttpClient(world),
            LivenessSource=partial(LivenessSource, connect=connect),
            HashesSource=_hashes_with_certificate,
            Engine=partial(_engine, world),
            _PHASES=repeat(world.scenario.amount("phase") / STEADY_SCRAPE_SECONDS),
            _SHIFTS=repeat(0),
        ),
    ):
        yield


def _hashes_with_certificate(*arguments, **options) -> HashesSource:
    """Otherwise every simulated cluster would have the finding auth-off."""
    return HashesSource(*arguments, **options | {"anonymous": False})


async def _route(world: World, settings, *_) -> EtcdRoute:
    managed = world.kubernetes and world.kubernetes.managed
    return EtcdRoute(replace(settings.access, endpoints=()) if managed else settings.access)


def _engine(world: World, *, sources, agent_observations, auxiliary, **others) -> Engine:
    def with_overrides() -> list[Observation]:
        values = {(o.signal, o.key): o.value for o in agent_observations()}
        values |= world.cluster.agent_signals
        return [Observation(signal, value, key) for (signal, key), value in values.items()]

    described = AuxiliarySources(world)

    def auxiliary_sources():
        real = {key: one for key, one in auxiliary().items() if one.name not in _READ_KEYS}
        return {**real, **described()}

    return Engine(
        sources=simulated(sources, world),
        agent_observations=with_overrides,
        auxiliary=auxiliary_sources,
        **others,
    )
