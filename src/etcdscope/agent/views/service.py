"""When each member served its clients, according to the service record."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from etcdscope.agent.views.shapes import ServesWord
from etcdscope.model.disruption import Disruption, Harm, Interval, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed, join_with_and
from etcdscope.model.text.impact import ALIKE_SECONDS

_WORST_FIRST: Final[Sequence[ServesWord]] = ("not at all", "reads only", "badly", "unknown")
_FAILURES: Final[Mapping[ServesWord, str]] = {
    "not at all": "did not serve clients",
    "reads only": "refused writes",
    "badly": "served clients slowly or with errors",
}


@dataclass(frozen=True, slots=True)
class Period:
    """``condition``: that of the member, if it explains why it did not serve well."""

    begin: float
    end: float
    serves: ServesWord
    condition: str = ""


@dataclass(frozen=True, slots=True)
class MemberService:
    id: str
    name: str
    periods: tuple[Period, ...]

    def seconds(self, serves: ServesWord, span: Interval) -> float:
        parts = (one for one in self.periods if one.serves == serves)
        return sum(max(min(one.end, span[1]) - max(one.begin, span[0]), 0.0) for one in parts)


def service_of(
    record: ServiceRecord, names: Mapping[str, str], span: Interval
) -> tuple[MemberService, ...]:
    """Return these members by name. Time that the record does not cover is unknown."""
    found = (
        MemberService(member, name, _joined(_periods(record, member, span)))
        for member, name in names.items()
    )
    return tuple(sorted((one for one in found if one.periods), key=lambda one: (one.name, one.id)))


def _periods(record: ServiceRecord, member: str, span: Interval) -> Iterator[Period]:
    own = [
        one
        for one in record.during(*span)
        if one.affected == Subject.member(member) or _reaches_every_member(one, record)
    ]
    edges = {at for one in own for at in (one.began, one.until)}
    edges |= {at for covered in record.spans for at in covered}
    inner = sorted(at for at in edges if span[0] < at < span[1])
    for begin, end in pairwise([span[0], *inner, span[1]] if span[0] < span[1] else []):
        # What goes on lasts until the end of the record, although its evidence may be older.
        present = [d for d in own if d.began <= begin and (begin < d.until or d.ongoing)]
        if not any(first <= begin < last for first, last in record.spans):
            yield Period(begin, end, "unknown")
        elif worst := min(present, key=lambda one: _WORST_FIRST.index(_serves(one)), default=None):
            condition = worst.reason if worst.witness is Witness.STATUS else ""
            yield Period(begin, end, _serves(worst), condition)
        else:
            yield Period(begin, end, "well")


def _reaches_every_member(one: Disruption, record: ServiceRecord) -> bool:
    """The other disruptions of the cluster only sum up those of its members.

    So does a share of failed requests, while some member has trouble of its own.
    """
    is_of_etcd = one.witness in (Witness.ALARM, Witness.COUNTERS) or one.harm is Harm.UNOBSERVED
    if one.affected != CLUSTER or not is_of_etcd:
        return False
    meanwhile = record.during(one.began, one.until) if one.harm is Harm.PARTLY_FAILING else ()
    return not any(other.affected.kind == "member" for other in meanwhile)


def _serves(one: Disruption) -> ServesWord:
    if one.harm is Harm.UNOBSERVED:
        return "unknown"
    if one.blocks_writes and not one.share:
        return "not at all" if one.requests is Requests.ALL else "reads only"
    return "badly"


def _joined(periods: Iterable[Period]) -> tuple[Period, ...]:
    joined: list[Period] = []
    for one in periods:
        if joined and replace(joined[-1], begin=joined[-1].end, end=one.end) == one:
            joined[-1] = replace(joined[-1], end=one.end)
        else:
            joined.append(one)
    return tuple(joined)


def service_sentences(service: Sequence[MemberService], span: Interval) -> list[str]:
    """Return for how long which members did not serve well in the span."""
    sentences = [
        f"{names} {verb} for {elapsed(seconds)}."
        for serves, verb in _FAILURES.items()
        for names, seconds in _alike(service, serves, span)
    ]
    unknown = [
        f"Whether {names} served clients is unknown for {elapsed(seconds)}."
        for names, seconds in _alike(service, "unknown", span)
        if seconds > ALIKE_SECONDS
    ]
    return sentences + unknown


def _alike(
    service: Sequence[MemberService], serves: ServesWord, span: Interval
) -> Iterator[tuple[str, float]]:
    """Yield the names of the members that served in this way for equally long, and the time."""
    times = [(one.name, seconds) for one in service if (seconds := one.seconds(serves, span)) >= 1]
    while times:
        longest = max(seconds for _, seconds in times)
        names = [name for name, seconds in times if longest - seconds < ALIKE_SECONDS]
        times = [(name, seconds) for name, seconds in times if longest - seconds >= ALIKE_SECONDS]
        yield join_with_and(names), longest
