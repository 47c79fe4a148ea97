"""The reports as one HTML file without scripts, to send to others."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo

from etcdscope.model.incident import Incident, Step
from etcdscope.model.text.formatting import moment
from etcdscope.model.text.incident_body import RUNBOOK, WHY, Topic, incident_body
from etcdscope.output.document.axis import time_axis
from etcdscope.output.document.blocks import (
    Block,
    FoldedBlock,
    HeadingBlock,
    LaneBar,
    LanesBlock,
    ListBlock,
    ParagraphBlock,
    TimeLane,
)
from etcdscope.output.document.incident import evidence_list, step_lists
from etcdscope.output.document.page import page as html_page
from etcdscope.output.terminal.symbols import SEVERITIES
from etcdscope.tools.replay.report import ClusterReport, MatchedAlert
from etcdscope.tools.replay.text import (
    alert_sentence,
    alerts_of,
    at,
    false_alarms,
    headline,
    lasted,
    span,
    unseen,
)


def page(reports: Sequence[ClusterReport], zone: tzinfo | None = None) -> str:
    """Return the page; times are of the zone in which it is made, which it names."""
    offset = moment(reports[0].until, zone).isoformat()[-6:].replace("+00:00", "")
    made = f"Times are UTC{offset}. Reported by etcdscope from the metrics in Prometheus."
    quiet = (f"{one.name}: {one.members}" for one in reports if not one.eventful)
    blocks: list[Block] = [
        HeadingBlock(1, f"etcd incidents, {span(reports[0], zone)}"),
        ParagraphBlock(made, "faint"),
        *(block for one in reports if one.eventful for block in _report(one, zone)),
        *_titled_list(2, "No incident", quiet),
        *_titled_list(2, "Not monitored", unseen(reports)),
    ]
    return html_page(blocks)


def _report(report: ClusterReport, zone: tzinfo | None) -> Iterator[Block]:
    seen = report.seen()
    yield HeadingBlock(2, report.name)
    yield headline(report)
    yield ParagraphBlock(f"{report.members}, scraped every {report.interval:.0f} s", "faint")
    yield _lanes(report, seen, zone)
    for incident in report.incidents:
        yield from _incident(incident, report, seen, zone)
    notes = (f"{at(report, note.since, zone)} {note.summary}." for note in report.notes)
    yield from _titled_list(3, "Planned work and notes", notes)
    yield from _titled_list(3, "Alerts without an incident", false_alarms(report, zone))


def _titled_list(level: int, title: str, lines: Iterable[str]) -> Iterator[Block]:
    if items := [Step(line) for line in lines]:
        yield HeadingBlock(level, title)
        yield ListBlock(items)


def _lanes(report: ClusterReport, seen: Sequence[MatchedAlert], zone: tzinfo | None) -> LanesBlock:
    bars: dict[str, list[LaneBar]] = {}
    for incident in (*report.incidents, *report.notes):
        time = incident.since, incident.closed_at or report.until
        bar = LaneBar(time, str(incident.severity), incident.summary)
        bars.setdefault(incident.cause, []).append(bar)
    for one in seen:
        time = one.alert.since, one.alert.until or report.until
        sentence = alert_sentence(one, report, zone, one.incident)
        bar = LaneBar(time, "info" if one.incident else "info hatched", sentence)
        bars.setdefault(f"alert {one.alert.name}", []).append(bar)
    lanes = [TimeLane(name, found) for name, found in bars.items()]
    return LanesBlock(lanes, time_axis((report.since, report.until), zone))


def _incident(
    incident: Incident, report: ClusterReport, seen: Iterable[MatchedAlert], zone: tzinfo | None
) -> Iterator[Block]:
    body, sign = incident_body(incident), SEVERITIES[incident.severity].shape
    title = f"{at(report, incident.since, zone)} {sign} {incident.summary}."
    yield HeadingBlock(3, title, str(incident.severity))
    yield ParagraphBlock(lasted(incident, report.until), "faint")
    yield f"Your alerts: {'; '.join(alerts_of(incident, report, seen, zone))}."
    yield from body.texts(Topic.IMPACT)
    if (evidence := evidence_list(body)).items:
        yield FoldedBlock(WHY.capitalize(), [evidence])
    for section in body.select(*RUNBOOK):
        yield FoldedBlock(section.heading.capitalize(), [*step_lists(section)])
