"""The one function that answers "Was it etcd?", for the web UI, `report` and the MCP server."""

from collections.abc import Iterator, Sequence
from datetime import tzinfo
from typing import Final

from etcdscope.core.diagnose.period import wording
from etcdscope.core.diagnose.period.evidence import evidence, longest_stall
from etcdscope.core.diagnose.period.facts import Ground, PeriodFacts, Stored, facts_of
from etcdscope.core.diagnose.period.lines import Measured
from etcdscope.core.diagnose.period.times import Times
from etcdscope.model.disruption import Interval
from etcdscope.model.public.contract import VerdictWord, disruption_objects
from etcdscope.model.public.period import (
    AnswerWord,
    DisturbanceObject,
    GapObject,
    MeasurementObject,
    PeriodAnswer,
)
from etcdscope.model.public.reshaping import moment
from etcdscope.model.records import replace
from etcdscope.model.title import capitalized

# The answer about a time covers the minute that begins then, and one on each side.
BEFORE_SECONDS, AFTER_SECONDS = 60.0, 120.0
MOST_DISTURBANCES: Final = 10
_DISTURBED: Final = (Ground.DISRUPTED, Ground.SAMPLED_HARM, Ground.AFTERMATH)


def around(at: float) -> Interval:
    return max(at - BEFORE_SECONDS, 0.0), at + AFTER_SECONDS


def period_answer(
    cluster: str,
    period: Interval,
    stored: Stored,
    *,
    now: float,
    zone: tzinfo,
    about: float | None = None,
) -> PeriodAnswer:
    """Return whether etcd disturbed its clients.

    ``cluster``: its name, if it has one.
    ``about``: the time that was asked about, if the period is the one ``around`` it.
    """
    facts = facts_of(period, stored, now, about)
    shown = facts.period if facts.seconds else facts.asked
    samples, times = facts.samples, Times(shown, zone)
    disturbances = wording.disturbances(facts)
    longest = sorted(disturbances, key=lambda one: (not one.is_timed, -one.seconds))[
        :MOST_DISTURBANCES
    ]
    remarks = [*wording.remarks(facts, zone)]
    if len(longest) < len(disturbances):
        remarks.append(f"These are the longest {len(longest)} of {len(disturbances)} disturbances.")
    lost = [one for one in facts.of_kubernetes if one.ended_a_controller]
    is_counted = samples.requests is not None and facts.is_measured
    answer = PeriodAnswer(
        answer=_word(facts),
        level=_level(facts),
        since=moment(shown[0]),
        until=moment(shown[1]),
        headline=wording.headline(facts),
        period=times.period(),
        disturbances=tuple(_disturbance_object(one, times) for one in sorted(longest)),
        remarks=tuple(remarks),
        evidence=tuple(MeasurementObject(*line) for line in evidence(facts, times)),
        limits=tuple(wording.limits(facts, zone)),
        text="",
        observed_seconds=round(facts.observed_seconds, 3),
        not_observed=tuple(GapObject(moment(begin), moment(end)) for begin, end in facts.gaps),
        longest_stall_seconds=_stall_seconds(facts),
        requests=round(samples.requests or 0) if is_counted else None,
        failed_requests=_sum(samples.failed) if is_counted else None,
        elections=_sum(samples.elections),
        expired_leases=_sum(samples.expired_leases),
        restarted_controllers=tuple(sorted({one.affected.name for one in lost})),
        scrape_seconds=(not samples.hours and samples.scrape_seconds) or None,
        through_prometheus=samples.through_prometheus,
        disruptions=disruption_objects((*facts.of_etcd, *facts.of_kubernetes)),
    )
    return replace(answer, text="\n".join(_plain_text(answer, cluster)))


def _disturbance_object(disturbance: wording.Disturbance, times: Times) -> DisturbanceObject:
    begin, end = disturbance.span
    when = (
        times.span(disturbance.span)
        if disturbance.is_timed
        else capitalized(times.between(disturbance.span))
    )
    return DisturbanceObject(moment(begin), moment(end), when, disturbance.say)


def _word(facts: PeriodFacts) -> AnswerWord:
    if facts.ground in _DISTURBED:
        return "disturbed"
    return "undisturbed" if facts.ground is Ground.UNDISTURBED else "not observed"


def _level(facts: PeriodFacts) -> VerdictWord:
    if facts.ground in _DISTURBED:
        is_outage = any(one.is_outage for one in (*facts.of_etcd, *facts.of_kubernetes))
        return "critical" if is_outage else "warning"
    return "ok" if facts.ground is Ground.UNDISTURBED else "unknown"


def _stall_seconds(facts: PeriodFacts) -> float | None:
    stall = longest_stall(facts.of_etcd)
    known = [one.value for one in facts.samples.held_reads] + ([stall.seconds] if stall else [])
    if known:
        return round(max(known), 3)
    return 0.0 if facts.times_stalls else None


def _sum(found: Sequence[Measured] | None) -> int | None:
    return None if found is None else round(sum(one.value for one in found))


def _plain_text(answer: PeriodAnswer, cluster: str) -> Iterator[str]:
    yield answer.headline
    yield f"{f'Cluster {cluster}, ' * bool(cluster)}{answer.period}, measured by etcdscope."
    yield from (f"{one.when}: {one.say}" for one in answer.disturbances)
    yield from answer.remarks
    yield from (f"- {one.label}: {one.say}" for one in answer.evidence)
    if answer.limits:
        yield " ".join(answer.limits)
