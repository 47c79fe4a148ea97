"""The demo: a lab, an agent that watches it, and a tour of faults."""

import asyncio
import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from etcdscope.agent.monitoring.fleet import Publish
from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import serve
from etcdscope.clients.etcd.settings import Access
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Event, Level
from etcdscope.ui.web.server import Served
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.runaway import rewrite_configmaps
from etcdscope_lab.spec import LabError
from etcdscope_lab.tour import IncidentTracker, ShowCaption, StopResult, TourStop, TourTiming, visit

# Seconds that a new cluster may take until the agent calls it healthy.
HEALTHY_WITHIN = 20.0
NEXT = "Next, try etcdscope check --endpoints URL on your own cluster, or docs/tutorial.md."


@dataclass(frozen=True, kw_only=True)
class Demo:
    """What to show, and the functions that show it.

    ``report`` takes what the agent reports, ``served`` the URL of its page, which also shows the
    captions, and ``done`` each result. ``stay``: keep the cluster and the page after the tour,
    until cancelled.
    """

    stops: Sequence[TourStop]
    timing: TourTiming
    report: Publish
    show_caption: ShowCaption
    done: Callable[[StopResult], None]
    served: Callable[[str], None] = lambda _: None
    listen: str = "127.0.0.1:0"
    stay: bool = False


class _Captions:
    """Shows each caption in the terminal and, once it is served, on the page."""

    def __init__(self, demo: Demo) -> None:
        self._demo = demo
        self._page: Served | None = None
        self._latest = ("", "")
        self.step = 0
        self.url = ""

    def show(self, title: str, text: str) -> None:
        self._latest = (title, text)
        self._demo.show_caption(title, text)
        if self._page:
            self._page.caption(title, text, self.step, len(self._demo.stops))

    def connect(self, page: Served) -> None:
        self._page, self.url = page, page.url
        self._demo.served(page.url)
        page.caption(*self._latest, self.step, len(self._demo.stops))


async def demo(shown: Demo) -> None:
    """Start a cluster and an agent, take the tour, and stop both."""
    captions = _Captions(shown)
    captions.show("Starting three etcd members …", "A real cluster on this machine, with load.")
    async with Lab.start(LabSpec(members=3, load=LoadSpec())) as lab:
        tracker = IncidentTracker()

        def report(events: Sequence[Event], state: State) -> None:
            shown.report(events, state)
            tracker.receive(events)

        settings = Settings(
            access=Access(tuple(lab.endpoints)),
            listen=shown.listen,
            data_dir=lab.directory / "history",
        )
        async with asyncio.TaskGroup() as group:
            agent = group.create_task(serve(settings, lambda _: report, captions.connect))
            operator = group.create_task(rewrite_configmaps(lab))
            await _tour(shown, lab, tracker, captions)
            operator.cancel()
            agent.cancel()


async def _show_writer(lab: Lab, captions: _Captions, timing: TourTiming) -> None:
    """Ask the agent what its Load view shows. The tour goes on if it has no answer."""
    with suppress(LabError, KeyError):
        url = f"{captions.url.rstrip('/')}/api/v1/clusters/default/changes"
        headline = json.loads(await lab.gateway.get(url))["headline"]
        captions.show("Who writes most?", f"{headline} The Load view has the keys.")
        await asyncio.sleep(timing.reading / 2)


async def _tour(shown: Demo, lab: Lab, tracker: IncidentTracker, captions: _Captions) -> None:
    captions.show(
        f"etcd {lab.version}: three members, {LoadSpec().rate:.0f} writes per second.",
        "First, the healthy cluster.",
    )
    await tracker.wait(lambda: tracker.level is Level.OK, HEALTHY_WITHIN)
    await asyncio.sleep(shown.timing.reading / 2)
    await _show_writer(lab, captions, shown.timing)
    killed: frozenset[str] = frozenset()
    for step, stop in enumerate(shown.stops, 1):
        captions.step = step
        result = await visit(stop, lab, tracker, shown.timing, captions.show, killed)
        if result.fault == "kill":
            killed |= {*result.members}
        shown.done(result)
    if shown.stay:
        captions.show("The tour is over.", f"The web UI stays up until Ctrl-C. {NEXT}")
        await asyncio.Event().wait()
    captions.show("The tour is over.", f"The cluster and this agent stop now. {NEXT}")
    await asyncio.sleep(shown.timing.pause)
