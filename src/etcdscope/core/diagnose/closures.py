"""Ends the incidents about past events that a person has closed as intended.

A closure arrives as a reading, so that a replay has it too, and becomes part of the persisted
state. Detectors go on finding the event for a while, and those findings are dropped.
"""

from collections.abc import Sequence
from typing import Final

from etcdscope.core.detect.facts.closures import closures_of, covers, extent
from etcdscope.core.detect.facts.deletions import last_deletion
from etcdscope.core.diagnose.causes import PAST_EVENTS
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.model.closure import CLOSURE_SECONDS, Closure
from etcdscope.model.finding import Evidence, Finding, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.records import replace
from etcdscope.model.signal import CLOSURE, CURRENT_REVISION, REVISION
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window

# The partner's clock, or the scrapes of a Prometheus, may lag.
_KEPT_SECONDS: Final = 2 * CLOSURE_SECONDS


class NotClosable(Exception):
    """The incident is about a fault that is still present. The message says what to do."""


def new_closure(window: Window, tracking: Tracking, tracked: OpenIncident) -> Closure:
    """Return the closure of the event as it is known now. Errors: ``NotClosable``."""
    incident = tracked.incident
    instead = (
        "Its incident closes by itself after the repair. To stop its messages until then, use"
        " `etcdscope silence add`; to live with it, add an [accept] table to the configuration."
    )
    if incident.cause not in PAST_EVENTS:
        raise NotClosable(f"{incident.cause} is a present fault, and not a past event. {instead}")
    if effects := _present_effects(tracking, tracked):
        raise NotClosable(f"{incident.cause} still causes {join_with_and(effects)}. {instead}")
    revision, keys = extent(incident.evidence)
    return Closure(
        cluster=incident.cluster,
        cause=incident.cause,
        subject=incident.subject,
        severity=incident.severity,
        at=window.now,
        revision=max(_known_revision(window, revision), revision + 1),
        keys=keys,
    )


def _present_effects(tracking: Tracking, tracked: OpenIncident) -> list[str]:
    tracks = (tracking.tracks.get(key) for key in tracked.keys - {tracked.cause})
    present = (track.finding for track in tracks if track and track.last == tracking.at)
    return sorted({one.detector for one in present if one.severity > Severity.INFO})


def _known_revision(window: Window, began_after: int) -> int:
    """Return up to which revision the report is complete. Nobody has seen what came later."""
    deletion = last_deletion(window)
    if deletion and deletion.revision == began_after and deletion.compared_revision:
        return deletion.compared_revision
    signals = (REVISION, CURRENT_REVISION)
    revisions = (window.number(m.id, signal) or 0 for m in window.members for signal in signals)
    return int(max(revisions, default=0))


def updated_closures(window: Window) -> tuple[Closure, ...]:
    """Return the persisted closures with those that have arrived, without the outdated ones."""
    arrived = (p.value for p in window.points("", CLOSURE) if isinstance(p.value, Closure))
    closures = dict.fromkeys((*window.persisted.closures, *arrived))
    return tuple(one for one in closures if window.now - one.at <= _KEPT_SECONDS)


def without_closed(window: Window, findings: Sequence[Finding]) -> tuple[Finding, ...]:
    return tuple(f for f in findings if not _closure(window, f.key, f.severity, f.evidence))


def close_incidents(window: Window, tracking: Tracking) -> tuple[Tracking, list[Event]]:
    """Close at once, and forget the finding, so that the next such event opens a new incident."""
    events = []
    for tracked in tracking.open if window.persisted.closures else ():
        incident = tracked.incident
        if closure := _closure(window, tracked.cause, incident.severity, incident.evidence):
            tracking = replace(
                tracking,
                open=tuple(one for one in tracking.open if one is not tracked),
                tracks={key: one for key, one in tracking.tracks.items() if key != tracked.cause},
            )
            ended = _ended(incident, closure, window.now)
            events.append(
                Event(EventKind.CLOSED, window.now, ended.cluster, ended, names=ended.names)
            )
    return tracking, events


def _ended(incident: Incident, closure: Closure, now: float) -> Incident:
    return replace(
        incident,
        closed_at=now,
        note=closure.note,
        ended_by="closure",
        closure=closure,
        episode=incident.episode and replace(incident.episode, ongoing=False),
    )


def _closure(
    window: Window, fault: tuple[str, Subject], severity: Severity, evidence: Sequence[Evidence]
) -> Closure | None:
    cause, subject = fault
    for one in closures_of(window, cause) if cause in PAST_EVENTS else ():
        if one.subject == subject and severity <= one.severity and covers(one, *extent(evidence)):
            return one
    return None
