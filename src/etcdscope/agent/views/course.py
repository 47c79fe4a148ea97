"""The course of an incident, as a picture and in words. Its page and its post-mortem share it."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from etcdscope.agent.views import actions, chart_data
from etcdscope.agent.views.cause_chart import CauseChart, cause_chart
from etcdscope.agent.views.chart_data import Draw, TimeSpan
from etcdscope.agent.views.culprit_chart import culprit_chart, latency_chart
from etcdscope.agent.views.ending import what_ended
from etcdscope.agent.views.service import MemberService, service_of, service_sentences
from etcdscope.agent.views.shapes import (
    CauseChartObject,
    LimitObject,
    MomentObject,
    PictureObject,
    ServiceObject,
    ServicePeriodObject,
)
from etcdscope.agent.views.timeline import moments
from etcdscope.core.diagnose.step import State
from etcdscope.model.disruption import ServiceRecord, merge
from etcdscope.model.incident import Event, Incident
from etcdscope.model.public.reshaping import reshape
from etcdscope.model.records import replace
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope.model.text.impact import impact_sentences

# The picture shows the normal state before and after: for a share of the incident's duration, but
# at least for so many seconds.
BEFORE_SHARE, BEFORE_SECONDS = 0.4, 60.0
AFTER_SHARE, AFTER_SECONDS = 0.2, 30.0
POINTS: Final = 300
NOTHING_MEASURED: Final = "No slow or failing requests were measured."


@dataclass(frozen=True, slots=True)
class Picture:
    """``service_text``: the impact on clients that was measured during the incident."""

    span: TimeSpan
    chart: CauseChart | None
    service: tuple[MemberService, ...]
    service_text: str
    culprit: CauseChart | None = None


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
    incident: Incident,
    record: ServiceRecord,
    service: tuple[MemberService, ...],
    span: TimeSpan,
    draw: Draw,
) -> Picture:
    period = incident.since, incident.closed_at or span.end
    # The history has all disruptions, and the latest version of those that still go on.
    stored = (one for one in record.during(*period) if incident.open or one.until <= period[1])
    sentences = impact_sentences(merge(incident.disruptions, stored), over=not incident.open)
    text = " ".join(sentences or service_sentences(service, period))
    text = text or _no_impact_text(incident, record, service)
    chart = await cause_chart(incident, span, draw)
    if (culprit := await culprit_chart(incident, span, draw)) and chart is None:
        chart = await latency_chart(incident, span, draw)
    return Picture(span, chart, service, text, culprit)


def _no_impact_text(
    incident: Incident, record: ServiceRecord, service: Sequence[MemberService]
) -> str:
    """Claim no more than was kept. A history in a Prometheus has neither record nor verdicts."""
    if record.began <= incident.opened_at:
        return NOTHING_MEASURED
    is_known = any(one.periods[0].begin <= incident.opened_at for one in service)
    return "No etcd member stopped serving clients." if is_known else ""


async def read_course(
    incident: Incident,
    events: Sequence[Event],
    service: Sequence[MemberService],
    verdicts: Sequence[Event],
    now: float,
    draw: Draw,
) -> Course:
    """``events``: those of the incident. ``service``, ``verdicts``: those of its picture."""
    changes = await draw(actions.CHARTS, actions.span_of(incident, now))
    done = actions.actions_of(incident, changes, verdicts)
    return Course(
        moments(incident, events, verdicts, service, done), what_ended(incident, done, verdicts)
    )


def members_service(
    incident: Incident, record: ServiceRecord, verdicts: Sequence[Event], span: TimeSpan
) -> tuple[MemberService, ...]:
    """``verdicts``: those of the span, after the one that held at its beginning."""
    listed = (one for event in verdicts if event.verdict for one in event.verdict.members)
    names = {one.id: one.name for one in listed if not one.is_learner} or incident.names
    # The newest evaluation is a moment old, which is no gap.
    is_current = span.end - record.until < STEADY_SCRAPE_SECONDS + span.step
    end = min(span.end, record.until) if is_current else span.end
    return service_of(record, names, (max(span.begin, record.began), end))


def picture_object(picture: Picture, state: State) -> PictureObject:
    return PictureObject(
        from_=picture.span.begin,
        to=picture.span.end,
        chart=_chart_object(picture.chart, state) if picture.chart else None,
        culprit=_chart_object(picture.culprit, state) if picture.culprit else None,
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
