"""Runs one scenario: the real agent against a simulated world, on a virtual clock."""

import asyncio
import logging
import random
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from logging.handlers import BufferingHandler
from math import inf
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.simulation.agent import NAME, Agent, Process, Shown
from tests.simulation.machine import virtual_machine
from tests.simulation.scenario import Scenario
from tests.simulation.truth import Truth
from tests.simulation.world import World
from tests.virtual_time import T0, VirtualLoop

from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.recording import open_recording
from etcdscope.agent.views import time_travel
from etcdscope.core.diagnose.step import State
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.incident import Event
from etcdscope.model.reading import Reading
from etcdscope.tools.replay.recorded import Replayer, replay
from etcdscope.ui.web.handle import ClusterHandle

MEMORY = Path("/dev/shm")
# At so many moments, the stored past is compared with what was shown live.
LOOKBACKS = 4

Until = Callable[[Sequence[Event]], bool]


@dataclass
class Run:
    """What was injected, and what the agent made of it. Times are seconds of the scenario.

    ``notifications``: of a receiver without waits. ``chat``: of one with the default policy.
    ``errors``: what the agent logged as an error.
    ``past``: what the history shows for some moments. ``replayed``: the events of each process's
    recording, or in a fleet of the history. ``stored``: the service record in the history. These
    three are filled only if the run was reviewed.
    """

    scenario: Scenario
    truth: Truth
    processes: Sequence[Process]
    notifications: Sequence[tuple[float, Notification]]
    shown: Sequence[Shown]
    errors: Sequence[str]
    polls: Sequence[tuple[float, str, str]]
    chat: Sequence[tuple[float, Notification]] = ()
    past: list[Shown] = field(default_factory=list)
    replayed: list[tuple[Process, list[Event]]] = field(default_factory=list)
    stored: ServiceRecord | None = None

    @property
    def events(self) -> list[Event]:
        return [event for process in self.processes for event in process.events]


def run_scenario(scenario: Scenario, *, review: bool = False, until: Until | None = None) -> Run:
    """Run a scenario to its end, or ``until`` its events meet a condition.

    ``review``: afterwards, also read its history and replay its recordings.
    """
    with _logged_errors() as errors, _running(scenario, until) as (runner, world, agent):
        run = Run(
            scenario,
            world.truth,
            agent.processes,
            agent.pager.received,
            agent.shown,
            errors,
            world.polls,
            chat=agent.chat.received,
        )
        if review:
            runner.run(_look_back(run, agent))
            runner.run(_replay(run, agent))
            run.stored = runner.run(_stored_record(agent))
    return run


def events_of(scenario: Scenario) -> list[Event]:
    run = run_scenario(scenario)
    assert not run.errors
    return run.events


def readings_of(scenario: Scenario) -> list[Reading]:
    """Run a scenario of a single cluster, and return what the agent has recorded."""
    with _running(scenario) as (_, _, agent):
        recordings = (open_recording(process.recording) for process in agent.processes)
        return [r for recording in recordings for one in recording for r in one.readings]


def history_of(scenario: Scenario, data_dir: Path) -> list[Event]:
    """Run a scenario, copy the agent's data directory, and return the events."""
    return [event for process in agent_of(scenario, data_dir).processes for event in process.events]


def agent_of(scenario: Scenario, data_dir: Path) -> Agent:
    """Run a scenario, copy the agent's data directory, and return the agent as it ended."""
    with _running(scenario) as (_, _, agent):
        shutil.copytree(agent.data_dir, data_dir)
        return agent


@contextmanager
def _running(
    scenario: Scenario, until: Until | None = None
) -> Iterator[tuple[asyncio.Runner, World, Agent]]:
    """Run a scenario to its end. The agent's files exist until the block is left."""
    with (
        TemporaryDirectory(dir=MEMORY if MEMORY.is_dir() else None) as directory,
        asyncio.Runner(loop_factory=VirtualLoop) as runner,
        virtual_machine(runner.get_loop()),
    ):
        world = World(scenario)
        agent = Agent(world, Path(directory))
        runner.run(_run_together(world, agent, until))
        yield runner, world, agent


async def _run_together(world: World, agent: Agent, until: Until | None) -> None:
    """Run until the scenario ends. Errors of either leave unwrapped."""
    tasks = [asyncio.create_task(world.run()), asyncio.create_task(agent.run())]
    if until:
        tasks.append(asyncio.create_task(_wait_for(until, agent)))
    done, running = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in running:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
    for task in done:
        task.result()


async def _wait_for(until: Until, agent: Agent) -> None:
    while True:
        await asyncio.sleep(1.0)
        if until([event for process in agent.processes for event in process.events]):
            return


async def _look_back(run: Run, agent: Agent) -> None:
    """Rebuild some moments as the web UI does when its time bar is dragged."""
    dice = random.Random(run.scenario.settings.get("seed", ""))
    async with Archive.open(agent.data_dir) as archive:
        names = tuple(await archive.clusters())
        # The state has no open incidents, so that all must come from the history.
        empty = State(agent.state.detectors)
        handle = ClusterHandle("", lambda: empty, archive=archive, stored_as=lambda: names)
        for _ in range(LOOKBACKS):
            at = round(dice.uniform(0.0, run.scenario.end), 1)
            incidents = await time_travel.incidents_at(handle.new_incident_history(), T0 + at)
            interval = agent.state.window.interval
            if recorded := await time_travel.recorded_before(archive, names, T0 + at, interval):
                state = time_travel.rebuilt(agent.state, recorded, incidents)
                run.past.append(
                    Shown(at, at, state.verdict, tuple(sorted(i.id for i in incidents)))
                )


async def _stored_record(agent: Agent) -> ServiceRecord:
    async with Archive.open(agent.data_dir) as archive:
        names = await archive.clusters()
        return ServiceRecord.joined([await archive.record(name, 0.0, inf) for name in names])


async def _replay(run: Run, agent: Agent) -> None:
    if not run.processes[0].recording:
        run.replayed.append((Process(0.0, None, run.events), await _replay_history(agent)))
        return
    for process in run.processes:
        run.replayed.append((process, events := []))
        await replay(process.recording, lambda new, _, events=events: events.extend(new))


async def _replay_history(agent: Agent) -> list[Event]:
    replayer, events = Replayer(), []
    async with Archive.open(agent.data_dir) as archive:
        async for evaluation in archive.evaluations(NAME, 0.0, inf):
            events += replayer.evaluate(evaluation)
    return events


@contextmanager
def _logged_errors() -> Iterator[list[str]]:
    """Collect the agent's errors, and keep its warnings off the terminal."""
    errors: list[str] = []
    handler, logger = BufferingHandler(capacity=10**6), logging.getLogger("etcdscope")
    logger.addHandler(handler)
    try:
        yield errors
    finally:
        logger.removeHandler(handler)
        errors += [handler.format(r) for r in handler.buffer if r.levelno >= logging.ERROR]
