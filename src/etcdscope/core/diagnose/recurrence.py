"""Defines when a fault has returned, and counts its episodes across its incidents.

The lifecycle counts the incidents that have just closed, to decide how long a new one stays open.
The notification policy counts a log of the last hour, which is saved with the queue.
"""

from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final, Self

from msgspec import Struct

from etcdscope.core.detect.families.members.restarts import member_restarting
from etcdscope.core.diagnose.causes import (
    CRASHED,
    NETWORK,
    ONE_INCIDENT_PER_CLUSTER,
    STORAGE,
    subjects_overlap,
)
from etcdscope.core.diagnose.tracks import Key
from etcdscope.model.episode import SeenSpan
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

# A fault with this many episodes keeps returning.
RECURRENCES: Final = 3
RECURRENCE_WINDOW_SECONDS: Final = 3600.0
_EXITS: Final = CRASHED | {member_restarting.id}


class Occurrence(Struct, frozen=True):
    """An episode, or a ``critical`` part of one. ``counted_for``: who was sent the count."""

    incident: str
    fault: Key
    span: SeenSpan
    critical: bool
    counted_for: tuple[str, ...] = ()


class Recurrence(Struct, frozen=True):
    """The episodes of one fault, oldest first. ``counted``: the receiver was sent their count."""

    spans: tuple[SeenSpan, ...] = ()
    counted: bool = False

    @classmethod
    def of(cls, episodes: Iterable[SeenSpan], *, counted: bool = False) -> Self:
        """Count the episodes. Those that overlap are one."""
        spans: list[SeenSpan] = []
        for span in sorted(episodes, key=lambda one: one.since):
            if spans and span.since <= spans[-1].seen_at:
                spans[-1] = replace(spans[-1], seen_at=max(span.seen_at, spans[-1].seen_at))
            else:
                spans.append(span)
        return cls(tuple(spans), counted)

    @property
    def keeps_returning(self) -> bool:
        return len(self.spans) >= RECURRENCES

    @property
    def longest_pause(self) -> float:
        pauses = (after.since - before.seen_at for before, after in pairwise(self.spans))
        return max(pauses, default=0.0)


def is_same_fault(first: Key, second: Key) -> bool:
    causes, same_subject = {first[0], second[0]}, first[1] == second[1]
    if causes <= NETWORK:
        return subjects_overlap(first[1], second[1])
    if causes <= STORAGE:
        return True  # shared storage stalls for one member, then for another, then for all
    if len(causes) > 1 and causes <= _EXITS:
        return same_subject
    return len(causes) == 1 and (causes <= ONE_INCIDENT_PER_CLUSTER or same_subject)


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
    """Return the episodes of a fault, or their critical parts."""
    same = [
        one
        for one in log
        if one.incident == incident.id or is_same_fault(one.fault, incident.fault)
    ]
    spans = (one.span for one in same if one.critical == critical)
    return Recurrence.of(spans, counted=any(receiver in one.counted_for for one in same))
