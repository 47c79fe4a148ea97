"""What polls are worth to a late agent."""

import pytest
from tests.core.detect.windows import NOW

from etcdscope.agent.monitoring.own_lag import with_ranges
from etcdscope.core.detect.facts.agent_lag import upper_ends
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import LINEARIZABLE_OK, LINEARIZABLE_SECONDS, SERIALIZABLE_SECONDS
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

READS = (Observation(LINEARIZABLE_SECONDS, 0.7), Observation(SERIALIZABLE_SECONDS, 0.3))
PROBE = Reading(SourceName.PROBE, "m1", NOW - 1, 0.7, "a1", READS)


@pytest.mark.parametrize(("lag", "least"), [(0.05, 0.7), (0.2, 0.5), (5.0, 0.0)])
def test_a_response_time_ranges_from_the_measured_one_less_the_lag_to_the_measured_one(lag, least):
    window = slide(Window(), [with_ranges(PROBE, lag)], NOW)

    assert window.number("a1", LINEARIZABLE_SECONDS) == pytest.approx(least)
    assert upper_ends(window, "a1", LINEARIZABLE_SECONDS, 5.0) == pytest.approx([0.7])
    assert window.number("a1", SERIALIZABLE_SECONDS) == 0.3


def test_the_reading_of_a_punctual_agent_is_not_copied():
    assert with_ranges(PROBE, 0.01) is PROBE


def test_a_late_agent_trusts_its_timeouts():
    timed_out = (Observation(LINEARIZABLE_OK, 0.0),)
    failed = Reading(SourceName.PROBE, "m1", NOW, 3.0, "a1", timed_out, Failure.TIMEOUT)

    assert with_ranges(failed, 2.0) == failed
