"""What an agent may say that has lacked CPU ever since it started."""

import pytest
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

from etcdscope.model.incident import EventKind, Level

pytestmark = pytest.mark.replay
FLEET = "cluster m1 m2 m3 leader=m3 fleet=12 failing=11"


def test_a_slow_disk_is_not_resolved_before_it_could_be_found_again():
    events = "12s m1 fsync=300ms\n30s lag=6s\n35s agent restarts down=5s\n110s end"

    run = run_scenario(parse(f"{FLEET}\n{events}"))

    disk = [e.kind for e in run.events if e.incident and e.incident.cause == "wal-fsync-slow"]
    assert disk[0] is EventKind.OPENED
    assert EventKind.CLOSED not in disk


def test_a_member_that_has_never_answered_leaves_the_level_unknown():
    run = run_scenario(parse(f"{FLEET} endpoints=m3\n0s lag=6s  m2 frozen\n60s end"))

    assert run.shown
    assert Level.OK not in {shown.verdict.level for shown in run.shown}
