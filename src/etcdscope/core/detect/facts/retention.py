"""How long etcd keeps a revision before a compaction removes it."""

from itertools import pairwise
from statistics import median

from etcdscope.model.signal import COMPACT_REVISION_LONG, CURRENT_REVISION_LONG
from etcdscope.model.timeseries.window import Window


def observed_retention(window: Window) -> tuple[float, float] | None:
    """Return the shortest and longest life of a revision in seconds; None before two compactions.

    The compactor runs periodically, and removes the revisions that have reached a certain age.
    """
    for member in window.members:
        samples = window.samples(member.id, COMPACT_REVISION_LONG)
        compactions = [new for old, new in pairwise(samples) if new.value > old.value]
        if len(compactions) < 2:
            continue
        last = compactions[-1]
        revisions = window.samples(member.id, CURRENT_REVISION_LONG)
        replaced_at = next((at for at, revision in revisions if revision > last.value), last.at)
        age = max(last.at - replaced_at, 0.0)
        interval = median(new.at - old.at for old, new in pairwise(compactions))
        return age, age + interval + CURRENT_REVISION_LONG.every
    return None
