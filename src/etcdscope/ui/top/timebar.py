"""The time bar: incidents on a line from the first snapshot to now, and the selected time."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import tzinfo

from rich.text import Text

from etcdscope.model.incident import EventKind
from etcdscope.model.text.formatting import clock, duration, zone_name
from etcdscope.output.terminal.symbols import DIM, OK, SEVERITIES
from etcdscope.ui.top.timeline import IncidentEvent, Timeline

PAST = "yellow"
HERE = "●"
# The engine evaluates four times a second. After this many seconds without one, etcdscope hangs.
STALLED = 5.0


@dataclass(frozen=True, slots=True)
class Bar:
    """Maps times to columns of a line that is ``width`` columns wide."""

    begin: float
    end: float
    width: int

    @property
    def room(self) -> tuple[int, int]:
        """Return the first column of the line and its length, without the labels."""
        return 13, max(self.width - 13 - 8, 1)

    def column(self, at: float) -> int:
        _, columns = self.room
        whole = max(self.end - self.begin, 1.0)
        return min(max(int((at - self.begin) / whole * columns), 0), columns - 1)

    def time_at(self, x: int) -> float:
        first, columns = self.room
        share = min(max((x - first) / max(columns - 1, 1), 0.0), 1.0)
        return self.begin + share * (self.end - self.begin)


def bar(timeline: Timeline, when: float | None, width: int, zone: tzinfo | None = None) -> Text:
    """Return the bar, with a symbol for each opened and closed incident."""
    assert timeline.now is not None
    line = Bar(timeline.began, timeline.now.at, width)
    signs = ["─"] * line.room[1]
    styles = [DIM] * line.room[1]
    for event in _ranked(timeline.events):
        column = line.column(event.at)
        sign = OK if event.kind is EventKind.CLOSED else SEVERITIES[event.incident.severity]
        if event.at >= timeline.began:
            signs[column], styles[column] = sign.shape, sign.style
    if when is not None:
        cursor = line.column(when)
        signs[cursor], styles[cursor] = HERE, f"bold {PAST}"
    text = Text(f" ◀ {clock(timeline.began, zone):9} ", style=DIM)
    for shape, style in zip(signs, styles, strict=True):
        text.append(shape, style=style)
    return text.append("  now ▶ ", style=DIM if when is not None else "bold")


def _ranked(events: Iterable[IncidentEvent]) -> list[IncidentEvent]:
    """Sort events so that the most important are drawn last, on top."""
    shown = [e for e in events if e.kind is not EventKind.CHANGED]
    return sorted(shown, key=lambda e: (e.kind is EventKind.OPENED, e.incident.severity))


def time_label(
    timeline: Timeline, when: float | None, now: float, zone: tzinfo | None = None
) -> Text:
    """Return the right end of the heading: live, or the selected time."""

    def time(at: float) -> str:
        return f"{clock(at, zone)} {zone_name(at, zone)}"

    if when is not None:
        ago = duration(max(now - when, 0.0))
        return Text(f" as of {time(when)}, {ago} ago ", style=f"bold reverse {PAST}")
    if timeline.trouble:
        last = f"last seen {time(timeline.now.at)} " if timeline.now else "not connected yet "
        return Text(last, style="bold red")
    if timeline.now and (age := now - timeline.clock_offset - timeline.now.at) > STALLED:
        return Text(f"no update for {duration(age)} ", style="bold yellow")
    return Text(f"{time(now)} live ", style=DIM)
