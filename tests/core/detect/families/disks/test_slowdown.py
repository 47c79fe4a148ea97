"""A disk against its own past."""

from math import nan

import pytest
from tests.core.detect.windows import NOW, found, window

from etcdscope.agent.sources.past_weeks import baseline_of
from etcdscope.core.detect.families.disks.slowdown import disk_slower
from etcdscope.model.signal import BASELINE
from etcdscope.model.timeseries.hourly import PastHours
from etcdscope.model.values.baseline import BASELINE_ENDPOINT


@pytest.mark.parametrize(
    ("milliseconds", "is_note"),
    [
        pytest.param([60] * 3 + [2] * 189, True, id="for three hours"),
        pytest.param([60] * 144 + [2] * 48, True, id="for six days"),
        pytest.param([60] * 3 + [2] * 30, True, id="a history of a day"),
        pytest.param([60, nan, 60, 60] + [2] * 188, True, id="an hour without writes"),
        pytest.param([60] * 2 + [2] * 190, False, id="for two hours"),
        pytest.param([9] * 3 + [1] * 189, False, id="within the recommendation"),
        pytest.param([60] * 3 + [30] * 189, False, id="always slow"),
        pytest.param(([60] * 4 + [2] * 20) * 8, False, id="each night"),
        pytest.param([2] + [60] * 9 + [2] * 182, False, id="fast again"),
    ],
)
def test_a_disk_is_compared_with_the_same_hours_last_week(milliseconds, is_note):
    p99s = [one / 1000 for one in milliseconds]
    past = baseline_of(PastHours(NOW, fsyncs={"m2": p99s, "removed": p99s}))

    seen = window({BASELINE_ENDPOINT: {BASELINE: past}})

    assert found(disk_slower, seen) == [("m2", "info")] * is_note
