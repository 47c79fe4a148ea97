"""Words the answer about a period. Each sentence states a fact of the record or of the samples."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo
from typing import Final, NamedTuple, TypeVar

from etcdscope.core.diagnose.period.facts import Ground, PeriodFacts, seconds_of
from etcdscope.core.diagnose.period.lines import Measured, SampleKind
from etcdscope.core.diagnose.period.times import Times
from etcdscope.model.disruption import Disruption, Harm, Interval, united
from etcdscope.model.impact import Total
from etcdscope.model.source import HEARTBEAT_SECONDS
from etcdscope.model.text.formatting import count, duration, join_with_and, length
from etcdscope.model.text.impact import controller_names, impact_sentences
from etcdscope.model.title import capitalized

# Disruptions that are closer together than this are told as one.
_TOGETHER_SECONDS: Final = 10.0
NEARBY_SECONDS: Final = 300.0
_MOST_INCIDENTS: Final = 3
# A stall is recorded once it has lasted this long after the first read that met it.
_RECORDED_AFTER_SECONDS: Final = 2.0
_Timed = TypeVar("_Timed", Disruption, Measured)


class Disturbance(NamedTuple):
    """``is_timed``: it lasted for the span. Otherwise it happened at some time within it."""

    span: Interval
    say: str
    is_timed: bool

    @property
    def seconds(self) -> float:
        return self.span[1] - self.span[0]


def headline(facts: PeriodFacts) -> str:
    uncounted = join_with_and(facts.uncounted_members) or "etcd"
    observed = f"{length(facts.observed_seconds)} of {length(facts.seconds)}"
    absences = united(span for own in facts.unobserved_members.values() for span in own)
    unobserved = f"{join_with_and(facts.unobserved_members)} for {length(seconds_of(absences))}"
    return {
        Ground.DISRUPTED: _disturbed(facts),
        Ground.SAMPLED_HARM: _disturbed(facts),
        Ground.AFTERMATH: "etcd disturbed its clients shortly before, and the effects went on.",
        Ground.NOT_YET: "This time has not been observed yet.",
        Ground.ONLY_SUMMARIES: "Unknown: only hourly summaries of this time are stored.",
        Ground.UNOBSERVED: "etcd was not observed at this time.",
        Ground.PARTLY_OBSERVED: f"Unknown: etcd was observed for only {observed}.",
        Ground.MEMBER_UNOBSERVED: f"Unknown: etcdscope did not observe {unobserved}.",
        Ground.NO_SAMPLES: "Unknown: no measurements of this time are stored.",
        Ground.UNCOUNTED: f"Unknown: the requests to {uncounted} were not all counted.",
        Ground.SOMETIME_THAT_HOUR: "Unknown: etcd disturbed its clients at some time of that hour.",
        Ground.UNRECORDED_INCIDENT: "Unknown: etcd had an incident, whose effect was not recorded.",
        Ground.UNTIMED_ELECTION: "Unknown: etcd held an election, whose effect was not measured.",
        Ground.UNDISTURBED: _undisturbed(facts),
    }[facts.ground]


def affected_members(facts: PeriodFacts) -> list[str]:
    """Return the members whose clients were disturbed, if those of another one were not."""
    if any(one.is_of_all for one in facts.of_etcd) or facts.samples.elections:
        return []
    names = {one.name or one.affected.name for one in facts.of_etcd}
    names |= {one.who for one in facts.sampled_harm}
    # A slow disk of the leader holds up the clients of every member.
    of_disks = facts.samples.held_fsyncs or facts.samples.slow_disks
    others = facts.samples.answered.keys() - names - facts.unobserved_members.keys()
    return sorted(names) if others and not (of_disks or facts.gaps) else []


def _disturbed(facts: PeriodFacts) -> str:
    members = join_with_and(affected_members(facts))
    whom = f"the clients of {members}" if members else "its clients"
    is_inside = facts.of_etcd or any(one.is_inside(facts.period) for one in facts.sampled_harm)
    return f"etcd disturbed {whom}{'' if is_inside else ' in this period, or just outside it'}."


def _undisturbed(facts: PeriodFacts) -> str:
    if trouble := _apiserver_trouble(facts):
        return f"etcd did not disturb its clients, but {trouble}."
    if facts.times_stalls:
        return "It was not etcd: it did not disturb its clients."
    return "etcd did not disturb its clients, as far as the samples show."


def _apiserver_trouble(facts: PeriodFacts) -> str:
    found = [one for one in facts.of_kubernetes if one.affected.kind == "apiserver"]
    failing = {one.affected.name for one in found if one.harm is not Harm.SLOW}
    names = failing or {one.affected.name for one in found} | {
        one.who for one in facts.samples.slow_apiservers
    }
    if not names:
        return ""
    several = len(names) > 1
    what = f"{'were' if several else 'was'} slow"
    if failing:
        what = "could not save changes" if any(d.stops_writes for d in found) else "failed requests"
    return f"API server{'s' * several} {join_with_and(sorted(names))} {what}"


def disturbances(facts: PeriodFacts) -> list[Disturbance]:
    """Return what clients got, in order. A disruption keeps its own start and end."""
    found = [*facts.earlier_causes, *facts.of_etcd, *facts.of_kubernetes]
    recorded = [
        Disturbance(span, _what_clients_got(parts), is_timed=True)
        for span, parts in _together(found, _TOGETHER_SECONDS)
    ]
    every = sorted((*recorded, *_sampled_disturbances(facts, [one.span for one in recorded])))
    return [one._replace(say=one.say + _election_during(facts, one.span)) for one in every]


def _election_during(facts: PeriodFacts, span: Interval) -> str:
    """The record may miss how an election held up the clients of the other members."""
    during = [one for one in facts.samples.elections or () if one.overlaps(span)]
    if not during or facts.samples.hours:
        return ""
    winner = f", and {during[-1].who} became the leader" if during[-1].who else ""
    return f" etcd held {counted(sum(one.value for one in during), 'election')}{winner}."


def _together(found: Sequence[_Timed], gap: float) -> Iterator[tuple[Interval, list[_Timed]]]:
    """Yield the groups of what overlaps, or is at most ``gap`` seconds apart."""
    spans = united(((one.began, one.until) for one in found), gap)
    groups: list[list[_Timed]] = [[] for _ in spans]
    for one in found:
        groups[bisect_right(spans, one.began, key=lambda span: span[0]) - 1].append(one)
    yield from zip(spans, groups, strict=True)


def _what_clients_got(parts: Sequence[Disruption]) -> str:
    """The sentences of a message leave out what was too brief for one."""
    if sentences := impact_sentences(parts, over=True, with_gaps=False):
        return " ".join(sentences)
    longest = max(parts, key=lambda one: (one.blocks_writes, one.is_of_all, one.seconds))
    what = "hung" if longest.blocks_writes else "were slow"
    return f"Requests to {subject_name(longest)} {what} for {length(longest.seconds)}."


def subject_name(one: Disruption) -> str:
    name = one.name or one.affected.name
    names = {"cluster": "etcd", "kubernetes": "Kubernetes", "apiserver": f"API server {name}"}
    return names.get(one.affected.kind, name)


def _sampled_disturbances(
    facts: PeriodFacts, recorded: Sequence[Interval]
) -> Iterator[Disturbance]:
    """Yield what only the samples show."""
    late = united((begin, end + _TOGETHER_SECONDS) for begin, end in recorded)
    every = (*facts.sampled_harm, *facts.samples.slow_apiservers)
    for span, group in _together([one for one in every if not one.overlaps_any(late)], 0.0):
        yield Disturbance(span, " ".join(_sampled_sentences(group)), is_timed=False)


def _sampled_sentences(group: Sequence[Measured]) -> Iterator[str]:
    def among(kind: SampleKind) -> list[Measured]:
        return sorted((one for one in group if one.kind is kind), key=lambda one: -one.value)

    if unserved := among(SampleKind.UNSERVED):
        yield f"{_names(unserved)} had no leader, or failed etcdscope's reads."
    if restarts := among(SampleKind.RESTART):
        yield f"{_names(restarts)} started again after it had been down."
    if failed := among(SampleKind.ERRORS):
        yield f"{counted(sum(one.value for one in failed), 'request')} to {_names(failed)} failed."
    if slow := among(SampleKind.SLOW_DISK):
        yield f"The fsyncs of {slow[0].who} took up to {duration(slow[0].value)} on average."
    elif held := among(SampleKind.FSYNC):
        yield f"An fsync of {held[0].who} took more than {duration(held[0].value / 2)}."
    if held := among(SampleKind.READ):
        yield f"A read through {held[0].who} took {duration(held[0].value)}."
    if slow := among(SampleKind.SLOW_APISERVER):
        yield (
            f"{slow[0].what} requests to API server {slow[0].who} took up to"
            f" {duration(slow[0].value)} on average."
        )


def _names(found: Iterable[Measured]) -> str:
    return join_with_and(sorted({one.who for one in found}))


def counted(number: float, thing: str) -> str:
    return f"{count(round(number))} {thing}{'s' * (round(number) != 1)}"


def by_code(found: Iterable[tuple[str, float]]) -> str:
    """Return "12 with the code Unavailable, 3 with Unknown"."""
    totals = Counter[str]()
    for name, amount in found:
        totals[name] += round(amount)
    text = ", ".join(f"{count(amount)} with {name}" for name, amount in totals.most_common())
    return text.replace("with", "with the code", 1)


def _how_far_it_holds(facts: PeriodFacts) -> Iterator[str]:
    ground = facts.ground
    if ground in (Ground.NOT_YET, Ground.UNOBSERVED):
        yield "That does not mean that etcd was fine."
    elif ground in (
        Ground.PARTLY_OBSERVED,
        Ground.MEMBER_UNOBSERVED,
        Ground.UNCOUNTED,
    ):
        if not facts.sampled_harm:
            yield "What was observed shows no disturbance by etcd. The rest may have had one."
    elif ground is Ground.NO_SAMPLES:
        yield "No disruption was recorded, but only a history has the counts that rule one out."
    elif ground is Ground.UNDISTURBED and facts.samples.elections:
        yield "The leader changed, but no request was seen to fail or to hang."
    elif facts.gaps and not facts.has_only_summaries:
        yield f"{length(seconds_of(facts.gaps))} of this period were not observed."


def remarks(facts: PeriodFacts, zone: tzinfo) -> Iterator[str]:
    """Yield what a reader must know beside the headline."""
    times = Times(facts.period, zone)
    yield from _how_far_it_holds(facts)
    if facts.ground is Ground.UNDISTURBED and _apiserver_trouble(facts):
        yield "The cause can be the API server itself, a webhook, or its network to etcd."
    if affected_members(facts):
        yield "No disturbance was measured on the other members."
    for incident in facts.unrecorded_incidents[:_MOST_INCIDENTS]:
        yield f"The incident {incident.cause} began at {times.at(incident.since)}."
    for one in facts.awaited_controllers:
        yield capitalized(
            f"{controller_names([one])} has not renewed its Lease since {times.at(one.began)},"
            " and may have exited."
        )
    yield from _nearby(facts, times)


def _nearby(facts: PeriodFacts, times: Times) -> Iterator[str]:
    """People's times are rarely exact, so an answer without a disruption names the next one."""
    begin, end = facts.period
    if facts.of_etcd or facts.earlier_causes:
        return
    spans = united(Total.of(facts.nearby).periods, _TOGETHER_SECONDS)
    before = [one for one in spans if begin - NEARBY_SECONDS <= one[1] <= begin][-1:]
    after = [one for one in spans if end <= one[0] <= end + NEARBY_SECONDS][:1]
    for word, found in (("Before", before), ("After", after)):
        for span in found:
            yield f"{word} this period, etcd disturbed clients from {times.span(span)}."


