"""Whether the clients of a member wait long."""

import pytest
from tests.core.detect.windows import window

from etcdscope.core.detect.status.members import status
from etcdscope.model.signal import (
    CONNECT_SECONDS,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    LOOP_LAG,
    RAFT_LEAD,
    SERIALIZABLE_SECONDS,
)


@pytest.mark.parametrize(
    ("read", "slowest_connect", "lag", "expected"),
    [
        pytest.param(0.29, 0.08, 0.0, 0.21, id="a steady path and a punctual agent"),
        pytest.param(0.29, 0.15, 0.0, None, id="the path's jitter may explain it"),
        pytest.param(0.29, 0.08, 0.05, None, id="unnoticed lag may explain it"),
        pytest.param(0.45, 0.15, 0.05, 0.37, id="both together explain too little"),
    ],
)
def test_reads_are_slow_only_beyond_the_error_of_their_timing(read, slowest_connect, lag, expected):
    reads = {
        RAFT_LEAD: "m1",
        LINEARIZABLE_OK: [1.0] * 3,
        LINEARIZABLE_SECONDS: [read] * 3,
        SERIALIZABLE_SECONDS: [0.08] * 3,
        CONNECT_SECONDS: [0.08, 0.08, slowest_connect],
    }
    others = {name: {RAFT_LEAD: "m1"} for name in ("m2", "m3")}

    slow = status(window({"m1": reads, "": {LOOP_LAG: lag}, **others}), "m1").slow_reads

    assert (slow and round(slow.seconds, 2)) == expected
