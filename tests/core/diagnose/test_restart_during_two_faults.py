"""The agent restarts while the quorum is lost, and another fault has an incident."""

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import parse

from etcdscope.model.public.retrospect import lasted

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


@pytest.mark.parametrize(
    "outage",
    [
        "20s m1,m2 killed\n22s agent restarts down=3s",
        "20s agent restarts down=5s\n21s m1,m2 frozen",
    ],
    ids=["before-the-restart", "during-the-restart"],
)
def test_an_earlier_slow_disk_does_not_take_on_the_outage(outage):
    text = f"cluster m1 m2 m3 leader=m1 writes=50/s\n5s m3 fsync=300ms\n{outage}\n45s end"

    incidents = [event.incident for event in events_of(parse(text)) if event.incident]

    assert {(one.cause, str(one.severity)) for one in incidents} == {
        ("wal-fsync-slow", "warning"),
        ("quorum-lost", "critical"),
    }


def test_an_outage_is_not_over_when_the_agent_stops_observing_it():
    text = "cluster m1 leader=m1 writes=50/s\n10s m1 frozen\n25s agent restarts down=5s"

    *_, end = (e for e in events_of(parse(f"{text}\n48s m1 continued\n70s end")) if e.incident)

    assert not end.incident.open
    assert lasted(end.incident, end.at) == pytest.approx(38, abs=1)
