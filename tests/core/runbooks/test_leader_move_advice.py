"""A move of the leadership is advised only if it can ease the fault."""

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import parse


@pytest.mark.parametrize(("starved", "is_advised"), [("m1", True), ("all", False)])
def test_the_leader_is_not_moved_to_a_member_that_lacks_cpu_as_well(starved, is_advised):
    head = "cluster m1 m2 m3 leader=m1 term=2 writes=50/s"

    events = events_of(parse(f"{head}\nhosts\n3s {starved} starved\n10s end"))

    incident = [event.incident for event in events if event.incident][-1]
    assert incident.cause == "cpu-starved"
    assert any("move-leader" in step.run for step in incident.runbook) is is_advised
