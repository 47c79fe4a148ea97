"""A cluster that was forced down to one voter, and one that was shrunk on purpose."""

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import parse

pytestmark = pytest.mark.replay

FORCED = "6s m1,m2,m3 killed\n7s m2,m3 removed\n24s m1 started\n"


@pytest.mark.parametrize(
    ("happens", "expected"),
    [
        pytest.param(FORCED, ["changed"], id="it continues the incident of the outage"),
        pytest.param(
            f"{FORCED}31s m4 added\n32s m4 started\n",
            ["changed", "closed"],
            id="it ends with a second voter",
        ),
        pytest.param(
            "6s m2,m3 removed\n7s m2,m3 killed\n12s m1 stopped\n14s m1 started\n",
            [],
            id="a restart after member remove",
        ),
    ],
)
def test_only_voters_that_vanish_during_a_restart_are_reported(happens, expected):
    scenario = parse(f"cluster m1 m2 m3 leader=m1 term=2 writes=50/s\n{happens}55s end\n----\n")

    events = (event for event in events_of(scenario) if event.incident)

    assert [e.kind for e in events if e.incident.cause == "forced-single-voter"] == expected
