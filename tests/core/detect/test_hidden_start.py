"""A failure is dated back over a member's silence, but not while it may have served unseen."""

import pytest
from tests.core.detect.windows import NOW, ago, look, refused, timing_out, window
from tests.disruptions import gap, hidden

from etcdscope.core.detect.service.record import advanced_record
from etcdscope.model.disruption import Harm, ServiceRecord
from etcdscope.model.finding import Subject
from etcdscope.model.persisted import PersistedState
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import PEER_RECEIVED_BYTES, PORT_STATE, RAFT_LEAD

M3 = Subject.member("m3")
SILENT_HOST = {"m3": {PORT_STATE: {"client": ["silent"] * 6}}}


def silent(began, until):
    return replace(gap(began, until), affected=M3)


def of_m3(seen, *before):
    record = ServiceRecord(((NOW - 600, NOW - 0.5),), before)
    after = advanced_record(replace(seen, persisted=PersistedState(record=record)))
    return [one for one in after.disruptions if one.affected == M3]


@pytest.mark.parametrize(
    ("before", "seconds"),
    [
        pytest.param([silent(NOW - 28, NOW)], 30, id="it was silent"),
        pytest.param([hidden(NOW - 28, NOW, M3)], 0, id="it was hidden"),
        pytest.param(
            [hidden(NOW - 28, NOW - 4, M3), silent(NOW - 4, NOW)], 4, id="hidden, and then silent"
        ),
    ],
)
def test_a_failure_begins_after_its_member_was_last_hidden(before, seconds):
    *_, failure = sorted(
        of_m3(window(away={"m3": refused(30)}), *before), key=lambda one: one.blocks_writes
    )

    assert failure.harm is Harm.FAILING
    assert failure.seconds == pytest.approx(seconds, abs=0.5)


@pytest.mark.parametrize(
    ("seen", "away", "targets", "is_hidden"),
    [
        pytest.param(SILENT_HOST, "m3", [], False, id="its peers will tell"),
        pytest.param(SILENT_HOST, "m1 m2 m3", [], True, id="no peer can tell"),
        pytest.param(
            {"m1": {RAFT_LEAD: "m1", PEER_RECEIVED_BYTES: {"m3": ago((6, 1.0), (1, 900.0))}}},
            "m3",
            [],
            True,
            id="a peer hears it",
        ),
        pytest.param(
            {},
            "m3",
            [look("raftvars", "m3", Failure.TLS_UNTRUSTED, at=0.05, since=30, ok=30)],
            True,
            id="TLS fails",
        ),
        pytest.param(
            {},
            "m3",
            [look("status", "m3", Failure.TLS_UNTRUSTED, at=9, since=30, ok=30)],
            False,
            id="TLS failed before it fell silent",
        ),
    ],
)
def test_a_gap_is_divided_where_its_member_becomes_hidden(seen, away, targets, is_hidden):
    now = window(seen, away=dict.fromkeys(away.split(), timing_out(30)), targets=targets)

    gaps = of_m3(now, replace(silent(NOW - 28, NOW - 0.5), ongoing=True))

    assert [one.hides_a_member for one in gaps] == [False, True][: 1 + is_hidden]
    assert sum(one.seconds for one in gaps) == 28
