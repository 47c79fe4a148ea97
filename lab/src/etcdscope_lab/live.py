"""The live view: one screen that follows what is reported, four times a second."""

import asyncio
import time
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress

from rich.console import Console, Group
from rich.live import Live

from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.output.terminal.console import log_held
from etcdscope_lab.screen import Caption, Shown, screen

FRAME = 0.25
# More than fit on any screen.
REMEMBERED = 100


class View:
    """What is on the screen; ``publish`` takes what the watch tells."""

    def __init__(self, title: str = "") -> None:
        self.title = title
        self.caption = Caption()
        self._state: State | None = None
        self._past: deque[Incident] = deque(maxlen=REMEMBERED)

    def publish(self, effects: Sequence[Event], state: State) -> None:
        """Take the effects and the state of one judgement."""
        self._state = state
        for event in effects:
            if event.kind is EventKind.CLOSED and event.incident is not None:
                self._past.appendleft(event.incident)

    def frame(self, console: Console) -> Group:
        shown = Shown(self._state, time.time(), tuple(self._past), self.caption, self.title)
        return Group(*screen(shown, console.width, console.height))


@asynccontextmanager
async def open_live(console: Console, view: View) -> AsyncIterator[View]:
    """Show the view on its own screen, and give the terminal back as it was, whatever happens."""
    live = Live(
        view.frame(console),
        console=console,
        screen=True,
        auto_refresh=False,
        redirect_stdout=False,
        redirect_stderr=False,
    )

    async def keep_drawing() -> None:
        while True:
            live.update(view.frame(console), refresh=True)
            await asyncio.sleep(FRAME)

    with log_held(), live:
        drawing = asyncio.create_task(keep_drawing())
        try:
            yield view
        finally:
            drawing.cancel()
            with suppress(asyncio.CancelledError):
                await drawing
