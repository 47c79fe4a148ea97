"""An incident has recovered when its cause is no longer found, and none of these rules holds it.

A detector also finds nothing when it lacks data, so its silence alone is no recovery.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.holding import recovery, sources, vitals, wrong_data
from etcdscope.core.diagnose.holding.case import Held, Recovering, Undetected
from etcdscope.core.diagnose.lifecycle.state import Tracking
from etcdscope.core.diagnose.tracks import NO_DETECTOR, Key
from etcdscope.model.finding import Finding
from etcdscope.model.timeseries.window import Window

# The first rule that applies decides. Each sees the findings that the earlier ones have held.
RULES: Final[Sequence[Callable[[Undetected], Held | Recovering | None]]] = (
    wrong_data.damaged_member_stopped,
    wrong_data.not_compared_again,
    sources.scrape_pending,
    sources.source_unreadable,
    sources.past_not_read,
    sources.disk_not_used,
    vitals.member_still_missing,
    vitals.outage_continues,
    vitals.member_still_fails,
    vitals.reads_still_fail,
    vitals.link_not_timed,
    vitals.alarm_not_cleared,
    vitals.size_not_measured,
    vitals.vital_sign_not_good,
    vitals.vital_sign_still_unknown,
    recovery.controllers_not_back,
    recovery.member_not_recovered,
    recovery.data_not_judged,
)


class PresentFaults(NamedTuple):
    """The findings that count as detected, and those that no source can check at present.

    ``recovering``: for a cause that is over, the effect that remains.
    """

    detected: list[Finding]
    unobserved: list[Finding]
    recovering: dict[Key, str]


def present_faults(
    window: Window, tracking: Tracking, findings: Sequence[Finding], catalog: Mapping[str, Detector]
) -> PresentFaults:
    """Add to the findings the causes of the open incidents that a rule holds."""
    detected, unobserved = list(findings), list[Finding]()
    recovering: dict[Key, str] = {}
    for rule in RULES if tracking.open else ():
        present = (*detected, *unobserved)
        keys = {finding.key for finding in present}
        for entry in (entry for entry in tracking.open if entry.cause not in keys):
            detector = catalog.get(entry.incident.cause, NO_DETECTOR)
            case = Undetected(window, tracking, entry, detector, present)
            held = rule(case)
            if isinstance(held, Recovering):
                recovering.setdefault(entry.cause, held.effect)
            elif held:
                detected = [finding for finding in detected if finding.key != held.replaces]
                (detected if held.as_detected else unobserved).append(_last_finding(case, held))
    return PresentFaults(detected, unobserved, recovering)


def _last_finding(case: Undetected, held: Held) -> Finding:
    incident, track = case.incident, case.track
    if track and not held.caveat:
        return track.finding
    return Finding(
        incident.subject,
        track.finding.severity if track else incident.severity,
        held.summary or incident.cause_summary or incident.summary,
        incident.evidence,
        incident.ruled_out,
        incident.confidence,
        incident.next_test,
        incident.cause,
        alternatives=incident.alternatives,
        caveat=held.caveat,
        variant=track.finding.variant if track else "",
    )
