"""Decides whether etcd disturbed its clients in a period, and collects the facts that show it."""

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum, auto
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.causes import STOPS_WRITES
from etcdscope.core.diagnose.period.elections import dated_by_outages
from etcdscope.core.diagnose.period.lines import Measured, SampleLines
from etcdscope.core.diagnose.period.samples import PeriodSamples, samples_of
from etcdscope.model.disruption import (
    CONTROLLER,
    Disruption,
    Harm,
    Interval,
    Requests,
    ServiceRecord,
    Witness,
    united,
)
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.impact import harmful
from etcdscope.model.incident import Incident, warnings_and_critical
from etcdscope.model.records import replace
from etcdscope.model.source import STEADY_SCRAPE_SECONDS

# The record is read so far beyond the period, for what happened nearby and for earlier causes.
RECORD_MARGIN_SECONDS: Final = 900.0
# A healthy cluster is evaluated every 15 s, and written to the history within 50 s more.
UNWRITTEN_SECONDS: Final = 75.0
# The record shows an outage only once it has lasted for some seconds, and then dates it back.
_DATED_BACK_SECONDS: Final = 5.0
# The service record has no shorter gap either.
SHORTEST_GAP_SECONDS: Final = 2.0
# etcd counts a request that hung when it times out, 7 s later.
_REQUEST_TIMEOUT_SECONDS: Final = 7.0
# A controller's last renewal, or an API server's scrape, lies this close to the cause.
_CAUSE_SECONDS: Final = 20.0


class Ground(Enum):
    """Why the answer is what it is. The first that applies decides."""

    DISRUPTED = auto()  # the record has a disruption of etcd or of a member
    SAMPLED_HARM = auto()  # only the samples show one
    AFTERMATH = auto()  # Kubernetes had not recovered from an earlier one
    NOT_YET = auto()
    ONLY_SUMMARIES = auto()  # and no record
    UNOBSERVED = auto()
    PARTLY_OBSERVED = auto()
    MEMBER_UNOBSERVED = auto()
    NO_SAMPLES = auto()
    UNCOUNTED = auto()  # the requests to a member were not counted
    SOMETIME_THAT_HOUR = auto()
    UNRECORDED_INCIDENT = auto()  # samples can miss a fault that the agent has reported
    UNTIMED_ELECTION = auto()  # nothing measured how long it held up the clients
    UNDISTURBED = auto()


