"""The deadline of a poll."""

import asyncio

import pytest
from tests.agent.monitoring.test_engine import M1, Fake
from tests.virtual_time import T0, VirtualClock, VirtualLoop

from etcdscope.agent.monitoring.guarded_poll import poll_once
from etcdscope.model.reading import Failure


@pytest.mark.parametrize(
    ("lag_ratio", "takes", "failure", "seconds"),
    [(0.0, 2, Failure.TIMEOUT, 1.25), (0.8, 2, None, 2), (0.8, 60, Failure.TIMEOUT, 6.25)],
)
def test_the_agents_own_lag_postpones_a_timeout(lag_ratio, takes, failure, seconds):
    clock = VirtualClock()
    clock.late = lambda: lag_ratio * (clock.now() - T0)
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        reading = runner.run(poll_once(Fake(takes=takes), M1, T0, clock, 0.0))

    assert (reading.failure, reading.took) == (failure, pytest.approx(seconds, abs=0.1))
