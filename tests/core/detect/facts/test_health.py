"""The evidence for a quorum where no member may say who leads."""

import pytest
from tests.core.detect.windows import ago, window

from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.model.signal import LINEARIZABLE_OK, LOOP_LAG


@pytest.mark.parametrize(
    ("lag", "age", "proven"),
    [(0.0, 1.0, True), (0.0, 6.0, False), (2.0, 6.0, True), (2.0, 9.0, False)],
)
def test_a_read_proves_the_quorum_until_the_next_one_is_due(lag, age, proven):
    members = {name: {LINEARIZABLE_OK: ago((age, 1.0))} for name in ("m1", "m2", "m3")}

    missing = missing_evidence(window({**members, "": {LOOP_LAG: lag}}))

    late = "etcdscope itself runs late, and has no recent read through any member"
    assert missing == ("" if proven else late if lag else "no member completes a linearizable read")
