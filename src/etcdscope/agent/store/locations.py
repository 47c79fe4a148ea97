"""Remembers where etcd is: the API server that knows it does not work without etcd."""

from typing import TYPE_CHECKING, Final

from etcdscope.model.persisted import EtcdLocation

if TYPE_CHECKING:
    from etcdscope.agent.store.history import History

_KEY: Final = "location"
_OVERRIDES_KEY: Final = "overrides"


class EtcdLocations:
    """The locations of etcd by the URL of the API server; without a history, none is kept."""

    def __init__(self, history: "History | None" = None) -> None:
        self._history = history

    async def recall(self, server: str) -> EtcdLocation | None:
        found = await self._history.recall(server, _KEY) if self._history else None
        return found if isinstance(found, EtcdLocation) else None

    def keep(self, server: str, location: EtcdLocation) -> None:
        if self._history:
            self._history.persist(server, _KEY, location)

    async def recall_overrides(self, name: str) -> tuple[str, ...]:
        """Return the resources that had an etcd of their own beside the cluster of that name."""
        found = await self._history.recall(f"#{name}", _OVERRIDES_KEY) if self._history else None
        return tuple(map(str, found)) if isinstance(found, tuple) else ()

    def keep_overrides(self, name: str, resources: tuple[str, ...]) -> None:
        if self._history:
            self._history.persist(f"#{name}", _OVERRIDES_KEY, resources)
