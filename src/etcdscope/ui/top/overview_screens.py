"""The first views: the fleet, if there are several clusters, and one cluster."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal
from textual.widgets import Input

from etcdscope.output.terminal.symbols import DIM
from etcdscope.ui.top import charts, cluster, fleet, pages, timebar, traffic
from etcdscope.ui.top.cluster import BLIND_SPOTS, INCIDENT, MEMBER, Cursor
from etcdscope.ui.top.detail_screens import (
    BlindSpotScreen,
    ExplainScreen,
    IncidentScreen,
    MemberScreen,
    RegistryScreen,
)
from etcdscope.ui.top.foot import KeyHint
from etcdscope.ui.top.row import Row, plain
from etcdscope.ui.top.rows import Rows, SelectableRows
from etcdscope.ui.top.timeline import ClusterSnapshot, Timeline
from etcdscope.ui.top.views import BACK, HELP, QUIT, TimeBar, TimelineScreen, set_height

# Screens with this many columns show the selected incident beside the list.
WIDE = 150
LEAST = 3  # lines of incidents that charts must leave room for
TALL = 15  # with more free lines, the traffic gets charts too


class Filtered(TimelineScreen):
    """A view with a filter for its list."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("slash", "filter", show=False)]
    chosen = "#incidents"

    def __init__(self, timeline: Timeline) -> None:
        super().__init__(timeline)
        self.words = ""

    def filter_line(self) -> Input:
        line = Input(
            placeholder="show rows that contain all these words", compact=True, id="filter"
        )
        line.display = False
        return line

    def filter_keys(self) -> tuple[KeyHint, ...]:
        return (KeyHint("/", self.words or "filter", "screen.filter"),)

    def action_filter(self) -> None:
        line = self.query_one(Input)
        line.display = True
        line.focus()

    def on_input_changed(self, event: Input.Changed) -> None:
        """Filter while the user types."""
        self.words = event.value
        self.paint()

    def on_input_submitted(self) -> None:
        """Return to the list and keep the filter."""
        self._leave_filter()

    def action_back(self) -> None:
        line = self.query_one(Input)
        if line.display or self.words:
            line.value = self.words = ""
            self._leave_filter()
        else:
            super().action_back()

    def _leave_filter(self) -> None:
        self.query_one(Input).display = False
        self.query_one(self.chosen).focus()
        self.paint()


