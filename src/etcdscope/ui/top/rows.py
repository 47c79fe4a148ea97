"""Lists of lines that scroll, are selectable, and redraw only the lines that change."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import ClassVar

from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from rich.text import Text
from textual import events
from textual.binding import Binding, BindingType
from textual.geometry import Size
from textual.message import Message
from textual.scroll_view import ScrollView
from textual.strip import Strip

from etcdscope.output.terminal.lines import harmless
from etcdscope.ui.top.row import Row

PICKED = Style(reverse=True)


class Rows(ScrollView, can_focus=False):
    """Lines that cannot be selected."""

    DEFAULT_CSS = """
    Rows { overflow-x: hidden; overflow-y: auto; scrollbar-size-vertical: 0; }
    """

    def __init__(self, **named: str) -> None:
        super().__init__(**named)  # type: ignore[arg-type]  # id and classes
        self.rows: Sequence[Row] = ()
        self._seen: list[tuple[object, ...]] = []

    def show(self, rows: Sequence[Row]) -> None:
        """Show these lines and redraw those that changed."""
        rows = [Row(harmless(row.text), row.key) for row in rows]
        seen: list[tuple[object, ...]] = [
            (r.text.plain, r.text.style, tuple(r.text.spans), r.key) for r in rows
        ]
        before, self._seen, self.rows = self._seen, seen, rows
        if len(before) != len(rows):
            self.virtual_size = Size(self.size.width, len(rows))
        for y in range(max(len(before), len(rows))):
            if before[y : y + 1] != seen[y : y + 1]:
                self.refresh_line(y)

    def render_line(self, y: int) -> Strip:
        index, base = y + self.scroll_offset.y, self.rich_style
        if not 0 <= index < len(self.rows):
            return Strip.blank(self.size.width, base)
        strip = Strip(Segment.apply_style(_drawn(self.rows[index].text, self.app.console), base))
        if self.is_picked(index):
            # Drop the colours, which would be patches in reverse video.
            base += PICKED
            strip = Strip(Segment(part.text, _bare(part.style) + PICKED) for part in strip)
        return strip.adjust_cell_length(self.size.width, base)

    def is_picked(self, _: int) -> bool:
        return False


def _drawn(text: Text, console: Console) -> Iterable[Segment]:
    """Return a line's segments. rich ignores the style of a text without spans."""
    if text.spans:
        return text.render(console, end="")
    return [Segment(text.plain, console.get_style(text.style))]


def _bare(style: Style | None) -> Style:
    return Style(bold=style.bold, meta=style.meta or None) if style else Style()


class SelectableRows(Rows, can_focus=True):
    """Lines that can be selected by key or mouse."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "move(-1)", show=False),
        Binding("down,j", "move(1)", show=False),
        Binding("enter", "open", show=False),
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown,space", "page(1)", show=False),
        Binding("home", "end(-1)", show=False),
        Binding("end", "end(1)", show=False),
    ]

    @dataclass
    class Opened(Message):
        """The user opened a line."""

        key: str

    class Moved(Message):
        """The cursor moved."""

    def __init__(self, **named: str) -> None:
        super().__init__(**named)
        self.key = ""

    @property
    def cursor(self) -> int | None:
        """Return the index of the selected line."""
        return next((i for i, r in enumerate(self.rows) if r.key and r.key == self.key), None)

    def show(self, rows: Sequence[Row]) -> None:
        """Show these lines. The same row stays selected, also if it has moved."""
        before = self.cursor or 0
        super().show(rows)
        if self.cursor is None:
            at = min(before, max(len(rows) - 1, 0))
            near = [*range(at, len(rows)), *range(at, -1, -1)]
            self.pick(next((rows[i].key for i in near if rows[i].key), ""), follow=False)

    def pick(self, key: str, *, follow: bool = True) -> None:
        if key == self.key:
            return
        before, self.key = self.cursor, key
        for line in (before, self.cursor):
            if line is not None:
                self.refresh_line(line)
        if follow and self.cursor is not None:
            self._into_view(self.cursor)
        self.post_message(self.Moved())

    def is_picked(self, index: int) -> bool:
        """Return whether the line is selected; only the focused list shows a cursor."""
        return self.has_focus and bool(self.key) and self.rows[index].key == self.key

    # --- keys and mouse ------------------------------------------------------------------------

    def action_move(self, by: int) -> None:
        """Select the next selectable line if it is near, otherwise scroll by one line."""
        at = self.cursor
        if at is None:
            self.scroll_relative(y=by, animate=False)
            return
        lines = range(at + by, len(self.rows) if by > 0 else -1, by)
        target = next((i for i in lines if self.rows[i].key), None)
        top, height = self.scroll_offset.y, self.size.height
        if target is not None and top - 1 <= target <= top + height:
            self.pick(self.rows[target].key)
        else:
            self.scroll_relative(y=by, animate=False)

    def action_page(self, by: int) -> None:
        """Scroll by one screen and move the cursor there."""
        self.scroll_relative(y=by * max(self.size.height - 1, 1), animate=False)
        self._picks_from(self.scroll_target_y)

    def action_end(self, by: int) -> None:
        self.scroll_to(y=0 if by < 0 else len(self.rows), animate=False)
        keys = [r.key for r in self.rows if r.key]
        if keys:
            self.pick(keys[0 if by < 0 else -1], follow=False)

    def action_open(self) -> None:
        if self.key:
            self.post_message(self.Opened(self.key))

    def on_click(self, event: events.Click) -> None:
        index = int(event.y) + self.scroll_offset.y
        if 0 <= index < len(self.rows) and (key := self.rows[index].key):
            self.pick(key, follow=False)
            self.post_message(self.Opened(key))

    def on_focus(self) -> None:
        self.refresh()

    def on_blur(self) -> None:
        self.refresh()

    def _picks_from(self, top: float) -> None:
        keys = [r.key for r in self.rows[int(top) : int(top) + self.size.height] if r.key]
        if keys:
            self.pick(keys[0], follow=False)

    def _into_view(self, line: int) -> None:
        top, height = self.scroll_offset.y, self.size.height
        if line < top:
            self.scroll_to(y=line, animate=False)
        elif line >= top + height:
            self.scroll_to(y=line - height + 1, animate=False)
