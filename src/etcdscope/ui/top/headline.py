"""The heading, the verdict and the rows of incidents, for ``top`` and the demo."""

from collections.abc import Sequence
from datetime import tzinfo

from rich.text import Text

from etcdscope.core.diagnose.sentence import headline_incident
from etcdscope.model.cluster_facts import versions_of
from etcdscope.model.incident import Incident, Level, Verdict, needing_attention
from etcdscope.model.incident_labels import of_the_cluster
from etcdscope.model.public.retrospect import lasted, present_outage_since
from etcdscope.model.text.formatting import certainty, clock, elapsed, subject_label
from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import fold, line
from etcdscope.output.terminal.members import margin_and_quorum
from etcdscope.output.terminal.symbols import DIM, LEVELS, incident_sign


def cut(text: Text, width: int) -> Text:
    """Shorten a text with an ellipsis."""
    if text.cell_len > width:
        text.truncate(width, overflow="ellipsis")
    return text


def rule(width: int, style: str = DIM) -> Text:
    return Text(" " + "─" * (width - 2), style=style)


def spread(left: Text, right: Text, width: int) -> Text:
    """Return a line with a left- and a right-aligned part."""
    room = width - right.cell_len
    left.truncate(room)
    left.pad_right(room - left.cell_len)
    return left.append_text(right)


def heading(title: str, verdict: Verdict | None, right: Text, width: int) -> Text:
    """Return the first line of a screen: title, cluster and time."""
    text = Text(" ").append("etcdscope", style="bold").append("  ")
    if title:
        text.append(f"{title}  ")
    if verdict:
        text.append(f"{verdict.cluster}  {', '.join(versions_of(verdict))}", style=DIM)
    return spread(text, right, width)


def headline(verdict: Verdict, incidents: Sequence[Incident], now: float, width: int) -> list[Text]:
    """Return the verdict in up to two lines, then confidence, duration and margin."""
    sign = LEVELS[verdict.level]
    style = f"bold {sign.style}" if verdict.level is not Level.UNKNOWN else "bold"
    lines = fold([line(f" {sign.shape} ", (verdict.sentence, style))], width - 1)[:2]
    lines[0].stylize(style)
    meta = [margin_and_quorum(verdict)] if verdict.voters else []
    if found := needing_attention(of_the_cluster(incidents)):
        first = headline_incident(found)
        outage = present_outage_since(first)
        length = f"outage for {elapsed(now - outage)}" if outage else duration_of(first, now)
        meta = [certainty(first.confidence), length, *meta]
    return [*lines, cut(Text(f"   {' · '.join(meta)}", style=DIM), width)]


def duration_of(incident: Incident, now: float) -> str:
    return elapsed(lasted(incident, now))


def incident_row(incident: Incident, now: float, width: int, zone: tzinfo | None = None) -> Text:
    sign = incident_sign(incident)
    state = "accepted" if incident.open and incident.accepted else incident.state
    subject = (
        ""
        if incident.subject.kind == "cluster"
        else subject_label(incident.subject, incident.names)
    )
    cause, who = (28, 12) if width >= 100 else (20, 7)
    cells: list[Cell] = [
        (sign.shape, sign.style),
        clock(incident.since, zone),
        (incident.cause[:cause], "bold" if incident.open else ""),
        subject[:who],
        state,
        duration_of(incident, now),
        (f" {incident.summary}", "" if incident.open else DIM),
    ]
    lines = columns([cells], indent=1, gap=1, right=[5], min_widths=[1, 8, cause, who, 8, 6])
    return cut(fold(lines, None)[0], width)