class ClusterScreen(Filtered):
    """One cluster: verdict, members, charts, incidents."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("m", "members", show=False),
        Binding("r", "runbook", show=False),
        Binding("e", "explain", show=False),
        Binding("b", "blind", show=False),
        Binding("c", "chart", show=False),
        Binding("g", "registry", show=False),
    ]

    def __init__(self, timeline: Timeline) -> None:
        super().__init__(timeline)
        self._first = 0
        self._drawn: tuple[object, ...] = ()

    def compose(self) -> ComposeResult:
        yield Rows(id="head")
        yield SelectableRows(id="members")
        yield Rows(id="charts")
        with Horizontal(id="below"):
            yield SelectableRows(id="incidents")
            yield Rows(id="preview")
        yield TimeBar(id="bar")
        yield self.filter_line()
        yield Rows(id="foot")

    def on_mount(self) -> None:
        super().on_mount()
        self.query_one("#incidents").focus()

    def keys(self) -> Sequence[KeyHint]:
        back = (BACK,) if len(self.app.screen_stack) > self.top.first_view_depth else ()
        return (
            KeyHint("⏎", "open", "screen.open"),
            KeyHint("r", "runbook", "screen.runbook"),
            KeyHint("m", "members", "screen.members"),
            KeyHint("t", "time", "screen.time"),
            *self.filter_keys(),
            KeyHint("c", "chart", "screen.chart"),
            KeyHint("g", "registry", "screen.registry"),
            *back,
            HELP,
            QUIT,
        )

    # --- paint -----------------------------------------------------------------------------------

    def draw(self) -> None:
        width, cursor = self.app.size.width, self.cursor()
        head = self.paint_head(cluster.head(cursor, width))
        if (snapshot := cursor.snapshot) is not None:
            members = self._paint_members(snapshot, width)
            self._paint_incidents(cursor, snapshot, width)
            self._paint_details(cursor, snapshot, self.app.size.height - head - members)
        self.paint_foot(width)

    def _paint_details(self, cursor: Cursor, snapshot: ClusterSnapshot, room: int) -> None:
        """Draw charts and preview once a second, or at once after a key press."""
        picked = self._incidents.key
        shown = (self.top.when, self.top.span, self._first, self.app.size, room, picked)
        if (drawn := (*shown, int(snapshot.at), snapshot.stale)) != self._drawn:
            self._drawn = drawn
            self._paint_charts(snapshot, self.width, room)
            self._paint_preview(cursor, snapshot, picked)

    def _paint_members(self, snapshot: ClusterSnapshot, width: int) -> int:
        rows = [*cluster.members(snapshot, width), *plain(self.separator(width))]
        lines = min(len(rows), max(self.app.size.height // 2, 3))
        self.query_one("#members", SelectableRows).show(rows)
        set_height(self.query_one("#members"), lines)
        return lines

    def _paint_charts(self, snapshot: ClusterSnapshot, width: int, room: int) -> None:
        """Show the members' charts; a tall screen also gets the traffic and all other charts."""
        verdict, span, rule = snapshot.verdict, self.top.span, self.separator(width)
        snapshots = self.timeline.between(snapshot.at - span, snapshot.at)
        lanes = charts.lanes(snapshots, verdict)
        height, room = len(lanes) + 2, room - LEAST - 2
        lines: list[Text] = []
        if verdict.members and height <= room:
            above = [*traffic.charts(snapshots, snapshot, span, width), rule] if room > TALL else []
            lines += above if len(above) + height <= room else []
            # Beyond the first row of charts, leave half of the room to an incident and its preview.
            spare = (room // 2 if snapshot.incidents else room) - len(lines)
            rows = charts.rows_from(self._first, width)[: max(spare // height, 1)]
            for measures in rows:
                drawn = charts.charts(snapshots, lanes, measures, snapshot.at, span, width)
                lines += [*drawn, rule]
        panel = self.query_one("#charts", Rows)
        panel.show(plain(*lines))
        set_height(panel, len(lines))

    def _paint_incidents(self, cursor: Cursor, snapshot: ClusterSnapshot, width: int) -> None:
        listed = self._incidents
        rows = cluster.incidents(cursor, snapshot, self.words, width)
        if width >= WIDE and any(row.key for row in rows):
            rows = cluster.incidents(cursor, snapshot, self.words, width // 2)
        had_incidents = any(row.key.startswith(INCIDENT) for row in listed.rows)
        listed.show(rows)
        if not had_incidents and rows[0].key.startswith(INCIDENT):
            listed.pick(
                rows[0].key
            )  # otherwise the cursor and the preview would stay on a blind spot

    def _paint_preview(self, cursor: Cursor, snapshot: ClusterSnapshot, key: str) -> None:
        """Show the selected row in detail beside the list, if the screen is wide enough."""
        preview, shown = self.query_one("#preview", Rows), bool(key) and self.width >= WIDE
        if preview.display != shown:
            preview.display = shown
        if not shown:
            return
        width = self.width - self.width // 2 - 3
        found = (
            cluster.find(cursor, key.removeprefix(INCIDENT)) if key.startswith(INCIDENT) else None
        )
        blind = pages.blind(snapshot, width) if key.startswith(BLIND_SPOTS) else []
        rows = blind if found is None else pages.incident(cursor, found, width)
        side = Text(" │ ", DIM if cursor.when is None else timebar.PAST)
        blank = [Row(Text())] * (self.app.size.height - len(rows))
        beside = (Text().append_text(side).append_text(r.text) for r in (*rows, *blank))
        preview.show(plain(*beside))

    # --- actions --------------------------------------------------------------------------------

    def on_selectable_rows_moved(self) -> None:
        self.paint()

    def on_selectable_rows_opened(self, event: SelectableRows.Opened) -> None:
        key = event.key
        if key.startswith(INCIDENT):
            self.app.push_screen(IncidentScreen(self.timeline, key.removeprefix(INCIDENT)))
        elif key.startswith(MEMBER):
            self.app.push_screen(MemberScreen(self.timeline, key.removeprefix(MEMBER)))
        else:
            self.action_blind()

    def action_runbook(self) -> None:
        if ident := self._picked:
            self.app.push_screen(IncidentScreen(self.timeline, ident, runbook=True))

    def action_explain(self) -> None:
        if found := cluster.find(self.cursor(), self._picked):
            self.app.push_screen(ExplainScreen(self.timeline, found.cause))

    def action_members(self) -> None:
        """Move the focus between members and incidents."""
        members = self.query_one("#members", SelectableRows)
        (self._incidents if members.has_focus else members).focus()

    def action_blind(self) -> None:
        self.app.push_screen(BlindSpotScreen(self.timeline))

    def action_registry(self) -> None:
        self.app.push_screen(RegistryScreen(self.timeline))

    def action_chart(self) -> None:
        self._first = (self._first + 1) % len(charts.MEASURES)
        self.paint()

    @property
    def _incidents(self) -> SelectableRows:
        return self.query_one("#incidents", SelectableRows)

    @property
    def _picked(self) -> str:
        """Return the selected incident, or the first one."""
        keys = [self._incidents.key, *(r.key for r in self._incidents.rows)]
        found = next((key for key in keys if key.startswith(INCIDENT)), "")
        return found.removeprefix(INCIDENT)


class FleetScreen(Filtered):
    """All clusters, the most severe first."""

    chosen = "#clusters"

    def __init__(self, timelines: Mapping[str, Timeline]) -> None:
        super().__init__(next(iter(timelines.values())))
        self.timelines = timelines
        self._worst = ""

    def compose(self) -> ComposeResult:
        yield Rows(id="head")
        yield SelectableRows(id="clusters")
        yield TimeBar(id="bar")
        yield self.filter_line()
        yield Rows(id="foot")

    def on_mount(self) -> None:
        super().on_mount()
        self.query_one("#clusters").focus()

    def keys(self) -> Sequence[KeyHint]:
        return (
            KeyHint("⏎", "open", "screen.open"),
            KeyHint("t", "time", "screen.time"),
            *self.filter_keys(),
            HELP,
            QUIT,
        )

    def draw(self) -> None:
        width = self.app.size.width
        clusters = [self.cursor(timeline) for timeline in self.timelines.values()]
        # Take the time from a cluster with current data, if there is one.
        watched = (t for t in self.timelines.values() if t.now and not t.trouble)
        self.timeline = next(watched, self.timeline)
        self.paint_head(fleet.head(self.cursor(), clusters, width))
        self._show(fleet.rows(clusters, self.words, width))
        self.paint_foot(width)

    def _show(self, rows: Sequence[Row]) -> None:
        """Keep the worst cluster selected while states arrive, unless the user chose another."""
        listed = self.query_one("#clusters", SelectableRows)
        follows_worst = listed.key == self._worst
        listed.show(rows)
        self._worst = next((row.key for row in rows if row.key), "")
        if follows_worst:
            listed.pick(self._worst, follow=False)

    def on_selectable_rows_opened(self, event: SelectableRows.Opened) -> None:
        self.app.push_screen(ClusterScreen(self.timelines[event.key.removeprefix(fleet.CLUSTER)]))
