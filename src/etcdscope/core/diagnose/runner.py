"""Runs the detectors over one window; a bug in one of them is itself a finding."""

import traceback
from collections.abc import Iterable, Iterator, Mapping, Sequence

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import SELF, BlindSpot, Finding, Limits, Severity
from etcdscope.model.incident import DetectionResult
from etcdscope.model.records import replace
from etcdscope.model.signal import HASHED
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

DETECTOR_FAILED = "detector-failed"


def run_detectors(
    detectors: Sequence[Detector],
    window: Window,
    limits: Mapping[str, Limits] | None = None,
    open_findings: Sequence[Finding] = (),
) -> DetectionResult:
    """Return the findings and blind spots in the window.

    ``open_findings`` are the latest findings of open incidents, to which hysteresis applies.
    """
    if window.memo is None:
        window = replace(window, memo={})
    inputs = detectors, window, limits or {}, open_findings
    return joined(run_detector(*inputs, detector)[0] for detector in detectors)


def run_detector(
    catalog: Sequence[Detector],
    window: Window,
    limits: Mapping[str, Limits],
    open_findings: Sequence[Finding],
    detector: Detector,
) -> tuple[DetectionResult, float]:
    """Return the results of one detector of the catalog, and by when it must run again."""
    findings: list[Finding] = []
    blind_spots: list[BlindSpot] = []
    own_limits, due_at = limits.get(detector.id), window.now
    try:
        results = _run_with_hysteresis(detector, window, own_limits, open_findings)
        if detector.one_incident_per_cluster:
            results = _name_other_members([*results], window)
        for result in results:
            if isinstance(result, Finding):
                findings.append(result)
            else:
                hides = (d.id for d in catalog if d.needs and _is_hidden(d, result, window))
                blind_spots.append(replace(result, hides=result.hides or tuple(hides)))
        due_at = detector.due_at(window, own_limits)
    except Exception:  # noqa: BLE001 - a bug in one detector must not blind the others
        findings.append(_crash_finding(detector))
    return DetectionResult(tuple(findings), tuple(blind_spots)), due_at


def joined(results: Iterable[DetectionResult]) -> DetectionResult:
    parts = [*results]
    return DetectionResult(
        tuple(finding for one in parts for finding in one.findings),
        tuple(spot for one in parts for spot in one.blind_spots),
    )


def _is_hidden(detector: Detector, spot: BlindSpot, window: Window) -> bool:
    """Return whether the detector needs a signal of that source, which no other one provides."""
    member = spot.subject.name
    replaced = spot.source == SourceName.STATUS and window.denies_status(member)
    if replaced and HASHED in detector.needs:  # a hash needs the revision, and the same role
        return True
    return any(
        signal.read_by == spot.source
        and not ((replaced or signal.fallbacks) and window.fresh(member, signal))
        for signal in detector.needs
    )


def _run_with_hysteresis(
    detector: Detector,
    window: Window,
    limits: Limits | None,
    open_findings: Sequence[Finding],
) -> Iterator[Finding | BlindSpot]:
    """Yield a detector's results, keeping open findings until they clear the hysteresis limits.

    A finding that crosses only a hysteresis limit is receding, so its severity cannot increase.
    """
    if not detector.hysteresis:
        yield from detector.evaluate(window, limits)
        return
    previous = {f.key: f.severity for f in open_findings if f.detector == detector.id}
    milder = {}
    for result in detector.evaluate(window, limits):
        if (
            isinstance(result, Finding)
            and result.severity < previous.get(result.key, result.severity)
            and Trait.KEEPS_SEVERITY in detector.traits
        ):
            milder[result.key] = result
        else:
            previous.pop(result.key, None)
            yield result
    if previous:
        for result in detector.evaluate(window, detector.hysteresis_limits(limits)):
            if isinstance(result, Finding) and result.key in previous:
                milder.pop(result.key, None)
                yield replace(result, severity=min(result.severity, previous[result.key]))
    yield from milder.values()


def _name_other_members(
    results: Sequence[Finding | BlindSpot], window: Window
) -> Iterator[Finding | BlindSpot]:
    """Add the other affected members to each finding's summary, since they share one incident."""
    members = {f.subject.name for f in results if isinstance(f, Finding)}
    members &= {member.id for member in window.members}
    for result in results:
        if isinstance(result, Finding) and result.subject.name in members and len(members) > 1:
            others = window.labels(members - {result.subject.name})
            yield (
                result
                if result.names_others
                else replace(result, summary=f"{result.summary} (also {others})")
            )
        else:
            yield result


def _crash_finding(detector: Detector) -> Finding:
    return Finding(
        SELF,
        Severity.WARNING,
        f"Detector {detector.id} crashed: etcdscope cannot report this fault",
        detector=DETECTOR_FAILED,
        traceback=traceback.format_exc(),
    )