class PeriodFacts(Struct, frozen=True, kw_only=True):
    """``period``: the part of the ``asked`` period that can be known by now.

    ``of_etcd``, ``of_kubernetes``: the disruptions that overlap it, each with its own start and
    end. ``nearby``: those of etcd before and after it. ``earlier_causes``: those of them from which
    Kubernetes had not recovered. ``unrecorded``: the time that only samples cover.
    ``blamed_on_nearby``: counts at an edge of the period were left out, as those of ``nearby``.
    """

    asked: Interval
    period: Interval
    is_too_recent: bool
    samples: PeriodSamples
    of_etcd: Sequence[Disruption]
    of_kubernetes: Sequence[Disruption]
    awaited_controllers: Sequence[Disruption]
    nearby: Sequence[Disruption]
    earlier_causes: Sequence[Disruption]
    blamed_on_nearby: bool
    gaps: Sequence[Interval]
    unrecorded: Sequence[Interval]
    unobserved_members: Mapping[str, Sequence[Interval]]
    uncounted_members: Sequence[str]
    has_only_summaries: bool
    unrecorded_incidents: Sequence[Incident]

    @property
    def seconds(self) -> float:
        return self.period[1] - self.period[0]

    @property
    def observed_seconds(self) -> float:
        return self.seconds - seconds_of(self.gaps)

    @property
    def is_measured(self) -> bool:
        return self.observed_seconds > 0 or self.has_only_summaries

    @property
    def sampled_harm(self) -> list[Measured]:
        one = self.samples
        of_disks = *one.held_fsyncs, *one.slow_disks
        return [*one.failed, *one.held_reads, *one.unserved, *one.restarts, *of_disks]

    @property
    def times_stalls(self) -> bool:
        """Return whether the agent's own reads were recorded throughout."""
        is_recorded = self.observed_seconds > 0 and not self.unrecorded
        return is_recorded and self.samples.slowest_read is not None

    @property
    def ground(self) -> Ground:
        samples, harm = self.samples, self.sampled_harm
        certain = [one for one in harm if not samples.hours or one.is_inside(self.period)]
        rules = (
            (Ground.DISRUPTED, self.of_etcd),
            (Ground.SAMPLED_HARM, certain),
            (Ground.AFTERMATH, self.earlier_causes),
            (Ground.NOT_YET, self.is_too_recent),
            (Ground.ONLY_SUMMARIES, self.has_only_summaries),
            (Ground.UNOBSERVED, self.observed_seconds < min(1.0, self.seconds)),
            (Ground.PARTLY_OBSERVED, self.gaps),
            (Ground.MEMBER_UNOBSERVED, self.unobserved_members),
            (Ground.NO_SAMPLES, not samples.answered),
            (Ground.UNCOUNTED, self.uncounted_members or samples.requests is None),
            (Ground.SOMETIME_THAT_HOUR, harm),
            (Ground.UNRECORDED_INCIDENT, self.unrecorded_incidents),
            (Ground.UNTIMED_ELECTION, samples.elections and not self.times_stalls),
        )
        return next((ground for ground, applies in rules if applies), Ground.UNDISTURBED)


class Stored(Struct, frozen=True):
    """What the history has of a period. The record and the lines reach beyond it."""

    record: ServiceRecord
    lines: SampleLines
    incidents: Sequence[Incident] = ()


def facts_of(asked: Interval, stored: Stored, now: float, about: float | None) -> PeriodFacts:
    """``about``: the time that was asked about, if the period is only the minutes around it."""
    record, lines = stored.record, stored.lines
    asked_at = (asked[0] + min(asked[1], now)) / 2 if about is None else about
    period, is_too_recent = _known_part(asked, record, now, asked_at)
    found = [_up_to_date(one, record) for one in harmful(record.disruptions)]
    during = [one for one in found if _overlaps(one, period)]
    nearby = [one for one in found if _is_of_etcd(one) and not _overlaps(one, period)]
    of_etcd = [one for one in during if _is_of_etcd(one)]
    of_kubernetes = [one for one in during if not _is_of_etcd(one)]

    every = samples_of(lines, period) if period[1] > period[0] else PeriodSamples()
    every = _with_outages(every, lines, period, found)
    samples = every if of_etcd or every.hours else _without_nearby(every, period, nearby)
    unrecorded = _only_sampled(record, samples, period)
    unknown = without([period], (*record.spans, *unrecorded))
    gaps = _notable(united((*unknown, *_gaps(record, period))))
    slow_disks = (one for one in samples.slow_disks if one.overlaps_any(unrecorded))
    unserved = (one for one in samples.unserved if one.overlaps_any(unrecorded))
    return PeriodFacts(
        asked=asked,
        period=period,
        is_too_recent=is_too_recent or _may_be_dated_back(record, samples, now, asked_at),
        # Where there is a record, it has judged these with more than a sample shows.
        samples=replace(samples, slow_disks=tuple(slow_disks), unserved=tuple(unserved)),
        of_etcd=of_etcd,
        of_kubernetes=of_kubernetes,
        awaited_controllers=[
            one for one in record.disruptions if one.awaits_a_controller and one.began < period[1]
        ],
        nearby=nearby,
        earlier_causes=_earlier_causes(of_kubernetes, nearby, found),
        blamed_on_nearby=samples != every,
        gaps=gaps,
        unrecorded=unrecorded,
        unobserved_members=_unobserved_members(record, samples, period, unrecorded, gaps),
        uncounted_members=_uncounted_members(samples, period),
        has_only_summaries=bool(samples.hours and samples.answered) and period[1] <= record.began,
        unrecorded_incidents=[
            one
            for one in warnings_and_critical(stored.incidents)
            if one.subject.kind != "self" and _began_or_stopped_writes(one, unrecorded)
        ],
    )


