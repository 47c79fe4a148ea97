"""Remembers which scraped cluster has which name in the history."""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from msgspec import Struct

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.history import History
from etcdscope.model.protocols import StoreError

_KEY: Final = "scrape-targets"


class StoredClusters(Struct, frozen=True):
    """``fingerprints``: of their targets, by name. ``troubled``: those with open incidents."""

    fingerprints: Mapping[str, frozenset[str]] = {}
    troubled: tuple[str, ...] = ()


def remember(history: History, name: str, fingerprints: Iterable[str]) -> None:
    history.persist(name, _KEY, " ".join(sorted(fingerprints)))


async def stored_clusters(data_dir: Path) -> StoredClusters:
    """Return nothing if the history is new. A damaged one is reported when the agent opens it."""
    try:
        async with Archive.open(data_dir) as archive:
            names, stored = await archive.clusters(), await archive.recall_all(_KEY)
            return StoredClusters(
                {name: frozenset(str(stored.get(name) or "").split()) for name in names},
                tuple([name for name in names if await archive.open_incidents(name)]),
            )
    except StoreError:
        return StoredClusters()
