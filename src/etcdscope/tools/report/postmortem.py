"""The report of one incident: its timeline, evidence and runbook."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from functools import partial
from typing import Final

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import StoredCluster
from etcdscope.agent.views.cause_chart import listed_charts
from etcdscope.agent.views.chart_data import Drawn, TimeSpan, draw_history
from etcdscope.agent.views.charts import Chart
from etcdscope.agent.views.course import (
    Picture,
    members_service,
    picture_span,
    read_course,
    read_picture,
)
from etcdscope.agent.views.verdicts import stored_verdicts
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.disruption import Interval, ServiceRecord
from etcdscope.model.impact import outages, separate_outages
from etcdscope.model.incident import Incident, Step, warnings_and_critical
from etcdscope.model.public.retrospect import began_at, end_label, over_after
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import (
    certainty,
    duration,
    elapsed,
    length,
    subject_label,
    timestamp,
)
from etcdscope.model.text.incident_body import RUNBOOK, Topic, incident_body
from etcdscope.output.document.blocks import Block, HeadingBlock, ListBlock, TableBlock
from etcdscope.output.document.incident import evidence_list, step_lists
from etcdscope.tools.report.availability import ServiceState
from etcdscope.tools.report.figures import line_chart, service_bars
from etcdscope.tools.report.history import (
    ClusterHistory,
    events_of,
    incidents_of,
    read_history,
    record_of,
)
from etcdscope.tools.report.period import availability_of, incident_table

LATEST: Final = "last"
# Seconds before and after the incident that the report covers.
CONTEXT: Final = 120.0


@dataclass(frozen=True)
class Postmortem:
    incident: Incident
    cluster: ClusterHistory
    timeline: tuple[tuple[float, str], ...]
    ended_by: tuple[str, ...]
    picture: Picture


async def find_incident(
    archive: Archive, clusters: Sequence[StoredCluster], name: str, now: float
) -> tuple[Incident, StoredCluster] | None:
    """``name``: an incident's id, a cause for its latest one, or "last"."""
    found = [
        (one, cluster)
        for cluster in clusters
        for one in await incidents_of(archive, cluster, (0.0, now))
        if name in (one.id, one.cause) or (name == LATEST and warnings_and_critical([one]))
    ]
    return max(found, key=lambda pair: pair[0].since, default=None)


async def read_postmortem(
    archive: Archive, clusters: Sequence[StoredCluster], name: str, now: float
) -> Postmortem:
    """``name``: as for ``find_incident``. Errors: SettingsError."""
    if not (found := await find_incident(archive, clusters, name, now)):
        raise SettingsError(f"the history has no incident {name!r}. Leave it out to list them.")
    incident, cluster = found
    end = incident.closed_at or now
    span = (incident.since - CONTEXT, min(end + CONTEXT, now))
    history = await read_history(archive, cluster, span, listed_charts(incident))
    worst = next(one for one in history.incidents if one.id == incident.id)

    async def draw(charts: Sequence[Chart], grid: TimeSpan) -> tuple[Drawn, ...]:
        names = {**worst.names, **cluster.members}
        return await draw_history(charts, grid, names, archive, cluster.keys)

    shown = picture_span(worst, now)
    verdicts = await stored_verdicts(archive, cluster.keys, shown)
    record = await record_of(archive, cluster, (shown.begin, shown.end))
    worst = _with_end_of_outage(worst, record)
    events = await events_of(archive, cluster, incident)
    earlier = await archive.members_before(record, cluster.keys, (shown.begin, shown.end))
    service = members_service(worst, record.updated(earlier), verdicts, shown)
    course = await read_course(worst, events, service, verdicts, now, draw)
    timeline = [(one.at, one.say) for one in course.moments if not one.restates]
    timeline += [
        (gap.begin, f"The cluster was not observed for {length(gap.end - gap.begin)}.")
        for gap in history.availability.periods
        if gap.state is ServiceState.NOT_OBSERVED and incident.since <= gap.begin < end
    ]
    timeline.sort(key=lambda entry: entry[0])
    picture = await read_picture(worst, record, service, shown, draw)
    return Postmortem(worst, history, tuple(timeline), course.ended_by, picture)


