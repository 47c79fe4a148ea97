"""Which part of the time since the last evaluation a pause of the agent leaves unobserved."""

import pytest
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.service.record import advanced_record
from etcdscope.model.disruption import ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER
from etcdscope.model.records import replace
from etcdscope.model.signal import LINEARIZABLE_OK, LOOP_LAG


@pytest.mark.parametrize(
    ("last_read", "unobserved"),
    [
        pytest.param(8.0, 7.0, id="reads succeeded until the pause"),
        pytest.param(20.0, 17.0, id="reads had stopped before"),
        pytest.param(40.0, 22.0, id="no read since the last evaluation"),
    ],
)
def test_the_time_before_a_pause_is_observed_only_while_reads_succeeded(last_read, unobserved):
    seen = window({"m1": {LINEARIZABLE_OK: ago((last_read, 1.0))}, "": {LOOP_LAG: ago((0.0, 7.0))}})
    before = ServiceRecord(((NOW - 100.0, NOW - 25.0),))

    record = advanced_record(replace(seen, persisted=replace(seen.persisted, record=before)))

    (gap,) = (d for d in record.disruptions if (d.affected, d.witness) == (CLUSTER, Witness.AGENT))
    assert gap.seconds == pytest.approx(unobserved)
