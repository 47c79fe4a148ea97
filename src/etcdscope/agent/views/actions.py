"""What was done to a cluster around an incident, as far as the history shows it.

etcd does not say who did it: a compaction may be a person's or the API server's.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from math import inf
from typing import Final, NamedTuple

import numpy as np

from etcdscope.agent.views.chart_data import Drawn, TimeSpan
from etcdscope.agent.views.charts import BY_ID, Chart
from etcdscope.model import signal as signals
from etcdscope.model.incident import Event, Incident, Verdict
from etcdscope.model.text.formatting import count, join_with_and, member_name, size
from etcdscope.model.timeseries.trend import DEFRAG_DROP_RATIO

# A change shows in the next scrape, which may come after the end.
SCRAPE_SECONDS: Final = 15.0
BASELINE_SECONDS: Final = 60.0
# A member may have been down for so long before it started again.
LONGEST_SECONDS: Final = 7 * 86_400.0
POINTS: Final = 2_000
# Changes of one kind on several members are one action if they are this close to each other.
TOGETHER_SECONDS: Final = 15.0
# A timeline has whole seconds, and shows restarts that are further apart with their own times.
SAME_START_SECONDS: Final = 1.0
# `fix` and `defrag` hold a lock, which is one key, for 15 s at a time and once for each member.
LOCK_SECONDS: Final = 60.0
# Keys expire all the time, so a deletion must remove this share of them. A few large objects may
# fill a database, so for an incident about space the lower share applies.
DELETED_SHARE, DELETED_SHARE_FOR_SPACE = 0.1, 0.01
CHARTS: Final = (
    Chart("started", "process", "Start", "count", signals.PROCESS_START, "last"),
    BY_ID["keys"],
    Chart("compacted", "space", "Compacted", "count", signals.COMPACT_REVISION, "last"),
    BY_ID["db-size"],
    Chart("quota", "space", "Quota", "B", signals.QUOTA_BYTES, "last"),
)
# Compactions are routine, so they count only for incidents with this evidence.
_OF_SPACE: Final = frozenset(
    {"db_bytes", "db_in_use_bytes", "quota_bytes", "fs_free", "revisions_kept"}
)


@dataclass(frozen=True, slots=True)
class Intervention:
    """``kind``: equal for repetitions of the same action. ``restarted``: ids of members."""

    at: float
    kind: str
    say: str
    restarted: tuple[str, ...] = ()


class _Change(NamedTuple):
    """A member's value was ``old`` at the time ``after``, and ``new`` at the time ``at``."""

    at: float
    after: float
    member: str
    old: float
    new: float


def span_of(incident: Incident, now: float) -> TimeSpan:
    """Return the span in which to draw ``CHARTS``."""
    end = incident.closed_at or now
    begin = max(incident.since - BASELINE_SECONDS, end - LONGEST_SECONDS)
    return TimeSpan(begin, end + SCRAPE_SECONDS, max((end - begin) / POINTS, 1.0))


def actions_of(
    incident: Incident, charts: Sequence[Drawn], verdicts: Sequence[Event]
) -> list[Intervention]:
    """Return the actions in the order of their times."""
    started, keys, compacted, sizes, quotas = map(_changes, charts)
    names = {**incident.names, **charts[0].names}
    is_of_space = any(evidence.signal in _OF_SPACE for evidence in incident.evidence)
    # The start time that a process reports varies by a fraction of a second.
    restarts = [one for one in started if one.new > one.old + 1.0]
    found = [
        *_restarts(restarts, names),
        *_deletions(_running(keys, restarts), is_of_space=is_of_space),
        *(_compactions(_running(compacted, restarts)) if is_of_space else ()),
        *_shrinkings(sizes, restarts, names),
        *_quota_changes(quotas),
    ]
    states = [(e.at, e.verdict) for e in verdicts if e.verdict and e.verdict.members]
    for (_, before), (at, after) in pairwise(states):
        found += (Intervention(at, say, say) for say in _between(before, after))
    end = (incident.closed_at or inf) + SCRAPE_SECONDS
    during = (one for one in found if incident.since - BASELINE_SECONDS <= one.at <= end)
    return sorted(during, key=lambda action: action.at)


def _changes(chart: Drawn) -> list[_Change]:
    """Return all steps from one sample to the next, by member and time."""
    found = []
    for member, _, values in chart.lines:
        known = ~np.isnan(values)
        points = zip(chart.at[known].tolist(), values[known].tolist(), strict=True)
        found += [_Change(at, t, member, old, new) for (t, old), (at, new) in pairwise(points)]
    return found


