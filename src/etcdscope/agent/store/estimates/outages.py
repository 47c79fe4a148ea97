"""Estimates etcd's outages for the time before the service record, in the history's slots of 5 s.

Releases up to 0.6 stored only samples and incidents. Samples are read only for the hours whose
summaries leave a doubt, and those summaries stand in for samples that have expired.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from itertools import groupby, pairwise
from math import ceil, floor
from typing import Final, NamedTuple

import apsw
import numpy as np
from msgspec import Struct

from etcdscope.agent.store import ledger, summaries
from etcdscope.agent.store.chunks import Floats
from etcdscope.agent.store.estimates import coverage
from etcdscope.agent.store.estimates.coverage import Flags, highest
from etcdscope.agent.store.sampler import SLOT
from etcdscope.core.diagnose.causes import STOPS_WRITES
from etcdscope.core.diagnose.disruption_cause import DisruptionCause, cause_during
from etcdscope.model.disruption import (
    Disruption,
    Harm,
    Interval,
    Requests,
    ServiceRecord,
    Witness,
    united,
)
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import Event, Incident
from etcdscope.model.public.retrospect import at_its_worst
from etcdscope.model.signal import DB_BYTES, HAS_LEADER, LINEARIZABLE_OK, LOOP_LAG
from etcdscope.model.timeseries.hourly import HOUR_SECONDS

# Reads still work under an alarm, so only the incident shows that writes do not.
_ALARMS: Final = frozenset({"quota-exhausted", "alarm-corrupt"})
_SIGNALS: Final = (LINEARIZABLE_OK, HAS_LEADER, DB_BYTES, LOOP_LAG)
_DAY_SLOTS: Final = int(86_400 / SLOT)
# Prometheus advises scrape intervals of at most two minutes.
_LONGEST_INTERVAL_SLOTS: Final = int(120 / SLOT)
_NO_LIMIT: Final = -1  # in SQLite


class _Hour(Enum):
    """What the summaries say about an hour."""

    EMPTY = auto()
    SERVED = auto()  # a member was sampled throughout, and always worked
    SAMPLED = auto()  # its samples have to decide
    EXPIRED_COMPLETE = auto()
    EXPIRED_WITH_GAPS = auto()  # they could be anywhere, so none of it counts as available


class WriteOutage(Struct, frozen=True):
    """When an incident says that writes failed. ``alarm``: reads may have worked meanwhile."""

    begin: float
    end: float
    alarm: bool


class Estimate(NamedTuple):
    """A record with the outages of etcd as a whole, and what the incidents give as their causes."""

    record: ServiceRecord
    causes: Sequence[DisruptionCause] = ()


def outages_of(incident: Incident, events: Sequence[Event], until: float) -> Iterator[WriteOutage]:
    """Yield when an incident stopped writes; its cause and severity change over time."""
    versions = [(e.at, e.incident) for e in events if e.incident] or [(incident.since, incident)]
    edges = [incident.since, *(at for at, _ in versions[1:]), incident.closed_at or until]
    ended = [one.outage_ended_at for _, one in versions[1:]] + [incident.outage_ended_at]
    for (_, one), (begin, changed), ended_at in zip(versions, pairwise(edges), ended, strict=True):
        end = min(changed, ended_at or changed)
        alarm = not _ALARMS.isdisjoint((one.cause, *one.effects))
        stops = alarm or one.cause in STOPS_WRITES
        if stops and one.severity is Severity.CRITICAL and not one.recovering and begin < end:
            yield WriteOutage(begin, end, alarm)


def estimate(
    connection: apsw.Connection, clusters: Sequence[int], span: Interval, known_until: float
) -> Estimate:
    """``clusters``: the ids of one cluster. Events after ``known_until`` are left out."""
    if span[0] >= span[1]:
        return Estimate(ServiceRecord())
    outages, causes = _in_incidents(connection, clusters, span, known_until)
    hours = range(floor(span[0] / HOUR_SECONDS), ceil(span[1] / HOUR_SECONDS))
    observed, stops = list[Interval](), list[Interval]()
    end = hours.start * HOUR_SECONDS
    for kind, alike in groupby(_kinds_of_hours(connection, clusters, hours, outages)):
        begin, end = end, end + len([*alike]) * HOUR_SECONDS
        part = max(begin, span[0]), min(end, span[1])
        if kind is _Hour.SAMPLED:
            seen, stopped = by_samples(connection, clusters, part, outages)
            observed += seen
            stops += stopped
        # An incident stays open while the agent is down, and then proves nothing.
        elif kind is not _Hour.EMPTY:
            observed += [] if kind is _Hour.EXPIRED_WITH_GAPS else [part]
            stops += _cut(((one.begin, one.end) for one in outages), part)
    stop = CLUSTER, Requests.ALL, Harm.FAILING, Witness.STATUS
    disruptions = tuple(Disruption(*stop, *one, ongoing=False) for one in united(stops))
    return Estimate(ServiceRecord(tuple(united(observed + stops)), disruptions), causes)


def _in_incidents(
    connection: apsw.Connection, clusters: Sequence[int], span: Interval, known_until: float
) -> tuple[list[WriteOutage], list[DisruptionCause]]:
    outages, causes = list[WriteOutage](), list[DisruptionCause]()
    for cluster in clusters:
        for stored in ledger.incidents(connection, cluster, *span, _NO_LIMIT):
            found = [
                e for c in clusters for e in ledger.events_of(connection, c, stored, _NO_LIMIT)
            ]
            events = sorted((e for e in found if e.at <= known_until), key=lambda e: e.at)
            own = [*outages_of(stored, events, known_until)]
            worst = at_its_worst([e.incident for e in events if e.incident] or [stored])
            causes += (cause_during(worst, one.begin, one.end) for one in own)
            outages += own
    return outages, causes


def _kinds_of_hours(
    connection: apsw.Connection,
    clusters: Sequence[int],
    hours: range,
    outages: Sequence[WriteOutage],
) -> list[_Hour]:
    sampled, complete, served, has_outage = np.zeros((4, len(hours)), np.bool_)
    for cluster in clusters:
        found = coverage.read(connection, cluster, [signal.name for signal in _SIGNALS], hours)
        reads, led, size, agent = (found[signal.name] for signal in _SIGNALS)
        sampled |= reads.sampled | led.sampled | size.sampled | agent.sampled
        complete |= reads.complete | led.complete | size.complete
        served |= np.where(reads.sampled, reads.never_zero, led.never_zero)
    begins = np.array(hours) * HOUR_SECONDS
    for one in outages:
        has_outage |= (begins < one.end) & (one.begin < begins + HOUR_SECONDS)
    kept_from = max(
        (summaries.samples_expired_before(connection, c) for c in clusters), default=0.0
    )

    def kind(index: int) -> _Hour:
        if not sampled[index]:
            return _Hour.EMPTY
        if begins[index] < kept_from:
            return _Hour.EXPIRED_COMPLETE if complete[index] else _Hour.EXPIRED_WITH_GAPS
        return _Hour.SERVED if served[index] and not has_outage[index] else _Hour.SAMPLED

    return [*map(kind, range(len(hours)))]


def by_samples(
    connection: apsw.Connection,
    clusters: Sequence[int],
    span: Interval,
    outages: Sequence[WriteOutage],
) -> tuple[list[Interval], list[Interval]]:
    """Return when the cluster was observed, and when it could not save changes."""
    first, last = floor(span[0] / SLOT), ceil(span[1] / SLOT)
    flags = np.zeros((2, last - first), np.bool_)
    for start in range(first, last, _DAY_SLOTS):
        stop = min(start + _DAY_SLOTS, last)
        early = start - _LONGEST_INTERVAL_SLOTS
        best = {signal.name: np.full(stop - early, np.nan) for signal in _SIGNALS}
        for name, line in highest(connection, clusters, best, (early * SLOT, stop * SLOT), SLOT):
            best[name] = np.fmax(best[name], _held(line.value))
        flags[:, start - first : stop - first] = _states(best, early, outages)[:, start - early :]
    observed, stopped = (_runs(one, first) for one in flags)
    edges = {at for one in observed for at in one}
    exact = (_with_exact_edges(one, edges, outages) for one in stopped)
    return _cut(observed, span), _cut(exact, span)


def _runs(flags: Flags, first: int) -> list[Interval]:
    changes = np.flatnonzero(np.diff(flags, prepend=False, append=False))
    times = ((first + changes) * SLOT).tolist()
    return [*zip(times[::2], times[1::2], strict=True)]


def _with_exact_edges(
    slots: Interval, beside_gaps: set[float], outages: Sequence[WriteOutage]
) -> Interval:
    """Move the edges of an outage from those of its slots to the times in its incident."""
    begin, end = slots
    if begin not in beside_gaps:
        begin = min((o.begin for o in outages if begin <= o.begin < begin + SLOT), default=begin)
    if end not in beside_gaps:
        end = max((o.end for o in outages if end - SLOT < o.end <= end), default=end)
    return begin, end


def _cut(intervals: Iterable[Interval], span: Interval) -> list[Interval]:
    cut = ((max(begin, span[0]), min(end, span[1])) for begin, end in intervals)
    return [(begin, end) for begin, end in cut if begin < end]


def _held(samples: Floats) -> Floats:
    """Let each sample count for the usual interval of its series, as that of a Prometheus."""
    seen = np.flatnonzero(~np.isnan(samples))
    interval = np.median(np.diff(seen)) if len(seen) > 2 else 1
    if not 1 < interval <= _LONGEST_INTERVAL_SLOTS:
        return samples
    slots = np.arange(len(samples))
    latest = np.maximum.accumulate(np.where(np.isnan(samples), 0, slots))
    return np.where(slots - latest <= interval, samples[latest], np.nan)


def _states(best: dict[str, Floats], first: int, outages: Sequence[WriteOutage]) -> Flags:
    """Return two rows: whether each slot was observed, and whether writes failed in it.

    ``best``: by signal, the highest value of any member in each slot.
    """
    reads, led, size, agent = (best[signal.name] for signal in _SIGNALS)
    works = np.where(np.isnan(reads), led, reads)
    answered = ~np.isnan(works) | ~np.isnan(size)
    stopped = works == 0
    # A slot keeps its last read, so these served one both at their start and at their end.
    served = (reads == 1) & (np.roll(reads, 1) == 1)
    slots = np.arange(first, first + len(works))
    for outage in outages:
        start = floor(outage.begin / SLOT)
        during = (start <= slots) & (slots < ceil(outage.end / SLOT))
        # The first slot may hold a member's last read before it failed.
        disproved = served & (slots > start + 1)
        stopped |= during if outage.alarm else during & ~disproved
    # An incident stays open while the agent is down, and then proves nothing.
    stopped &= answered | ~np.isnan(agent)
    return np.array([answered | stopped, stopped])
