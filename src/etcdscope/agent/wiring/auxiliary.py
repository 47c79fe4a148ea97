"""The auxiliary sources: logs, backups, changes, and the keys once an hour."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING

from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.changes.summary import CHANGES_ENDPOINT
from etcdscope.model.finding import Finding
from etcdscope.model.protocols import Clock, Source
from etcdscope.model.reading import Failure
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import SCOPES_ENDPOINT

if TYPE_CHECKING:
    from etcdscope.agent.sources.logs.opened import Logs
    from etcdscope.agent.sources.logs.stopped import MemberLog, StoppedLogs
    from etcdscope.agent.sources.registry.source import RegistrySource
    from etcdscope.agent.store.keyspace_counts import KeyspaceCounts
    from etcdscope.core.diagnose.step import State
    from etcdscope.model.persisted import PersistedState


def backups_of(settings: Settings) -> Mapping[str, Source]:
    """Return the sources of the backup files, where the user named any."""
    if not settings.backups:
        return {}
    from etcdscope.agent.sources.backups import BackupsSource
    from etcdscope.model.signal_kubernetes import BACKUPS

    return {BACKUPS: BackupsSource(settings.backups, settings.identities)}


def apiserver_certificate_of(route: EtcdRoute) -> Mapping[str, Source]:
    """Return the source of the API server's certificate, on a control-plane node of the cluster."""
    if not (route.local or route.kubernetes):
        return {}
    from etcdscope.agent.sources.kubernetes.client_certificate import local_certificate_sources
    from etcdscope.agent.sources.kubernetes.own_node import is_local_cluster

    elsewhere = route.kubernetes and not is_local_cluster(route.kubernetes.authority)
    return {} if elsewhere else local_certificate_sources()


def read_logs(settings: Settings, window: Callable[[], Window]) -> "Logs":
    """Return what reads the logs that the user named, and those that are posted over HTTP."""
    from etcdscope.agent.sources.logs.opened import Logs

    return Logs(settings.logs, partial(_identify, window))


def stopped_logs(
    logs: "Callable[[], Mapping[str, MemberLog]]", window: Callable[[], Window], *, always: bool
) -> "StoppedLogs":
    """Return what reads the logs of members that do not run, or ``always``."""
    from etcdscope.agent.sources.logs.stopped import StoppedLogs

    return StoppedLogs(logs, window, partial(_identify, window), always=always)


def _identify(window: Callable[[], Window], named: str) -> str:
    return next((m.id for m in window().members if named in (m.id, m.name)), "")


def change_sources(
    settings: Settings,
    clients: Clients | None,
    clock: Clock,
    state: "Callable[[], State]",
) -> Callable[[], Mapping[str, Source]]:
    """Return what gives the sources of changes. ``clients``: None without a direct connection."""
    from etcdscope.agent.sources.registry.changes.scopes import ScopeDeletionSource
    from etcdscope.agent.sources.registry.changes.source import ChangesSource
    from etcdscope.agent.sources.registry.changes.writers import WritersSource
    from etcdscope.agent.wiring.changes import NO_CONNECTION, READ_SECONDS

    def connect(endpoint: str) -> Caller:
        if clients is None:
            raise EtcdError(Failure.UNSUPPORTED, NO_CONNECTION)
        return clients.caller(endpoint, READ_SECONDS)

    def window() -> Window:
        return state().window

    def findings() -> Sequence[Finding]:
        return state().judged.findings

    summaries = ChangesSource(connect, clock, window, findings)
    writers = WritersSource(connect, clock, window, findings)
    for_history = writers.when_needed if clients and settings.history_dir else dict
    scopes = ScopeDeletionSource(connect, clock, window, settings.protected_namespaces)
    return lambda: {SCOPES_ENDPOINT: scopes, **summaries.when_needed(), **for_history()}


def quota_changes_source(
    clients: Clients | None, clock: Clock, state: "Callable[[], State]"
) -> Callable[[], Mapping[str, Source]]:
    """Return what reads the latest changes for `check`, and only if the quota is exhausted.

    They show what fills the database, on which the steps depend.
    """

    def exhausted() -> list[Finding]:
        return [one for one in state().judged.findings if one.detector == "quota-exhausted"]

    @cache
    def source(clients: Clients) -> Source:
        from etcdscope.agent.sources.registry.changes.source import ChangesSource
        from etcdscope.agent.wiring.changes import READ_SECONDS

        def connect(endpoint: str) -> Caller:
            return clients.caller(endpoint, READ_SECONDS)

        return ChangesSource(connect, clock, lambda: state().window, exhausted)

    return lambda: {CHANGES_ENDPOINT: source(clients)} if clients and exhausted() else {}


async def count_keys(
    clock: Clock,
    turns: asyncio.Semaphore,
    keyspaces: "KeyspaceCounts",
    persisted: "PersistedState | None",
    viewed_at: Callable[[], float],
    clients: Clients,
) -> "RegistrySource":
    """Return what counts the keys, with what it counted before."""
    from etcdscope.agent.sources.registry.source import PAGE_TIMEOUT_SECONDS, RegistrySource

    opens = partial(clients.separate, deadline_seconds=PAGE_TIMEOUT_SECONDS)
    before = await keyspaces.recall(persisted.home if persisted else "")
    return RegistrySource(opens, clock, turns, before, viewed_at)
