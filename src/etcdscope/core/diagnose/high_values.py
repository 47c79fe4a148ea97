"""Decides the colour of a member's high numbers, and explains those that are no incident.

Screens show the p99 of 15 seconds, but detectors require more than a few slow writes. A number is
therefore coloured only while an incident reports it, and never while the cluster is healthy.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.facts.disk import MIN_FSYNC_SAMPLES, DiskDoubt, recent_quantile
from etcdscope.core.detect.families.database import space
from etcdscope.core.detect.families.disks import backend, disk
from etcdscope.model.finding import Limits, Severity
from etcdscope.model.high_value import HighValue, Measure
from etcdscope.model.incident import Incident, MemberState, needing_attention
from etcdscope.model.text.formatting import duration, share
from etcdscope.model.timeseries.window import Window


class _Number(NamedTuple):
    """``detector``: has its threshold. ``also``: other causes whose incident reports it."""

    measure: Measure
    name: str
    value_of: Callable[[MemberState], float | None]
    format: Callable[[float], str]
    detector: Detector
    also: tuple[str, ...]
    doubt: Callable[[Window, str, Limits], DiskDoubt | None] | None = None


def _quota_share(member: MemberState) -> float | None:
    return member.db_bytes / member.quota_bytes if member.db_bytes and member.quota_bytes else None


_SLOW_STORAGE = (disk.wal_fsync_slow.id, disk.storage_stalled_together.id, "disk-hung")
_NUMBERS = (
    _Number(
        "fsync_p99",
        "WAL fsync p99",
        lambda member: member.fsync_p99,
        duration,
        disk.wal_fsync_slow,
        _SLOW_STORAGE,
        disk.doubt_about_disk,
    ),
    _Number(
        "commit_p99",
        "backend commit p99",
        lambda member: member.commit_p99,
        duration,
        backend.backend_commit_slow,
        _SLOW_STORAGE,
        backend.doubt_about_commits,
    ),
    _Number(
        "quota",
        "quota usage",
        _quota_share,
        lambda ratio: share(ratio, 1),
        space.quota_near,
        (space.quota_exhausted.id,),
    ),
)
_REASONS: Mapping[DiskDoubt, str] = {
    DiskDoubt.FEW_SAMPLES: f"the last seconds had fewer than the {MIN_FSYNC_SAMPLES} writes to disk"
    " that an incident needs",
    DiskDoubt.FAST_AGAIN: "the newest writes are fast again",
    DiskDoubt.FEW_SLOW: "only one or two writes were slow",
    DiskDoubt.CATCHING_UP: "this new member is catching up, and saves large batches",
    DiskDoubt.BUSY_HOST: "a wait for a CPU may explain that time",
    DiskDoubt.IMPRECISE: "etcdscope's own measurements are delayed, so it cannot blame the disk",
    DiskDoubt.OTHERS_SLOW: "the disks of the other members are not much faster",
    DiskDoubt.WAL_SLOW: "the WAL is not much faster, so the backend is not to blame",
    DiskDoubt.DEFRAGMENTING: "the member is being defragmented",
}


def high_values(
    window: Window, member: MemberState, incidents: Sequence[Incident], limits: Mapping[str, Limits]
) -> Iterator[HighValue]:
    """Yield the member's numbers that are above the warning threshold of their detector."""
    for number in _NUMBERS:
        value, own = number.value_of(member), limits.get(number.detector.id, number.detector.limits)
        if value is None or value <= own["warning"]:
            continue
        reports = [one for one in incidents if _reports(one, number, member.id)]
        if serious := needing_attention(reports):
            is_critical = any(one.severity is Severity.CRITICAL for one in serious)
            yield HighValue(number.measure, "critical" if is_critical else "warning")
        else:
            why = _known(reports[0]) if reports else _no_incident(window, number, member.id, own)
            shown = f"{member.name} has a {number.name} of {number.format(value)}"
            yield HighValue(number.measure, "ok", f"{shown}. {why}.")


def _reports(incident: Incident, number: _Number, member: str) -> bool:
    causes = {incident.cause, *incident.effects} & {number.detector.id, *number.also}
    is_shared = number.detector.id in causes and number.detector.one_incident_per_cluster
    concerns = incident.subject.kind == "cluster" or incident.subject.touches(member)
    return bool(causes) and (is_shared or concerns)


def _known(incident: Incident) -> str:
    if incident.accepted:
        return f"That belongs to the accepted incident {incident.cause}"
    return f"That belongs to the note {incident.cause}"


def _no_incident(window: Window, number: _Number, member: str, limits: Limits) -> str:
    """Return why the detector itself does not report the number."""
    detector, threshold = number.detector, number.format(limits["warning"])
    if number.doubt and window.through_prometheus:
        return f"No incident is open: it needs a lasting p90 above {threshold}"
    doubt = number.doubt and number.doubt(detector.evaluable(window), member, limits)
    if doubt is None:
        return f"That is above {threshold}, but no incident is open for it so far"
    if doubt is not DiskDoubt.P90_FAST:
        return f"That is no incident, because {_REASONS[doubt]}"
    p90 = recent_quantile(window, member, detector.needs[0], 0.9, limits["warning"])
    usual = duration(p90.value) if p90 else threshold
    return (
        f"That is no incident, because 9 of 10 writes of the last seconds took about {usual} or"
        f" less. An incident needs a p90 above {threshold}"
    )
