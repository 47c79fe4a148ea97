"""The course of an incident, as a picture and in words. Its page and its post-mortem share it."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from etcdscope.diagnose.step import State
from etcdscope.model.incident import Event, Incident
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.records import replace
from etcdscope.surfaces.view import actions, chart_data
from etcdscope.surfaces.view.cause_chart import CauseChart, cause_chart
from etcdscope.surfaces.view.chart_data import Draw, TimeSpan
from etcdscope.surfaces.view.ending import what_ended
from etcdscope.surfaces.view.service import (
    OBSERVED_CHARTS,
    MemberService,
    service_of,
    service_text,
)
from etcdscope.surfaces.view.shapes import (
    CauseChartObject,
    LimitObject,
    MomentObject,
    PictureObject,
    ServiceObject,
    ServicePeriodObject,
)
from etcdscope.surfaces.view.timeline import moments

# The picture shows the normal state before and after: for a share of the incident's duration, but
# at least for so many seconds.
BEFORE_SHARE, BEFORE_SECONDS = 0.4, 60.0
AFTER_SHARE, AFTER_SECONDS = 0.2, 30.0
POINTS: Final = 300


@dataclass(frozen=True, slots=True)
class Picture:
    """``service_text``: the impact on clients that was measured during the incident."""

    span: TimeSpan
    chart: CauseChart | None
    service: tuple[MemberService, ...]
    service_text: str


@dataclass(frozen=True, slots=True)
class Course:
    moments: tuple[MomentObject, ...]
    ended_by: tuple[str, ...]


def picture_span(incident: Incident, now: float) -> TimeSpan:
    over_at = incident.closed_at or now
    lasted = max(over_at - incident.since, 0.0)
    begin = incident.since - max(BEFORE_SHARE * lasted, BEFORE_SECONDS)
    end = max(min(over_at + max(AFTER_SHARE * lasted, AFTER_SECONDS), now), incident.since)
    return TimeSpan(begin, end, chart_data.usual_step(end - begin, POINTS))


async def read_picture(
    incident: Incident, verdicts: Sequence[Event], span: TimeSpan, draw: Draw
) -> Picture:
    """``verdicts``: those of the span, after the one that held at its beginning."""
    service = service_of(verdicts, span, await draw(OBSERVED_CHARTS, span))
    text = service_text(service, (incident.since, incident.closed_at or span.end))
    return Picture(span, await cause_chart(incident, span, draw), service, text)


async def read_course(
    incident: Incident, events: Sequence[Event], verdicts: Sequence[Event], now: float, draw: Draw
) -> Course:
    """``events``: those of the incident. ``verdicts``: as for its picture."""
    span = picture_span(incident, now)
    service = service_of(verdicts, span, await draw(OBSERVED_CHARTS, span))
    changes = await draw(actions.CHARTS, actions.span_of(incident, now))
    done = actions.actions_of(incident, changes, verdicts)
    return Course(
        moments(incident, events, verdicts, service, done), what_ended(incident, done, verdicts)
    )


def picture_object(picture: Picture, state: State) -> PictureObject:
    return PictureObject(
        from_=picture.span.begin,
        to=picture.span.end,
        chart=_chart_object(picture.chart, state) if picture.chart else None,
        service=tuple(
            ServiceObject(
                member=one.id,
                name=one.name,
                periods=tuple(reshape(ServicePeriodObject, period) for period in one.periods),
            )
            for one in picture.service
        ),
        service_text=picture.service_text,
    )


def _chart_object(chart: CauseChart, state: State) -> CauseChartObject:
    limit = None if chart.limit is None else LimitObject(value=chart.limit, say="threshold")
    lines = replace(chart_data.shown(chart.drawn, state), limit=limit)
    return CauseChartObject(title=chart.drawn.chart.title, member=chart.member, range=lines)
