"""The reports as text."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo

from rich.text import Text

from etcdscope.model.finding import BlindSpot, Severity
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import clock, day, duration, elapsed
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, indented, line
from etcdscope.output.terminal.symbols import DIM, SEVERITIES, Sign
from etcdscope.output.terminal.text import explanation
from etcdscope.tools.replay.report import ClusterReport, MatchedAlert


def text(
    reports: Sequence[ClusterReport], width: int | None = None, zone: tzinfo | None = None
) -> list[Text]:
    """Return what happened in each cluster, the worst first."""
    return fold(_lines(reports, zone), width)


def _lines(reports: Sequence[ClusterReport], zone: tzinfo | None) -> Iterator[WrappedLine]:
    for report in reports:
        if report.eventful:
            yield from _cluster(report, zone)
    if quiet := [one for one in reports if not one.eventful]:
        yield line("", ("No incident", "bold"), f"  {span(quiet[0], zone)}")
        yield from (line("  ", f"{one.name}: {one.members}") for one in quiet)
        yield EMPTY
    yield line("", ("Not monitored", "bold"))
    yield from (line("  ", one) for one in unseen(reports))


def _cluster(report: ClusterReport, zone: tzinfo | None) -> Iterator[WrappedLine]:
    yield line("", (report.name, "bold"), f"  {headline(report)}")
    yield line("  ", (f"{span(report, zone)} · {report.members}", DIM))
    yield EMPTY
    seen = report.seen()
    for incident in report.incidents:
        yield from _incident(incident, report, seen, zone)
        yield EMPTY
    for title, lines in (
        ("planned work and notes", [_note(i, report, zone) for i in report.notes]),
        ("alerts without an incident", [line("  ", one) for one in false_alarms(report, zone)]),
    ):
        if lines:
            yield line("  ", (title, "bold"))
            yield from indented(lines, 2)
            yield EMPTY


def span(report: ClusterReport, zone: tzinfo | None) -> str:
    """Return the range of time, with the day of its end only if that is another one."""
    since, until = report.since, report.until
    end = clock(until, zone)
    if day(since, zone) != day(until, zone):
        end = f"{day(until, zone)} {end}"
    return f"{day(since, zone)} {clock(since, zone)} to {end}"


def at(report: ClusterReport, when: float, zone: tzinfo | None) -> str:
    """Return a time of day, with the day if the report covers several."""
    several = report.until - report.since > 86_400
    return f"{day(when, zone)} {clock(when, zone)}" if several else clock(when, zone)


def unseen(reports: Iterable[ClusterReport]) -> list[str]:
    """Return what could not be judged, why, and what would help; each once."""
    spots = (spot for report in reports for spot in report.blind_spots.values())
    return list(dict.fromkeys(map(_blind, spots)))


def _blind(spot: BlindSpot) -> str:
    text = f"{spot.why}; {spot.remedy}." if spot.remedy else f"{spot.why}."
    return text[0].upper() + text[1:]


def headline(report: ClusterReport) -> str:
    """Return how many incidents there were, and how many of them had an alert."""
    count = len(report.incidents)
    if not count:
        return "No incident."
    missed = sum(1 for i in report.incidents if not any(a.incident is i for a in report.seen()))
    named = f"{count} incident{'s' if count > 1 else ''}"
    if missed == count:
        return f"{named}. None of your alerts fired."
    return f"{named}. {missed} had no alert." if missed else f"{named}. Your alerts fired for each."


def _incident(
    incident: Incident, report: ClusterReport, seen: Iterable[MatchedAlert], zone: tzinfo | None
) -> Iterator[WrappedLine]:
    sign = SEVERITIES[incident.severity]
    when = _when(incident, report, sign, zone)
    yield WrappedLine(when, Text(f"{incident.summary}.", f"bold {sign.style}"))
    body = [line("", (lasted(incident, report.until), DIM))]
    body += [line("your alerts: ", one) for one in alerts_of(incident, report, seen, zone)]
    # Nobody needs the runbook of an incident that is over.
    shown = replace(incident, runbook=()) if incident.closed_at else incident
    yield from indented([*body, *explanation(shown)], 10)


def _when(incident: Incident, report: ClusterReport, sign: Sign, zone: tzinfo | None) -> Text:
    return Text.assemble(f"{at(report, incident.since, zone)}  ", (f"{sign.shape} ", sign.style))


def lasted(incident: Incident, until: float) -> str:
    """Return how long the incident lasted, and its cause."""
    seconds = (incident.closed_at or until) - incident.since
    end = f"lasted {elapsed(seconds)}" if incident.closed_at else f"open for {elapsed(seconds)}"
    effects = f" · led to {', '.join(incident.effects)}" if incident.effects else ""
    return f"{incident.cause} · {end}{effects}"


def alert_sentence(
    one: MatchedAlert, report: ClusterReport, zone: tzinfo | None, incident: Incident | None = None
) -> str:
    """Return when an alert fired, for how long, and whether it named the cause."""
    alert = one.alert
    about = ", ".join(f"{k}={v}" for k, v in sorted(alert.labels.items()) if k in _MEMBER_LABELS)
    lasting = f"for {elapsed(alert.until - alert.since)}" if alert.until else "and still fires"
    sentence = (
        f"{alert.name}{f' ({about})' if about else ''} fired at {at(report, alert.since, zone)}"
    )
    if incident is None:
        unchecked = ", ".join(report.unchecked(alert))
        return f"{sentence} {lasting}" + (unchecked and f"; not checked: {unchecked}")
    after = alert.since - incident.since
    late = f"{duration(after)} after" if after >= report.interval else "at"
    names = "" if one.names_cause else "; it names a symptom"
    return f"{sentence}, {late} the first sign{names}"


def alerts_of(
    incident: Incident, report: ClusterReport, seen: Iterable[MatchedAlert], zone: tzinfo | None
) -> list[str]:
    """Return a sentence for each of the user's alerts about an incident."""
    own = (alert_sentence(one, report, zone, incident) for one in seen if one.incident is incident)
    return list(dict.fromkeys(own)) or ["none fired"]


def false_alarms(report: ClusterReport, zone: tzinfo | None) -> list[str]:
    """Return the alerts that fired while no incident was open."""
    return [alert_sentence(one, report, zone) for one in report.seen() if one.incident is None]


_MEMBER_LABELS = ("instance", "pod", "To")


def _note(incident: Incident, report: ClusterReport, zone: tzinfo | None) -> WrappedLine:
    sign = SEVERITIES[Severity.INFO]
    return WrappedLine(_when(incident, report, sign, zone), Text(f"{incident.summary}."))
