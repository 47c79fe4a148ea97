"""Keeps the episodes of an intermittent fault in one incident.

An episode is one period in which the fault is present. The hold time is how long the incident stays
open after an episode, in case another follows.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import Final

from etcdscope.core.detect.families.members.restarts import member_restarting
from etcdscope.core.diagnose.causes import (
    CRASHED,
    DISTURBING,
    EPISODIC,
    SYMPTOMS,
    UNREACHABLE,
)
from etcdscope.core.diagnose.recurrence import RECURRENCES, Recurrence, is_same_fault
from etcdscope.core.diagnose.tracks import Key, Track
from etcdscope.model.episode import EPISODE_GAP_SECONDS, SeenSpan
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.incident import Incident, warnings_and_critical

# If a fault recurs within this time, its incident gets this hold time. Without a hold time, a slow
# database disk opened ten incidents in 150 s.
FLAP_SECONDS: Final = 20.0
# A warning that keeps returning within this period is expected to recur, as when a cron job
# causes it.
RECURRENCE_SECONDS: Final = 900.0
MAX_HOLD_SECONDS: Final = 600.0
# An episodic fault that ends within this time is expected to return.
BRIEF_SECONDS: Final = 15.0
# A fault that returns within this time after its incident has closed is expected to return again.
SOON_SECONDS: Final = 120.0
# Faults that end by themselves or by a restart, and so can recur.
RECURRING: Final = DISTURBING | SYMPTOMS | UNREACHABLE
INTERMITTENT: Final = RECURRING - CRASHED


def recent(closed: Sequence[Incident], now: float) -> tuple[Incident, ...]:
    """Return the closed incidents that still count as recurrences."""
    return tuple(
        incident for incident in closed if now - (incident.closed_at or now) <= RECURRENCE_SECONDS
    )


def initial_hold_seconds(finding: Finding, closed: Sequence[Incident], now: float) -> float:
    """Return how long a new incident must be without findings before it closes.

    ``closed``: recent incidents, oldest first.
    """
    if finding.detector in INTERMITTENT and finding.severity is Severity.WARNING:
        pages = reversed(warnings_and_critical(closed))
        in_a_row = [*takewhile(lambda one: _is_same_warning(finding, one), pages)]
        if Recurrence.of((*map(_episode_span, in_a_row), SeenSpan(now, now))).keeps_returning:
            began = in_a_row[RECURRENCES - 2].opened_at
            return min(max(now - began, 2 * FLAP_SECONDS), MAX_HOLD_SECONDS)
    earlier = [incident for incident in closed if is_recurrence(finding, incident)]
    if not earlier:
        return 0.0
    pause = now - (earlier[-1].closed_at or now)
    pages_again = min(finding.severity, earlier[-1].severity) > Severity.INFO
    if pages_again and finding.detector in RECURRING and pause <= SOON_SECONDS:
        return 2 * (pause + FLAP_SECONDS)  # the incident closed up to 20 s after the fault ended
    return FLAP_SECONDS if pause <= FLAP_SECONDS else 0.0


def _is_same_warning(finding: Finding, incident: Incident) -> bool:
    return incident.severity is Severity.WARNING and is_recurrence(finding, incident)


def _episode_span(closed: Incident) -> SeenSpan:
    """An incident that was resumed from a Prometheus, and not found again, has no episode."""
    return closed.episode.span if closed.episode else SeenSpan(closed.opened_at, closed.opened_at)


def may_return(incident: Incident) -> bool:
    """Return whether the incident has paged for a fault that often comes in episodes."""
    return incident.cause in EPISODIC and incident.severity > Severity.INFO


def wait_seconds(incident: Incident, cause: Track) -> float:
    """Return how long the incident stays open after its last finding."""
    if incident.cause == member_restarting.id:
        return 0.0  # its finding lasts from one exit to the next
    brief = may_return(incident) and cause.seconds <= BRIEF_SECONDS
    return incident.hold_seconds or (FLAP_SECONDS if brief else 0.0)


def is_next_episode(cause: Track, incident: Incident, last_seen: float) -> bool:
    """Return whether the fault of an incident has returned after a pause."""
    if not may_return(incident) or cause.finding.detector not in EPISODIC:
        return False
    paused = cause.since - last_seen > EPISODE_GAP_SECONDS + cause.interval
    return paused and is_recurrence(cause.finding, incident)


def is_recurrence(finding: Finding, incident: Incident) -> bool:
    """Return whether a finding is the fault of that incident, perhaps under another cause id."""
    return is_same_fault(finding.key, incident.fault)


def moves_between_members(reported_causes: Sequence[Key]) -> bool:
    """Return whether the latest cause has affected three members, and so is likely to recur."""
    causes = [cause for cause, _ in reported_causes]
    return causes[-1] in INTERMITTENT and causes.count(causes[-1]) >= RECURRENCES
