"""What ended an incident: the changes to the cluster that the history shows just before its end."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from etcdscope.model import signal as signals
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, Incident, Verdict
from etcdscope.model.text.formatting import join_with_and, member_name, size
from etcdscope.model.timeseries.trend import DEFRAG_DROP_RATIO
from etcdscope.surfaces.view.chart_data import Drawn, TimeSpan
from etcdscope.surfaces.view.charts import BY_ID, Chart

# Older changes did not end it.
RECENT_SECONDS: Final = 900.0
# A change shows in the next scrape, which may come after the end.
SCRAPE_SECONDS: Final = 15.0
BASELINE_SECONDS: Final = 60.0
# A member may have been down for so long before it started again.
LONGEST_SECONDS: Final = 7 * 86_400.0
POINTS: Final = 2_000
CHARTS: Final = (
    Chart("started", "process", "Start", "count", signals.PROCESS_START, "last"),
    Chart("compacted", "space", "Compacted", "count", signals.COMPACT_REVISION, "last"),
    BY_ID["db-size"],
    Chart("quota", "space", "Quota", "B", signals.QUOTA_BYTES, "last"),
)
# Compactions are routine, so they count only for incidents with this evidence.
_OF_SPACE: Final = frozenset(
    {"db_bytes", "db_in_use_bytes", "quota_bytes", "fs_free", "revisions_kept"}
)
NOTHING: Final = "The symptoms stopped. No restart or maintenance was recorded before that."


def span_of(incident: Incident, end: float) -> TimeSpan:
    """Return the span in which to draw ``CHARTS`` for an incident that closed at ``end``."""
    begin = max(incident.since - BASELINE_SECONDS, end - LONGEST_SECONDS)
    return TimeSpan(begin, end + SCRAPE_SECONDS, max((end - begin) / POINTS, 1.0))


def what_ended(
    incident: Incident, charts: Sequence[Drawn], verdicts: Sequence[Event]
) -> tuple[str, ...]:
    """Return one sentence for each change; none for a note, or an incident that goes on."""
    if incident.closed_at is None or incident.merged_into or incident.severity is Severity.INFO:
        return ()
    if incident.ended_by in ("threshold", "timeout", "closure"):
        return (incident.note,)
    begin = max(incident.since, incident.closed_at - RECENT_SECONDS)
    started, compacted, sizes, quotas = (_changes(chart, begin) for chart in charts)
    names = {**incident.names, **charts[0].names}
    # The start time that a process reports varies by a fraction of a second.
    restarted = {member for member, old, new in started if new > old + 1.0}
    found = [f"{_listed(restarted, names)} started again."] if restarted else []
    if any(evidence.signal in _OF_SPACE for evidence in incident.evidence):
        found += _maintenance(compacted, sizes, quotas, names)
    states = [(e.at, e.verdict) for e in verdicts if e.verdict and e.verdict.members]
    for (_, before), (at, after) in pairwise(states):
        if begin <= at <= incident.closed_at:
            found += _member_changes(incident, before, after, restarted)
    return tuple(dict.fromkeys(found)) or (NOTHING,)


_Change = tuple[str, float, float]  # member, old value, new value


def _changes(chart: Drawn, begin: float) -> list[_Change]:
    found = []
    for member, _, values in chart.lines:
        known = ~np.isnan(values)
        points = zip(chart.at[known].tolist(), values[known].tolist(), strict=True)
        found += [
            (member, old, new)
            for (_, old), (at, new) in pairwise(points)
            if at > begin and new != old
        ]
    return found


def _maintenance(
    compacted: Sequence[_Change],
    sizes: Sequence[_Change],
    quotas: Sequence[_Change],
    names: Mapping[str, str],
) -> Iterator[str]:
    if revisions := [new for _, old, new in compacted if new > max(old, 0.0)]:
        yield f"The history was compacted to revision {max(revisions):.0f}."
    if shrunk := [one for one in sizes if one[2] < (1 - DEFRAG_DROP_RATIO) * one[1]]:
        members, old, new = zip(*shrunk, strict=True)
        yield (
            f"The database of {_listed({*members}, names)} shrank from {size(max(old))} to"
            f" {size(max(new))}."
        )
    if raised := [new for _, old, new in quotas if new > old > 0]:
        yield f"The quota was raised to {size(max(raised))}."


def _member_changes(
    incident: Incident, before: Verdict, after: Verdict, restarted: set[str]
) -> Iterator[str]:
    old, new = ({member.id: member for member in one.members} for one in (before, after))
    yield from (f"{old[m].name} was removed." for m in old if m not in new)
    yield from (f"{new[m].name} was added." for m in new if m not in old)
    for member in new.values():
        was = old.get(member.id)
        if was and member.reachable and not was.reachable and member.id not in restarted:
            yield f"{member.name} responded again."
    former = new.get(before.leader)
    moved = former and after.leader not in ("", former.id) and incident.subject.touches(former.id)
    if former and moved and former.reachable:
        yield f"Leadership moved from {former.name} to {member_name(after.leader, after.names)}."


def _listed(members: set[str], names: Mapping[str, str]) -> str:
    return join_with_and(sorted(member_name(member, names) for member in members))
