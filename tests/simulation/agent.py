"""Runs the real agent against a simulated world, and keeps everything that it showed and sent."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

from tests.simulation.chat import Chat
from tests.simulation.past_week import write_past_week
from tests.simulation.prometheus import SimPoller
from tests.simulation.wiring import connected_to
from tests.simulation.world import LOOPBACK_URL, World
from tests.virtual_time import T0

from etcdscope.agent.monitoring.engine import Engine
from etcdscope.agent.monitoring.process_budget import ProcessBudget
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.store.stored_clusters import UNKNOWN
from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.watching import open_engine
from etcdscope.app.live import watch
from etcdscope.clients.etcd.settings import Access
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.urgency import Demand
from etcdscope.model.episode import NO_WAITS
from etcdscope.model.incident import Event, Verdict

# The name of the simulated cluster in a fleet.
NAME = "simulated"


@dataclass(frozen=True)
class Shown:
    """What the web UI and `top` showed from this second of the scenario on.

    ``evaluated_at``: the second that it describes, which is earlier under a Prometheus.
    """

    at: float
    evaluated_at: float
    verdict: Verdict
    incidents: tuple[str, ...]
    impacts: tuple[str, ...] = ()


@dataclass
class Process:
    """One run of the agent. In a fleet it has no recording."""

    started_at: float
    recording: Path | None
    events: list[Event] = field(default_factory=list)


class Pager:
    """A receiver without waits. ``received``: each notification with its second of arrival."""

    name = "pager"

    def __init__(self) -> None:
        self.received: list[tuple[float, Notification]] = []

    def queues(self, clock):
        yield ReceiverQueue(self, pages=True, notify_after=NO_WAITS)

    async def deliver(self, messages: Sequence[Notification]) -> None:
        now = asyncio.get_running_loop().time()
        self.received += [(now, message) for message in messages]


class Neighbour:
    """Another cluster of the fleet. It only competes for the process budget."""

    given = notices = ()

    def __init__(self, state: State, budget: ProcessBudget, demand: Demand) -> None:
        self.state, self._budget, self._demand = state, budget, demand

    def restore(self, readings) -> None:
        """It has no readings."""

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        with self._budget.including(self):
            while True:
                self._budget.rations(self, self._demand, T0 + loop.time())
                await asyncio.sleep(3600.0 if self._demand is Demand.NONE else 2.0)


class Agent:
    """Everything of `watch --data-dir` is real, except the sources' clients and the receiver."""

    def __init__(self, world: World, directory: Path) -> None:
        self.data_dir = directory / "data"
        self.pager, self.chat = Pager(), Chat()
        self.processes: list[Process] = []
        self.shown: list[Shown] = []
        self.state: State | None = None
        self._world, self._scenario, self._directory = world, world.scenario, directory
        self._clusters = int(self._scenario.amount("fleet", "1"))
        self._name = NAME if self._clusters > 1 else ""

    async def run(self) -> None:
        """Run until cancelled, and restart whenever the scenario says so."""
        write_past_week(self._world, self.data_dir)
        with (
            connected_to(self._world),
            patch("etcdscope.app.watcher_factory.open_engine", self._open_engine),
            patch("etcdscope.app.live.open_poller", self._open_poller),
        ):
            while True:
                async with asyncio.TaskGroup() as group:
                    process = group.create_task(self._run_process())
                    stop = await self._world.agent_stops.get()
                    with self._losing_the_shutdown() if stop.verb == "killed" else nullcontext():
                        process.cancel()
                        await asyncio.wait([process])
                await asyncio.sleep(stop.amount("down", "0s"))

    @contextmanager
    def _losing_the_shutdown(self) -> Iterator[None]:
        """Discard what the agent writes and sends while it stops, as `kill -9` would."""
        kept, received = self._directory / "kept", len(self.pager.received)
        in_chat = len(self.chat.received)
        shutil.copytree(self.data_dir, kept)
        yield
        shutil.rmtree(self.data_dir)
        kept.rename(self.data_dir)
        del self.pager.received[received:], self.chat.received[in_chat:]

    async def _run_process(self) -> None:
        recording = self._directory / f"{len(self.processes)}.recording"
        now = asyncio.get_running_loop().time()
        self.processes.append(process := Process(now, None if self._name else recording))
        await watch(self._settings(process), self._publish, shown="shown" in self._scenario.flags)

    def _settings(self, process: Process) -> Settings:
        members = self._world.cluster.members
        names = self._scenario.settings.get("endpoints", ",".join(self._scenario.members))
        urls = tuple(members[name].url for name in names.split(","))
        access = Access(
            (LOOPBACK_URL,) if "beside" in self._scenario.settings else urls,
            scrape_interval=self._scenario.amount("scrape-interval") or None,
        )
        prometheus = self._world.prometheus
        scraped = prometheus.targets(self._name) if prometheus else None
        others = (
            Settings(name=str(number), access=Access(()), scraped=scraped)
            for number in range(1, self._clusters)
        )
        return Settings(
            name=self._name,
            access=access,
            scraped=scraped,
            data_dir=self.data_dir,
            record=process.recording,
            receivers=(self.pager, self.chat),
            also=tuple(others),
        )

    def _publish(self, events: Sequence[Event], state: State) -> None:
        self.state = state
        self.processes[-1].events += events
        if state.verdict:
            incidents = tuple(sorted(incident.id for incident in state.incidents))
            now = asyncio.get_running_loop().time()
            impacts = tuple(incident.impact for incident in state.incidents)
            self.shown.append(Shown(now, state.window.now - T0, state.verdict, incidents, impacts))

    def _open_poller(self, settings: Settings, clock):
        prometheus = self._world.prometheus
        name = self._name or UNKNOWN
        return nullcontext(prometheus and SimPoller(prometheus, name, clock, self._clusters))

    @asynccontextmanager
    async def _open_engine(
        self, settings: Settings, *arguments, **options
    ) -> AsyncIterator[Engine | Neighbour]:
        if settings.name != self._name:
            failing = int(settings.name) <= self._scenario.amount("failing")
            demand = Demand.UNEXPLAINED if failing else Demand.NONE
            yield Neighbour(options["start"], options["budget"], demand)
            return
        async with open_engine(settings, *arguments, **options) as engine:
            yield engine
