"""The base of all views: heading, key hints, time travel and navigation."""

from collections.abc import Sequence
from datetime import tzinfo
from typing import ClassVar, cast

from rich.text import Text
from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.screen import Screen
from textual.widget import Widget

from etcdscope.output.terminal.symbols import DIM
from etcdscope.ui.top import foot, timebar
from etcdscope.ui.top.cluster import Cursor, title_line
from etcdscope.ui.top.foot import KeyHint
from etcdscope.ui.top.headline import rule
from etcdscope.ui.top.row import Row, plain
from etcdscope.ui.top.rows import Rows, SelectableRows
from etcdscope.ui.top.timeline import Timeline
from etcdscope.ui.top.timeline_app import TimelineApp

# Screens with this many lines always show the time bar, smaller ones only during time travel.
TIME_BAR_FROM = 30
HELP, QUIT = KeyHint("?", "help", "screen.help"), KeyHint("q", "quit", "app.quit")
BACK = KeyHint("esc", "back", "screen.back")
TRAVEL = (
    KeyHint("←", "earlier", "screen.travel(-1)"),
    KeyHint("→", "later", "screen.travel(1)"),
    KeyHint("p", "previous event", "screen.event(-1)"),
    KeyHint("n", "next event", "screen.event(1)"),
    KeyHint("esc", "now", "screen.back"),
    HELP,
    QUIT,
)


def set_height(widget: Widget, lines: int) -> None:
    """Set the height of a widget, but only if it changes, since each layout takes time."""
    if widget.display != bool(lines):
        widget.display = bool(lines)
    if (now := widget.styles.height) is None or now.value != lines:
        widget.styles.height = lines


class TimeBar(Rows):
    """The time bar. A click on it selects that time."""

    def on_click(self, event: events.Click) -> None:
        cast("TimelineScreen", self.screen).go_to_column(int(event.x))


class TimelineScreen(Screen[None]):
    """A view of one cluster, or of all. Each view implements ``draw``, which must be fast."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,backspace", "back", show=False),
        Binding("question_mark,h,f1", "help", show=False),
        Binding("t", "time", show=False),
        Binding("left", "travel(-1)", show=False),
        Binding("right", "travel(1)", show=False),
        Binding("shift+left,left_square_bracket", "travel(-10)", show=False),
        Binding("shift+right,right_square_bracket", "travel(10)", show=False),
        Binding("p", "event(-1)", show=False),
        Binding("n", "event(1)", show=False),
        Binding("plus,equals_sign", "span(1)", show=False),
        Binding("minus", "span(-1)", show=False),
        Binding("q", "app.quit", show=False),
    ]

    def __init__(self, timeline: Timeline) -> None:
        super().__init__()
        self.timeline = timeline
        self._ready = False

    @property
    def top(self) -> TimelineApp:
        return cast("TimelineApp", self.app)

    @property
    def width(self) -> int:
        return self.app.size.width

    @property
    def zone(self) -> tzinfo | None:
        return self.top.zone

    def cursor(self, timeline: Timeline | None = None) -> Cursor:
        return Cursor(timeline or self.timeline, self.top.when, self.top.clock(), self.zone)

    def paint(self) -> None:
        """Draw the view if its widgets exist."""
        if self._ready and self.query("#foot"):
            self.draw()

    def draw(self) -> None:
        raise NotImplementedError

    def follow(self) -> None:
        """Update the view; called four times a second."""
        self.paint()

    def keys(self) -> Sequence[KeyHint]:
        return (BACK, HELP, QUIT)

    # --- parts -----------------------------------------------------------------------------------

    def separator(self, width: int) -> Text:
        """Return a horizontal rule, in another colour during time travel."""
        return rule(width, DIM if self.top.when is None else timebar.PAST)

    def paint_head(self, lines: Sequence[Text]) -> int:
        """Show these lines above a rule; return the height of both."""
        head = self.query_one("#head", Rows)
        head.show(plain(*lines, self.separator(self.width)))
        set_height(head, len(lines) + 1)
        return len(lines) + 1

    def paint_foot(self, width: int) -> None:
        bar = self.query_one(TimeBar)
        travelling = self.top.when is not None
        shown = self.timeline.now is not None and (
            travelling or self.top.size.height >= TIME_BAR_FROM
        )
        set_height(bar, int(shown))
        if shown:
            bar.show(plain(timebar.bar(self.timeline, self.top.when, width, self.zone)))
        keys = TRAVEL if travelling else self.keys()
        self.query_one("#foot", Rows).show(plain(foot.foot(keys, width, self.top.notice)))

    def on_mount(self) -> None:
        self._ready = True
        self.paint()

    def on_resize(self) -> None:
        self.call_after_refresh(self.paint)

    def on_screen_resume(self) -> None:
        self.paint()

    # --- navigation ------------------------------------------------------------------------------

    def action_back(self) -> None:
        """Return to the present, or else to the previous view."""
        if self.top.when is not None:
            self.top.when = None
            self.paint()
        elif len(self.app.screen_stack) > self.top.first_view_depth:
            self.app.pop_screen()

    def action_help(self) -> None:
        self.top.help(self.timeline)

    def action_open(self) -> None:
        """Open the selected row of the focused list, or of the last list."""
        focused = self.focused
        (
            focused if isinstance(focused, SelectableRows) else self.query(SelectableRows).last()
        ).action_open()

    def action_time(self) -> None:
        """Freeze the view at the current time, or return to the present."""
        self._at(self.timeline.now.at if self.top.when is None and self.timeline.now else None)

    def action_travel(self, seconds: int) -> None:
        if self.timeline.now is not None:
            now = self.timeline.now.at
            self._at(now + seconds if self.top.when is None else self.top.when + seconds)

    def action_event(self, by: int) -> None:
        """Go to the previous or next time at which an incident opened or closed."""
        cursor = self.cursor().at
        times = [
            at
            for at in self.timeline.event_times()
            if (at < cursor - 0.01 if by < 0 else at > cursor)
        ]
        if times:
            self._at(times[-1] if by < 0 else times[0])
        elif by > 0:
            self._at(None)
        else:
            self.top.notify_briefly("No earlier event since this view started.")

    def action_span(self, by: int) -> None:
        self.top.widen(by)
        self.paint()

    def go_to_column(self, x: int) -> None:
        if self.timeline.now is not None:
            now = self.timeline.now.at
            at = timebar.Bar(self.timeline.began, now, self.app.size.width).time_at(x)
            self._at(at if at < now - 0.5 else None)

    def _at(self, when: float | None) -> None:
        now = self.timeline.now.at if self.timeline.now else 0.0
        if when is not None and self.top.when is not None and when >= now:
            when = None  # the end of the bar is the present
        self.top.when = None if when is None else max(when, self.timeline.began)
        self.paint()


class TextScreen(TimelineScreen):
    """A view with a heading and one scrollable page."""

    place = ""
    _second = 0

    def follow(self) -> None:
        """Update once a second, which is enough for text."""
        if (second := int(self.top.clock())) != self._second:
            self._second = second
            self.paint()

    def compose(self) -> ComposeResult:
        yield Rows(id="head")
        yield SelectableRows(id="body")
        yield TimeBar(id="bar")
        yield Rows(id="foot")

    def on_mount(self) -> None:
        super().on_mount()
        self.query_one("#body").focus()

    def draw(self) -> None:
        width = self.width
        self.paint_head([title_line(self.cursor(), width, self.place)])
        self.query_one("#body", SelectableRows).show(self.body())
        self.paint_foot(width)

    def body(self) -> list[Row]:
        raise NotImplementedError
