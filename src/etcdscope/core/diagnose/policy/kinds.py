"""The kinds of faults that the policy treats differently."""

from typing import Final

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.causes import ABSENT, CUT, DISTURBING, SYMPTOMS, WRONG_DATA
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident

_ALARMS: Final = frozenset({"alarm-corrupt", "quota-exhausted"})
_LOST_DATA: Final = frozenset({
    "keys-deleted", "namespace-deleted", "crd-deleted",
    "wal-corrupt", "backend-corrupt", "raft-state-rolled-back", "db-file-deleted",
    "revision-rewound", "identity-changed", "forced-single-voter",
})  # fmt: skip
# None of these ends by itself, and a compaction or the next backup can make the damage final.
URGENT: Final = _ALARMS | _LOST_DATA | WRONG_DATA
# A measured value is above a threshold, and may hover around it.
MEASURED: Final = frozenset(detector.id for detector in DETECTORS if detector.hysteresis) | {
    "clock-skewed", "disk-shared", "leases-piling", "proposals-failing", "proposals-piling",
    "storage-override-sick", "watch-cache-lagging", "watchers-slow",
}  # fmt: skip
MEMBER_LOST: Final = ABSENT | CUT | {"disk-hung", "member-restarting", "quorum-margin-zero"}


def urgent_causes(incident: Incident) -> frozenset[str]:
    return URGENT.intersection((incident.cause, *incident.effects))


def is_urgent(incident: Incident) -> bool:
    return bool(urgent_causes(incident))


def is_worse(told: Incident, present: Incident) -> bool:
    """Return whether somebody who knows of ``told`` must be notified again."""
    return present.severity > told.severity or bool(urgent_causes(present) - urgent_causes(told))


def is_part_of_outage(incident: Incident) -> bool:
    """Return whether the cluster lacks a member, or fails its clients, and its data is sound."""
    if is_urgent(incident):
        return False
    if incident.severity is Severity.CRITICAL and incident.cause in DISTURBING | SYMPTOMS:
        return True
    return not MEMBER_LOST.isdisjoint((incident.cause, *incident.effects))
