"""Summarizes the changes of the last minute, or as many of them as a budget allows."""

from typing import Final, NamedTuple

from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.model.changes.summary import ChangeQuery, ChangeSummary
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.signal import CURRENT_REVISION, DB_IN_USE_BYTES, PUT_BYTES
from etcdscope.model.timeseries.window import Window

_PERIOD_SECONDS: Final = 60.0
READ_SECONDS: Final = 20.0  # the time that callers should allow
_MIN_REVISIONS: Final = 20
_ROWS: Final = 5


class Budget(NamedTuple):
    """The member sends at most about this much."""

    bytes: float
    revisions: int


async def latest_changes(
    reader: MemberReader, window: Window, clock: Clock, budget: Budget
) -> ChangeSummary:
    # These load numpy, which an agent without a history does not need otherwise.
    from etcdscope.agent.sources.registry.changes.summarizer import ChangeSummarizer  # noqa: PLC0415
    from etcdscope.agent.sources.registry.reader.history import HistoryTail  # noqa: PLC0415

    times = RevisionTimes()
    times.observe(window)
    last, now = await reader.current_revision(), clock.now()
    oldest = await reader.oldest_revision(last)
    affordable = min(int(budget.bytes / _revision_bytes(window, last - oldest)), budget.revisions)
    recent = last - times.revision_at(now - _PERIOD_SECONDS)
    first = max(oldest, last - max(min(recent, affordable), _MIN_REVISIONS))
    tail = HistoryTail(reader, last)
    await tail.extend(first)
    await tail.read_context()
    query = ChangeQuery(hashed=True, for_incidents=True)
    summarizer = ChangeSummarizer(query, tail.first, times, now)
    summarizer.add(tail)
    return replace(summarizer.summary(_ROWS, now), oldest_revision=oldest)


def _revision_bytes(window: Window, revisions: int) -> float:
    """Return a high estimate of the mean size of the latest revisions."""
    estimates = [1.0]
    for member in window.members:
        estimates.append((window.number(member.id, DB_IN_USE_BYTES) or 0.0) / max(revisions, 1))
        written = window.numbers(member.id, PUT_BYTES, over=_PERIOD_SECONDS)
        made = window.numbers(member.id, CURRENT_REVISION, over=_PERIOD_SECONDS)
        if written and made and made[-1] > made[0]:
            estimates.append((written[-1] - written[0]) / (made[-1] - made[0]))
    return max(estimates)
