"""Limits the events of a log that floods: after the first ones of a kind, events are merged."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from etcdscope.model.logs import UNKNOWN, LogEvent
from etcdscope.model.records import replace
from etcdscope.reference import messages

# Events of a kind that pass at once, and as many each minute; fewer of kinds that nobody watches
# (added peers, deleted files).
BURST: Final = 20
BURST_OF_OTHERS: Final = 3
# Merged events are released every so many seconds.
EVERY: Final = 10.0
# Merged events of a kind are kept apart by client, operation and peer, up to this number.
APART: Final = 8


@dataclass(slots=True)
class _Kind:
    """The budget of one kind of event, and its merged events."""

    burst: float
    left: float
    at: float
    released: float
    waiting: dict[tuple[str, ...], LogEvent] = field(default_factory=dict)

    def allows(self, now: float) -> bool:
        """Return whether another event may pass, and count it."""
        self.left = min(self.left + max(now - self.at, 0.0) * self.burst / 60.0, self.burst)
        self.at = now
        if self.left < 1.0:
            return False
        self.left -= 1.0
        return True

    def merge(self, event: LogEvent) -> None:
        key = _likeness(event)
        if key not in self.waiting and len(self.waiting) >= APART:
            key, event = (), _blank(event)
        alike = self.waiting.get(key)
        self.waiting[key] = merged(alike, event) if alike else event


class Condenser:
    """Merges events that come too often, in bounded memory."""

    def __init__(self) -> None:
        self._kinds: dict[str, _Kind] = {}

    def condensed(self, events: Iterable[LogEvent], now: float) -> list[LogEvent]:
        """Return the events to report now, ordered by time; ``count`` covers merged ones."""
        passed: list[LogEvent] = []
        for event in events:
            kind = self._kind(event.kind, now)
            if event.kind != UNKNOWN and kind.allows(now):
                passed.append(event)
            else:
                kind.merge(event)
        for kind in self._kinds.values():
            if kind.waiting and now - kind.released >= EVERY:
                passed.extend(kind.waiting.values())
                kind.waiting, kind.released = {}, now
        return sorted(passed, key=lambda event: event.at)

    def _kind(self, name: str, now: float) -> _Kind:
        if name not in self._kinds:
            known = messages().get(name)
            burst = float(BURST if known is None or known.timeline else BURST_OF_OTHERS)
            self._kinds[name] = _Kind(burst, burst, now, now - EVERY)
        return self._kinds[name]


def merged(one: LogEvent, other: LogEvent) -> LogEvent:
    """Return two events as one, with the numbers of the worse one and the count of both."""
    worse = max(one, other, key=lambda e: (e.seconds or 0.0, e.bytes or 0.0, e.at))
    return replace(
        worse,
        at=max(one.at, other.at),
        since=min(one.began, other.began),
        count=one.count + other.count,
        bytes=_most(one.bytes, other.bytes),
        entries=_most(one.entries, other.entries),
    )


def _most(one: float | None, other: float | None) -> float | None:
    return max((n for n in (one, other) if n is not None), default=None)


def _likeness(event: LogEvent) -> tuple[str, ...]:
    about = event.text if event.kind == UNKNOWN else ""
    return event.client, event.operation, event.prefix, event.peer, event.host, about


def _blank(event: LogEvent) -> LogEvent:
    """Return the event without what keeps merged events apart."""
    text = "(several)" if event.kind == UNKNOWN else event.text
    return replace(event, client="", operation="", prefix="", peer="", host="", text=text)
