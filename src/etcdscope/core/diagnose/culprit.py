"""Adds the reason to findings about a lack of CPU, memory or disk, and weighs an idle disk."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from etcdscope.core.detect.causality import NOT_SERVED, SLOW_REQUESTS
from etcdscope.core.detect.facts.host import disk_evidence, is_disk_idle
from etcdscope.core.detect.facts.shortage import cpu_shortage, disk_shortage, memory_shortage
from etcdscope.model.culprit import ResourceShortage
from etcdscope.model.finding import Finding
from etcdscope.model.records import replace
from etcdscope.model.text.shortages import shortage_evidence, shortage_sentence
from etcdscope.model.timeseries.window import Window

_SLOW_DISK: Final = ("wal-fsync-slow", "storage-stalled-together", "disk-hung")
_SHORTAGES: Final[Mapping[str, Callable[[Window, str], ResourceShortage | None]]] = {
    "cpu-starved": cpu_shortage,
    "memory-exhausted": memory_shortage,
    **dict.fromkeys((*_SLOW_DISK, "backend-commit-slow"), disk_shortage),
}
_MAY_BE_SHORTAGE: Final = frozenset(
    {*_SHORTAGES, *SLOW_REQUESTS, NOT_SERVED, "member-frozen", "member-slow", "memory-shared"}
)
# Below "almost certain". fsyncs can be slow above the device too, as in a file system's journal.
IDLE_DISK_CONFIDENCE: Final = 0.75


def with_reason(window: Window, finding: Finding) -> Finding:
    """Return the finding with what keeps the resource from its member, if that is known."""
    if finding.detector not in _SHORTAGES:
        return finding
    members = _members(finding)
    shortage = _common([_SHORTAGES[finding.detector](window, member) for member in members])
    if shortage:
        return with_shortage(finding, shortage)
    if finding.detector in _SLOW_DISK and members and all(is_disk_idle(window, m) for m in members):
        return _with_idle_disk(window, finding, members[0])
    return finding


def members_in_doubt(window: Window, findings: Iterable[Finding]) -> set[str]:
    """Return the members whose findings a shortage on their node may explain."""
    members = set[str]()
    for finding in findings:
        if finding.detector in _MAY_BE_SHORTAGE:
            is_of_one = finding.subject.kind == "member"
            members |= {
                m.id for m in window.members if not is_of_one or m.id == finding.subject.name
            }
    return members


def with_shortage(finding: Finding, shortage: ResourceShortage) -> Finding:
    """The reason follows the measurement that shows the fault, so that a short view has both."""
    evidence = finding.evidence
    return replace(
        finding,
        summary=f"{finding.summary}. {shortage_sentence(shortage)}",
        evidence=(*evidence[:1], shortage_evidence(shortage), *evidence[1:]),
        shortage=shortage,
    )


def _members(finding: Finding) -> list[str]:
    if finding.subject.kind in ("member", "endpoint"):
        return [finding.subject.name]
    return [*dict.fromkeys(evidence.member for evidence in finding.evidence if evidence.member)]


def _common(shortages: list[ResourceShortage | None]) -> ResourceShortage | None:
    """A finding about several members has a reason only if it is the same for all of them."""
    reasons = {one.blames if one else None for one in shortages}
    return shortages[0] if len(reasons) == 1 else None


def _with_idle_disk(window: Window, finding: Finding, member: str) -> Finding:
    against = [one for one in disk_evidence(window, member) if one.signal.startswith("disk_")]
    evidence = [one for one in finding.evidence if one not in against]
    return replace(
        finding,
        evidence=(*evidence, *(replace(one, for_=False) for one in against)),
        confidence=min(finding.confidence, IDLE_DISK_CONFIDENCE),
    )
