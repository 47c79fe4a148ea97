"""The availability of a calendar month, as the API gives it. Times are unix seconds."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.period.facts import seconds_of, without
from etcdscope.model.calendar_month import CalendarMonth
from etcdscope.model.disruption import Interval
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.text.formatting import length, moment
from etcdscope.tools.report.allowance import Allowance
from etcdscope.tools.report.availability import Availability, ServiceState, percent
from etcdscope.tools.report.change_effects import ChangeEffect
from etcdscope.tools.report.costs import DisruptionCost, greatest_costs
from etcdscope.tools.report.service_history import ServiceHistory

MOST_GAPS: Final = 5


class ServiceSeconds(Struct, frozen=True, kw_only=True):
    """``availability``: the available share of the observed time. ``percent``: that in words.

    ``slow_seconds``: the part of the available time in which writes were slow or stalled.
    """

    availability: float | None
    percent: str
    available_seconds: float
    unavailable_seconds: float
    slow_seconds: float
    not_observed_seconds: float


class MonthDay(Struct, frozen=True, kw_only=True):
    """``services``: by name; empty for a day that has not begun."""

    date: str
    since: float
    until: float
    services: dict[str, ServiceSeconds]


class UnobservedPeriod(Struct, frozen=True):
    began: float
    until: float


class MonthSummary(Struct, frozen=True, kw_only=True):
    """``services``: by name, "Kubernetes" and "etcd". ``service``: the one that users see.

    ``until``: in the present month, the time of the last evaluation.
    """

    month: str
    timezone: str
    since: float
    until: float
    service: str
    services: dict[str, ServiceSeconds]
    allowance: Allowance | None


class MonthObject(MonthSummary, frozen=True, kw_only=True):
    """One month of one cluster. ``first_month``, ``last_month``: those with a history.

    ``costs``, ``gaps``: the greatest of ``cost_count`` and ``gap_count``.
    """

    first_month: str
    last_month: str
    headline: str
    details: tuple[str, ...]
    allowance_text: str | None
    days: tuple[MonthDay, ...]
    costs: tuple[DisruptionCost, ...]
    cost_count: int
    gaps: tuple[UnobservedPeriod, ...]
    gap_count: int
    changes: tuple[ChangeEffect, ...]


def month_summary(
    month: CalendarMonth, history: ServiceHistory, allowance: Allowance | None
) -> MonthSummary:
    return MonthSummary(
        month=month.key,
        timezone=str(month.zone),
        since=history.span[0],
        until=history.span[1],
        service=history.main_service,
        services=_services(history, history.span),
        allowance=allowance,
    )


def month_object(
    month: CalendarMonth,
    history: ServiceHistory,
    allowance: Allowance | None,
    changes: Sequence[ChangeEffect],
    kept: Interval,
    *,
    others: Sequence[Interval],
) -> MonthObject:
    """``kept``: from the start of the history until now. ``others``: times of other clusters."""
    costs, cost_count = greatest_costs(history)
    periods = history.services[history.main_service].periods
    gaps = [one for one in periods if one.state is ServiceState.NOT_OBSERVED]
    gaps = [one for one in gaps if one.end - one.begin >= 1]
    longest = sorted(gaps, key=lambda one: one.begin - one.end)[:MOST_GAPS]
    return reshape(
        MonthObject,
        month_summary(month, history, allowance),
        first_month=CalendarMonth.at(kept[0], month.zone).key,
        last_month=CalendarMonth.at(kept[1], month.zone).key,
        headline=_headline(month, history),
        details=tuple(_details(month, history, others)),
        allowance_text=allowance.text if allowance else None,
        days=tuple(
            MonthDay(date=str(day), since=span[0], until=span[1], services=_services(history, span))
            for day, span in month.days
        ),
        costs=tuple(costs),
        cost_count=cost_count,
        gaps=tuple(UnobservedPeriod(one.begin, one.end) for one in longest),
        gap_count=len(gaps),
        changes=tuple(changes),
    )


def _services(history: ServiceHistory, span: Interval) -> dict[str, ServiceSeconds]:
    if span[0] > history.span[1]:
        return {}
    return {name: _seconds(one.within(*span)) for name, one in history.services.items()}


def _seconds(one: Availability) -> ServiceSeconds:
    return ServiceSeconds(
        availability=one.ratio,
        percent=percent(one.ratio, one.observed_seconds),
        available_seconds=round(one.seconds(ServiceState.AVAILABLE), 3),
        unavailable_seconds=round(one.seconds(ServiceState.UNAVAILABLE), 3),
        slow_seconds=round(one.slow_seconds, 3),
        not_observed_seconds=round(one.seconds(ServiceState.NOT_OBSERVED), 3),
    )


def _headline(month: CalendarMonth, history: ServiceHistory) -> str:
    service = history.main_service
    figures = _seconds(history.services[service])
    if figures.availability is None:
        return f"The cluster was not observed in {month.name}."
    observed = "the observed time in " if figures.not_observed_seconds >= 1 else ""
    observed_seconds = history.services[service].observed_seconds
    if observed_seconds < figures.not_observed_seconds:
        observed = f"the {length(observed_seconds)} observed in "
    so_far = " so far" if history.span[1] < month.span[1] else ""
    return f"{service} could save changes for {figures.percent} of {observed}{month.name}{so_far}."


def _details(
    month: CalendarMonth, history: ServiceHistory, others: Sequence[Interval]
) -> Iterator[str]:
    figures = _seconds(history.services[history.main_service])
    if figures.availability is None:
        return
    stopped, slow = figures.unavailable_seconds, figures.slow_seconds
    while_observed = " while it was observed" * (figures.not_observed_seconds >= 1)
    outages = (
        f"It could not for {length(stopped)}" if stopped else f"It had no outage{while_observed}"
    )
    yield f"{outages}, and was slow for {length(slow)}." if slow else f"{outages}."
    if figures.not_observed_seconds >= 1:
        yield f"It was not observed for {length(figures.not_observed_seconds)}."
    periods = history.etcd.periods
    seen = ((one.begin, one.end) for one in periods if one.state is not ServiceState.NOT_OBSERVED)
    if (seconds := seconds_of(without(others, seen))) >= 1:
        yield (
            f"For {length(seconds)}, the agent watched another cluster instead, whose outages are"
            " not counted here."
        )
    if history.etcd.within(history.span[0], history.recorded_from).observed_seconds >= 60:
        until = f"{moment(history.recorded_from, month.zone):%Y-%m-%d %H:%M}"
        yield f"Until {until}, the history knows only of etcd's outages, to about 5 s."
