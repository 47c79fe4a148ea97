"""The detail views: incident, member, explanation, key counts, blind spots, help."""

from collections.abc import Sequence
from typing import ClassVar

from rich.text import Text
from textual.binding import Binding, BindingType

from etcdscope.model.public.reshaping import parse_iso_time
from etcdscope.model.text.incident_body import PAST_STEPS, WHAT_TO_DO
from etcdscope.tools.explain import explain, page
from etcdscope.ui.top import foot, keyspace, pages
from etcdscope.ui.top.cluster import INCIDENT, find
from etcdscope.ui.top.foot import KeyHint
from etcdscope.ui.top.registry import page as keys_page
from etcdscope.ui.top.row import Row, plain
from etcdscope.ui.top.rows import SelectableRows
from etcdscope.ui.top.timeline import Timeline
from etcdscope.ui.top.views import BACK, HELP, QUIT, TextScreen

# Keys are counted once an hour, but the first count should appear soon.
REFRESH_SECONDS = 10.0
_RUNBOOK = (WHAT_TO_DO, PAST_STEPS)


class Commands(TextScreen):
    """A page with commands that can be copied."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("c,y", "copy", show=False)]

    def action_copy(self) -> None:
        if command := pages.command_of(self.query_one("#body", SelectableRows).key):
            self.app.copy_to_clipboard(command)
            self.top.notify_briefly(f"Copied, if your terminal supports it: {command}")
        else:
            self.top.notify_briefly("No command is selected.")

    def on_selectable_rows_opened(self) -> None:
        self.action_copy()


class IncidentScreen(Commands):
    """One incident. ``runbook``: scroll to its runbook."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("r", "runbook", show=False),
        Binding("e", "explain", show=False),
    ]

    def __init__(self, timeline: Timeline, ident: str, *, runbook: bool = False) -> None:
        super().__init__(timeline)
        self.ident = ident
        self._runbook = runbook
        incident = next(
            (e.incident for e in reversed(timeline.events) if e.incident.id == ident), None
        )
        self.cause = incident.cause if incident else ident.partition("/")[0]
        self.place = self.cause

    def keys(self) -> Sequence[KeyHint]:
        return (
            KeyHint("⏎", "copy command", "screen.copy"),
            KeyHint("r", "runbook", "screen.runbook"),
            KeyHint("e", "explain", "screen.explain"),
            KeyHint("t", "time", "screen.time"),
            BACK,
            HELP,
            QUIT,
        )

    def body(self) -> list[Row]:
        cursor = self.cursor()
        found = find(cursor, self.ident)
        if found is None:
            return plain(Text(), Text("   This incident started later.", "dim"))
        self.cause = self.place = found.cause
        return pages.incident(cursor, found, self.width)

    def on_mount(self) -> None:
        """Scroll before the first frame, so that the next key already acts on the runbook."""
        super().on_mount()
        if self._runbook:
            self.action_runbook()

    def action_runbook(self) -> None:
        body = self.query_one("#body", SelectableRows)
        at = next((i for i, r in enumerate(body.rows) if r.text.plain.strip() in _RUNBOOK), None)
        if at is None:
            self.top.notify_briefly("This incident has no runbook.")
            return
        commands = [r.key for r in body.rows[at:] if r.key]
        body.scroll_to(y=at, animate=False, force=True)  # it may have no size yet
        if commands:
            body.pick(commands[0], follow=False)

    def action_explain(self) -> None:
        self.app.push_screen(ExplainScreen(self.timeline, self.cause))


class MemberScreen(TextScreen):
    """One member."""

    def __init__(self, timeline: Timeline, member: str) -> None:
        super().__init__(timeline)
        self.member = member

    def keys(self) -> Sequence[KeyHint]:
        return (
            KeyHint("⏎", "open incident", "screen.open"),
            KeyHint("+ -", "zoom", "screen.span(1)"),
            KeyHint("t", "time", "screen.time"),
            BACK,
            HELP,
            QUIT,
        )

    def body(self) -> list[Row]:
        cursor = self.cursor()
        snapshot = cursor.snapshot
        known = snapshot.verdict.members if snapshot else ()
        shown = next((m for m in known if m.id == self.member), None)
        if snapshot is None or shown is None:
            return plain(Text(), Text("   It was not a member at that time.", "dim"))
        self.place = shown.name
        return pages.member(cursor, snapshot, shown, self.top.span, self.width)

    def on_selectable_rows_opened(self, event: SelectableRows.Opened) -> None:
        ident = event.key.removeprefix(INCIDENT)
        self.app.push_screen(IncidentScreen(self.timeline, ident))


class ExplainScreen(TextScreen):
    """The documentation of a cause."""

    def __init__(self, timeline: Timeline, cause: str) -> None:
        super().__init__(timeline)
        self.cause = cause
        self.place = f"explain {cause}"

    def body(self) -> list[Row]:
        found = explain(self.cause)
        if found is None:
            return plain(Text("   This cause has no documentation.", "dim"))
        return pages.lines_of(page(found, min(self.width - 3, pages.READABLE)))


class RegistryScreen(Commands):
    """Key counts by resource and namespace. Only the latest count is known."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("g", "back", show=False)]
    place = "registry"

    def __init__(self, timeline: Timeline) -> None:
        super().__init__(timeline)
        self._known: keyspace.KeyspaceStatus | None = None

    def keys(self) -> Sequence[KeyHint]:
        copy = (KeyHint("⏎", "copy command", "screen.copy"),)
        return (*(copy if self._known and self._known.run else ()), BACK, HELP, QUIT)

    def body(self) -> list[Row]:
        cursor, known = self.cursor(), self._known
        if cursor.when and known and known.counted and parse_iso_time(known.counted.at) > cursor.at:
            known = keyspace.KeyspaceStatus(why=keyspace.COUNTED_LATER)
        return keys_page(known, cursor.at, self.width, self.zone)

    def on_mount(self) -> None:
        super().on_mount()
        self._refresh()
        self.set_interval(REFRESH_SECONDS, self._refresh)

    def _refresh(self) -> None:
        self.run_worker(self._count(), exclusive=True)

    async def _count(self) -> None:
        self._known = await self.timeline.keys()
        self.paint()


class BlindSpotScreen(TextScreen):
    """The blind spots."""

    place = "blind spots"

    def body(self) -> list[Row]:
        snapshot = self.cursor().snapshot
        return pages.blind(snapshot, self.width) if snapshot else []


class Help(TextScreen):
    """Keys, symbols and columns."""

    place = "help"

    def body(self) -> list[Row]:
        return foot.help_page(self.width)

    def action_help(self) -> None:
        self.action_back()
