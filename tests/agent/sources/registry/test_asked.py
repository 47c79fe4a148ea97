"""Which member is asked."""

import pytest

from etcdscope.agent.sources.registry.least_busy import MemberLoad, choose_member
from etcdscope.clients.etcd.answers import Status
from etcdscope.model.records import replace

STATUS = Status("c", "a", 1, "3.5.30", 1, 1, "a", 1, 1, 1, False)
LEADER = MemberLoad("http://a", STATUS, 0.0001)
QUICK = MemberLoad("http://b", replace(STATUS, member_id="b"), 0.001)
SLOW = MemberLoad("http://c", replace(STATUS, member_id="c"), 0.02)
LEARNER = MemberLoad("http://d", replace(STATUS, member_id="d", is_learner=True), 0.0001)
CUT_OFF = MemberLoad("http://e", replace(STATUS, member_id="e", leader=""), 0.0001)


@pytest.mark.parametrize(
    ("seen", "best"),
    [
        pytest.param([LEADER, QUICK, SLOW], QUICK, id="the follower that answers quickest"),
        pytest.param([LEADER, SLOW, LEARNER], SLOW, id="a learner is still catching up"),
        pytest.param([LEADER, CUT_OFF], LEADER, id="a member without a leader has stale data"),
        pytest.param([LEADER], LEADER, id="a single member"),
        pytest.param([LEADER, LEARNER], LEARNER, id="rather a learner than the leader"),
        pytest.param(
            [replace(QUICK, endpoint="http://z", seconds=0.0012), QUICK],
            QUICK,
            id="of equals the first by name",
        ),
    ],
)
def test_a_follower_with_little_to_do_is_asked(seen: list[MemberLoad], best: MemberLoad) -> None:
    assert choose_member(seen) is best
    assert choose_member(reversed(seen)) is best


def test_history_is_not_read_from_a_learner() -> None:
    assert choose_member([LEADER, LEARNER], needs_voter=True) is LEADER


def test_only_a_member_that_follows_a_leader_is_called_a_follower() -> None:
    roles = [load.role for load in (LEADER, QUICK, LEARNER, CUT_OFF)]

    assert roles == ["leader", "follower", "learner", "no leader, so its data may be stale"]
