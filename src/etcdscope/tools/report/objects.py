"""The JSON of ``report``."""

from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from etcdscope.model.cluster_facts import versions_of
from etcdscope.model.public.contract import (
    BackupObject,
    DisruptionObject,
    IncidentLine,
    backup_object,
    disruption_objects,
    latest_line,
)
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.period import PeriodAnswer
from etcdscope.model.public.reshaping import Moment, moment, reshape
from etcdscope.tools.report.allowance import Allowance
from etcdscope.tools.report.availability import Availability, ServiceState
from etcdscope.tools.report.change_effects import BeforeAndAfter, ChangeOutcome
from etcdscope.tools.report.comparison import PeriodFigures, QuotaDate
from etcdscope.tools.report.costs import greatest_costs
from etcdscope.tools.report.history import ClusterHistory
from etcdscope.tools.report.postmortem import Postmortem
from etcdscope.tools.report.short_episodes import ShortFaults, short_faults


class StatePeriodObject(Struct, frozen=True):
    """``state``: "available", "unavailable" or "not observed"."""

    since: Moment
    until: Moment
    state: str


class AvailabilityObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """``availability``: the available share of the observed time; left out if there is none."""

    availability: float | None = None
    available_seconds: float
    unavailable_seconds: float
    not_observed_seconds: float
    periods: tuple[StatePeriodObject, ...]
    slow_seconds: float = 0.0


class CostObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One of the longest outages, or periods of slow or failing requests."""

    since: Moment
    until: Moment
    is_outage: bool
    seconds: float
    text: str
    cause: str | None = None
    cause_text: str | None = None
    incident: str | None = None


class SetupChangeObject(Struct, frozen=True, kw_only=True):
    """An upgrade or a change of members, with the latencies in ``hours`` of a similar load."""

    since: Moment
    until: Moment
    change: str
    outcome: ChangeOutcome
    text: str
    hours: int
    latencies: tuple[BeforeAndAfter, ...]
    loads: tuple[BeforeAndAfter, ...]


class DatabaseGrowthObject(Struct, frozen=True):
    """The first and the last observed size of a member's database file."""

    member: str
    first_bytes: int
    last_bytes: int
    seconds: float


class QuotaDateObject(Struct, frozen=True):
    """When the quota is full, if the growth of the period's last days goes on."""

    early: Moment
    likely: Moment
    late: Moment
    bytes_per_second: float


class TimelineEntryObject(Struct, frozen=True):
    at: Moment
    say: str


class ClusterHistoryObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """``availability`` and the next four fields are those of etcd, as in ``AvailabilityObject``.

    ``versions``, ``backup``: at the last observation in the period.
    ``answer``: only for a period of up to 25 hours.
    """

    name: str
    answer: PeriodAnswer | None = None
    availability: float | None = None
    available_seconds: float
    unavailable_seconds: float
    not_observed_seconds: float
    periods: tuple[StatePeriodObject, ...]
    incidents: tuple[IncidentLine, ...]
    databases: tuple[DatabaseGrowthObject, ...]
    short_faults: tuple[ShortFaults, ...] = ()
    figures: PeriodFigures | None = None
    figures_before: PeriodFigures | None = None
    quota_full: QuotaDateObject | None = None
    versions: tuple[str, ...] = ()
    backup: BackupObject | None = None
    kubernetes: AvailabilityObject | None = None
    disruptions: tuple[DisruptionObject, ...] = ()
    slow_seconds: float = 0.0
    allowance: Allowance | None = None
    costs: tuple[CostObject, ...] = ()
    changes: tuple[SetupChangeObject, ...] = ()


class HistoryReportObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Only the report of one incident has ``incident``, a timeline and ``ended_by``."""

    since: Moment
    until: Moment
    clusters: tuple[ClusterHistoryObject, ...]
    incident: IncidentLine | None = None
    timeline: tuple[TimelineEntryObject, ...]
    ended_by: tuple[str, ...] = ()


def report_object(found: Postmortem | Sequence[ClusterHistory]) -> HistoryReportObject:
    one, clusters = (found, [found.cluster]) if isinstance(found, Postmortem) else (None, found)
    timeline = one.timeline if one else ()
    return HistoryReportObject(
        since=moment(clusters[0].span[0]),
        until=moment(clusters[0].span[1]),
        clusters=tuple(map(_cluster, clusters)),
        incident=latest_line(one.incident) if one else None,
        timeline=tuple(TimelineEntryObject(moment(at), say) for at, say in timeline),
        ended_by=one.ended_by if one else (),
    )


def _availability(availability: Availability) -> AvailabilityObject:
    return AvailabilityObject(
        availability=availability.ratio,
        available_seconds=round(availability.seconds(ServiceState.AVAILABLE), 3),
        unavailable_seconds=round(availability.seconds(ServiceState.UNAVAILABLE), 3),
        not_observed_seconds=round(availability.seconds(ServiceState.NOT_OBSERVED), 3),
        slow_seconds=round(availability.slow_seconds, 3),
        periods=tuple(
            StatePeriodObject(moment(one.begin), moment(one.end), one.state.label)
            for one in availability.periods
        ),
    )


def _cluster(cluster: ClusterHistory) -> ClusterHistoryObject:
    return reshape(
        ClusterHistoryObject,
        _availability(cluster.availability),
        name=cluster.name,
        answer=cluster.answer,
        kubernetes=_availability(cluster.of_kubernetes) if cluster.of_kubernetes else None,
        disruptions=disruption_objects(cluster.disruptions),
        allowance=cluster.allowance,
        costs=tuple(
            reshape(CostObject, one, since=moment(one.began), until=moment(one.until))
            for one in greatest_costs(cluster.service)[0]
        ),
        changes=tuple(
            reshape(SetupChangeObject, one, since=moment(one.began), until=moment(one.until))
            for one in cluster.changes
        ),
        incidents=tuple(map(latest_line, cluster.incidents)),
        short_faults=short_faults(cluster.incidents),
        versions=versions_of(cluster.last_verdict),
        backup=backup_object(cluster.last_verdict),
        figures=cluster.figures,
        figures_before=cluster.figures_before,
        quota_full=_quota_date(cluster.quota_date) if cluster.quota_date else None,
        databases=tuple(
            DatabaseGrowthObject(one.member, int(one.first), int(one.last), one.seconds)
            for one in cluster.growth
        ),
    )


def _quota_date(full: QuotaDate) -> QuotaDateObject:
    return QuotaDateObject(
        moment(full.early), moment(full.likely), moment(full.late), full.bytes_per_second
    )


def schema() -> dict[str, Any]:
    return schema_of("report", "What etcdscope report --json prints", HistoryReportObject)
