"""Finds the verdicts that were reported in a span of time."""

from collections.abc import Iterable
from typing import Final

from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.views.chart_data import TimeSpan
from etcdscope.model.incident import Event

# So many events are read of a span, and searched for the verdict that held before it.
MOST_EVENTS, EVENTS_BACK = 1_000, 100
# A span may end now, and the newest verdict is from that very moment or just after it.
LATE_SECONDS: Final = 5.0


async def stored_verdicts(
    archive: HistoryReader, stored_as: Iterable[str], span: TimeSpan
) -> list[Event]:
    """Return the verdicts within the span, after the one that held at its beginning."""
    events: list[Event] = []
    end = span.end + LATE_SECONDS
    for name in stored_as:
        events += (within := await archive.events(name, span.begin, end, MOST_EVENTS))
        if len(within) < MOST_EVENTS:  # otherwise the beginning of the span stays unknown
            events += await archive.events(name, 0.0, span.begin, EVENTS_BACK)
    return verdicts_in(events, span)


def verdicts_in(events: Iterable[Event], span: TimeSpan) -> list[Event]:
    """Like ``stored_verdicts``, for events that are at hand."""
    end = span.end + LATE_SECONDS
    verdicts = sorted((e for e in events if e.verdict and e.at < end), key=lambda e: e.at)
    earlier = sum(event.at < span.begin for event in verdicts)
    return verdicts[max(earlier - 1, 0) :]
