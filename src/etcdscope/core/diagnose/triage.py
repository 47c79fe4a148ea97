"""What a rationed cluster may miss, and whether a problem still lacks its cause."""

from collections.abc import Sequence
from typing import Final

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.agent.monitor import source_blind
from etcdscope.core.diagnose.causes import SYMPTOMS
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.model.finding import CLUSTER, SELF, BlindSpot, Finding, Severity
from etcdscope.model.records import replace

_RATIONED: Final = BlindSpot(
    "rationed",
    CLUSTER,
    "too many clusters need fast polling, so a brief fault of a disk or a link may go unreported",
    "monitor fewer clusters in each process, with --workers",
    detector=source_blind.id,
)


def rationing_blind_spot(detectors: Sequence[Detector]) -> BlindSpot:
    """Return the blind spot of a cluster that has had to do without fast polling for a while."""
    hidden = (one.id for one in detectors if not one.reports_availability)
    return replace(_RATIONED, hides=tuple(sorted(hidden)))


def is_unexplained(tracking: Tracking, findings: Sequence[Finding], *, suspected: bool) -> bool:
    """Return whether a problem has no named cause. ``suspected``: polls show that there is one."""
    if any(map(_is_serious, findings)):
        return bool(unexplained(tracking, findings))
    return suspected and all(entry.incident.severity is Severity.INFO for entry in tracking.open)


def unexplained(tracking: Tracking, findings: Sequence[Finding]) -> list[Finding]:
    """Return the problems of the cluster that belong to no incident with a named cause."""
    named = [entry.keys for entry in tracking.open if entry.incident.cause not in SYMPTOMS]
    serious = filter(_is_serious, findings)
    return [finding for finding in serious if not any(finding.key in keys for keys in named)]


def _is_serious(finding: Finding) -> bool:
    return finding.severity > Severity.INFO and finding.subject.kind != SELF.kind
