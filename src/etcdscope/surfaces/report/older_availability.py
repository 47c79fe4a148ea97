"""Availability for history from before the service record, in the history's slots of 5 s.

Releases up to 0.6 stored only samples and incidents, and their history keeps the figures that it
had.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import ceil, floor
from typing import Final

import numpy as np
from msgspec import Struct

from etcdscope.diagnose.causes import STOPS_WRITES
from etcdscope.model.disruption import Interval
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, Incident
from etcdscope.model.signal import DB_BYTES, HAS_LEADER, LINEARIZABLE_OK, LOOP_LAG
from etcdscope.store.archive import Archive
from etcdscope.store.charts import Wanted
from etcdscope.store.chunks import Floats
from etcdscope.store.sampler import SLOT
from etcdscope.surfaces.report.availability import Availability, ServiceState, StatePeriod

# Reads still work under an alarm, so only the incident shows that writes do not.
_ALARMS: Final = frozenset({"quota-exhausted", "alarm-corrupt"})
_SIGNALS: Final = (LINEARIZABLE_OK, HAS_LEADER, DB_BYTES, LOOP_LAG)
_DAY_SLOTS: Final = int(86_400 / SLOT)
# Prometheus advises scrape intervals of at most two minutes.
_LONGEST_INTERVAL_SLOTS: Final = int(120 / SLOT)


class WriteOutage(Struct, frozen=True):
    """When an incident says that writes failed. ``alarm``: reads may have worked meanwhile."""

    begin: float
    end: float
    alarm: bool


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


async def availability_by_samples(
    archive: Archive, keys: Sequence[str], span: Interval, outages: Sequence[WriteOutage]
) -> Availability:
    """``keys``: the names of one cluster in the history."""
    first, last = floor(span[0] / SLOT), ceil(span[1] / SLOT)
    names = {signal.name for signal in _SIGNALS}
    wanted = {
        key: [
            Wanted(one.member, one.signal, one.key, "max")
            for one in await archive.known_series(key)
            if one.signal in names
        ]
        for key in keys
    }
    states = np.zeros(last - first, np.uint8)
    for start in range(first, last, _DAY_SLOTS):
        stop = min(start + _DAY_SLOTS, last)
        early = start - _LONGEST_INTERVAL_SLOTS
        best = {name: np.full(stop - early, np.nan) for name in names}
        for key, series in wanted.items():
            lines = await archive.charts(key, series, early * SLOT, stop * SLOT, SLOT)
            for one, line in zip(series, lines, strict=True):
                best[one.signal] = np.fmax(best[one.signal], _held(line.value))
        states[start - first : stop - first] = _states(best, early, outages)[start - early :]
    changes = [0, *(np.flatnonzero(np.diff(states)) + 1).tolist(), len(states)]
    periods = [
        StatePeriod((first + a) * SLOT, (first + b) * SLOT, ServiceState(int(states[a])))
        for a, b in pairwise(changes)
    ]
    return Availability(_with_exact_edges(periods, outages)).within(*span)


def _with_exact_edges(
    periods: Sequence[StatePeriod], outages: Sequence[WriteOutage]
) -> tuple[StatePeriod, ...]:
    """Move the edges of each outage from those of its slots to the times in its incident."""
    edges = [periods[0].begin]
    for before, after in pairwise(periods):
        at = after.begin
        match before.state, after.state:
            case ServiceState.AVAILABLE, ServiceState.UNAVAILABLE:
                at = min((one.begin for one in outages if at <= one.begin < at + SLOT), default=at)
            case ServiceState.UNAVAILABLE, ServiceState.AVAILABLE:
                at = max((one.end for one in outages if at - SLOT < one.end <= at), default=at)
        edges.append(at)
    edges.append(periods[-1].end)
    return tuple(
        StatePeriod(begin, end, one.state)
        for one, (begin, end) in zip(periods, pairwise(edges), strict=True)
    )


def _held(samples: Floats) -> Floats:
    """Let each sample count for the usual interval of its series, as that of a Prometheus."""
    seen = np.flatnonzero(~np.isnan(samples))
    interval = np.median(np.diff(seen)) if len(seen) > 2 else 1
    if not 1 < interval <= _LONGEST_INTERVAL_SLOTS:
        return samples
    slots = np.arange(len(samples))
    latest = np.maximum.accumulate(np.where(np.isnan(samples), 0, slots))
    return np.where(slots - latest <= interval, samples[latest], np.nan)


def _states(best: dict[str, Floats], first: int, outages: Sequence[WriteOutage]) -> Floats:
    """``best``: by signal, the highest value of any member in each slot."""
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
    states = np.zeros(len(works))
    states[answered] = ServiceState.AVAILABLE
    # An incident stays open while the agent is down, and then proves nothing.
    states[stopped & (answered | ~np.isnan(agent))] = ServiceState.UNAVAILABLE
    return states
