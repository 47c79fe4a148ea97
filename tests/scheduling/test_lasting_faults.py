"""A fault that has its cause and goes on gets no more work than it needs."""

from itertools import pairwise

import pytest
from tests.diagnose.test_step import swept
from tests.scheduling.stepping import stepped
from tests.simulation.run import run_scenario
from tests.simulation.scenario import ScenarioEvent, parse

from etcdscope.detect.catalog import DETECTORS
from etcdscope.diagnose.step import State
from etcdscope.model.source import FLEET_SCRAPE_SECONDS, SourceName

pytestmark = pytest.mark.replay


def test_a_rationed_cluster_with_a_named_slow_disk_keeps_its_scrape_interval():
    run = run_scenario(
        parse("cluster m1 m2 m3 leader=m1 fleet=30 failing=29\n30s m3 fsync=2s\n100s end")
    )

    scrapes = [at for at, *poll in run.polls if poll == [SourceName.METRICS, "m1"] and at > 60]

    assert [e.incident.cause for e in run.events if e.incident] == ["wal-fsync-slow"]
    assert {round(after - at) for at, after in pairwise(scrapes)} == {FLEET_SCRAPE_SECONDS}


def test_a_later_symptom_is_no_change_of_the_faults():
    evaluations = swept(ScenarioEvent(5.0, "m3", "isolated"), seconds=25)

    *_, last = stepped(State(DETECTORS), evaluations)

    (incident,), activity = last.state.incidents, last.schedule.activity
    assert (incident.cause, bool(incident.effects)) == ("member-isolated", True)
    assert incident.since <= activity.faults_changed_at < activity.findings_changed_at