def limits(facts: PeriodFacts, zone: tzinfo) -> Iterator[str]:
    """Yield how fine the measurements are, and what they cannot show."""
    samples, times = facts.samples, Times(facts.period, zone)
    if facts.period[1] < facts.asked[1] - 1.0 and not facts.is_too_recent:
        yield f"The time after {times.at(facts.period[1])} has not been observed yet."
    if not samples.answered:
        return
    if samples.hours:
        yield f"The counts come from hourly summaries, and cover {times.span(samples.hours)}."
    if facts.blamed_on_nearby:
        yield "What was counted at the very edge of the period is put down to the disruption there."
    if samples.through_prometheus:
        every = "" if samples.hours else f" every {length(samples.scrape_seconds)}"
        yield (
            f"The data are the scrapes of a Prometheus{every}. Times are only that exact, and a"
            " stall between two scrapes is missing unless it left a trace in the counters."
        )
    elif facts.unrecorded:
        yield (
            f"For {length(seconds_of(facts.unrecorded))} the history has only samples, and no"
            " service record. A stall of less than 10 s may be missing, and none is timed."
        )
    elif facts.times_stalls:
        yield _missed_stalls(samples.read_seconds)
    elif facts.observed_seconds:
        yield "etcdscope could not time reads of its own, so a short stall may be missing."
    yield "Requests that never reached etcd are not counted."


def _missed_stalls(read_seconds: float) -> str:
    """In a fleet, the agent reads through one member after the other."""
    of_all, of_one = (
        length(s + _RECORDED_AFTER_SECONDS) for s in (HEARTBEAT_SECONDS, read_seconds)
    )
    also = f", or one of less than {of_one} at a single member" if of_one != of_all else ""
    return f"A stall of less than {of_all} may be missing{also}."
