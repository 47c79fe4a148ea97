"""Who is not well yet after a fault."""

import pytest
from tests.core.detect.windows import NOW, Signals, after_absence, ago, was_away, window

from etcdscope.core.detect.status.absence import RECOVERY_STABLE_SECONDS
from etcdscope.core.diagnose.holding.recovery import recovering_members
from etcdscope.model.signal import PROGRESS_MATCH, PROPOSALS_FAILED, RAFT_LEAD, RAFT_STATE
from etcdscope.model.status import MemberAbsence

AGES = [0.1 + 0.5 * i for i in range(60)][::-1]
WELL: Signals = {RAFT_LEAD: ago(*((age, "m1") for age in AGES))}
LEADS: Signals = WELL | {RAFT_STATE: "leader"}


def cluster(m3=WELL):
    return window({"m1": LEADS, "m2": WELL, "m3": m3})


@pytest.mark.parametrize(
    ("seen", "why"),
    [
        pytest.param(cluster(), "", id="always there"),
        pytest.param(
            was_away(cluster(), "m3", RECOVERY_STABLE_SECONDS + 20, RECOVERY_STABLE_SECONDS + 3),
            "",
            id="back for long",
        ),
        pytest.param(
            was_away(cluster(), "m3", 8, 5), "m3 has been back for less than 10 s", id="just back"
        ),
        pytest.param(
            after_absence(cluster(), "m3", MemberAbsence(leaderless_at=NOW - 5)),
            "m3 has had a leader again for less than 10 s",
            id="never away",
        ),
        pytest.param(
            cluster(WELL | {PROPOSALS_FAILED: ago((2.5, 4), (1.5, 6), (0.5, 9))}),
            "writes through m3 have just failed",
            id="caught up, but its writes time out",
        ),
        pytest.param(cluster({RAFT_LEAD: [""] * 60}), "m3 has no leader yet", id="without leader"),
    ],
)
def test_member_recovers_until_it_has_followed_for_a_while(seen, why):
    assert recovering_members(seen) == ({"m3": why} if why else {})


def test_member_recovers_while_its_log_lags() -> None:
    ends = {"m1": [100 * i for i in range(20)], "m3": [0] * 20}
    seen = window({"m1": LEADS | {PROGRESS_MATCH: ends}, "m2": WELL, "m3": WELL})

    assert recovering_members(seen) == {"m3": "m3 has not caught up with the leader yet"}