def _with_end_of_outage(incident: Incident, record: ServiceRecord) -> Incident:
    """An incident that stays open after its outage has no event that states the end."""
    began = incident.outage_began_at
    if not began or incident.outage_ended_at or outages(record.disruptions).ongoing:
        return incident
    ends = (end for _, end in separate_outages(record.disruptions) if end >= began)
    return replace(incident, outage_ended_at=next(ends, None))


def postmortem_report(postmortem: Postmortem, zone: tzinfo) -> Iterator[Block]:
    incident, cluster, picture = postmortem.incident, postmortem.cluster, postmortem.picture
    body = incident_body(replace(incident, runbook=_quoted_steps(incident)))
    marked = (incident.since, incident.closed_at or cluster.span[1])
    where = cluster.title if cluster.alias else f"cluster {cluster.name}"
    yield HeadingBlock(1, f"Incident report: {incident.cause} in {where}")
    yield f"{incident.worded.past if incident.outage_ended_at else incident.title}."
    yield ListBlock([Step(fact) for fact in _facts(incident, zone)])
    yield from _picture(picture, marked, zone)
    yield HeadingBlock(2, Topic.IMPACT)
    if picture.service_text:
        yield picture.service_text
    if incident.risk:
        yield f"The risk, as reported at that time: {incident.risk}"
    yield from availability_of(cluster, (began_at(incident), marked[1]), zone)
    yield HeadingBlock(2, "Timeline")
    rows = [
        (timestamp(at, zone), _after(at - began_at(incident)), text)
        for at, text in postmortem.timeline
    ]
    yield TableBlock(("Time", "After", "Event"), rows)
    if postmortem.ended_by:
        yield HeadingBlock(2, "What ended it")
        yield ListBlock([Step(text) for text in postmortem.ended_by])
    yield HeadingBlock(2, Topic.EVIDENCE)
    yield f"As reported at that time: {incident.summary}."
    yield evidence_list(body, Topic.OTHER_CAUSES)
    first = picture.chart.drawn.chart.id if picture.chart else ""
    charts = (drawn for drawn in cluster.charts if drawn.chart.id != first)
    yield from (line_chart(drawn, cluster.span, zone, marked) for drawn in charts)
    if others := [one for one in cluster.incidents if one.id != incident.id]:
        yield HeadingBlock(2, "Other incidents and planned work at that time")
        yield from incident_table(cluster, others, zone)
    for section in body.select(*RUNBOOK):
        yield HeadingBlock(2, section.heading.capitalize())
        yield from step_lists(section)


def _picture(picture: Picture, marked: Interval, zone: tzinfo) -> Iterator[Block]:
    span = picture.span.begin, picture.span.end
    if picture.chart:
        yield line_chart(picture.chart.drawn, span, zone, marked, picture.chart.limit)
    if picture.service:
        yield service_bars(picture.service, span, zone)


def _after(seconds: float) -> str:
    """The timeline begins with what was done shortly before the first symptom."""
    return f"{elapsed(-seconds)} before" if seconds <= -1 else elapsed(max(seconds, 0.0))


def _quoted_steps(incident: Incident) -> tuple[Step, ...]:
    """Put quotes around a command's name, since a report has no markup within a text."""
    if any("`" in name for name in incident.names.values()):  # names stay as they are
        return incident.runbook
    quoted = partial(re.sub, r"`([^`]+)`", r"“\1”")
    return tuple(
        replace(step, say=quoted(step.say), alternative=quoted(step.alternative))
        for step in incident.runbook
    )


def _facts(incident: Incident, zone: tzinfo) -> Iterator[str]:
    subject = subject_label(incident.subject, incident.names)
    yield f"Cause: {incident.cause} on {subject} ({certainty(incident.confidence)})"
    yield f"Highest severity: {incident.severity}"
    yield f"First symptom: {timestamp(began_at(incident), zone)} ({zone})"
    yield f"Detected after: {duration(max(incident.opened_at - began_at(incident), 0.0))}"
    if began := incident.outage_began_at:
        ended = f" to {timestamp(end, zone)}" if (end := incident.outage_ended_at) else ""
        yield f"Outage: from {timestamp(began, zone)}{ended}"
    if incident.closed_at is None:
        yield "Closed: not yet"
    else:
        yield f"{end_label(incident)}: {over_after(incident, incident.closed_at)}"
        yield f"Closed: {timestamp(incident.closed_at, zone)}"
    yield f"Id: {incident.id}"
