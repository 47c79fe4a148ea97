"""A cluster of a fleet is polled less, and its faults are named as by a single `check`."""

from functools import partial

import pytest
from tests.scenarios.test_check import causes_of, last_page
from tests.simulation import checking
from tests.simulation.scenario import named

from etcdscope.agent.wiring.settings import Settings

pytestmark = pytest.mark.replay


@pytest.mark.parametrize("name", ["wal-fsync-slow-follower", "cpu-starved", "link-lossy"])
def test_a_fault_that_takes_seconds_to_show_is_named(name, monkeypatch):
    monkeypatch.setattr(checking, "Settings", partial(Settings, in_fleet=True))
    at, cause = last_page(scenario := named(name))

    assert causes_of(checking.check_at(scenario, at)) == {cause}
