"""The reports as one HTML file without scripts, to send to others."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo

from etcdscope.model.incident import Incident
from etcdscope.model.text.formatting import clock, format_evidence, moment
from etcdscope.surfaces.html_file import Html, html_file, tag
from etcdscope.surfaces.replay.report import ClusterReport, MatchedAlert
from etcdscope.surfaces.replay.text import (
    alert_sentence,
    alerts_of,
    at,
    false_alarms,
    headline,
    lasted,
    span,
    unseen,
)
from etcdscope.surfaces.symbols import SEVERITIES

# Labels on the axis of time.
TICKS = 5


def page(reports: Sequence[ClusterReport], zone: tzinfo | None = None) -> str:
    """Return the page; times are of the zone in which it is made, which it names."""
    title = f"etcd incidents, {span(reports[0], zone)}"
    offset = moment(reports[0].until, zone).isoformat()[-6:].replace("+00:00", "")
    made = f"Times are UTC{offset}. Reported by etcdscope from the metrics in Prometheus."
    quiet = [one for one in reports if not one.eventful]
    body = tag(
        "body",
        tag("h1", title),
        tag("p", made, class_="faint"),
        *(_report(one, zone) for one in reports if one.eventful),
        tag(
            "section",
            *_rest("No incident", (f"{one.name}: {one.members}" for one in quiet)),
            *_rest("Not monitored", unseen(reports)),
        ),
    )
    return html_file(title, "replay/page.css", body)


def _report(report: ClusterReport, zone: tzinfo | None) -> Html:
    seen = report.seen()
    return tag(
        "section",
        tag("h2", report.name),
        tag("p", headline(report)),
        tag("p", f"{report.members}, scraped every {report.interval:.0f} s", class_="faint"),
        _lanes(report, seen, zone),
        *(_incident(i, report, seen, zone) for i in report.incidents),
        *_rest(
            "Planned work and notes",
            (f"{at(report, i.since, zone)} {i.summary}." for i in report.notes),
        ),
        *_rest("Alerts without an incident", false_alarms(report, zone)),
    )


def _rest(title: str, lines: Iterable[str]) -> Iterator[Html]:
    items = [tag("li", line) for line in lines]
    if items:
        yield tag("article", tag("h3", title), tag("ul", *items))


# --- lanes over time -----------------------------------------------------------------------------


def _lanes(report: ClusterReport, seen: Sequence[MatchedAlert], zone: tzinfo | None) -> Html:
    def bar(since: float, until: float | None, says: str, kind: str) -> Html:
        start = _share(report, since)
        width = _share(report, until or report.until) - start
        return tag("i", class_=kind, title=says, style=f"left:{start:.2f}%;width:{width:.2f}%")

    bars: dict[str, list[Html]] = {}
    for incident in (*report.incidents, *report.notes):
        one = bar(incident.since, incident.closed_at, incident.summary, str(incident.severity))
        bars.setdefault(incident.cause, []).append(one)
    for alert in seen:
        kind = "info" if alert.incident else "wrong info"
        sentence = alert_sentence(alert, report, zone, alert.incident)
        one = bar(alert.alert.since, alert.alert.until, sentence, kind)
        bars.setdefault(f"alert {alert.alert.name}", []).append(one)
    rows = (
        tag(
            "div",
            tag("span", name, title=name),
            tag("div", *found, class_="track"),
            class_="lane",
        )
        for name, found in bars.items()
    )
    return tag("div", *rows, _axis(report, zone), class_="lanes")


def _axis(report: ClusterReport, zone: tzinfo | None) -> Html:
    times = [report.since + i * (report.until - report.since) / (TICKS - 1) for i in range(TICKS)]
    ticks = (
        tag("time", clock(at, zone)[:5], style=f"left:{_share(report, at):.1f}%") for at in times
    )
    return tag("div", tag("span"), tag("div", *ticks, class_="axis"), class_="lane")


def _share(report: ClusterReport, at: float) -> float:
    """Return a time as percent of the whole."""
    return 100 * min(max((at - report.since) / (report.until - report.since), 0.0), 1.0)


# --- an incident ---------------------------------------------------------------------------------


def _incident(
    incident: Incident, report: ClusterReport, seen: Iterable[MatchedAlert], zone: tzinfo | None
) -> Html:
    own = "; ".join(alerts_of(incident, report, seen, zone))
    facts = [format_evidence(e, incident.names) for e in incident.evidence]
    facts += [f"Not {r.cause}: {r.by}" for r in incident.ruled_out]
    steps = (
        tag("li", s.say, *([" ", tag("code", s.run)] if s.run else [])) for s in incident.runbook
    )
    sign = SEVERITIES[incident.severity].shape
    return tag(
        "article",
        tag("h3", f"{at(report, incident.since, zone)} {sign} {incident.summary}.",
             class_=f"times {incident.severity}"),
        tag("p", lasted(incident, report.until), class_="faint"),
        tag("p", f"Your alerts: {own}."),
        tag("p", incident.impact),
        tag("details", tag("summary", "Why"), tag("ul", *(tag("li", f) for f in facts))),
        tag("details", tag("summary", "What to do"), tag("ol", *steps)),
    )  # fmt: skip
