"""Key-space counts for the agent's API."""

from etcdscope.agent.sources.registry.outdated import outdated_count
from etcdscope.core.detect.facts.keyspace import count_history
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import elapsed, size
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import (
    REGISTRY_ENDPOINT,
    CountHistory,
    NotCounted,
    last_count,
)
from etcdscope.model.values.keyspace_change import difference
from etcdscope.tools.registry.objects import (
    DiffObject,
    RegistryObject,
    diff_object,
    registry_object,
)
from etcdscope.tools.registry.treemap import Tile, treemap

__all__ = ["NotCounted", "compared", "counts_of", "latest", "present", "tree"]


def latest(counts: CountHistory) -> RegistryObject:
    """Return the last count."""
    return registry_object(counts.keyspaces[-1])


def present(counts: CountHistory, window: Window) -> RegistryObject:
    """Return the last count. Its headline says first if it no longer shows the database."""
    shown = latest(counts)
    if (outdated := outdated_count(window)) is None:
        return shown
    change = "much data has been deleted"
    if outdated.grown_bytes:
        change = f"the database has grown by {size(outdated.grown_bytes)}"
    target = window.targets.get((SourceName.REGISTRY, REGISTRY_ENDPOINT))
    if target and target.failure:
        outlook = f"Counting the keys again failed: {target.detail or target.failure}"
    elif outdated.can_be_renewed:
        outlook = "The agent counts again now, or as soon as a member is not too busy for that."
    else:
        outlook = "The agent cannot count again within its budget. `etcdscope registry` counts now."
    return replace(
        shown,
        headline=f"This count is outdated: {change} since.",
        notes=(outlook, f"At that time: {shown.headline}", *shown.notes),
    )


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
        if before < (oldest := min(one.at for one in known)):
            # The reader's time zone is not known here.
            older = f"The oldest was taken {elapsed(new.at - oldest)} before this one."
            reason = older if oldest < new.at else "This is the first one."
            raise NotCounted(f"There is no count that old. {reason}")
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
    if target and target.failure is not None:
        raise NotCounted(f"Counting the keys failed: {target.detail or target.failure}")
    raise NotCounted(
        "There is no count yet. etcdscope counts the keys on a healthy member one minute after"
        " the start, then once an hour, and whenever space runs out."
    )
