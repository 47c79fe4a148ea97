"""Which clusters a history holds, and under which names."""

from collections.abc import Mapping
from dataclasses import dataclass

import numpy as np

from etcdscope.agent.alias import alias_of
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.persisted import CONTEXT, MEMORY, NAME
from etcdscope.model.persisted import PersistedState
from etcdscope.model.values.kubernetes import KubernetesUse

UNKNOWN = "unknown"  # a cluster's name until a member reports the id


@dataclass(frozen=True)
class StoredCluster:
    """``keys``: its names in the history; a restore gives a cluster another id.

    ``under_kubernetes``: its agent watches the Kubernetes whose main etcd it is.
    ``alias``: what messages call it, if it has no name.
    """

    name: str
    keys: tuple[str, ...]
    members: Mapping[str, str]
    under_kubernetes: bool = False
    alias: str = ""


async def stored_clusters(archive: Archive) -> list[StoredCluster]:
    names, saved = await archive.recall_all(NAME), await archive.recall_all(MEMORY)
    contexts = await archive.recall_all(CONTEXT)
    states = {key: one for key, one in saved.items() if isinstance(one, PersistedState)}
    homes = {one.cluster: key for key, one in states.items() if key == one.home}
    groups: dict[str, list[str]] = {}
    for key in await archive.clusters():
        home = homes.get(key, key)
        groups.setdefault(names.get(home) or home, []).append(key)
    return [
        StoredCluster(
            name,
            tuple(keys),
            {m.id: m.name for key in keys if key in states for m in states[key].roster},
            any(key in states and states[key].kubernetes == KubernetesUse.ALL for key in keys),
            "" if name in names.values() else contexts.get(name) or _alias(states.get(name)),
        )
        for name, keys in sorted(groups.items())
        # Until a member has answered, the agent stores a cluster under its address.
        if any([key in states or await archive.incidents(key, 0, np.inf, 1) for key in keys])
    ]


def _alias(state: PersistedState | None) -> str:
    members = state.members if state else ()
    return alias_of((one.name, url) for one in members for url in one.client_urls)
