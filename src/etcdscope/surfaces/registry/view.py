"""Key-space counts for the agent's API."""

from etcdscope.detect.facts.keyspace import count_history
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import (
    REGISTRY_ENDPOINT,
    CountHistory,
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

__all__ = ["NotCounted", "compared", "counts_of", "latest", "tree"]


def latest(counts: CountHistory) -> RegistryObject:
    """Return the last count."""
    return registry_object(counts.keyspaces[-1])


def tree(counts: CountHistory) -> Tile:
    """Return the treemap of the last count."""
    return treemap(counts.keyspaces[-1])


def compared(
    counts: CountHistory, before: float | None = None, after: float | None = None
) -> DiffObject:
    """Compare the last counts at or before two times, in unix seconds. Errors: NotCounted.

    ``after`` defaults to the newest count, ``before`` to the oldest of the last day.
    """
    known = counts.keyspaces
    new = known[-1] if after is None else last_count(known, after)
    if before is not None:
        return diff_object(difference(last_count(known, before), new))
    day = [keyspace for keyspace in known if new.at - 24.5 * 3600.0 <= keyspace.at < new.at]
    if not day:
        raise NotCounted("There is only one count so far. The next one follows within an hour.")
    return diff_object(difference(day[0], new))


def counts_of(window: Window) -> CountHistory:
    """Return the present counts, at least one. Errors: NotCounted."""
    known = count_history(window)
    if known is not None and known.last is not None:
        return known
    target = window.targets.get((SourceName.REGISTRY, REGISTRY_ENDPOINT))
    if target is None:
        raise NotCounted(
            "There is no count yet. etcdscope counts the keys on a healthy member one minute after"
            " the start, then once an hour, and whenever space runs out."
        )
    if target.failure is not None:
        raise NotCounted(f"Counting the keys failed: {target.detail or target.failure}")
    raise NotCounted("This etcd stores no Kubernetes objects, so its keys are not counted.")
