"""Restores sizes and revisions of the last half day from the samples after a restart."""

from collections.abc import Sequence
from math import isnan

from etcdscope.agent.store.reader import HistoryReader
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import COMPACT_REVISION_LONG, LONG_TERM_SIGNALS
from etcdscope.model.source import SourceName

_BY_NAME = {signal.name: long for signal, long in LONG_TERM_SIGNALS.items()}


async def restored(
    archive: HistoryReader, now: float, clusters: Sequence[str] | None = None
) -> tuple[Reading, ...]:
    """Return readings for the window's long series, oldest first.

    ``clusters``: the names in the history; None for all. Recordings contain these readings, so that
    ``replay`` has the same data.
    """
    found: dict[tuple[float, str], list[Observation]] = {}
    for cluster in await archive.clusters() if clusters is None else clusters:
        wanted = [w for w in await archive.known_series(cluster) if w.signal in _BY_NAME]
        for one in wanted:
            long = _BY_NAME[one.signal]
            span = now - long.keep, now - long.every
            # A mean would turn one compaction into two steps, which look like a schedule.
            chart = replace(one, how="max") if long is COMPACT_REVISION_LONG else one
            [points] = await archive.charts(cluster, [chart], *span, long.every)
            for at, value in zip(points.at.tolist(), points.value.tolist(), strict=True):
                if not isnan(value) and at < now:
                    found.setdefault((at, one.member), []).append(Observation(long, value))
    return tuple(
        Reading(SourceName.HISTORY, "", at, member=member, observations=tuple(seen))
        for (at, member), seen in sorted(found.items())
    )
