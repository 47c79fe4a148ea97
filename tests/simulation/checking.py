"""Runs the real `check` against a simulated world that has run for a while without an agent."""

import asyncio
from math import inf

from tests.simulation.machine import virtual_machine
from tests.simulation.scenario import Scenario
from tests.simulation.truth import Truth
from tests.simulation.wiring import connected_to
from tests.simulation.world import LOOPBACK_URL, World
from tests.virtual_time import VirtualLoop

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.records import replace
from etcdscope.tools.check.command import Checked, check


def check_at(
    scenario: Scenario, at: float, *, observe: float | None = None, until: float = 0.0
) -> Checked:
    return check_with_truth(scenario, at, observe=observe, until=until)[0]


def check_with_truth(
    scenario: Scenario, at: float, *, observe: float | None = None, until: float = 0.0
) -> tuple[Checked, Truth]:
    """Start a check at this second. Events after it and ``until`` are left out, so faults last."""
    last = max(at, until)
    events = tuple(one for one in scenario.events if one.at <= last and one.who != "agent")
    with asyncio.Runner(loop_factory=VirtualLoop) as runner, virtual_machine(runner.get_loop()):
        runner.get_loop().passed = at
        world = World(replace(scenario, events=events, end=inf))
        return runner.run(_check(world, observe)), world.truth


async def _check(world: World, observe: float | None) -> Checked:
    async with asyncio.TaskGroup() as group:
        running = group.create_task(world.run())
        await asyncio.sleep(0)  # the world catches up with the clock
        with connected_to(world):
            checked = await check(Settings(access=Access(_endpoints(world))), observe=observe)
        running.cancel()
    return checked


def _endpoints(world: World) -> tuple[str, ...]:
    if "beside" in world.scenario.settings:
        return (LOOPBACK_URL,)
    return tuple(world.cluster.members[name].url for name in world.scenario.members)
