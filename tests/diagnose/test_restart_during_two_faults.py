"""The agent restarts after a missing member's incident has become a lost quorum."""

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import parse

pytestmark = pytest.mark.replay

SCENARIO = """cluster m1 m2 m3 leader=m1 term=5 writes=50/s
   5s  m3 killed
  30s  m2 killed
  36s  agent restarts
  50s  end
----
"""


def test_the_lost_quorum_keeps_its_incident_and_does_not_page_again():
    events = [event for event in events_of(parse(SCENARIO)) if event.incident]

    assert [e.kind.value for e in events if e.incident.cause == "quorum-lost"] == ["changed"]
    assert len({event.incident.id for event in events}) == 1
    assert all(event.incident.open for event in events)
