"""Saves and restores key-space counts."""

from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdscope.agent.store.persisted import NAME
from etcdscope.model.protocols import StoreError
from etcdscope.model.signal import REGISTRY
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import (
    REGISTRY_ENDPOINT,
    CountHistory,
    KeyspaceCount,
    NotCounted,
    last_count,
)

if TYPE_CHECKING:
    from etcdscope.agent.store.history import History

_KEY: Final = "registry"


class KeyspaceCounts:
    """Stores the count history of one cluster, under its id or under ``key``."""

    def __init__(self, history: "History | None", key: str = "") -> None:
        self._history = history
        self._key = key
        self._last_saved = CountHistory()

    async def recall(self, cluster: str) -> CountHistory:
        """Return the counts under the key, else those under that id."""
        for name in filter(None, (self._key, cluster)):
            stored = await self._history.recall(name, _KEY) if self._history else None
            if isinstance(stored, CountHistory):
                self._last_saved = stored
                return stored
        return CountHistory()

    def keep(self, window: Window) -> None:
        point, cluster = window.last(REGISTRY_ENDPOINT, REGISTRY), window.persisted.home
        counts = point.value if point else None
        if self._history is None or not cluster or counts is self._last_saved:
            return
        if isinstance(counts, CountHistory):
            self._history.persist(self._key or cluster, _KEY, counts)
            self._last_saved = counts


async def nearest(directory: Path, at: float, cluster: str = "") -> KeyspaceCount:
    """Return the last count at or before a time in a data directory. Errors: StoreError.

    ``cluster``: its name or id, where the directory has counts of several.
    """
    from etcdscope.agent.store.archive import Archive  # noqa: PLC0415  # `check` works without SQLite

    async with Archive.open(directory) as archive:
        stored, names = await archive.recall_all(_KEY), await archive.recall_all(NAME)
    counts: dict[str, list[KeyspaceCount]] = {}
    for key, one in stored.items():
        if isinstance(one, CountHistory) and one.keyspaces:
            counts.setdefault(str(names.get(key, key)), []).extend(one.keyspaces)
    if not counts:
        raise StoreError(
            f"{directory} contains no key-space count yet. The agent counts once an hour."
        )
    if cluster not in counts and (cluster or len(counts) > 1):
        raise StoreError(
            f"{directory} has key-space counts of {', '.join(sorted(counts))}."
            f" Name one of them, as in 24h@{min(counts)}."
        )
    try:
        return last_count(counts[cluster or min(counts)], at)
    except NotCounted as error:
        raise StoreError(str(error)) from None
