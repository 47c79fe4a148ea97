"""The ``top`` application: its timelines, the selected time, and the update of the view."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from datetime import tzinfo
from typing import Any, ClassVar

from rich.segment import Segment
from textual.binding import Binding, BindingType
from textual.color import Color
from textual.filter import LineFilter

from etcdscope.output.terminal.console import log_held
from etcdscope.output.terminal.symbols import ASCII
from etcdscope.ui.top.detail_screens import Help
from etcdscope.ui.top.driver import Terminal, detach
from etcdscope.ui.top.overview_screens import ClusterScreen, FleetScreen
from etcdscope.ui.top.timeline import Timeline
from etcdscope.ui.top.timeline_app import TimelineApp
from etcdscope.ui.top.views import TimelineScreen

FRAME = 0.25


class Top(TimelineApp):
    """``etcdscope top``. ``clock``: unix seconds."""

    ENABLE_COMMAND_PALETTE = False
    BINDINGS: ClassVar[list[BindingType]] = [Binding("ctrl+c", "quit", show=False, priority=True)]
    CSS = """
    Screen { layout: vertical; background: ansi_default; }
    Rows { background: ansi_default; color: ansi_default; width: 1fr; }
    #head, #charts, #bar, #foot { height: 1; }
    #members { height: 2; }
    #below, #clusters, #body { height: 1fr; }
    #incidents, #preview { height: 1fr; }
    #preview { display: none; }
    #bar { display: none; }
    #filter { height: 1; background: ansi_default; padding: 0 1; }
    """

    def __init__(
        self,
        timelines: Sequence[Timeline],
        *,
        zone: tzinfo | None = None,
        clock: Callable[[], float] = time.time,
        ascii_only: bool = False,
    ) -> None:
        super().__init__(Terminal, zone, clock)
        self.timelines = {timeline.name: timeline for timeline in timelines}
        self._ascii_only = ascii_only

    def add(self, timeline: Timeline) -> None:
        """Add a cluster. The second one opens the view of the fleet."""
        self.timelines[timeline.name] = timeline
        if len(self.timelines) == 2:
            self.push_screen(FleetScreen(self.timelines))

    def on_mount(self) -> None:
        """Show the fleet if there are several clusters, otherwise the cluster."""
        several = len(self.timelines) > 1
        first = (
            FleetScreen(self.timelines)
            if several
            else ClusterScreen(next(iter(self.timelines.values())))
        )
        self.push_screen(first)
        self.set_interval(FRAME, self._follow)

    def _follow(self) -> None:
        if top := self._on_top():
            top.follow()

    def _on_top(self) -> TimelineScreen | None:
        """Return the current view; there is none while the app ends."""
        top = next(reversed(self.screen_stack), None)
        return top if isinstance(top, TimelineScreen) else None

    def paint(self) -> None:
        if top := self._on_top():
            top.paint()

    def help(self, timeline: Timeline) -> None:
        self.push_screen(Help(timeline))

    def get_line_filters(self) -> Sequence[LineFilter]:
        return [*super().get_line_filters(), *([_ASCII_FILTER] if self._ascii_only else [])]


class _AsciiFilter(LineFilter):
    """Replaces characters that the terminal cannot show by similar ASCII ones."""

    _table: ClassVar = str.maketrans(dict(ASCII))

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:  # noqa: ARG002
        return [
            Segment(_plain(s.text.translate(self._table)), s.style, s.control) for s in segments
        ]


def _plain(text: str) -> str:
    return text if text.isascii() else text.encode("ascii", "replace").decode()


_ASCII_FILTER = _AsciiFilter()


async def show(app: Top, feed: Coroutine[Any, Any, None]) -> None:
    """Run the app and ``feed``, which updates its timelines, until one of them ends.

    Errors: those of the feed, after the terminal has been restored.
    """
    fed = asyncio.create_task(feed)
    with log_held():
        fed.add_done_callback(lambda _: app.exit())
        try:
            await app.run_async()
        finally:
            if app.gone:
                detach()
            fed.cancel()
            await asyncio.gather(fed, return_exceptions=True)
    # Textual ends normally when it is cancelled, as if the user had quit.
    if (own := asyncio.current_task()) and own.cancelling():
        raise asyncio.CancelledError
    with suppress(asyncio.CancelledError):
        fed.result()
