"""Finds the times in which the agent watched other clusters, whose history it keeps apart."""

from etcdscope.agent.store.archive import Archive
from etcdscope.core.diagnose.period.facts import without
from etcdscope.model.disruption import Interval, united
from etcdscope.ui.web.handle import ClusterHandle


async def watched_others(watched: ClusterHandle, span: Interval) -> list[Interval]:
    """Return these times within a span. A Prometheus also has the clusters of other agents."""
    archive, found = watched.archive, list[Interval]()
    if isinstance(archive, Archive):
        for key in {*await archive.clusters()} - {*watched.stored_as()}:
            record = await archive.record_of_all(key, *span)
            found += without(record.spans, record.absences)
    cut = ((max(begin, span[0]), min(end, span[1])) for begin, end in found)
    return united((begin, end) for begin, end in cut if begin < end)
