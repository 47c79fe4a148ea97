"""What clients got in a period, as figures. The cause of a fault is no input."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from msgspec import Struct

from etcdscope.model.disruption import KUBERNETES_API, Disruption, Harm, Interval, united
from etcdscope.model.finding import CLUSTER
from etcdscope.model.records import replace

# One witness can take over from another only at an evaluation, which leaves a gap this long.
HANDOVER_SECONDS: Final = 1.5


class Total(Struct, frozen=True):
    """Similar disruptions taken together. ``periods`` do not overlap, and are in order."""

    parts: tuple[Disruption, ...]
    periods: tuple[Interval, ...]

    @classmethod
    def of(cls, disruptions: Iterable[Disruption]) -> "Total":
        parts = tuple(disruptions)
        return cls(parts, tuple(united(((d.began, d.until) for d in parts), HANDOVER_SECONDS)))

    def __bool__(self) -> bool:
        return bool(self.parts)

    @property
    def seconds(self) -> float:
        return sum(end - begin for begin, end in self.periods)

    @property
    def longest(self) -> float:
        return max((end - begin for begin, end in self.periods), default=0.0)

    @property
    def ongoing(self) -> bool:
        return any(one.ongoing for one in self.parts)

    def mean(self, figure: Callable[[Disruption], float]) -> float:
        """Return the average of a figure over the time, among the parts that have it."""
        known = [(figure(one), max(one.seconds, 0.1)) for one in self.parts if figure(one)]
        weight = sum(seconds for _, seconds in known)
        return sum(value * seconds for value, seconds in known) / weight if known else 0.0


def of_the_service(disruptions: Iterable[Disruption]) -> Total:
    """Return those of Kubernetes as a whole, which is what users see, or else those of etcd."""
    found = [*disruptions]
    of_kubernetes = [one for one in found if one.affected == KUBERNETES_API]
    return Total.of(of_kubernetes or (one for one in found if one.affected == CLUSTER))


def outages(disruptions: Iterable[Disruption]) -> Total:
    """Return the time in which nothing could be written."""
    return of_the_service(one for one in disruptions if one.is_outage)


def unobserved(disruptions: Iterable[Disruption]) -> Total:
    return Total.of(d for d in disruptions if d.harm is Harm.UNOBSERVED and d.affected == CLUSTER)


def hidden_starts(disruptions: Sequence[Disruption]) -> list[Disruption]:
    """Return the gaps after which a member was found failing. It may have failed in them."""
    stops = [one for one in disruptions if one.blocks_writes]
    return [
        gap
        for gap in disruptions
        if gap.hides_a_member
        and any(
            one.affected == gap.affected and abs(one.began - gap.until) <= HANDOVER_SECONDS
            for one in stops
        )
    ]


def separate_outages(disruptions: Sequence[Disruption]) -> list[Interval]:
    """Return the outages. One that was there before and after a gap in the record counts once."""
    periods = outages(disruptions).periods
    spans = united((*periods, *unobserved(disruptions).periods), 2 * HANDOVER_SECONDS)
    groups = ([p for p in periods if begin <= p[0] <= end] for begin, end in spans)
    return [(group[0][0], group[-1][1]) for group in groups if group]


def within(disruptions: Iterable[Disruption], period: Interval) -> list[Disruption]:
    """Return the parts of the disruptions that lie in a period."""
    begin, end = period
    overlapping = (one for one in disruptions if one.began <= end and one.until >= begin)
    return [replace(d, began=max(d.began, begin), until=min(d.until, end)) for d in overlapping]


def harmful(disruptions: Iterable[Disruption]) -> list[Disruption]:
    """Return those that clients have noticed."""
    return [one for one in disruptions if one.harm is not Harm.UNOBSERVED and one.is_notable]
