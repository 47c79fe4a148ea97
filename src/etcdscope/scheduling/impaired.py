"""Finds the members that respond but fail their clients, for a reason that rare polls follow."""

from typing import Final

from etcdscope.detect.detector import Detector
from etcdscope.detect.status.cluster import failing_voters
from etcdscope.detect.traits import Trait
from etcdscope.diagnose.step import State
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.signal import STATUS_SECONDS
from etcdscope.model.source import SourceName

_FREQUENT_SOURCES: Final = frozenset({SourceName.RAFTVARS, SourceName.PROBE, SourceName.PORTS})


def needs_frequent_polls(detector: Detector) -> bool:
    """Return whether a finding of this detector would end for lack of samples."""
    sampled = any(s.read_by in _FREQUENT_SOURCES or s is STATUS_SECONDS for s in detector.needs)
    about_liveness = detector.planned or detector.reports_availability
    return not detector.momentary and (sampled or about_liveness)


def impaired_endpoints(state: State) -> frozenset[str]:
    """Return the failing voters that are isolated, or whose cause the scrapes measure.

    There are none while a finding that is no part of their incidents needs frequent polls.
    """
    failing = {Subject.member(member) for member in failing_voters(state.window)}
    found = {finding.key for finding in state.judged.findings}
    causes = {cause for cause, _ in found}
    sampled = {d.id: d for d in state.detectors if d.id in causes and needs_frequent_polls(d)}
    followed = [
        entry
        for entry in state.tracking.open
        if entry.cause in found
        and (one := entry.incident).severity > Severity.INFO
        and one.subject in failing
        and (one.cause not in sampled or Trait.ISOLATED in sampled[one.cause].traits)
    ]
    if any(cause in sampled for cause, _ in found.difference(*(entry.keys for entry in followed))):
        return frozenset()
    members = {entry.incident.subject.name for entry in followed}
    return frozenset(url for url, member in state.window.endpoints.items() if member in members)
