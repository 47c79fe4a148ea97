"""When `check` looks longer than usual."""

import pytest
from tests.detect.families.disks.test_disk import fsyncs
from tests.detect.windows import window

from etcdscope.app.short_check import LOOK_SECONDS, SYMPTOM_TIMEOUT, symptom_timeout
from etcdscope.diagnose.step import State
from etcdscope.model.signal import LEADER, POD_POLL_INTERVAL, PROPOSALS_PENDING


@pytest.mark.parametrize(
    ("disk", "timeout"),
    [
        pytest.param(fsyncs(ms2=4) | {PROPOSALS_PENDING: 2.0}, None, id="fast"),
        pytest.param(fsyncs(), None, id="idle"),
        pytest.param(fsyncs(ms2=3, ms300=1), SYMPTOM_TIMEOUT, id="one is slow"),
        pytest.param(fsyncs() | {PROPOSALS_PENDING: 2.0}, SYMPTOM_TIMEOUT, id="none has completed"),
    ],
)
def test_through_a_pod_one_slow_fsync_is_worth_a_longer_look(disk, timeout):
    seen = window({"m1": {LEADER: "m1", POD_POLL_INTERVAL: 3.0, **disk}}, members="m1")

    assert symptom_timeout(State((), window=seen), LOOK_SECONDS) == timeout
