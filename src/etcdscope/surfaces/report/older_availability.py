"""Availability for history from before the service record, in the history's slots of 5 s.

Releases up to 0.6 stored only samples and incidents, and their history keeps the figures that it
had. Samples are read only for the hours whose summaries leave a doubt, and those summaries stand
in for samples that have expired.
"""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from itertools import groupby, pairwise
from math import ceil, floor
from typing import Final

import numpy as np
from msgspec import Struct

from etcdscope.diagnose.causes import STOPS_WRITES
from etcdscope.diagnose.disruption_cause import DisruptionCause, cause_during
from etcdscope.model.disruption import Interval, united
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, Incident
from etcdscope.model.public.retrospect import at_its_worst
from etcdscope.model.signal import DB_BYTES, HAS_LEADER, LINEARIZABLE_OK, LOOP_LAG
from etcdscope.model.timeseries.hourly import HOUR_SECONDS
from etcdscope.store.archive import Archive
from etcdscope.store.charts import Wanted
from etcdscope.store.chunks import Floats
from etcdscope.store.sampler import SLOT
from etcdscope.surfaces.report.availability import Availability, ServiceState, StatePeriod, in_a_row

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


async def older_availability(
    archive: Archive, keys: Sequence[str], span: Interval, known_until: float
) -> tuple[Availability, list[DisruptionCause]]:
    """``keys``: the names of one cluster in the history. Later events are left out."""
    outages, causes = list[WriteOutage](), list[DisruptionCause]()
    for key in keys:
        for stored in await archive.incidents(key, *span, _NO_LIMIT):
            found = [e for k in keys for e in await archive.events_of(k, stored, _NO_LIMIT)]
            events = sorted((e for e in found if e.at <= known_until), key=lambda e: e.at)
            own = [*outages_of(stored, events, known_until)]
            worst = at_its_worst([e.incident for e in events if e.incident] or [stored])
            causes += (cause_during(worst, one.begin, one.end) for one in own)
            outages += own
    hours = range(floor(span[0] / HOUR_SECONDS), ceil(span[1] / HOUR_SECONDS))
    periods: list[StatePeriod] = []
    end = hours.start * HOUR_SECONDS
    for kind, alike in groupby(await _kinds_of_hours(archive, keys, hours, outages)):
        begin, end = end, end + len([*alike]) * HOUR_SECONDS
        if kind is _Hour.SAMPLED:
            part = max(begin, span[0]), min(end, span[1])
            periods += (await _availability_by_samples(archive, keys, part, outages)).periods
        else:
            periods += _by_summaries(kind, (begin, end), outages)
    return in_a_row(periods).within(*span), causes


async def _kinds_of_hours(
    archive: Archive, keys: Sequence[str], hours: range, outages: Sequence[WriteOutage]
) -> list[_Hour]:
    sampled, complete, served, has_outage = np.zeros((4, len(hours)), np.bool_)
    for key in keys:
        found = await archive.coverage(key, [signal.name for signal in _SIGNALS], hours)
        reads, led, size, agent = (found[signal.name] for signal in _SIGNALS)
        sampled |= reads.sampled | led.sampled | size.sampled | agent.sampled
        complete |= reads.complete | led.complete | size.complete
        served |= np.where(reads.sampled, reads.never_zero, led.never_zero)
    begins = np.array(hours) * HOUR_SECONDS
    for one in outages:
        has_outage |= (begins < one.end) & (one.begin < begins + HOUR_SECONDS)
    kept_from = max([await archive.samples_expired_before(key) for key in keys], default=0.0)

    def kind(index: int) -> _Hour:
        if not sampled[index]:
            return _Hour.EMPTY
        if begins[index] < kept_from:
            return _Hour.EXPIRED_COMPLETE if complete[index] else _Hour.EXPIRED_WITH_GAPS
        return _Hour.SERVED if served[index] and not has_outage[index] else _Hour.SAMPLED

    return [*map(kind, range(len(hours)))]


def _by_summaries(
    kind: _Hour, span: Interval, outages: Sequence[WriteOutage]
) -> Iterator[StatePeriod]:
    is_observed = kind in (_Hour.SERVED, _Hour.EXPIRED_COMPLETE)
    usual = ServiceState.AVAILABLE if is_observed else ServiceState.NOT_OBSERVED
    at, end = span
    # An incident stays open while the agent is down, and then proves nothing.
    stops = () if kind is _Hour.EMPTY else united((one.begin, one.end) for one in outages)
    for began, until in stops:
        if began < end and until > at:
            if began > at:
                yield StatePeriod(at, began, usual)
            yield StatePeriod(max(began, at), min(until, end), ServiceState.UNAVAILABLE)
            at = min(until, end)
    if at < end:
        yield StatePeriod(at, end, usual)


async def _availability_by_samples(
    archive: Archive, keys: Sequence[str], span: Interval, outages: Sequence[WriteOutage]
) -> Availability:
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
