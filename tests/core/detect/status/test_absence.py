"""What a member's status remembers of the times in which it took no part."""

import pytest
from tests.core.detect.windows import NOW, ago, timing_out, window

from etcdscope.core.detect.status.members import status
from etcdscope.model.records import replace
from etcdscope.model.signal import PORT_STATE, RAFT_LEAD
from etcdscope.model.status import Condition, MemberAbsence, MemberStatus, TimeAway

FOLLOWS, LEADERLESS = {RAFT_LEAD: ["m1"] * 8}, {RAFT_LEAD: [""] * 8}
LAST = NOW - 0.5


def after(before, m3=FOLLOWS, away=None):
    seen = window({"m1": FOLLOWS, "m2": FOLLOWS, "m3": m3}, away=away)
    return status(replace(seen, statuses={"m3": before}), "m3")


def silent(seconds, condition=Condition.FROZEN):
    absence = MemberAbsence(TimeAway(LAST - seconds, LAST))
    return MemberStatus(at=LAST, condition=condition, absence=absence)


def leaderless(seconds):
    return MemberStatus(
        at=LAST, responds=True, absence=MemberAbsence(leaderless_since=NOW - seconds)
    )


@pytest.mark.parametrize(
    ("before", "catches_up"),
    [
        pytest.param(MemberStatus(), False, id="the agent has just started"),
        pytest.param(silent(2), False, id="a short pause"),
        pytest.param(silent(6), True, id="a long pause"),
        pytest.param(silent(2, Condition.DOWN), True, id="a quick restart"),
        pytest.param(leaderless(3), False, id="an election"),
        pytest.param(leaderless(9), True, id="a cut"),
    ],
)
def test_a_member_has_to_catch_up_after_a_restart_or_a_long_absence(before, catches_up):
    one = after(before)

    assert one.absence.catches_up is catches_up
    assert one.condition == ("catching up" if catches_up else "serving")


def test_a_restart_between_two_evaluations_is_noticed():
    probes = {PORT_STATE: {"client": ago((3, "refused"), (0.1, "open"))}}

    assert after(MemberStatus(at=NOW - 4, responds=True), FOLLOWS | probes).absence.catches_up


def test_an_absence_keeps_its_start_and_is_remembered_after_its_end():
    still_away = after(silent(6), {}, {"m3": timing_out(6.5)})
    back = after(silent(6))

    assert still_away.away == TimeAway(LAST - 6, NOW)
    assert back.away == still_away.away
    later = replace(back, at=NOW + 5)
    assert (later.was_away(6), later.was_away(4)) == (True, False)


@pytest.mark.parametrize(("seconds", "counts"), [(0.5, False), (2, True)])
def test_a_quick_election_is_no_time_without_a_leader(seconds, counts):
    assert after(leaderless(seconds), LEADERLESS).was_leaderless(10) is counts
