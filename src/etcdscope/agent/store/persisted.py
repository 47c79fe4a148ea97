"""Saves and restores the state of a cluster that survives restarts."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from etcdscope.core.detect.facts.kubernetes_use import holds_kubernetes
from etcdscope.model.cluster_setup import ClusterSetup
from etcdscope.model.disruption import Harm
from etcdscope.model.persisted import PersistedState
from etcdscope.model.timeseries.window import Window

if TYPE_CHECKING:
    from etcdscope.agent.store.history import History

# Seconds between two saves if only revisions and indexes grew; other changes are saved at once.
SAVE_EVERY: Final = 5.0
MEMORY: Final = "memory"
NAME: Final = "name"
AVAILABILITY_TARGET: Final = "availability-target"
CONTEXT: Final = "context"
# A renamed cluster keeps its key. A new cluster with its old name gets a key such as prod~2.
REUSED_NAME_MARK: Final = "~"


class PersistedStates:
    """Stores the state of one cluster, and finds it again by its endpoints or configured name.

    ``key``: its name in the history; without one, its id at first contact.
    ``availability_target`` and ``context``, that of a kubeconfig: they are stored for `report`,
    which reads no configuration.
    """

    def __init__(self, history: "History | None", name: str = "", key: str = "") -> None:
        self._history = history
        self._key = key
        self._name, self._named = name, ""
        self._kept, self._at = PersistedState(), 0.0
        self._setup = ClusterSetup(0.0, ())
        self.availability_target: float | None = None
        self.context = ""
        self._kept_settings: tuple[str, float | None, str] | None = None

    async def claim(self, former_names: Sequence[str] = ()) -> tuple[str, ...]:
        """Return the keys of this cluster in the history, and store its present name with them."""
        if self._history is None or not self._name:
            return ()
        # Another worker may have renamed the first owner of the name since we read the names.
        own_names = () if REUSED_NAME_MARK in self._key else (self._name, *former_names)
        names = await self._history.recall_all(NAME)
        keys = tuple(key for key, name in names.items() if name in own_names or key == self._key)
        for key in keys:
            if names[key] != self._name:
                self._history.persist(key, NAME, self._name)
        return keys

    async def recall(
        self, given: Sequence[str], claimed: Sequence[str] = ()
    ) -> PersistedState | None:
        """Return the saved state of the cluster with one of these endpoints or ids.

        What was stored about that cluster while it had no name gets its present one.
        """
        if self._history is None:
            return None
        states = await self._history.recall_all(MEMORY)
        names = await self._history.recall_all(NAME)
        # At other sites the same addresses lead to other clusters.
        others = names if self._key else {}
        known = {
            key: m
            for key, m in states.items()
            if isinstance(m, PersistedState)
            and (key in claimed or (key not in others and set(given) & set(m.endpoints)))
        }
        newest = max(known.values(), key=lambda m: m.index.at, default=None)
        if self._name and newest and newest.home in known.keys() - names.keys():
            self._history.persist(newest.home, NAME, self._name)
        return newest

    async def elsewhere(self, given: Sequence[str], claimed: Sequence[str] = ()) -> set[str]:
        """Return the keys of the clusters that were monitored at other endpoints than these."""
        if self._history is None or not given:
            return set()
        return {
            key
            for cluster, m in (await self._history.recall_all(MEMORY)).items()
            if isinstance(m, PersistedState) and m.endpoints and not set(given) & set(m.endpoints)
            if cluster not in claimed
            for key in (cluster, m.cluster)
        }

    def keep(self, window: Window, *, last: bool = False) -> None:
        persisted = window.persisted
        if self._history is None or not persisted.home or persisted is self._kept:
            return
        same = _lasting(persisted) == _lasting(self._kept)
        if not same or last or window.now - self._at >= SAVE_EVERY:
            key = self._key or persisted.home
            self._history.persist(key, MEMORY, persisted, promptly=last or not same)
            if self._name and self._named != key:
                self._history.persist(key, NAME, self._name)
                self._named = key
            if self._kept_settings != (settings := (key, self.availability_target, self.context)):
                self._kept_settings = settings
                self._history.persist(key, AVAILABILITY_TARGET, self.availability_target)
                self._history.persist(key, CONTEXT, self.context)
            watches = holds_kubernetes(window)
            setup = ClusterSetup.of(persisted, window.now, under_kubernetes=watches)
            if not setup.is_like(self._setup):
                self._history.keep_setup(key, setup)
                self._setup = setup
            self._kept, self._at = persisted, window.now


def _lasting(persisted: PersistedState) -> object:
    """Return the parts of the state that do not change with every write to etcd."""
    members = tuple(
        (m.id, m.name, m.version, m.certificates, m.location) for m in persisted.members
    )
    setup = persisted.endpoints, persisted.platform, persisted.kubernetes
    failures = [(d.key, d.ongoing) for d in persisted.record.disruptions if d.harm is Harm.FAILING]
    return persisted.cluster, members, persisted.changes, setup, persisted.closures, failures