def _began_or_stopped_writes(incident: Incident, spans: Sequence[Interval]) -> bool:
    stops = incident.cause in STOPS_WRITES and incident.severity is Severity.CRITICAL
    until = (incident.closed_at or inf) if stops else incident.since
    return any(begin <= until and incident.since < end for begin, end in spans)


def _may_be_dated_back(
    record: ServiceRecord, samples: PeriodSamples, now: float, at: float
) -> bool:
    """Return whether the next evaluations may still find an outage that includes this time."""
    scrapes = 2 * samples.scrape_seconds if samples.through_prometheus else 0.0
    return now - UNWRITTEN_SECONDS <= record.until < at + _DATED_BACK_SECONDS + scrapes


def _known_part(
    asked: Interval, record: ServiceRecord, now: float, asked_at: float
) -> tuple[Interval, bool]:
    """Leave out the future and the last seconds. Also return whether too little remains."""
    begin, end = asked[0], max(min(asked[1], now), asked[0])
    if not now - UNWRITTEN_SECONDS <= record.until < end:
        return (begin, end), end <= begin
    return ((begin, end), True) if record.until < asked_at else ((begin, record.until), False)


def _up_to_date(one: Disruption, record: ServiceRecord) -> Disruption:
    """The latest evidence of a disruption that goes on may be some seconds old."""
    ends = (end for begin, end in record.spans if one.ongoing and begin <= one.until <= end)
    return replace(one, until=next(ends, one.until))


def _is_of_etcd(one: Disruption) -> bool:
    return one.affected == CLUSTER or one.affected.kind == "member"


def _overlaps(one: Disruption, period: Interval) -> bool:
    return one.began < period[1] and one.until >= period[0]


def _only_sampled(
    record: ServiceRecord, samples: PeriodSamples, period: Interval
) -> list[Interval]:
    """Return the time that has samples but no record, as in the history of an earlier release."""
    if samples.hours:  # a summary does not say which minutes of its hour were observed
        return []
    sampled = united(span for own in samples.answered.values() for span in own)
    # The steps with the first and the last sample of a run reach beyond its record.
    parts = without(sampled, record.spans)
    return _cut((one for one in parts if one[1] - one[0] > STEADY_SCRAPE_SECONDS), period)


def _gaps(record: ServiceRecord, period: Interval) -> list[Interval]:
    gaps = (d for d in record.disruptions if d.harm is Harm.UNOBSERVED and d.affected == CLUSTER)
    return _cut(((one.began, one.until) for one in gaps if one.is_notable), period)


def _with_outages(
    samples: PeriodSamples, lines: SampleLines, period: Interval, found: Sequence[Disruption]
) -> PeriodSamples:
    """Leave out what the samples around an outage show, but what cannot have happened during it."""
    outages = united(
        (one.began, one.until)
        for one in found
        if one.affected == CLUSTER and one.is_outage and one.requests is Requests.ALL
    )
    slack = max(lines.step, samples.scrape_seconds * samples.through_prometheus)
    dated = (
        dated_by_outages(one, outages, lines.leaders, slack) for one in samples.elections or ()
    )
    return replace(
        samples,
        elections=samples.elections and tuple(one for one in dated if one.overlaps(period)),
        slowest_read=samples.slowest_read if without([period], outages) else None,
    )


