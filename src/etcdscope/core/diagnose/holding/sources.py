"""Holds a fault while a source that has shown it cannot be read."""

from datetime import UTC
from math import inf

from etcdscope.core.detect.facts.disk import is_idle_after_slow_fsyncs
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.scrapes import scrapes_overdue, unscraped_members
from etcdscope.core.detect.facts.sources import MIN_CONSECUTIVE_FAILURES
from etcdscope.core.detect.families.disks.disk import storage_stalled_together, wal_fsync_slow
from etcdscope.core.detect.status.members import status
from etcdscope.core.diagnose.holding.case import Held, Undetected
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.model.finding import CLUSTER, SELF, Severity, Subject
from etcdscope.model.reading import TargetHealth
from etcdscope.model.signal import BASELINE, HOST_VIEW, TABLE
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import clock
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.baseline import BASELINE_ENDPOINT, Baseline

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
_SLOW_FSYNCS = (wal_fsync_slow.id, storage_stalled_together.id)
_CLUSTER_WIDE_SOURCES = frozenset({SourceName.KUBERNETES, SourceName.BACKUP, SourceName.REGISTRY})
# After its return a source needs two polls until detectors find the fault again.
TWO_POLLS_SECONDS = 12.0
# A source that was not read within this time after a restart is not configured any more.
FIRST_READ_SECONDS = 60.0
# During a fault metrics are read every second, and detectors look at the last five or six.
STALE_SCRAPE_SECONDS = 2.5
# The clusters of a fleet read their past one after the other.
FIRST_BASELINE_SECONDS = 1800.0


def scrape_pending(case: Undetected) -> Held | None:
    """Metrics have shown the fault, and there has been no scrape since."""
    window, track = case.window, case.track
    # With Prometheus, detectors use the last scrapes regardless of age.
    if window.interval or track is None or not case.was_present:
        return None
    stale = min(track.observed, window.now - STALE_SCRAPE_SECONDS)
    pending = _last_scrape_at(window, case.incident.subject) < stale
    return Held(as_detected=True) if pending and SourceName.METRICS in _sources(case) else None


def source_unreadable(case: Undetected) -> Held | None:
    """The source that has shown the fault cannot be read, or has only just returned."""
    window, track, subject = case.window, case.track, case.incident.subject
    removed = subject.kind == "member" and window.members and window.member(subject.name) is None
    if removed or subject.kind == SELF.kind or case.incident.severity is Severity.INFO:
        return None
    if track is None and case.open.phase is not Phase.RESTORED:
        return None
    held = track is None or track.observed < track.last
    since = f"{clock(track.observed, UTC)} UTC" if track and track.observed else "the restart"
    for source in [SourceName.PROMETHEUS] if window.interval else _sources(case):
        if _is_unavailable(window, source, subject.name, held=held):
            return Held(f"not observed since {since}: {source.reads} cannot be read")
    return None


def past_not_read(case: Undetected) -> Held | None:
    """The past weeks have shown the fault, and they have not been read since the restart."""
    window = case.window
    if all(evidence.source != BASELINE.source for evidence in case.incident.evidence):
        return None
    if past := window.typed_value(BASELINE_ENDPOINT, BASELINE, Baseline):
        unread = bool(past.problem and not past.usual_peak)
    else:
        unread = window.now - window.began < FIRST_BASELINE_SECONDS
    return Held("the past weeks have not been read since the restart") if unread else None


def disk_not_used(case: Undetected) -> Held | None:
    """The last fsyncs were slow, and a cluster that writes nothing does not time its disks."""
    window, incident = case.window, case.incident
    if incident.cause not in _SLOW_FSYNCS or not case.was_present:
        return None
    if any(finding.detector in _SLOW_FSYNCS for finding in case.findings):
        return None
    cited = {evidence.member for evidence in incident.evidence}
    members = [m.id for m in window.members if m.id in cited and status(window, m.id).responds]
    is_untried = members and all(is_idle_after_slow_fsyncs(window, m) for m in members)
    return Held("too little has been written since to time the disk") if is_untried else None


def _last_scrape_at(window: Window, subject: Subject) -> float:
    """Return when the last scrape of the subject ended; infinity if there was none."""
    targets = (t for t in window.targets.values() if t.source is SourceName.METRICS)
    return max(
        (t.at for t in targets if subject == CLUSTER or subject.touches(t.member)), default=inf
    )


def _sources(case: Undetected) -> list[SourceName]:
    """Return the sources that the detector depends on, if they gave evidence of this incident."""
    supporting = [evidence for evidence in case.incident.evidence if evidence.for_]
    cited = {TABLE[e.signal].read_by.reads if e.signal in TABLE else e.source for e in supporting}
    declared = case.detector.depends_on or [signal.read_by for signal in case.detector.needs[:1]]
    return [source for source in declared if source in _FALLIBLE_SOURCES and source.reads in cited]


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
        down = window.member(subject) is not None and not status(window, subject).responds
        return held and (down or window.now - window.began < max(FIRST_READ_SECONDS, source.fresh))
    if source is SourceName.HOST and held and not window.string(subject, HOST_VIEW):
        return True
    return all(
        t.failures >= MIN_CONSECUTIVE_FAILURES
        or (held and window.now - t.since < TWO_POLLS_SECONDS)
        for t in targets
    )


def _covers(target: TargetHealth, subject: str) -> bool:
    shows_cluster = target.source is SourceName.RAFTVARS and subject == CLUSTER.name
    return (
        shows_cluster
        or target.source in _CLUSTER_WIDE_SOURCES
        or subject in (target.member, target.endpoint)
    )
