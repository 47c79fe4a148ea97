"""The severity of an incident: it rises at once, and falls with a delay."""

from collections.abc import Mapping
from typing import Final

from etcdscope.core.detect.causality import LOSS, NOT_SERVED
from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.lifecycle.outage import shows_outage
from etcdscope.core.diagnose.lifecycle.rules import RECONNECT_SECONDS, Case
from etcdscope.core.diagnose.tracks import Group, Track, detector_of, is_due
from etcdscope.model.finding import Severity

# An open incident is downgraded after this long without a finding of its severity.
DOWNGRADE_AFTER_SECONDS: Final = 30.0


def severity_of(group: Group, catalog: Mapping[str, Detector]) -> Severity:
    """Return the highest severity of a cause and its effects."""
    root = group.root
    if detector_of(root, catalog).planned:  # effects of planned work do not raise the severity
        return root.finding.severity
    # Ignore effects that are too brief to open an incident, such as an ordinary election, and
    # effects that ended before the cause did.
    effects = (t for t in group.tracks.values() if is_due(t, catalog) and t.last >= root.last)
    return max(track.finding.severity for track in (root, *effects))


def next_severity(case: Case) -> tuple[Severity, float]:
    """Return the incident's new severity, and the last time that a finding had that severity."""
    group, before = case.group, case.incident.severity
    now, catalog = case.inputs.now, case.inputs.catalog
    current = {key: t for key, t in group.tracks.items() if _may_raise(group.root, t, now)}
    ceiling = max(before, severity_of(Group(group.root, current), catalog))
    severity = min(severity_of(group, catalog), ceiling)
    if severity < before and case.finding.detector == case.incident.cause and not case.planned:
        severe_at = case.open.severe_at or now
        if now - severe_at < DOWNGRADE_AFTER_SECONDS:
            return before, severe_at
    return severity, now


def _may_raise(cause: Track, effect: Track, now: float) -> bool:
    """Return whether an effect may raise the severity of the open incident of its cause.

    After the cause has ended, request counters still show past failures, and a returning member may
    force an election. Neither means that things got worse. From then on, only a lasting outage or a
    lasting loss of the leader or of fault tolerance raises the severity.
    """
    if cause.last == now and not cause.finding.aftermath:
        return True
    is_state = effect.finding.detector in LOSS or shows_outage(effect, now)
    has_waited = effect.finding.detector == NOT_SERVED or effect.seconds >= RECONNECT_SECONDS
    return is_state and has_waited
