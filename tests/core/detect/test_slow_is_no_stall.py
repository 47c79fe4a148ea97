"""Members that keep applying entries are slow, although the agent's reads time out."""

import pytest
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.service.record import advanced_record
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import APPLIED_INDEX, LINEARIZABLE_OK, RAFT_LEAD

POLL_AGES = (6.7, 5.7, 4.7, 3.7, 2.7, 1.7, 0.7)


@pytest.mark.parametrize(
    ("applied", "stopped_since"),
    [
        pytest.param((1, 2, 3, 4, 5, 6, 7), {}, id="each poll shows new entries"),
        pytest.param(
            (1, 2, 3, 4, 5, 6, 6), {"": 1.7, "m1": 1.7, "m2": 1.7, "m3": 1.7}, id="no more"
        ),
    ],
)
def test_a_stall_begins_only_with_the_last_entry(applied, stopped_since):
    member = {
        RAFT_LEAD: ago(*((age, "m1") for age in (*POLL_AGES, 0.1))),
        APPLIED_INDEX: ago(*zip(POLL_AGES, map(float, applied), strict=True)),
        LINEARIZABLE_OK: ago((7.0, 1.0), *((age, 0.0) for age in POLL_AGES)),
    }
    before = PersistedState(record=ServiceRecord(((NOW - 600, NOW - 0.5),)))
    seen = replace(window(dict.fromkeys(("m1", "m2", "m3"), member)), persisted=before)

    stops = [one for one in advanced_record(seen).disruptions if one.blocks_writes]

    assert {one.affected.name: round(NOW - one.began, 1) for one in stops} == stopped_since
