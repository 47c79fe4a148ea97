"""The report of a period: availability, incidents by cause, database growth and open risks."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from datetime import tzinfo
from typing import Final

from etcdscope.model.disruption import Interval
from etcdscope.model.episode import DEFAULT_WAITS
from etcdscope.model.finding import Severity
from etcdscope.model.impact import outages, within
from etcdscope.model.incident import Incident, Step, warnings_and_critical
from etcdscope.model.public.retrospect import lasted
from etcdscope.model.text.formatting import (
    count,
    duration,
    elapsed,
    length,
    moment,
    share,
    size,
    timestamp,
)
from etcdscope.model.text.impact import impact_sentences, impact_text
from etcdscope.output.document.blocks import Block, HeadingBlock, ListBlock, TableBlock
from etcdscope.tools.report.availability import Availability, ServiceState, percent
from etcdscope.tools.report.comparison import PeriodFigures, QuotaDate
from etcdscope.tools.report.figures import availability_bar, line_chart
from etcdscope.tools.report.history import ClusterHistory, DatabaseGrowth
from etcdscope.tools.report.last_state import last_state_blocks
from etcdscope.tools.report.month_blocks import month_blocks
from etcdscope.tools.report.opening import answer_blocks
from etcdscope.tools.report.short_episodes import short_faults

CHARTS: Final = ("db-size", "db-in-use", "wal-fsync-p99", "linearizable-read")
MOST_ROWS: Final = 20
DAY: Final = 86_400.0


def period_report(clusters: Sequence[ClusterHistory], zone: tzinfo) -> Iterator[Block]:
    begin, end = clusters[0].span
    yield HeadingBlock(1, "etcd report")
    yield f"From {timestamp(begin, zone)} to {timestamp(end, zone)}. Time zone: {zone}."
    if len(clusters) > 1:
        columns = ("Cluster", "Availability", "Observed", "Incidents", "Still open", "Quota full")
        yield TableBlock(columns, [_overview(one, zone) for one in clusters])
    for cluster in clusters:
        yield HeadingBlock(2, cluster.title if cluster.alias else f"Cluster {cluster.name}")
        yield from answer_blocks(cluster.answer)
        yield from last_state_blocks(cluster, zone)
        yield HeadingBlock(3, "Availability")
        yield from availability_of(cluster, cluster.span, zone)
        yield from month_blocks(cluster, zone)
        if measured := impact_sentences(
            within(cluster.disruptions, cluster.span), over=True, with_gaps=False
        ):
            yield HeadingBlock(3, "What clients got")
            yield ListBlock([Step(sentence) for sentence in measured])
        yield from _incidents(cluster, zone)
        yield from _short_faults(cluster)
        yield from _risks(cluster, zone)
        if cluster.growth:
            yield HeadingBlock(3, "Database growth")
            sizes = ("Member", "First size", "Last size", "Change", "Per day", "In use", "Of quota")
            yield TableBlock(sizes, [_growth(one) for one in cluster.growth])
        if cluster.quota_date:
            yield _forecast(cluster.quota_date, zone)
        yield from _comparison(cluster)
        yield from (line_chart(chart, cluster.span, zone) for chart in cluster.charts)


def _overview(cluster: ClusterHistory, zone: tzinfo) -> tuple[str, ...]:
    observed = cluster.availability.observed_seconds / (cluster.span[1] - cluster.span[0])
    counts = (
        str(len(warnings_and_critical(found))) for found in (cluster.incidents, cluster.still_open)
    )
    full = _date(cluster.quota_date.likely, zone) if cluster.quota_date else "no forecast"
    available = percent(cluster.availability.ratio, cluster.availability.observed_seconds)
    return cluster.title, available, percent(observed), *counts, full


def availability_of(cluster: ClusterHistory, span: Interval, zone: tzinfo) -> Iterator[Block]:
    """Kubernetes comes first, since it can fail while etcd has a quorum."""
    of_kubernetes = cluster.of_kubernetes and cluster.of_kubernetes.within(*span)
    if of_kubernetes and of_kubernetes.ratio is not None:
        yield from _availability(of_kubernetes, "Kubernetes was available", zone)
    subject = "etcd was available" if of_kubernetes else "Available"
    yield from _availability(cluster.availability.within(*span), subject, zone)


def _availability(availability: Availability, subject: str, zone: tzinfo) -> Iterator[Block]:
    if availability.ratio is None:
        yield "The cluster was not observed in this time, so its availability is unknown."
        return
    slow = availability.slow_seconds
    yield (
        f"{subject} for {percent(availability.ratio, availability.observed_seconds)} of the"
        f" {elapsed(availability.observed_seconds)} observed."
        f" Unavailable: {_exactly(availability.seconds(ServiceState.UNAVAILABLE))}."
        f" Not observed: {_exactly(availability.seconds(ServiceState.NOT_OBSERVED))}."
        + (f" Slow: {length(slow)}." if slow else "")
    )
    yield availability_bar(availability, zone)
    periods = [one for one in availability.periods if one.state is not ServiceState.AVAILABLE]
    longest = sorted(periods, key=lambda one: (-one.state, one.begin - one.end))[:MOST_ROWS]
    rows = [
        (timestamp(p.begin, zone), timestamp(p.end, zone), length(p.end - p.begin), p.state.label)
        for p in sorted(longest, key=lambda one: one.begin)
    ]
    if rows:
        yield TableBlock(("From", "To", "Duration", "State"), rows)
    yield from _omitted(len(periods))


def _exactly(seconds: float) -> str:
    return length(seconds) if seconds else elapsed(seconds)


def _incidents(cluster: ClusterHistory, zone: tzinfo) -> Iterator[Block]:
    yield HeadingBlock(3, "Incidents by cause")
    if incidents := warnings_and_critical(cluster.incidents):
        yield _by_cause(cluster, incidents)
        yield HeadingBlock(3, "Incidents")
        yield from incident_table(cluster, incidents, zone)
    else:
        yield "No warning or critical incident was recorded."
    if notes := [i for i in cluster.incidents if i.severity is Severity.INFO and not i.open]:
        yield HeadingBlock(3, "Planned work and notes")
        counts = Counter(note.cause for note in notes).most_common()
        yield TableBlock(("Cause", "Count"), [(cause, str(times)) for cause, times in counts])


def _short_faults(cluster: ClusterHistory) -> Iterator[Block]:
    if found := short_faults(cluster.incidents):
        yield HeadingBlock(3, "Short faults by member")
        yield (
            f"These episodes ended within {elapsed(DEFAULT_WAITS.warning)}, and were critical for"
            f" less than {elapsed(DEFAULT_WAITS.critical)}. By default, people are notified only"
            " of the third in an hour."
        )
        rows = [(one.member, one.cause, str(one.episodes)) for one in found]
        yield TableBlock(("Member", "Cause", "Episodes"), rows)


def _by_cause(cluster: ClusterHistory, incidents: Sequence[Incident]) -> TableBlock:
    causes: dict[str, list[Incident]] = {}
    for incident in sorted(incidents, key=lambda one: -one.severity):
        causes.setdefault(incident.cause, []).append(incident)
    rows = []
    for cause, found in causes.items():
        seconds = [cluster.seconds_of(one) for one in found]
        times = elapsed(sum(seconds)), elapsed(max(seconds))
        stopped = _outage_time(found, cluster.span)
        rows.append((cause, str(found[0].severity), str(len(found)), *times, stopped))
    columns = "Cause", "Highest severity", "Count", "Incidents in all", "Longest", "Outages in all"
    return TableBlock(columns, rows)


def _outage_time(incidents: Sequence[Incident], span: Interval) -> str:
    """An outage is often only a short part of its incident. Earlier releases did not record it."""
    own = (d for incident in incidents if incident.outage_began_at for d in incident.disruptions)
    total = outages(within(own, span))
    return length(total.seconds) if total else ""


def incident_table(
    cluster: ClusterHistory, incidents: Sequence[Incident], zone: tzinfo
) -> Iterator[Block]:
    gravest = sorted(incidents, key=lambda one: (-one.severity, -cluster.seconds_of(one)))
    rows = [
        (
            timestamp(one.since, zone),
            "open" if one.closed_at is None else elapsed(lasted(one, one.closed_at)),
            str(one.severity),
            _what_happened(one),
            one.id,
        )
        for one in sorted(gravest[:MOST_ROWS], key=lambda one: one.since)
    ]
    yield TableBlock(("Start", "Duration", "Severity", "Summary", "Id"), rows)
    yield from _omitted(len(incidents))


def _what_happened(incident: Incident) -> str:
    """A summary has the figures of the first seconds, and the record has the final ones."""
    if measured := impact_text(incident.disruptions, over=not incident.open):
        return f"{incident.title}. {measured}"
    return incident.summary


def _omitted(total: int) -> Iterator[str]:
    if total > MOST_ROWS:
        yield f"The table has the worst {MOST_ROWS} of {total}; --json lists all."


def _risks(cluster: ClusterHistory, zone: tzinfo) -> Iterator[Block]:
    yield HeadingBlock(3, "Open risks")
    last = cluster.availability.last_observed
    if last is None:
        yield "The state at the end of the period is unknown."
    else:
        what = "These were" if cluster.still_open else "Nothing was"
        yield f"{what} open at the last observation, {timestamp(last, zone)}."
    if risks := sorted(cluster.still_open, key=lambda one: -one.severity):
        yield ListBlock([Step(f"{i.cause} ({i.severity}): {i.summary}. {i.impact}") for i in risks])


def _date(at: float, zone: tzinfo) -> str:
    return f"{moment(at, zone):%Y-%m-%d}"


def _forecast(full: QuotaDate, zone: tzinfo) -> str:
    return (
        f"In the last {full.days} days the database grew by {size(full.bytes_per_second * DAY)} a"
        f" day. At this rate it reaches its quota around {_date(full.likely, zone)}"
        f" ({_date(full.early, zone)} to {_date(full.late, zone)})."
    )


def _comparison(cluster: ClusterHistory) -> Iterator[Block]:
    if cluster.figures is None:
        return
    yield HeadingBlock(3, "Compared with the period before")
    if cluster.figures_before is None:
        yield f"The history has no data of the {elapsed(cluster.span[1] - cluster.span[0])} before."
        return
    before, now = map(_figures, (cluster.figures_before, cluster.figures))
    rows = [(name, before[name], now[name]) for name in now]
    yield TableBlock(("Figure", "Period before", "This period"), rows)


def _figures(one: PeriodFigures) -> dict[str, str]:
    def shown(number: float | None, formatted: Callable[[float], str]) -> str:
        return "unknown" if number is None else formatted(number)

    return {
        "Time with data": elapsed(one.seconds_with_data),
        "Warning and critical incidents": str(one.incidents),
        "Largest file": shown(one.largest_file_bytes, size),
        "Largest size in use": shown(one.largest_in_use_bytes, size),
        "Change of the size in use": shown(one.in_use_change_bytes, _signed),
        "Usual WAL fsync p99": shown(one.wal_fsync_p99_seconds, duration),
        "Usual backend commit p99": shown(one.backend_commit_p99_seconds, duration),
        "Usual commits per second": shown(one.commits_per_second, count),
    }


def _signed(octets: float) -> str:
    return f"{'-' if octets < 0 else '+'}{size(abs(octets))}"


def _growth(one: DatabaseGrowth) -> tuple[str, ...]:
    change = one.last - one.first
    return (
        one.member,
        size(one.first),
        size(one.last),
        _signed(change),
        _signed(change * DAY / one.seconds) if one.seconds >= DAY / 2 else "n/a",
        "unknown" if one.in_use is None else size(one.in_use),
        "unknown" if one.quota_ratio is None else share(one.quota_ratio, 1),
    )
