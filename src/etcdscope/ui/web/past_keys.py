"""Who wrote, and what filled the database, at a past time. Nothing here shows a later state."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import isnan
from typing import Final, TypeVar

from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.sampler import SLOT
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.facts.keyspace import count_history
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.changes.summary import MAX_REVISIONS_BACK, ChangeQuery, ChangeSummary
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    CHANGES,
    COMPACT_REVISION,
    CURRENT_REVISION,
    REGISTRY,
    REVISION,
    Signal,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import CountHistory
from etcdscope.ui.web.handle import ClusterHandle

T = TypeVar("T")

# The recorded readings are searched backwards, in steps of this many seconds.
_STEP_SECONDS: Final = 600.0
_MAX_SEARCHED_SECONDS: Final = 4200.0  # a little more than from one count to the next
# The seconds from the beginning of a summary until it is recorded, at most.
_SUMMARY_SECONDS: Final = 90.0
_RECORDED: Final = (
    "etcd's history of that time is compacted or out of reach. These are the busiest writers of"
    " a short period, as the agent recorded them then."
)
_NOT_SEARCHED: Final = "The search does not apply to them."
_NOTHING: Final = (
    "etcd's history of that time is compacted or out of reach, and the agent recorded no writers"
    " then. It records them when writes surge, and during incidents about writes or space."
)


class NothingRecorded(LookupError):
    """Nothing is known about that time. The message says why."""


async def counts_at(watched: ClusterHandle, at: float) -> CountHistory:
    """Return the key counts that the agent had at that time. Errors: NothingRecorded."""
    known = (count_history(watched.state().window) or CountHistory()).keyspaces
    earlier = CountHistory(tuple(count for count in known if count.at <= at))
    if known and earlier.last is known[-1]:
        return earlier
    # The count history keeps only the totals of some older counts.
    recorded = await _last_recorded(watched, REGISTRY, CountHistory, (0.0, at), lambda _: True)
    if recorded is not None:
        return recorded
    if earlier.keyspaces:
        return earlier
    raise NothingRecorded("The agent has no count of the keys from that time or before.")


async def changes_at(
    watched: ClusterHandle,
    read: Callable[[ChangeQuery], Awaitable[ChangeSummary]],
    query: ChangeQuery,
    span: tuple[float, float],
) -> ChangeSummary:
    """Return the changes of a past period: from etcd while it has them, or else as recorded.

    Errors: NothingRecorded.
    """
    since, until = span
    window = watched.state().window
    first, last = await _revision_at(watched, since), await _revision_at(watched, until)
    live = None
    if _etcd_may_have(window, last, until):
        # Revisions bound the period, because changes without a known time pass any filter by time.
        bounded = replace(query, since=since, until=until, from_revision=first, to_revision=last)
        with suppress(EtcdError):
            live = await read(bounded)
    if live and live.oldest_revision >= max(last, 2):
        live = None
    if live and live.complete and live.oldest_revision <= max(first, 1):
        return live
    recorded = await _recorded_summary(watched, span)
    # What is left in etcd after a compaction may no longer have the writer who mattered.
    if live and not (recorded and recorded.from_revision < live.oldest_revision):
        return live
    if recorded is None:
        raise NothingRecorded(_NOTHING)
    searched = () if query.selection == KeySelection() else (_NOT_SEARCHED,)
    return replace(
        recorded,
        oldest_revision=0,
        # Their commands would read revisions that etcd no longer has.
        bursts=tuple(replace(burst, command="") for burst in recorded.bursts),
        notes=(_RECORDED, *searched, *recorded.notes),
    )


def _etcd_may_have(window: Window, revision: int, at: float) -> bool:
    """Return whether a revision of that time is worth asking etcd for."""
    compacted, current = (
        max((window.number(m.id, s) or 0.0 for m in window.members for s in signals), default=0.0)
        for signals in ((COMPACT_REVISION,), (REVISION, CURRENT_REVISION))
    )
    # After a restore, the same revisions are other changes.
    was_restored = any(
        change.what in ("cluster", "revision") and change.at > at
        for change in window.persisted.changes
    )
    return compacted < revision and current - revision < MAX_REVISIONS_BACK and not was_restored


async def _revision_at(watched: ClusterHandle, at: float) -> int:
    """Return the highest revision that was sampled shortly before a time, or 0."""
    if watched.archive is None:
        return 0
    window, end = watched.state().window, at // SLOT * SLOT
    begin = end - CURRENT_REVISION.fresh - 2 * window.interval
    wanted = [
        Wanted(member, signal.name, how="max")
        for member in window.roster()
        for signal in (REVISION, CURRENT_REVISION)
    ]
    for name in watched.stored_as():
        lines = await watched.archive.charts(name, wanted, begin=begin, end=end, step=SLOT)
        if revisions := [v for line in lines for v in line.value.tolist() if not isnan(v)]:
            return int(max(revisions))
    return 0


async def _recorded_summary(
    watched: ClusterHandle, span: tuple[float, float]
) -> ChangeSummary | None:
    """Return the last summary of the period, or else one of the minute in which it ends."""
    until = span[1]

    def began_in_time(summary: ChangeSummary) -> bool:
        return summary.since is not None and summary.since <= until

    def has_writer(summary: ChangeSummary) -> bool:
        return summary.loudest is not None

    for period, fits in ((span, has_writer), ((until, until + _SUMMARY_SECONDS), began_in_time)):
        if found := await _last_recorded(watched, CHANGES, ChangeSummary, period, fits):
            return found
    return None


async def _last_recorded(
    watched: ClusterHandle,
    signal: Signal,
    kind: type[T],
    span: tuple[float, float],
    fits: Callable[[T], bool],
) -> T | None:
    """Return the last value of a signal that the flight recorder has of a period."""
    end = span[1]
    earliest = max(span[0], end - _MAX_SEARCHED_SECONDS)
    while watched.archive and end > earliest:
        begin = max(end - _STEP_SECONDS, earliest)
        for name in watched.stored_as():
            evaluations = watched.archive.evaluations(name, begin, end, sources={signal.read_by})
            found = [
                one.value
                async for evaluation in evaluations
                for reading in evaluation.readings
                for one in reading.observations
                if isinstance(one.value, kind) and fits(one.value)
            ]
            if found:
                return found[-1]
        end = begin
    return None
