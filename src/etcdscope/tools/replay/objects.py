"""The output of ``etcdscope replay --prometheus URL --json``.

Unknown values are omitted. Incidents are as ``watch --json`` prints them.
"""

from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from etcdscope.model.public.contract import (
    BlindSpotLine,
    IncidentLine,
    blind_spot_line,
    latest_line,
)
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import Moment, moment
from etcdscope.tools.replay.report import ClusterReport, MatchedAlert


class AlertObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One of your alerts while it fired. No ``until``: it still fires.

    ``incident``: the id of the incident that it was about; absent if nothing was wrong.
    ``names_cause``: whether it named the cause, and not a symptom.
    """

    name: str
    labels: dict[str, str]
    since: Moment
    until: Moment | None = None
    incident: str | None = None
    names_cause: bool


class ReportObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What happened in one cluster; ``found_by``: its members, and how they were recognised."""

    cluster: str
    found_by: str
    since: Moment
    until: Moment
    scrape_seconds: float
    incidents: tuple[IncidentLine, ...]
    notes: tuple[IncidentLine, ...]
    alerts: tuple[AlertObject, ...]
    blind_spots: tuple[BlindSpotLine, ...]


class ReplayObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The clusters, the worst first."""

    clusters: tuple[ReportObject, ...]


def objects(reports: Sequence[ClusterReport]) -> ReplayObject:
    return ReplayObject(clusters=tuple(map(_report, reports)))


def _report(report: ClusterReport) -> ReportObject:
    spots = report.blind_spots.values()
    return ReportObject(
        cluster=report.name,
        found_by=report.members,
        since=moment(report.since),
        until=moment(report.until),
        scrape_seconds=report.interval,
        incidents=tuple(map(latest_line, report.incidents)),
        notes=tuple(map(latest_line, report.notes)),
        alerts=tuple(map(_alert, report.seen())),
        blind_spots=tuple(blind_spot_line(spot, report.since, report.name, {}) for spot in spots),
    )


def _alert(seen: MatchedAlert) -> AlertObject:
    alert = seen.alert
    return AlertObject(
        name=alert.name,
        labels=dict(alert.labels),
        since=moment(alert.since),
        until=None if alert.until is None else moment(alert.until),
        incident=seen.incident.id if seen.incident else None,
        names_cause=seen.names_cause,
    )


def schema() -> dict[str, Any]:
    return schema_of("replay", "What etcdscope replay --prometheus URL --json prints", ReplayObject)
