"""The history with which the agent of a scenario starts."""

from pathlib import Path

from tests.agent.store.weeks import past, write_history
from tests.simulation.cluster import CLUSTER_ID
from tests.simulation.world import World
from tests.virtual_time import T0


def write_past_week(world: World, data_dir: Path) -> None:
    scenario, members = world.scenario, world.cluster.members
    if "past-week" not in scenario.settings:
        return
    readings = past(
        T0 - 60,
        [member.id for member in members.values()],
        size=scenario.amount("past-week"),
        a_day=scenario.amount("grew"),
        slowed=[
            members[name].id for name in scenario.settings.get("slowed", "").split(",") if name
        ],
    )
    write_history(data_dir, CLUSTER_ID, readings)
