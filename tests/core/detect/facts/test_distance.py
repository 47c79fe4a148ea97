import pytest
from tests.core.detect.windows import window

from etcdscope.core.detect.facts.distance import travel_time
from etcdscope.model.signal import CONNECT_SECONDS


@pytest.mark.parametrize(
    ("connects", "seconds"),
    [
        pytest.param([], 0.0, id="never connected"),
        pytest.param([0.0005] * 20, 0.0005, id="loopback"),
        pytest.param([0.12] * 20, 0.12, id="far, and steady"),
        pytest.param([0.08, 0.12, 0.16] * 10, 0.227, id="far, and varying"),
        pytest.param([0.001, *[0.3] * 19], 0.004, id="near, but etcdscope's machine is busy"),
    ],
)
def test_answers_travel_as_long_as_connections_take(connects: list[float], seconds: float) -> None:
    seen = window({"m1": {CONNECT_SECONDS: connects}})

    assert travel_time(seen, "m1") == pytest.approx(seconds, abs=0.001)
