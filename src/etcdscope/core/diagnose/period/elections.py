"""Finds the elections in the stored samples, also those that no client has noticed."""

from collections.abc import Sequence
from statistics import median_high

import numpy as np

from etcdscope.core.diagnose.period.lines import Measured, SampleLines
from etcdscope.model.disruption import Interval
from etcdscope.model.records import replace
from etcdscope.model.signal import APPLIED_TERM, LEADER_CHANGES, LINEARIZABLE_OK, RAFT_TERM


def elections_in(lines: SampleLines) -> list[Measured] | None:
    """Return how many elections each step had, and who led after it; None if nothing shows them.

    The term has the better times. The counters also show several elections within one step.
    """
    known = [one for one in (_by_term(lines), _by_counters(lines)) if one is not None]
    if not known:
        return None
    most = max(known, key=lambda found: sum(one.value for one in found))
    return [replace(one, who=_leader_after(one, lines.leaders)) for one in most]


def dated_by_outages(
    election: Measured, outages: Sequence[Interval], leaders: Sequence[Measured], slack: float
) -> Measured:
    """Date an election between the samples on both sides of an outage to the end of that outage.

    It was earlier if a leader was seen earlier. ``slack``: by how much these times may be late.
    """
    for began, until in outages:
        is_enclosed = began - 2 * slack <= election.began < until <= election.until
        if is_enclosed and election.value == 1:
            won = min([until, *(one.began for one in leaders if one.began >= election.began)])
            return replace(election, began=max(election.began, won - slack))
    return election


def _by_term(lines: SampleLines) -> list[Measured] | None:
    """A candidate may raise its term without winning, so only a member that serves reads counts."""
    if lines.is_hourly:
        return None
    serves = lines.by_member("min", LINEARIZABLE_OK)
    terms = [
        np.where(serves[member] == 1, line, np.nan)
        for member, line in lines.by_member("last", RAFT_TERM, APPLIED_TERM).items()
        if member in serves
    ]
    if not terms or np.isnan(sampled := np.fmax.reduce(terms)).all():
        return None
    has_risen = np.diff(np.fmax.accumulate(sampled), prepend=np.nan) > 0
    return [*lines.where(has_risen, np.ones(len(sampled)), lines.between_samples(sampled), "")]


def _by_counters(lines: SampleLines) -> list[Measured] | None:
    """Take the count of the median member.

    A member also counts a change when it starts, or when it finds the same leader again.
    """
    by_member = []
    for line in lines.by_member("last", LEADER_CHANGES).values():
        seen = np.flatnonzero(~np.isnan(line))
        if len(seen) > 1:
            grown = np.zeros(len(line))
            grown[seen[1:]] = np.diff(line[seen])
            by_member.append([*lines.where(grown > 0, grown, lines.between_samples(line), "")])
    if not by_member:
        return None
    totals = [sum(one.value for one in found) for found in by_member]
    alike = (
        found
        for found, total in zip(by_member, totals, strict=True)
        if total == median_high(totals)
    )
    return min(alike, key=lambda found: sum(one.until - one.began for one in found))


def _leader_after(election: Measured, leaders: Sequence[Measured]) -> str:
    """Another member's scrape may show its new role a little later than this one's counter."""
    latest = election.until + (election.until - election.began) / 2
    begun = [one for one in leaders if election.began <= one.began < latest]
    in_time = [one for one in begun if one.began < election.until]
    names = {one.who for one in in_time or begun}
    return names.pop() if len(names) == 1 else ""
