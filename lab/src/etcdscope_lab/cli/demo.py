"""demo."""

import sys
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli import FAILED
from etcdscope.cli.flags.access import Output
from etcdscope.cli.process.running import run
from etcdscope.clients.etcd.errors import SettingsError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from rich.console import Console

    from etcdscope.agent.monitoring.fleet import Publish
    from etcdscope_lab.demo import Demo
    from etcdscope_lab.tour import ShowCaption, StopResult, TourStop, TourTiming


def demo(
    *,
    fast: Annotated[
        bool,
        Parameter(
            help="Skip the pauses for reading. The demo then takes about a minute.", negative=""
        ),
    ] = False,
    once: Annotated[
        str | None, Parameter(help="Inject only this fault: kill, freeze, isolate, slow or quorum.")
    ] = None,
    plain: Annotated[
        bool,
        Parameter(
            help="Print plain lines instead of the live view, even on a terminal.", negative=""
        ),
    ] = False,
    browser: Annotated[
        bool, Parameter(help="Open the web UI in the desktop's browser.", negative="--no-browser")
    ] = True,
    listen: Annotated[
        str, Parameter(help="Address of the web UI. Port 0 selects a free port.")
    ] = "127.0.0.1:0",
    output: Output = Output(),
) -> int:
    """Start a local cluster, inject five faults and show each diagnosis. Takes three minutes.

    In a terminal, the cluster and its web UI then stay up until Ctrl-C.
    """
    from etcdscope.output.terminal.console import open_console, print_lines
    from etcdscope_lab.tour import FAST, SLOW
    from etcdscope_lab.tour_text import summary

    output.open_log()
    console = open_console(colour=output.color)
    results: list[StopResult] = []
    wanted = _Wanted(_stops(once), FAST if fast else SLOW, listen, browser, results)
    try:
        run(_show(console, wanted, lines=plain or not console.is_terminal))
    except KeyboardInterrupt:
        if len(results) < len(wanted.stops):
            raise
    finally:
        if results:
            print_lines(console, summary(results))
    return 0 if results and all(result.correct for result in results) else FAILED


def _stops(once: str | None) -> "Sequence[TourStop]":
    from etcdscope_lab.tour import STOPS

    chosen = [stop for stop in STOPS if once in (None, stop.name)]
    if not chosen:
        names = ", ".join(stop.name for stop in STOPS)
        raise SettingsError(f"--once {once}: unknown; write one of {names}.")
    return chosen


@dataclass(frozen=True, slots=True)
class _Wanted:
    """The arguments of the command; each finished stop is added to ``results``."""

    stops: "Sequence[TourStop]"
    timing: "TourTiming"
    listen: str
    browser: bool
    results: "list[StopResult]"

    def demo(
        self, report: "Publish", show_caption: "ShowCaption", served: "Callable[[str], None]"
    ) -> "Demo":
        """Return the demo for one kind of output; ``served`` shows the URL of the page."""
        from etcdscope_lab.browser import open_page
        from etcdscope_lab.demo import Demo

        def opened(url: str) -> None:
            served(url)
            if self.browser:
                open_page(url)

        return Demo(
            stops=self.stops,
            timing=self.timing,
            listen=self.listen,
            report=report,
            show_caption=show_caption,
            served=opened,
            done=self.results.append,
            stay=sys.stdin.isatty() and sys.stdout.isatty(),
        )


async def _show(console: "Console", wanted: _Wanted, *, lines: bool) -> None:
    from etcdscope_lab.demo import demo as show

    if lines:
        await show(_in_lines(console, wanted))
        return
    from etcdscope_lab.live import View, open_live
    from etcdscope_lab.screen import Caption

    view = View("demo")

    def caption(title: str, text: str) -> None:
        total = len(wanted.stops)
        step = f"{min(len(wanted.results) + 1, total)}/{total}  "
        view.caption = Caption(f"{step}{title}", text)

    def served(url: str) -> None:
        view.title = f"demo  {url}"

    async with open_live(console, view):
        await show(wanted.demo(view.publish, caption, served))


def _in_lines(console: "Console", wanted: _Wanted) -> "Demo":
    from etcdscope.output.terminal.console import print_lines, width_of
    from etcdscope.output.terminal.text import EventPrinter
    from etcdscope_lab.tour_text import caption

    printer = EventPrinter()

    def print_caption(title: str, text: str) -> None:
        print_lines(console, caption(time.time(), title, text, width_of(console)))

    return wanted.demo(
        lambda events, _: print_lines(console, printer.lines(events, width_of(console))),
        print_caption,
        lambda url: print_caption("The web UI is at", url),
    )
