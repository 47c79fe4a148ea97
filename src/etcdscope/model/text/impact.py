"""Words what clients got. These are the only sentences about that in the past or the present."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

from etcdscope.model.disruption import KUBERNETES_API, Disruption, Harm, Requests, Witness
from etcdscope.model.finding import CLUSTER
from etcdscope.model.impact import (
    Total,
    harmful,
    hidden_starts,
    of_the_service,
    outages,
    separate_outages,
    unobserved,
)
from etcdscope.model.text.formatting import duration, join_with_and, length
from etcdscope.model.title import Clause, Gravity, MeasuredEffect, capitalized

# Members and API servers whose times differ by less than this are named together. A part that
# fails for less than this beyond an outage of the whole is not named.
ALIKE_SECONDS: Final = 3.0
# A message has room for so many sentences, apart from those on controllers and on gaps.
BRIEF_SENTENCES: Final = 2
_CONTROLLERS: Final = {
    "kube-scheduler": "scheduler",
    "kube-controller-manager": "controller manager",
}
_PART_KINDS: Final = ("apiserver", "member")


def impact_text(disruptions: Sequence[Disruption], *, over: bool = False) -> str:
    """Return the sentences that matter most. ``over``: all are in the past tense."""
    return _impact_text(tuple(disruptions), over=over)


@lru_cache(maxsize=256)
def _impact_text(disruptions: tuple[Disruption, ...], *, over: bool) -> str:
    return " ".join(impact_sentences(disruptions, over=over, limit=BRIEF_SENTENCES))


def impact_sentences(
    disruptions: Sequence[Disruption],
    *,
    over: bool = False,
    limit: int | None = None,
    with_gaps: bool = True,
) -> list[str]:
    """Return what clients got, the gravest first; nothing if the record holds nothing."""
    found, say = harmful(disruptions), _Speaker(over)
    of_etcd = [one for one in found if one.affected == CLUSTER and one.share]
    most_fail = any(one.fails_most for one in of_etcd)
    of_requests = [
        *say.outages(disruptions),
        *say.errors(of_etcd if most_fail else ()),
        *say.expired_leases(found),
        *say.failing_parts(disruptions),
        *say.slowness(found),
        *say.errors(() if most_fail else of_etcd),
        *say.errors(one for one in found if one.affected.kind == "apiserver"),
        *say.stalls(found),
    ]
    return [
        *of_requests[:limit],
        *say.controllers(found),
        *say.gaps(disruptions if with_gaps else ()),
    ]


def controller_names(disruptions: Iterable[Disruption]) -> str:
    """Return "the scheduler and the controller manager", or one of them."""
    names = {one.affected.name for one in disruptions}
    return join_with_and([f"the {name}" for key, name in _CONTROLLERS.items() if key in names])


def lost_leadership(disruptions: Iterable[Disruption]) -> str:
    """Return a clause on the controllers that have lost their leadership, or nothing."""
    lost = [one for one in disruptions if one.ended_a_controller]
    whose = "their" if len({one.affected for one in lost}) > 1 else "its"
    return f"{controller_names(lost)} lost {whose} leadership" if lost else ""


def effect_on_all(disruptions: Sequence[Disruption]) -> MeasuredEffect | None:
    """Return the gravest that happened to the service as a whole, for a title."""
    whole = [one for one in disruptions if one.is_of_all and one.requests is not Requests.LEASES]
    if stopped := outages(one for one in whole if one.witness is not Witness.COUNTERS):
        name = _service_name(stopped)
        clause = Clause(f"{name} cannot save changes", f"{name} could not save changes")
        return MeasuredEffect(clause, Gravity.OUTAGE)
    if kinds := {one.requests for one in whole if one.fails_most}:
        listed = join_with_and([kind.value for kind in Requests if kind in kinds])
        return MeasuredEffect(_being(f"most {listed} in etcd", "failing"), Gravity.FAILING)
    if stalled := of_the_service(one for one in whole if one.harm is Harm.STALLED):
        clause = _being(f"writes to {_service_name(stalled)}", "hanging")
        return MeasuredEffect(clause, Gravity.HANGING)
    if slow := of_the_service(one for one in whole if one.harm is Harm.SLOW):
        name = _service_name(slow)
        clause = Clause(f"{name} is slow to save changes", f"{name} was slow to save changes")
        return MeasuredEffect(clause, Gravity.SLOW)
    return None


def effect_on_some(disruptions: Iterable[Disruption], service: str) -> MeasuredEffect | None:
    """Return the gravest that happened to some of the requests, for a title."""
    harms = {one.harm for one in disruptions if one.requests is not Requests.LEADERSHIP}
    if harms & {Harm.FAILING, Harm.PARTLY_FAILING}:
        return MeasuredEffect(_being(f"some requests to {service}", "failing"), Gravity.PARTIAL)
    if harms & {Harm.SLOW, Harm.STALLED}:
        return MeasuredEffect(_being(f"some requests to {service}", "slow"), Gravity.PARTIAL)
    return None


def past_effect(disruptions: Sequence[Disruption]) -> Clause | None:
    """Return what is worth a title although it is over: an outage, or a controller's end."""
    if stopped := outages(one for one in disruptions if one.witness is not Witness.COUNTERS):
        how_long = _outage_length(stopped, disruptions)
        said = f"{_service_name(stopped)} could not save changes for {how_long}"
        return Clause(said, said)
    return Clause(said, said) if (said := lost_leadership(disruptions)) else None


