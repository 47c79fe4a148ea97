"""A check does not end between a hash that differs and its confirmation."""

import pytest
from tests.detect.families.database.test_data import ONE, OTHER, OTHER_ONCE, TWICE
from tests.detect.windows import window

from etcdscope.app.checking import HASHES_TIMEOUT, _longer_timeout
from etcdscope.diagnose.step import State


@pytest.mark.parametrize(
    ("majority", "m2", "timeout"),
    [
        pytest.param({}, {}, None, id="not hashed"),
        pytest.param(ONE, ONE, None, id="equal"),
        pytest.param(ONE, OTHER_ONCE, HASHES_TIMEOUT, id="differs once"),
        pytest.param(TWICE, OTHER, None, id="confirmed"),
    ],
)
def test_a_difference_is_waited_for_without_an_alarm(majority, m2, timeout):
    state = State((), window=window({"m1": majority, "m2": m2, "m3": majority}))

    assert _longer_timeout(state, 0.0) == timeout
