"""A stall that outlasts the clients is an outage, however late the agent sees that."""

import pytest
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.service.record import advanced_record
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import LINEARIZABLE_OK, RAFT_LEAD

MEMBERS = ("m1", "m2", "m3")


@pytest.mark.parametrize(("seconds", "harm"), [(4.5, Harm.STALLED), (8.6, Harm.FAILING)])
def test_a_stall_is_judged_again_at_its_end(seconds, harm):
    began, evaluated_at = NOW - 0.2 - seconds, NOW - seconds + 3.8
    stalls = tuple(
        Disruption(affected, Requests.ALL, Harm.STALLED, Witness.STATUS, began, evaluated_at)
        for affected in (CLUSTER, *map(Subject.member, MEMBERS))
    )
    before = PersistedState(record=ServiceRecord(((NOW - 600, evaluated_at),), stalls))
    serving = {RAFT_LEAD: "m1", LINEARIZABLE_OK: ago((0.2, 1.0))}

    record = advanced_record(replace(window(dict.fromkeys(MEMBERS, serving)), persisted=before))

    (stall,) = (one for one in record.disruptions if one.affected == CLUSTER)
    assert (stall.harm, stall.ongoing) == (harm, False)
    assert stall.seconds == pytest.approx(seconds)
