"""Evaluation for a rationed cluster: between two full runs, only some of the detectors run."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from etcdscope.detect.detector import Detector
from etcdscope.detect.families.agent.monitor import source_blind
from etcdscope.detect.traits import Trait
from etcdscope.diagnose.causes import SYMPTOMS, TABLE
from etcdscope.diagnose.lifecycle.state import Tracking
from etcdscope.diagnose.runner import run_detectors
from etcdscope.model.finding import CLUSTER, SELF, BlindSpot, Finding, Limits, Severity
from etcdscope.model.incident import DetectionResult
from etcdscope.model.records import replace
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.model.timeseries.window import Window

# Detectors with these traits report liveness and quorum, and always run.
AVAILABILITY_TRAITS: Final = (
    Trait.ABSENT | Trait.UNREACHABLE | Trait.ISOLATED | Trait.OUTAGE | Trait.STOPS_WRITES
)
# These sources have new numbers at every evaluation, so their readings do not count as a change.
CONTINUOUS_SOURCES: Final = frozenset({*FAST_POLL_SOURCES, SourceName.PROBE, SourceName.PORTS})

_RATIONED: Final = BlindSpot(
    "rationed",
    CLUSTER,
    "too many clusters need fast polling, so a brief fault of a disk or a link may go unreported",
    "monitor fewer clusters in each process, with --workers",
    detector=source_blind.id,
)

_POSSIBLE_CAUSES: Final[defaultdict[str, set[str]]] = defaultdict(set)
for _row in TABLE:
    _POSSIBLE_CAUSES[_row.effect].add(_row.cause)


def run_affected_detectors(
    detectors: Sequence[Detector],
    window: Window,
    limits: Mapping[str, Limits],
    reported: Sequence[Finding],
    previous: DetectionResult,
    tracking: Tracking,
    *,
    in_triage: bool = False,
) -> DetectionResult:
    """Run the detectors of availability, those with a finding, and those whose inputs changed.

    The possible causes of a new finding are evaluated too, so that no symptom pages in their place.
    Blind spots stay as the last full run found them. ``in_triage``: changed inputs must wait.
    """
    polled = {target.source for target in window.targets.values() if target.at > tracking.at}
    changed = set() if in_triage else polled - CONTINUOUS_SOURCES
    pending = {finding.detector for finding in previous.findings}
    pending |= {entry.incident.cause for entry in tracking.open}
    pending |= {
        detector.id
        for detector in detectors
        if detector.planned
        or detector.traits & AVAILABILITY_TRAITS
        or any(signal.read_by in changed for signal in detector.needs)
    }
    explained = _explained_keys(tracking)
    findings: list[Finding] = []
    evaluated: set[str] = set()
    while pending:
        found = run_detectors(
            [d for d in detectors if d.id in pending], window, limits, reported
        ).findings
        findings += found
        evaluated |= pending
        new = (
            finding for finding in found if _is_serious(finding) and finding.key not in explained
        )
        pending = {cause for f in new for cause in _POSSIBLE_CAUSES[f.detector]} - evaluated
    return DetectionResult(tuple(findings), previous.blind_spots)


def with_rationing_noted(
    results: DetectionResult, detectors: Sequence[Detector], *, sparse: bool
) -> DetectionResult:
    """Add a blind spot while a cluster has had to do without fast polling for a while."""
    spots = [spot for spot in results.blind_spots if spot.source != _RATIONED.source]
    if sparse:
        hidden = (d.id for d in detectors if not d.traits & AVAILABILITY_TRAITS)
        spots.append(replace(_RATIONED, hides=tuple(sorted(hidden))))
    return replace(results, blind_spots=tuple(spots))


def is_unexplained(tracking: Tracking, findings: Sequence[Finding], *, suspected: bool) -> bool:
    """Return whether a problem has no named cause. ``suspected``: polls show that there is one."""
    explained = _explained_keys(tracking)
    serious = {finding.key for finding in findings if _is_serious(finding)}
    if serious:
        return not serious <= explained
    return suspected and all(entry.incident.severity is Severity.INFO for entry in tracking.open)


def _explained_keys(tracking: Tracking) -> set[object]:
    named = (entry for entry in tracking.open if entry.incident.cause not in SYMPTOMS)
    return {key for entry in named for key in entry.keys}


def _is_serious(finding: Finding) -> bool:
    return finding.severity > Severity.INFO and finding.subject.kind != SELF.kind
