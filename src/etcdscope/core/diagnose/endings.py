"""Says what ended an incident, so that nobody takes a changed threshold for a repair."""

from collections.abc import Mapping, Sequence
from typing import Final

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.facts.deletions import last_deletion
from etcdscope.core.detect.facts.restores import recent_change, restore_loss
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.persist import SAME_RESTART_SECONDS
from etcdscope.core.diagnose.runner import run_detectors
from etcdscope.model.changes.wording import plural
from etcdscope.model.cluster import tolerance
from etcdscope.model.finding import CLUSTER, Limits, Severity
from etcdscope.model.incident import OTHER_CLUSTER, Ending, Event, Incident
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window

_REWOUND: Final = "revision-rewound"  # its own summary says what was lost
_DELETED: Final = "keys-deleted"
_WIPED: Final = "data-dir-empty"
_SCOPES: Final = ("namespace-deleted", "crd-deleted")
# These are reported for a limited time, so their end does not prove that the data is back.
_LOSS_NOTES: Final = {
    _DELETED: "A deletion is reported for a limited time. The keys may still be missing.",
    **dict.fromkeys(
        _SCOPES, "The deletion is no longer reported. Its objects may still be missing."
    ),
    _WIPED: "The loss is no longer reported. The data may still be missing.",
    _REWOUND: "The loss is no longer reported. The writes may still be missing.",
}
_COUNT_NOTE: Final = "The number of keys has recovered, but the deleted ones may still be missing."


def with_endings(
    before: Tracking,
    after: Tracking,
    events: Sequence[Event],
    window: Window,
    catalog: Mapping[str, Detector],
    limits: Mapping[str, Limits],
) -> tuple[Tracking, list[Event]]:
    """Explain the events after which nothing, or only a note, is left of a problem."""
    problems = {o.incident.id: o for o in before.open if o.incident.severity > Severity.INFO}

    def explained(event: Event) -> Event:
        incident = event.incident
        if incident is None or not _is_over(incident):
            return event
        if incident.id not in problems:
            if incident.open or incident.cause not in _SCOPES:
                return event
            ended = replace(incident, ended_by="timeout", note=_LOSS_NOTES[incident.cause])
            return replace(event, incident=ended)
        ending, note = _ending(problems[incident.id], window, catalog, limits)
        is_told = problems[incident.id].incident.cause == _REWOUND
        loss = "" if is_told else restore_loss(window, incident.since)
        ended = replace(incident, ended_by=ending, note=f"{note or incident.note} {loss}".strip())
        return replace(event, incident=ended)

    still_open = tuple(_with_thresholds(one, after, catalog, limits) for one in after.open)
    return replace(after, open=still_open), [*map(explained, events)]


def _is_over(incident: Incident) -> bool:
    return incident.severity is Severity.INFO if incident.open else not incident.merged_into


def _with_thresholds(
    tracked: OpenIncident,
    tracking: Tracking,
    catalog: Mapping[str, Detector],
    limits: Mapping[str, Limits],
) -> OpenIncident:
    """Remember the thresholds by which the cause is a problem now."""
    track, detector = tracking.tracks.get(tracked.cause), catalog.get(tracked.incident.cause)
    if track is None or detector is None or track.observed < tracking.at:
        return tracked
    if track.finding.severity is Severity.INFO:
        return tracked
    return replace(tracked, thresholds={detector.id: limits.get(detector.id, detector.limits)})


def _ending(
    tracked: OpenIncident,
    window: Window,
    catalog: Mapping[str, Detector],
    limits: Mapping[str, Limits],
) -> tuple[Ending, str]:
    cause = tracked.incident.cause
    if note := _other_cluster(tracked, window) or _removal(tracked.incident, window):
        return "removal", note
    if cause in catalog and (note := _changed_threshold(tracked, window, catalog[cause], limits)):
        return "threshold", note
    if note := _unrepaired_loss(tracked.incident, window):
        return "timeout", note
    # Without thresholds it was not found since a restart, which may have changed them.
    return "recovery" if tracked.thresholds and cause not in _LOSS_NOTES else "", ""


def _unrepaired_loss(incident: Incident, window: Window) -> str:
    """Return a note if the incident is about lost data, and no repair was seen."""
    cause = incident.cause
    if cause == _DELETED and (deletion := last_deletion(window)) and not deletion.lost:
        return _COUNT_NOTE
    if cause == _WIPED and incident.subject != CLUSTER:
        return ""  # the other members have kept the data
    is_restored = cause in (_WIPED, _REWOUND) and restore_loss(window, incident.since)
    return "" if is_restored else _LOSS_NOTES.get(cause, "")


def _other_cluster(tracked: OpenIncident, window: Window) -> str:
    """Return a note if the fault was last seen in a cluster that has left the endpoints."""
    change = recent_change(window, "replaced")
    if change is None or tracked.incident.since >= change.at:
        return ""
    if tracked.cause_seen_at > change.at + SAME_RESTART_SECONDS:
        return ""  # the new cluster has had the same fault
    return f"{OTHER_CLUSTER} Nothing more is known of the former one."


def _removal(incident: Incident, window: Window) -> str:
    subject = incident.subject
    if not window.voters or incident.cause == "member-removed-running":
        return ""
    members = (subject.name, subject.to) if subject.kind in ("member", "link") else ()
    gone = (m for m in members if m in incident.names and not window.member(m))
    removed = [incident.names[m] for m in gone if not _was_renumbered(window, m)]
    if not removed:
        return ""
    voters = len(window.voters)
    failures = plural(tolerance(voters), "failure") if tolerance(voters) else "no failure"
    left = plural(voters, "voting member")
    return f"{removed[0]} was removed. That left {left}, with which etcd tolerates {failures}."


def _was_renumbered(window: Window, member: str) -> bool:
    """Return whether the member got a new id together with its cluster, as in a restore."""
    changes = window.persisted.changes
    new_cluster_at = {one.at for one in changes if one.what == "cluster"}
    return any(
        one.what == "member" and one.before == member and one.at in new_cluster_at
        for one in changes
    )


def _changed_threshold(
    tracked: OpenIncident, window: Window, detector: Detector, limits: Mapping[str, Limits]
) -> str:
    """Return a note if the former thresholds would still find the problem."""
    present = limits.get(detector.id, detector.limits)
    former = tracked.thresholds.get(detector.id, present)
    changes = [
        f"{name} from {value:g} to {present[name]:g}"
        for name, value in former.values.items()
        if present.values.get(name, value) != value
    ]
    if not changes:
        return ""
    relaxed = {detector.id: detector.hysteresis_limits(former)}
    findings = run_detectors((detector,), window, relaxed).findings
    if not any(one.key == tracked.cause and one.severity > Severity.INFO for one in findings):
        return ""
    return f"Nothing was repaired: the configuration changed {', '.join(changes)}."
