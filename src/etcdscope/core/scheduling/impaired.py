"""Finds the members that respond but fail their clients, for a reason that rare polls follow."""

from typing import Final

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, Detector
from etcdscope.core.detect.families.disks.backend import backend_commit_slow
from etcdscope.core.detect.families.disks.disk import wal_fsync_slow
from etcdscope.core.detect.status.cluster import failing_voters
from etcdscope.core.diagnose.causes import HARM_CLIENTS, ISOLATED
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.signal import MEMBER_LIST, STATUS_SECONDS
from etcdscope.model.source import SourceName

# A member that lacks CPU is not among them: only its response times show that its disk is fine.
_IMPAIRING: Final = ISOLATED | {wal_fsync_slow.id, backend_commit_slow.id}
_FREQUENT_SOURCES: Final = frozenset({SourceName.RAFTVARS, SourceName.PROBE, SourceName.PORTS})


def needs_frequent_polls(detector: Detector) -> bool:
    """Return whether a finding of this detector would end for lack of samples."""
    sampled = any(s.read_by in _FREQUENT_SOURCES or s is STATUS_SECONDS for s in detector.needs)
    compares_lists = MEMBER_LIST in detector.needs and detector.period != SLOW_PERIOD_SECONDS
    about_liveness = detector.planned or detector.reports_availability
    return not detector.momentary and (sampled or compares_lists or about_liveness)


def impaired_endpoints(state: State) -> frozenset[str]:
    """Return the failing voters that are isolated, or have a slow disk.

    There are none beside another fault that harms clients, or that needs frequent polls.
    """
    failing = {Subject.member(member) for member in failing_voters(state.window)}
    found = {finding.key for finding in state.judged.findings}
    followed = [
        entry
        for entry in state.tracking.open
        if entry.cause in found
        and entry.incident.severity > Severity.INFO
        and entry.incident.subject in failing
        and entry.incident.cause in _IMPAIRING
    ]
    explained = {key for entry in followed for key in entry.keys}
    others = [one for one in state.judged.findings if one.key not in explained]
    if any(one.severity > Severity.INFO and one.detector in HARM_CLIENTS for one in others):
        return frozenset()
    causes = {one.detector for one in others}
    if any(needs_frequent_polls(one) for one in state.detectors if one.id in causes):
        return frozenset()
    members = {entry.incident.subject.name for entry in followed}
    return frozenset(url for url, member in state.window.endpoints.items() if member in members)