def _running(changes: Iterable[_Change], restarts: Sequence[_Change]) -> list[_Change]:
    """Leave out the changes across a restart, after which a member catches up or is empty."""
    restarted = {(one.member, one.at) for one in restarts}
    return [one for one in changes if (one.member, one.at) not in restarted]


def _together(changes: Iterable[_Change], seconds: float = TOGETHER_SECONDS) -> list[list[_Change]]:
    """Group changes that are close in time, each group with at most one change of a member."""
    groups: list[list[_Change]] = []
    for one in sorted(changes):
        last = groups[-1] if groups else []
        is_close = last and one.at - last[-1].at <= seconds
        if is_close and all(other.member != one.member for other in last):
            last.append(one)
        else:
            groups.append([one])
    return groups


def _restarts(restarts: Sequence[_Change], names: Mapping[str, str]) -> Iterator[Intervention]:
    # The process knows the exact time, unless its clock is wrong.
    exact = (
        c._replace(at=c.new) if c.after - SCRAPE_SECONDS < c.new < c.at else c for c in restarts
    )
    for group in _together(exact, SAME_START_SECONDS):
        say = f"{_listed(group, names)} started again."
        yield Intervention(group[0].at, say, say, tuple(one.member for one in group))


def _deletions(keys: Sequence[_Change], *, is_of_space: bool) -> Iterator[Intervention]:
    share, falls = DELETED_SHARE_FOR_SPACE if is_of_space else DELETED_SHARE, []
    for (_, is_falling), run in groupby(keys, lambda one: (one.member, one.new < one.old)):
        steps = [*run]
        fall = steps[0]._replace(new=steps[-1].new)
        if is_falling and fall.old - fall.new >= share * fall.old and not _ends_a_lock(fall, keys):
            falls.append(fall)
    for group in _together(falls):
        most = max(group, key=lambda one: one.old - one.new)
        say = f"Keys were deleted: their number fell from {count(most.old)} to {count(most.new)}."
        yield Intervention(group[0].at, "deletion", say)


def _ends_a_lock(fall: _Change, keys: Sequence[_Change]) -> bool:
    """Return whether a single key has gone, which had only just appeared."""
    return fall.old - fall.new == 1 and any(
        (one.member, one.old, one.new) == (fall.member, fall.new, fall.old)
        and 0 <= fall.after - one.at <= LOCK_SECONDS
        for one in keys
    )


def _compactions(compacted: Sequence[_Change]) -> Iterator[Intervention]:
    for group in _together(one for one in compacted if one.new > max(one.old, 0.0)):
        revision = max(one.new for one in group)
        yield Intervention(
            group[0].at, "compaction", f"The history was compacted to revision {revision:.0f}."
        )


def _shrinkings(
    sizes: Sequence[_Change], restarts: Sequence[_Change], names: Mapping[str, str]
) -> Iterator[Intervention]:
    """The file of a running member shrinks only when it is defragmented."""
    for group in _together(one for one in sizes if one.new < (1 - DEFRAG_DROP_RATIO) * one.old):
        members = _listed(group, names)
        old, new = max(one.old for one in group), max(one.new for one in group)
        how = "shrank" if len(_running(group, restarts)) < len(group) else "was defragmented"
        say = f"The database of {members} {how} from {size(old)} to {size(new)}."
        yield Intervention(group[0].at, f"{members} shrank", say)


def _quota_changes(quotas: Sequence[_Change]) -> Iterator[Intervention]:
    for group in _together(one for one in quotas if one.new > one.old > 0):
        say = f"The quota was raised to {size(max(one.new for one in group))}."
        yield Intervention(group[0].at, say, say)


def _between(before: Verdict, after: Verdict) -> Iterator[str]:
    old, new = before.names, after.names
    yield from (f"{name} was removed." for member, name in old.items() if member not in new)
    yield from (f"{name} was added." for member, name in new.items() if member not in old)
    signs = {sign.name: sign.state for sign in after.vital_signs}
    alarms_are_known = signs.get("quorum") == "good" and signs.get("writes") != "unknown"
    if before.under_alarm and not after.under_alarm and alarms_are_known:
        yield "The alarm was disarmed."


def _listed(changes: Iterable[_Change], names: Mapping[str, str]) -> str:
    return join_with_and(sorted(member_name(one.member, names) for one in changes))
