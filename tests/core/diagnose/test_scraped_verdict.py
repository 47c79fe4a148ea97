"""What the verdict claims from a Prometheus alone."""

import pytest
from tests.core.detect.windows import VITAL, window

from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    GRPC_HANDLED,
    HAS_LEADER,
    PUTS,
    RAFT_LEAD,
)

UNPROVEN = "No fault found, but the success of writes is unknown: no metric shows an alarm, and"


@pytest.mark.parametrize(
    ("puts", "says"),
    [
        pytest.param({PUTS: [7.0, 8.0]}, "Healthy", id="a put was accepted"),
        pytest.param({PUTS: [7.0, 7.0]}, f"{UNPROVEN} no recent write was seen", id="idle"),
        pytest.param({}, f"{UNPROVEN} Prometheus lacks etcd_mvcc_put_total", id="a keep list"),
    ],
)
def test_in_a_prometheus_only_an_accepted_put_rules_out_an_alarm(puts, says):
    sound = VITAL | {RAFT_LEAD: "m1", HAS_LEADER: 1.0, GRPC_HANDLED: {"OK": 9.0}} | puts
    seen = window(dict.fromkeys(("m1", "m2", "m3"), sound), every=15.0)

    said = verdict(replace(seen, interval=15.0), ())

    assert said.sentence.startswith(says)
    assert said.exit_code() == 0
