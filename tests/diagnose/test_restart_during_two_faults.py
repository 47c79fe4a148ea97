"""The agent restarts while an older and a more severe incident are open."""

import pytest
from tests.scenarios.replay import effects
from tests.simulation.scenario import read

from etcdscope.diagnose.step import State

pytestmark = pytest.mark.replay

STORY = """cluster m1 m2 m3 leader=m1 term=5 writes=50/s
   5s  m3 killed
  30s  m2 killed
  36s  monitor-restarts
  50s  end
----
"""


def test_the_lost_quorum_keeps_its_incident_and_does_not_page_again(tmp_path, monkeypatch):
    resumed = State.resumed

    def oldest_first(state, incidents, now):  # as the history returns them
        return resumed(state, sorted(incidents, key=lambda one: one.opened_at), now)

    monkeypatch.setattr(State, "resumed", oldest_first)
    (path := tmp_path / "story.txt").write_text(STORY)

    events = [event for event in effects(read(path)) if event.incident]

    assert [e.kind.value for e in events if e.incident.cause == "quorum-lost"] == ["opened"]