def _outage_length(total: Total, disruptions: Sequence[Disruption]) -> str:
    """An outage may have gone on during a gap in the record that adjoins it."""
    parts = {one.affected for one in total.parts}
    own_gaps = (gap for gap in hidden_starts(disruptions) if gap.affected in parts)
    may_be_longer = any(
        gap.seconds >= ALIKE_SECONDS
        and gap.began - ALIKE_SECONDS <= end
        and gap.until + ALIKE_SECONDS >= begin
        for gap in (*unobserved(disruptions).parts, *own_gaps)
        for begin, end in total.periods
    )
    return "at least " * may_be_longer + length(total.seconds)


def _being(subject: str, state: str) -> Clause:
    return Clause(f"{subject} are {state}", f"{subject} were {state}")


def _service_name(total: Total) -> str:
    return "Kubernetes" if total.parts[0].affected == KUBERNETES_API else "etcd"


def _names(parts: Iterable[Disruption]) -> tuple[str, bool]:
    """Return the members or API servers for a sentence, and whether they are several."""
    found = {one.name or one.affected.name: one.affected.kind for one in parts}
    kind = f"API server{'s' * (len(found) > 1)} " if "apiserver" in found.values() else ""
    return kind + join_with_and(sorted(found)), len(found) > 1


def _by_part(
    disruptions: Iterable[Disruption], kind: str, at_least: float = 0.0
) -> Iterator[Total]:
    """Yield a total for each group of members or API servers that suffered for about as long.

    It has the shortest of their times, which is true of each.
    """
    parts = defaultdict[str, list[Disruption]](list)
    for one in disruptions:
        if one.affected.kind == kind:
            parts[one.affected.name].append(one)
    long_enough = (total for total in map(Total.of, parts.values()) if total.seconds >= at_least)
    totals = sorted(long_enough, key=lambda t: (not t.ongoing, -t.seconds))
    while totals:
        first = totals[0]
        alike = [
            total
            for total in totals
            if total.ongoing == first.ongoing and first.seconds - total.seconds < ALIKE_SECONDS
        ]
        totals = [total for total in totals if total not in alike]
        yield Total(tuple(one for total in alike for one in total.parts), alike[-1].periods)


