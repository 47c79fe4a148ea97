"""Keeps incidents open while the agent cannot check them, and notes when they were last observed.

An incident depends on the source of its first evidence. While that source is unavailable, the
absence of a finding does not mean that the fault is over.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC
from math import inf

from etcdscope.detect.facts.health import missing_evidence
from etcdscope.detect.facts.scrapes import scrapes_overdue, unscraped_members
from etcdscope.detect.facts.sources import MIN_CONSECUTIVE_FAILURES
from etcdscope.detect.families.members.restarts import member_restarting
from etcdscope.diagnose.lifecycle.phases import Phase
from etcdscope.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.diagnose.tracks import Track
from etcdscope.model.finding import CLUSTER, SELF, Finding, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.reading import TargetHealth
from etcdscope.model.signal import HOST_VIEW, TABLE
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import clock
from etcdscope.model.timeseries.window import Window

# Sources that may fail while the fault continues. Failing status polls and probes are not listed,
# because they are a fault in themselves.
_FALLIBLE_SOURCES = frozenset(
    {
        SourceName.METRICS,
        SourceName.RAFTVARS,
        SourceName.HOST,
        SourceName.LOGS,
        SourceName.KUBERNETES,
        SourceName.APISERVER,
        SourceName.BACKUP,
        SourceName.REGISTRY,
    }
)
_CLUSTER_WIDE_SOURCES = frozenset({SourceName.KUBERNETES, SourceName.BACKUP, SourceName.REGISTRY})
# After its return a source needs two polls until detectors find the fault again.
REDETECT_SECONDS = 12.0
# A source that was not read within this time after a restart is not configured any more.
FIRST_READ_SECONDS = 60.0
# During a fault metrics are read every second, and detectors look at the last five or six.
STALE_SCRAPE_SECONDS = 2.5


def unobserved_findings(
    window: Window, tracking: Tracking, findings: Sequence[Finding]
) -> list[Finding]:
    """Return the last known findings of the open incidents whose source is unavailable."""
    detected = {finding.key for finding in findings}
    return [
        finding
        for entry in tracking.open
        if (entry.incident.cause, entry.incident.subject) not in detected
        for finding in _held_finding(window, tracking, entry)
    ]


def awaiting_scrape(
    window: Window, tracking: Tracking, findings: Sequence[Finding]
) -> list[Finding]:
    """Return the causes of open incidents that lack only a recent scrape."""
    if window.interval:  # with Prometheus, detectors use the last scrapes regardless of age
        return []
    detected = {finding.key for finding in findings}
    return [
        track.finding
        for entry in tracking.open
        if entry.cause not in detected
        and (track := tracking.tracks.get(entry.cause))
        and track.last >= tracking.at  # otherwise a recent scrape has shown its end
        and _scrape_is_stale(window, entry.incident, track)
    ]


def _scrape_is_stale(window: Window, incident: Incident, track: Track) -> bool:
    stale = min(track.observed, window.now - STALE_SCRAPE_SECONDS)
    return (
        _source(incident) is SourceName.METRICS
        and _last_scrape_at(window, incident.subject) < stale
    )


def _held_finding(window: Window, tracking: Tracking, entry: OpenIncident) -> Iterator[Finding]:
    incident, subject = entry.incident, entry.incident.subject
    removed = subject.kind == "member" and window.members and window.member(subject.name) is None
    source = SourceName.PROMETHEUS if window.interval else _source(incident)
    if removed or source is None or subject.kind == SELF.kind or incident.severity is Severity.INFO:
        return
    if (incident.cause, source) == (member_restarting.id, SourceName.METRICS):
        return  # port probes show that the member no longer starts, so it is reported as down
    track = tracking.tracks.get((incident.cause, subject))
    if track is None and entry.phase is not Phase.RESTORED:
        return
    held = track is None or track.observed < track.last
    if not _is_unavailable(window, source, subject.name, held=held):
        return
    since = f"{clock(track.observed, UTC)} UTC" if track and track.observed else "the restart"
    caveat = f"not observed since {since}: {source.reads} cannot be read"
    yield last_known_finding(incident, track, caveat)


def last_known_finding(incident: Incident, track: Track | None, caveat: str) -> Finding:
    """Rebuild the finding of an incident's cause. A restored incident has no track."""
    return Finding(
        incident.subject,
        track.finding.severity if track else incident.severity,
        incident.cause_summary or incident.summary,
        incident.evidence,
        incident.ruled_out,
        incident.confidence,
        incident.next_test,
        incident.cause,
        alternatives=incident.alternatives,
        caveat=caveat,
    )


def _last_scrape_at(window: Window, subject: Subject) -> float:
    """Return when the last scrape of the subject ended; infinity if there was none."""
    targets = (t for t in window.targets.values() if t.source is SourceName.METRICS)
    return max(
        (t.at for t in targets if subject == CLUSTER or subject.touches(t.member)), default=inf
    )


def _source(incident: Incident) -> SourceName | None:
    """Return the source of the first evidence, if that source can fail independently."""
    for evidence in incident.evidence:
        if evidence.for_ and evidence.source:
            signal = TABLE.get(evidence.signal)
            names = (
                [signal.read_by]
                if signal
                else [s for s in SourceName if s.reads == evidence.source]
            )
            return next((name for name in names if name in _FALLIBLE_SOURCES), None)
    return None


def _is_unavailable(window: Window, source: SourceName, subject: str, *, held: bool) -> bool:
    """Return whether the source is unavailable for this subject.

    ``held`` means that the incident is already unobserved. A source that has just returned then
    still counts as unavailable, until detectors have had time to find the fault again.
    """
    if source is SourceName.PROMETHEUS:
        missing = unscraped_members(window)
        return (
            scrapes_overdue(window)
            or subject in missing
            or bool(missing and missing_evidence(window))
        )
    targets = [t for t in window.targets.values() if t.source is source and _covers(t, subject)]
    if not targets:
        down = window.member(subject) is not None and not window.reachable(subject)
        return held and (down or window.now - window.began < max(FIRST_READ_SECONDS, source.fresh))
    if source is SourceName.HOST and held and not window.string(subject, HOST_VIEW):
        return True
    return all(
        t.failures >= MIN_CONSECUTIVE_FAILURES or (held and window.now - t.since < REDETECT_SECONDS)
        for t in targets
    )


def _covers(target: TargetHealth, subject: str) -> bool:
    return target.source in _CLUSTER_WIDE_SOURCES or subject in (target.member, target.endpoint)
