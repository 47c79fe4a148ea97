"""The routes for the availability of a calendar month: of one cluster, and of all."""

import re
from collections.abc import Awaitable, Callable
from typing import Annotated, Final

from msgspec import Meta, Struct

from etcdscope.agent.store.archive import Archive
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.zones import parse_zone
from etcdscope.model.calendar_month import CalendarMonth
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.values.kubernetes import KubernetesUse
from etcdscope.tools.report.allowance import allowance_of
from etcdscope.tools.report.change_effects import read_change_effects
from etcdscope.tools.report.month import MonthObject, MonthSummary, month_object, month_summary
from etcdscope.tools.report.service_history import ServiceHistory, read_service
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.other_clusters import watched_others
from etcdscope.ui.web.routes import Call, Presenters, Route, find_cluster

NO_HISTORY: Final = (
    "The agent keeps no record of availability. It runs without a history of its own."
)
# The time since a more recent evaluation is not a gap: the next one will cover it.
_DUE_SECONDS: Final = 60.0
_MONTH: Final = re.compile(r"2[0-9]{3}-(?:0[1-9]|1[0-2])")


class MonthQuery(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    month: Annotated[str, Meta(max_length=7)] = ""
    timezone: Annotated[str, Meta(max_length=100)] = "UTC"


class ClusterMonth(MonthSummary, frozen=True, kw_only=True):
    """The month of the cluster with this ``key``."""

    key: str


class FleetMonthObject(Struct, frozen=True, kw_only=True):
    """The clusters that have a record. ``failures``: of agents or workers behind this one."""

    clusters: tuple[ClusterMonth, ...]
    failures: tuple[str, ...] = ()


FleetSource = Callable[[MonthQuery], Awaitable[FleetMonthObject]]


def route(presenters: Presenters, now: Callable[[], float]) -> Route:
    async def availability(call: Call[MonthQuery]) -> MonthObject:
        watched, at = find_cluster(presenters, call.names["cluster"]).watched, now()
        month, archive = month_of(call.query, at), watched.archive
        if not isinstance(archive, Archive):
            raise Refusal(404, NO_HISTORY)
        keys = await _keys(archive, watched)
        history = await _read(archive, keys, watched, month, at)
        allowance = allowance_of(history, watched.availability_target(), month.zone, at)
        changes = await read_change_effects(archive, keys, history, at)
        first = min([at, *[await archive.first_time(key) for key in keys]])
        # A cluster with a name may be one of many, and then the others are no news.
        others = [] if watched.name else await watched_others(watched, history.span)
        return month_object(month, history, allowance, changes, (first, at), others=others)

    return Route(
        "/clusters/{cluster}/availability",
        "The availability of a month, with its days, disruptions and upgrades.",
        availability,
        MonthObject,
        MonthQuery,
        missing=NO_HISTORY,
    )


def fleet_route(source: FleetSource) -> Route:
    async def availability(call: Call[MonthQuery]) -> FleetMonthObject:
        return await source(call.query)

    summary = "The availability of all clusters in a month."
    return Route("/availability", summary, availability, FleetMonthObject, MonthQuery)


def local_months(presenters: Presenters, now: Callable[[], float]) -> FleetSource:
    async def months(query: MonthQuery) -> FleetMonthObject:
        month, rows = month_of(query, now()), []
        for key, presenter in tuple(presenters.items()):
            watched, at = presenter.watched, now()
            if isinstance(archive := watched.archive, Archive):
                history = await _read(archive, await _keys(archive, watched), watched, month, at)
                allowance = allowance_of(history, watched.availability_target(), month.zone, at)
                summary = month_summary(month, history, allowance)
                rows.append(reshape(ClusterMonth, summary, key=key))
        failures = (NO_HISTORY,) if presenters and not rows else ()
        return FleetMonthObject(clusters=tuple(rows), failures=failures)

    return months


def month_of(query: MonthQuery, now: float) -> CalendarMonth:
    """Return the month that was asked for, by default the present one. Errors: Refusal."""
    try:
        zone = parse_zone(query.timezone, "The time zone")
    except SettingsError as error:
        raise Refusal(400, str(error)) from None
    present = CalendarMonth.at(now, zone)
    if not query.month:
        return present
    if not _MONTH.fullmatch(query.month):
        raise Refusal(400, f"month: write a year and a month, such as {present.key}.")
    if query.month > present.key:
        raise Refusal(400, f"The month {query.month} has not begun.")
    return CalendarMonth(int(query.month[:4]), int(query.month[5:]), zone)


async def _keys(archive: Archive, watched: ClusterHandle) -> list[str]:
    stored = {*await archive.clusters()}
    return [name for name in watched.stored_as() if name in stored]


async def _read(
    archive: Archive, keys: list[str], watched: ClusterHandle, month: CalendarMonth, now: float
) -> ServiceHistory:
    persisted, (begin, end) = watched.state().window.persisted, month.span
    written = max([await archive.recorded_until(key) for key in keys], default=0.0)
    # The record ends in the future if the clock was set back. Its outages still count.
    last = written if now - written <= _DUE_SECONDS else now
    span = begin, max(min(end, last), begin)
    under_kubernetes = persisted.kubernetes == KubernetesUse.ALL
    return await read_service(archive, keys, span, under_kubernetes=under_kubernetes)