class _Speaker:
    """Each method yields the sentences about one kind of harm."""

    def __init__(self, over: bool) -> None:
        self._over = over

    def _goes_on(self, total: Total) -> bool:
        return total.ongoing and not self._over

    def _for(self, total: Total) -> str:
        return f"for {length(total.seconds)}{' in all' * (len(total.periods) > 1)}"

    def outages(self, disruptions: Sequence[Disruption]) -> Iterator[str]:
        stops = [one for one in disruptions if one.witness is not Witness.COUNTERS]
        if not (total := outages(stops)):
            return
        name, times = _service_name(total), len(separate_outages(stops))
        how_long = _outage_length(total, disruptions)
        if times > 1:
            last = " The last one goes on." * self._goes_on(total)
            yield f"{name} could not save changes {self._for(total)}, in {times} outages.{last}"
        elif self._goes_on(total):
            yield f"{name} has been unable to save changes for {how_long}."
        else:
            yield f"{name} could not save changes for {how_long}."

    def errors(self, disruptions: Iterable[Disruption]) -> Iterator[str]:
        counted = defaultdict[tuple[object, Requests], list[Disruption]](list)
        for one in disruptions:
            if one.share:
                counted[one.affected, one.requests].append(one)
        for total in sorted(map(Total.of, counted.values()), key=lambda total: -total.seconds):
            first = max(total.parts, key=lambda one: one.seconds)
            through = "" if first.is_of_all else f" through {_names([first])[0]}"
            failed = "have failed" if self._goes_on(total) else "failed"
            reason = f" ({first.reason})" if first.reason else ""
            yield (
                f"{100 * total.mean(lambda one: one.share):.0f} % of the {first.requests}{through}"
                f" {failed} {self._for(total)}{reason}."
            )

    def expired_leases(self, disruptions: Iterable[Disruption]) -> Iterator[str]:
        if expired := sum(one.count for one in disruptions if one.requests is Requests.LEASES):
            yield f"{expired:.0f} leases that were being renewed expired together."

    def failing_parts(self, disruptions: Sequence[Disruption]) -> Iterator[str]:
        whole = outages(disruptions).seconds
        stops = [one for one in harmful(disruptions) if one.stops_writes and not one.share]
        for kind in _PART_KINDS:
            for total in _by_part(stops, kind, whole + ALIKE_SECONDS if whole else 0.0):
                who, several = _names(total.parts)
                tense = (" have" if several else " has") * self._goes_on(total)
                of_all = all(one.requests is Requests.ALL for one in total.parts)
                what = "served no request" if of_all and kind == "member" else "completed no write"
                how_long = _outage_length(total, disruptions) + " in all" * (len(total.periods) > 1)
                yield f"{who}{tense} {what} for {how_long}."

    def slowness(self, disruptions: Sequence[Disruption]) -> Iterator[str]:
        slow = [one for one in disruptions if one.harm is Harm.SLOW]
        whole = of_the_service(slow)
        parts = next((found for kind in _PART_KINDS if (found := [*_by_part(slow, kind)])), [])
        longer = (part for part in parts if part.seconds - whole.seconds >= ALIKE_SECONDS)
        for total in (whole, *longer):
            if total.seconds < ALIKE_SECONDS:
                continue
            writes = Total.of(one for one in total.parts if one.requests is Requests.WRITES)
            latency = (writes or total).mean(lambda one: one.latency)
            through = "" if total is whole else f" through {_names(total.parts)[0]}"
            took = "have typically taken" if self._goes_on(total) else "typically took"
            yield (
                f"{'Writes' if writes else 'Requests'}{through} {took} {duration(latency)} or more"
                f" {self._for(total)}."
            )

    def stalls(self, disruptions: Sequence[Disruption]) -> Iterator[str]:
        stalled = [one for one in disruptions if one.harm is Harm.STALLED]
        if whole := of_the_service(stalled):
            hung = "have hung for" if self._goes_on(whole) else "hung for up to"
            yield f"Writes {hung} {length(max(one.seconds for one in whole.parts))}."

    def controllers(self, disruptions: Sequence[Disruption]) -> Iterator[str]:
        if lost := [one for one in disruptions if one.ended_a_controller]:
            most = max(sum(d.affected == one.affected for d in lost) for one in lost)
            times = f" {most} times" if most > 1 else ""
            were = "were" if len({one.affected for one in lost}) > 1 else "was"
            yield capitalized(f"{lost_leadership(lost)}{times}, and {were} replaced.")

    def gaps(self, disruptions: Sequence[Disruption]) -> Iterator[str]:
        if (total := unobserved(disruptions)).seconds >= ALIKE_SECONDS:
            observe = "has not observed" if self._goes_on(total) else "did not observe"
            yield f"etcdscope {observe} the cluster {self._for(total)}."
