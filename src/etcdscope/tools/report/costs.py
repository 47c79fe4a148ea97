"""Ranks the disruptions of a period by what they cost the clients, and finds their causes."""

from bisect import bisect_right
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.disruption_cause import DisruptionCause
from etcdscope.model.disruption import Disruption, Harm, Interval, united
from etcdscope.model.impact import Total, harmful, of_the_service, outages, within
from etcdscope.model.text.impact import impact_text
from etcdscope.model.title import capitalized
from etcdscope.tools.report.service_history import ServiceHistory

MOST_COSTS: Final = 10
# Disruptions that follow each other within this time are listed as one.
_SAME_SECONDS: Final = 10.0
# A slow spell comes and goes, and a controller is replaced some time after its cause.
_SAME_SLOW_SECONDS: Final = 120.0
# A shorter slow spell or stall is not worth a row, and the sentences have no words for it.
_SHORTEST_SECONDS: Final = 3.0


class DisruptionCost(Struct, frozen=True, kw_only=True):
    """One outage, or one period of slow or failing requests.

    ``seconds``: of the outage, or else of the whole disruption. ``text``: what clients got.
    ``cause``, ``incident``: ids, where an incident explains it. ``cause_text``: in words.
    """

    began: float
    until: float
    is_outage: bool
    seconds: float
    text: str
    cause: str | None = None
    cause_text: str | None = None
    incident: str | None = None


def greatest_costs(history: ServiceHistory) -> tuple[list[DisruptionCost], int]:
    """Return the longest outages, then the longest other disruptions; and how many there were."""
    found = within(harmful(history.disruptions), history.span)
    groups = [(group, _total(group)) for group in _groups([d for d in found if d.is_of_all])]
    groups = [(group, total) for group, total in groups if _is_worth_a_row(total)]
    groups.sort(key=lambda one: (not one[1].parts[0].is_outage, -one[1].seconds))
    controllers = [one for one in found if one.ended_a_controller]
    costs = [_cost(*one, controllers, history.causes) for one in groups[:MOST_COSTS]]
    return costs, len(groups)


def _groups(disruptions: Sequence[Disruption]) -> list[list[Disruption]]:
    """Two outages stay apart even if writes were slow in between."""
    stops = [one for one in disruptions if one.is_outage]
    spans = united(((one.began, one.until) for one in stops), _SAME_SECONDS)
    others = [d for d in disruptions if not d.is_outage and not _is_part_of(d, spans)]
    return [*_by_time(stops, _SAME_SECONDS), *_by_time(others, _SAME_SLOW_SECONDS)]


def _is_part_of(one: Disruption, spans: Sequence[Interval]) -> bool:
    index = bisect_right(spans, one.began + _SAME_SECONDS, key=lambda span: span[0])
    return index > 0 and one.until <= spans[index - 1][1] + _SAME_SECONDS


def _by_time(disruptions: Sequence[Disruption], gap: float) -> list[list[Disruption]]:
    spans = united(((one.began, one.until) for one in disruptions), gap)
    groups: list[list[Disruption]] = [[] for _ in spans]
    for one in disruptions:
        groups[bisect_right(spans, one.began, key=lambda span: span[0]) - 1].append(one)
    return groups


def _total(group: Sequence[Disruption]) -> Total:
    return outages(group) or of_the_service(group)


def _is_worth_a_row(total: Total) -> bool:
    fails = any(one.harm in (Harm.FAILING, Harm.PARTLY_FAILING) for one in total.parts)
    return fails or total.seconds >= _SHORTEST_SECONDS


def _cost(
    group: Sequence[Disruption],
    total: Total,
    controllers: Sequence[Disruption],
    causes: Sequence[DisruptionCause],
) -> DisruptionCost:
    began, until = total.periods[0][0], total.periods[-1][1]
    ended = [one for one in controllers if began - _SAME_SECONDS <= one.began <= until]
    first = min(one.began for one in group)
    cause = max(
        (one for one in causes if one.began <= until and one.until >= first),
        key=lambda one: (one.rank, -abs(one.began - first)),
        default=None,
    )
    return DisruptionCost(
        began=began,
        until=until,
        is_outage=total.parts[0].is_outage,
        seconds=round(total.seconds, 3),
        text=impact_text([*group, *ended], over=True),
        cause=cause.cause if cause else None,
        cause_text=f"{capitalized(cause.text)}." if cause else None,
        incident=cause.incident if cause else None,
    )
