"""Counts the episodes of a fault in the last hour, across its incidents."""

from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final

from msgspec import Struct

from etcdscope.diagnose.lifecycle.flapping import is_same_fault
from etcdscope.model.episode import SeenSpan
from etcdscope.model.finding import Subject
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

RECURRENCE_WINDOW_SECONDS: Final = 3600.0


class Occurrence(Struct, frozen=True):
    """An episode, or a ``critical`` part of one. ``counted_for``: who was sent the count."""

    incident: str
    fault: tuple[str, Subject]
    span: SeenSpan
    critical: bool
    counted_for: tuple[str, ...] = ()


class Recurrence(Struct, frozen=True):
    """The episodes of one fault, oldest first. ``counted``: the receiver was sent their count."""

    spans: tuple[SeenSpan, ...] = ()
    counted: bool = False

    @property
    def longest_pause(self) -> float:
        pauses = (after.since - before.seen_at for before, after in pairwise(self.spans))
        return max(pauses, default=0.0)


def recent(log: Iterable[Occurrence], now: float) -> list[Occurrence]:
    return [one for one in log if now - one.span.seen_at <= RECURRENCE_WINDOW_SECONDS]


def with_episode(log: Sequence[Occurrence], incident: Incident) -> list[Occurrence]:
    """Return the log of a cluster with the incident's episode added, or extended."""
    episode = incident.episode
    if episode is None or not episode.ongoing or incident.accepted:
        return [*log]
    known = {(one.incident, one.span.since, one.critical): one for one in log}
    for span, critical in ((episode.span, False), (episode.ongoing_critical, True)):
        if span:
            key = incident.id, span.since, critical
            counted_for = known[key].counted_for if key in known else ()
            known[key] = Occurrence(incident.id, incident.fault, span, critical, counted_for)
    return recent(known.values(), episode.span.seen_at)


def as_counted(log: Sequence[Occurrence], incident: Incident, receiver: str) -> list[Occurrence]:
    return [
        replace(one, counted_for=(*one.counted_for, receiver))
        if one.incident == incident.id and receiver not in one.counted_for
        else one
        for one in log
    ]


def recurrence_of(
    log: Sequence[Occurrence], incident: Incident, receiver: str, *, critical: bool
) -> Recurrence:
    """Return the episodes of a fault, or their critical parts. Those that overlap are one."""
    same = [
        one
        for one in log
        if one.incident == incident.id or is_same_fault(one.fault, incident.fault)
    ]
    spans: list[SeenSpan] = []
    for span in sorted((one.span for one in same if one.critical == critical), key=_start):
        if spans and span.since <= spans[-1].seen_at:
            spans[-1] = replace(spans[-1], seen_at=max(span.seen_at, spans[-1].seen_at))
        else:
            spans.append(span)
    return Recurrence(tuple(spans), any(receiver in one.counted_for for one in same))


def _start(span: SeenSpan) -> float:
    return span.since
