"""Rate-limits log events by kind, and merges the events that exceed the limit."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from etcdscope.core.reference import messages
from etcdscope.model.records import replace
from etcdscope.model.values.logs import UNKNOWN, LogEvent

# The burst size for each kind of event, which is also its rate per minute. Kinds that are not on
# the timeline, such as added peers and deleted files, have a lower limit.
BURST_EVENTS: Final = 20
MINOR_BURST_EVENTS: Final = 3
# How often merged events are reported.
FLUSH_INTERVAL_SECONDS: Final = 10.0
# Merged events of one kind are grouped by client, operation and peer, in at most this many groups.
MAX_MERGE_GROUPS: Final = 8


@dataclass(slots=True)
class _KindLimiter:
    """The token bucket of one kind of event, and its pending merged events."""

    burst: float
    tokens: float
    refilled_at: float
    flushed_at: float
    pending: dict[tuple[str, ...], LogEvent] = field(default_factory=dict)

    def take_token(self, now: float) -> bool:
        """Consume a token, or return False if none is left."""
        self.tokens = min(
            self.tokens + max(now - self.refilled_at, 0.0) * self.burst / 60.0, self.burst
        )
        self.refilled_at = now
        if self.tokens < 1.0:
            return False
        self.tokens -= 1.0
        return True

    def merge(self, event: LogEvent) -> None:
        key = _merge_key(event)
        if key not in self.pending and len(self.pending) >= MAX_MERGE_GROUPS:
            key, event = (), _without_merge_key(event)
        existing = self.pending.get(key)
        self.pending[key] = merge_events(existing, event) if existing else event


class Condenser:
    """Merges the events that exceed their rate limit, in bounded memory."""

    def __init__(self) -> None:
        self._limiters: dict[str, _KindLimiter] = {}

    def condense(self, events: Iterable[LogEvent], now: float) -> list[LogEvent]:
        """Return the events to report now, ordered by time; ``count`` covers merged ones."""
        passed: list[LogEvent] = []
        for event in events:
            limiter = self._limiter(event.kind, now)
            if event.kind != UNKNOWN and limiter.take_token(now):
                passed.append(event)
            else:
                limiter.merge(event)
        for limiter in self._limiters.values():
            if limiter.pending and now - limiter.flushed_at >= FLUSH_INTERVAL_SECONDS:
                passed.extend(limiter.pending.values())
                limiter.pending, limiter.flushed_at = {}, now
        return sorted(passed, key=lambda event: event.at)

    def _limiter(self, name: str, now: float) -> _KindLimiter:
        if name not in self._limiters:
            message = messages().get(name)
            burst = float(
                BURST_EVENTS if message is None or message.timeline else MINOR_BURST_EVENTS
            )
            self._limiters[name] = _KindLimiter(burst, burst, now, now - FLUSH_INTERVAL_SECONDS)
        return self._limiters[name]


def merge_events(first: LogEvent, second: LogEvent) -> LogEvent:
    """Merge two events, keeping the worst measurements and adding up the counts."""
    worse = max(first, second, key=lambda e: (e.seconds or 0.0, e.bytes or 0.0, e.at))
    return replace(
        worse,
        at=max(first.at, second.at),
        since=min(first.began, second.began),
        count=first.count + second.count,
        bytes=_optional_max(first.bytes, second.bytes),
        entries=_optional_max(first.entries, second.entries),
    )


def _optional_max(first: float | None, second: float | None) -> float | None:
    return max((n for n in (first, second) if n is not None), default=None)


def _merge_key(event: LogEvent) -> tuple[str, ...]:
    text = event.text if event.kind == UNKNOWN else ""
    return event.client, event.operation, event.prefix, event.peer, event.host, text


def _without_merge_key(event: LogEvent) -> LogEvent:
    """Return the event without the fields that form its merge key."""
    text = "(several)" if event.kind == UNKNOWN else event.text
    return replace(event, client="", operation="", prefix="", peer="", host="", text=text)
