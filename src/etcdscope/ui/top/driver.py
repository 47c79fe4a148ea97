"""Textual's terminal driver, made safe against terminals that close or stop reading.

Textual's own driver (8.x) then loops or blocks for ever, and the process ignores signals.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from textual.drivers.linux_driver import LinuxDriver

from etcdscope.runtime.outlet import Outlet

if TYPE_CHECKING:
    from etcdscope.ui.top.timeline_app import TimelineApp

# Seconds to wait, twice, for a terminal that stopped reading.
TIMEOUT: Final = 0.3


class Terminal(LinuxDriver):
    """The controlling terminal."""

    _app: "TimelineApp"
    _outlet: Outlet | None = None

    def start_application_mode(self) -> None:
        self._outlet = Outlet(
            self.fileno,
            lambda: self._call(self._app.terminal_is_gone),
            lambda: self._call(self._app.refresh),
        )
        super().start_application_mode()  # type: ignore[no-untyped-call]

    def write(self, data: str) -> None:
        if self._outlet:
            self._outlet.write(data.encode(errors="replace"))

    def run_input_thread(self) -> None:
        """Read keys until the app or the terminal ends."""
        try:
            super().run_input_thread()
        except OSError:
            self._call(self._app.terminal_is_gone)

    def stop_application_mode(self) -> None:
        """Restore the terminal, and drop output that it does not read."""
        if self._outlet and not self._outlet.drained(TIMEOUT):
            self._outlet.forget()
        super().stop_application_mode()

    def close(self) -> None:
        super().close()
        if self._outlet:
            self._outlet.close(TIMEOUT)
            self._outlet = None

    def _call(self, function: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # the loop has ended already
            self._loop.call_soon_threadsafe(function)


def detach() -> None:
    """Redirect the standard streams to /dev/null, so that late writes do not fail."""
    nothing = os.open(os.devnull, os.O_RDWR)
    for file in range(3):
        os.dup2(nothing, file)
    os.close(nothing)
