"""Key-space counts for the agent's API."""

from etcdscope.detect.facts.keyspace import count_history
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import (
    REGISTRY_ENDPOINT,
    CountHistory,
    KeyspaceCount,
    NotCounted,
    last_count,
)
from etcdscope.model.values.keyspace_change import difference
from etcdscope.surfaces.registry.objects import (
    DiffObject,
    RegistryObject,
    diff_object,
    registry_object,
)
from etcdscope.surfaces.registry.treemap import Tile, treemap

__all__ = ["NotCounted", "compared", "latest", "tree"]


def latest(window: Window) -> RegistryObject:
    """Return the last count. Errors: NotCounted."""
    return registry_object(_last(window))


def tree(window: Window) -> Tile:
    """Return the treemap of the last count. Errors: NotCounted."""
    return treemap(_last(window))


def compared(window: Window, before: float | None = None, after: float | None = None) -> DiffObject:
    """Compare the last counts at or before two times, in unix seconds. Errors: NotCounted.

    ``after`` defaults to the newest count, ``before`` to the oldest of the last day.
    """
    last = _last(window)
    known = (count_history(window) or CountHistory()).keyspaces
    new = last if after is None else last_count(known, after)
    if before is not None:
        return diff_object(difference(last_count(known, before), new))
    day = [keyspace for keyspace in known if new.at - 24.5 * 3600.0 <= keyspace.at < new.at]
    if not day:
        raise NotCounted("There is only one count so far. The next one follows within an hour.")
    return diff_object(difference(day[0], new))


def _last(window: Window) -> KeyspaceCount:
    known = count_history(window)
    if known is not None and known.last is not None:
        return known.last
    target = window.targets.get((SourceName.REGISTRY, REGISTRY_ENDPOINT))
    if target is None:
        raise NotCounted(
            "There is no count yet. etcdscope counts the keys on a healthy member one minute after"
            " the start, then once an hour, and whenever space runs out."
        )
    if target.failure is not None:
        raise NotCounted(f"Counting the keys failed: {target.detail or target.failure}")
    raise NotCounted("This etcd stores no Kubernetes objects, so its keys are not counted.")
