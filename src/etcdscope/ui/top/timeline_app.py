"""What all views share: the selected time and time span, the time zone, and brief notices."""

import signal
from collections.abc import Callable
from datetime import tzinfo

from textual.app import App
from textual.driver import Driver

from etcdscope.ui.top.charts import SPANS
from etcdscope.ui.top.timeline import Timeline

NOTICE_SECONDS = 4.0  # a notice replaces the key hints for this long


class TimelineApp(App[None]):
    """The app as its views see it. ``clock``: unix seconds. ``when``: the selected time, or now.

    ``gone``: the app ended because its terminal was closed.
    """

    def __init__(
        self, driver: type[Driver], zone: tzinfo | None, clock: Callable[[], float]
    ) -> None:
        super().__init__(driver_class=driver, ansi_color=True)
        self.theme = "ansi-dark"
        self.zone = zone
        self.clock = clock
        self.when: float | None = None
        self.gone = False
        self.first_view_depth = 2  # the default screen of Textual and the first view
        self._span = 0
        self._notice, self._noticed_at = "", 0.0

    @property
    def span(self) -> float:
        return SPANS[self._span]

    def widen(self, by: int) -> None:
        self._span = min(max(self._span + by, 0), len(SPANS) - 1)

    @property
    def notice(self) -> str:
        return self._notice if self.clock() - self._noticed_at < NOTICE_SECONDS else ""

    def notify_briefly(self, text: str) -> None:
        """Show a notice in place of the key hints for some seconds."""
        self._notice, self._noticed_at = text, self.clock()
        self.paint()

    def paint(self) -> None:
        """Draw the current view again."""
        raise NotImplementedError

    def help(self, timeline: Timeline) -> None:
        raise NotImplementedError

    def terminal_is_gone(self) -> None:
        """End as after SIGHUP, which the kernel only sends to the leader of the session."""
        if not self.gone:
            self.gone = True
            signal.raise_signal(signal.SIGHUP)