def _without_nearby(
    samples: PeriodSamples, period: Interval, nearby: Sequence[Disruption]
) -> PeriodSamples:
    """Two samples may enclose both an edge of the period and a disruption beyond that edge."""
    spans = united((one.began, one.until + _REQUEST_TIMEOUT_SECONDS) for one in nearby)

    def own(found: Iterable[Measured]) -> tuple[Measured, ...]:
        return tuple(m for m in found if m.is_inside(period) or not m.overlaps_any(spans))

    return replace(
        samples,
        failed=own(samples.failed),
        restarts=own(samples.restarts),
        held_reads=own(samples.held_reads),
        held_fsyncs=own(samples.held_fsyncs),
        elections=samples.elections and own(samples.elections),
    )


def _earlier_causes(
    of_kubernetes: Sequence[Disruption], nearby: Sequence[Disruption], every: Sequence[Disruption]
) -> list[Disruption]:
    """Return the disruptions of etcd whose effects on Kubernetes reached into the period."""
    reconnections = [one for one in every if one.witness is Witness.CONNECTIONS]

    def effects_end(cause: Disruption) -> float:
        later = (d.until for d in reconnections if abs(d.began - cause.until) <= _CAUSE_SECONDS)
        return max((cause.until, *later)) + _CAUSE_SECONDS

    def follows(effect: Disruption, cause: Disruption) -> bool:
        # A controller has no successor until long after its cause has ended.
        last = effect.began if effect.affected.kind == CONTROLLER else effect.until
        return cause.began - _CAUSE_SECONDS <= effect.began and last <= effects_end(cause)

    return [
        cause
        for cause in nearby
        if any(follows(one, cause) and cause.began < one.until for one in of_kubernetes)
    ]


def _unobserved_members(
    record: ServiceRecord,
    samples: PeriodSamples,
    period: Interval,
    unrecorded: Sequence[Interval],
    gaps: Sequence[Interval],
) -> dict[str, list[Interval]]:
    """Return when a member was not observed although the others were."""
    # Each member is scraped at another moment.
    allowed = samples.scrape_seconds if samples.through_prometheus else 0.0
    silent = {
        name: _notable(without(unrecorded, own), allowed) for name, own in samples.answered.items()
    }
    for one in record.disruptions:
        if one.harm is Harm.UNOBSERVED and one.affected.kind == "member" and one.is_notable:
            own = silent.setdefault(one.name or one.affected.name, [])
            own += _cut([(one.began, one.until)], period)
    found = {name: _notable(without(united(own), gaps)) for name, own in silent.items()}
    return {name: own for name, own in sorted(found.items()) if own}


def _uncounted_members(samples: PeriodSamples, period: Interval) -> list[str]:
    """The first and the last scrape of a member may be an interval away from the edges."""
    allowed = 2 * max(samples.scrape_seconds, STEADY_SCRAPE_SECONDS)
    found = []
    for name, own in sorted(samples.answered.items()):
        uncounted = without(_cut(own, period), samples.counted.get(name, ()))
        if name not in samples.counted or _notable(uncounted, allowed):
            found.append(name)
    return found


def _cut(intervals: Iterable[Interval], period: Interval) -> list[Interval]:
    cut = ((max(begin, period[0]), min(end, period[1])) for begin, end in intervals)
    return [(begin, end) for begin, end in cut if begin < end]


def _notable(intervals: Iterable[Interval], shortest: float = 0.0) -> list[Interval]:
    return [(a, b) for a, b in intervals if b - a >= max(shortest, SHORTEST_GAP_SECONDS)]


def without(intervals: Iterable[Interval], others: Iterable[Interval]) -> list[Interval]:
    """Return the parts of the intervals that none of the others covers."""
    covers, rest = united(others), []
    for begin, end in intervals:
        at = begin
        for first, last in _cut(covers, (begin, end)):
            rest.append((at, first))
            at = last
        rest.append((at, end))
    return [(begin, end) for begin, end in rest if begin < end]


def seconds_of(intervals: Iterable[Interval]) -> float:
    return sum(end - begin for begin, end in intervals)
