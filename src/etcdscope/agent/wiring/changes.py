"""Connects the readers of changes to a cluster, for `registry changes` and for the agent."""

from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdscope.agent.sources.registry.least_busy import least_busy
from etcdscope.agent.wiring.access import EtcdRoute, endpoints_of, route_to
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.reading import Failure
from etcdscope.model.signal import CURRENT_REVISION
from etcdscope.runtime.clock import SystemClock

if TYPE_CHECKING:
    from etcdscope.agent.store.reader import HistoryReader

READ_SECONDS: Final = 30.0
# The steps in which an agent's history is read: seconds back from now, and seconds per sample.
_STORED_STEPS: Final = ((30 * 86_400.0, 600.0), (86_400.0, 60.0), (3 * 3600.0, 5.0))
NO_CONNECTION: Final = (
    "etcd's history needs a direct connection. Use --endpoints, --cacert, --cert and --key, or run"
    " this on an etcd node."
)


async def _direct_clients(
    settings: Settings, stack: AsyncExitStack
) -> tuple[Clients, tuple[str, ...]]:
    route: EtcdRoute = await route_to(settings, SystemClock(), stack)
    if route.through or not (given := await endpoints_of(route.access)):
        raise EtcdError(Failure.UNSUPPORTED, NO_CONNECTION)
    clients = route.clients(given, route.access.command_timeout)
    stack.push_async_callback(clients.aclose)
    return clients, tuple(given)


async def connect_to_follower(settings: Settings, stack: AsyncExitStack) -> tuple[Caller, str]:
    """Return a connection to the least busy follower, and its description. Errors: EtcdError."""
    clients, given = await _direct_clients(settings, stack)
    endpoint, role = await least_busy(given, clients, needs_voter=True)
    deadline = max(settings.access.command_timeout, READ_SECONDS)
    return stack.push_async_exit(clients.caller(endpoint, deadline)), f"{endpoint} ({role})"


async def member_callers(settings: Settings, stack: AsyncExitStack) -> Callable[[str], Caller]:
    """Return what opens a connection to an endpoint, which its user closes. Errors: EtcdError."""
    clients, _ = await _direct_clients(settings, stack)
    return lambda endpoint: clients.caller(endpoint, READ_SECONDS)


async def stored_revisions(directory: Path, name: str, now: float) -> list[tuple[float, int]]:
    """Return times and revisions from an agent's history. Errors: StoreError, SettingsError."""
    from etcdscope.agent.store.archive import Archive
    from etcdscope.agent.store.stored_clusters import stored_clusters

    async with Archive.open(directory) as archive:
        stored = await stored_clusters(archive)
        chosen = [one for one in stored if len(stored) == 1 or name in (one.name, *one.keys)]
        if not chosen:
            names = ", ".join(one.name for one in stored) or "no cluster"
            raise SettingsError(
                f"{directory} has the history of {names}. Choose one with --config and --cluster."
            )
        return await sampled_revisions(archive, chosen[0].keys, 0.0, now)


async def sampled_revisions(
    reader: "HistoryReader", keys: Sequence[str], since: float, now: float
) -> list[tuple[float, int]]:
    """Return times and revisions of the cluster with these keys. Errors: StoreError."""
    from etcdscope.agent.store.charts import Wanted

    samples: dict[float, int] = {}
    ends = [*(now - back for back, _ in _STORED_STEPS[1:]), now]
    for key in keys:
        series = [s for s in await reader.known_series(key) if s.signal == CURRENT_REVISION.name]
        wanted = [Wanted(one.member, one.signal, how="max") for one in series]
        for (back, step), end in zip(_STORED_STEPS, ends, strict=True):
            if (begin := max(now - back, since)) >= end:
                continue
            for points in await reader.charts(key, wanted, begin, end, step):
                for at, revision in zip(points.at, points.value, strict=True):
                    if revision > samples.get(at, 0):
                        samples[float(at)] = int(revision)
    return sorted(samples.items())
