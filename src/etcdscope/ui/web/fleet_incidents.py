"""The route that lists the incidents of all clusters."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final, Literal

from msgspec import Struct, field

from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.core.diagnose.urgency import UrgencyRank, urgency
from etcdscope.model.incident import Incident
from etcdscope.model.incident_labels import AGENT_CAUSES
from etcdscope.model.public.contract import SeverityWord, SubjectObject, subject_object
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.public.retrospect import lasted
from etcdscope.ui.web.routes import Call, Moment, Presenters, Route

MAX_INCIDENTS: Final = 2_000
DEFAULT_SPAN_SECONDS: Final = 86_400.0


class FleetIncidentsQuery(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """``from``: unix seconds; incidents that closed before it are left out. Default: a day ago."""

    state: Literal["open", "closed", "all"] = "all"
    from_: Moment | None = field(default=None, name="from")


class FleetIncident(Struct, frozen=True, kw_only=True):
    """An incident without its evidence and runbook. ``key``: of its cluster.

    ``of_agent``: it is about the agent itself, and only stored with that cluster.
    ``urgency``: while it is open. Lower numbers are more urgent.
    ``over_after_seconds``, ``ended_by``, ``merged_into``: once it has closed, as in the whole one.
    """

    key: str
    incident: str
    cause: str
    severity: SeverityWord
    subject: SubjectObject
    summary: str
    since: float
    until: float | None
    of_agent: bool
    accepted: str | None = None
    urgency: int | None = None
    over_after_seconds: float | None = None
    ended_by: str | None = None
    merged_into: str | None = None


class FleetIncidentsObject(Struct, frozen=True, kw_only=True):
    """Open incidents by urgency, then closed ones; the newest first.

    ``truncated``: there are more. ``failures``: of agents or workers behind this one.
    """

    incidents: tuple[FleetIncident, ...]
    truncated: bool
    failures: tuple[str, ...] = ()


IncidentSource = Callable[[FleetIncidentsQuery], Awaitable[FleetIncidentsObject]]


def route(source: IncidentSource) -> Route:
    async def list_incidents(call: Call[FleetIncidentsQuery]) -> FleetIncidentsObject:
        return await source(call.query)

    summary = "The incidents of all clusters."
    return Route("/incidents", summary, list_incidents, FleetIncidentsObject, FleetIncidentsQuery)


def local_incidents(
    presenters: Presenters, histories: Mapping[str, IncidentHistory], now: Callable[[], float]
) -> IncidentSource:
    """Return the source for this agent's clusters. Only closed incidents need the history."""

    async def list_incidents(query: FleetIncidentsQuery) -> FleetIncidentsObject:
        begin = now() - DEFAULT_SPAN_SECONDS if query.from_ is None else query.from_
        rows: list[FleetIncident] = []
        for key, presenter in tuple(presenters.items()):
            if query.state != "open" and key in histories:  # a reload may have removed it
                past = await histories[key].incidents(begin, now() + 1.0)
                rows += (_row(key, one) for one in past if not one.open)
                await asyncio.sleep(0)  # with hundreds of clusters, evaluation has priority
            if query.state != "closed":
                rows += (_row(key, one) for one in presenter.watched.state().incidents)
        return most_important(rows)

    return list_incidents


def most_important(
    rows: Sequence[FleetIncident], failures: Iterable[str] = (), *, truncated: bool = False
) -> FleetIncidentsObject:
    return FleetIncidentsObject(
        incidents=tuple(sorted(rows, key=_sort_key)[:MAX_INCIDENTS]),
        truncated=truncated or len(rows) > MAX_INCIDENTS,
        failures=tuple(failures),
    )


def _sort_key(row: FleetIncident) -> tuple[int, float, str]:
    rank = max(UrgencyRank) + 1 if row.urgency is None else row.urgency
    return rank, -row.since, row.key


def _row(key: str, incident: Incident) -> FleetIncident:
    return reshape(
        FleetIncident,
        incident,
        key=key,
        incident=incident.id,
        severity=str(incident.severity),
        subject=subject_object(incident.subject, incident.names),
        until=incident.closed_at,
        over_after_seconds=None if incident.open else round(lasted(incident, incident.since), 3),
        of_agent=incident.cause in AGENT_CAUSES,
        urgency=int(urgency(incident)) if incident.open else None,
    )
