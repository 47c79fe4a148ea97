"""Links between members that lose packets."""

import pytest
from tests.core.detect.windows import (
    NOW,
    Signals,
    after_absence,
    ago,
    counted,
    found,
    was_away,
    window,
)

from etcdscope.core.detect.facts.replication import replication_lag
from etcdscope.core.detect.families.links.network import link_lossy
from etcdscope.model.links import DirectionStatus, LinkState, LinkStatuses
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    DISCONNECT,
    PROGRESS_MATCH,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
    TCP_RETRANSMITTED,
    TCP_SENT,
    WAL_FSYNC,
)
from etcdscope.model.status import MemberAbsence
from etcdscope.model.timeseries.window import Window

LOOKS = 26  # half a second apart
AGES = [0.1 + 0.5 * i for i in reversed(range(LOOKS))]


def follows(leader: str = "m1") -> Signals:
    return {RAFT_LEAD: [leader] * LOOKS, RAFT_STATE: ["follower"] * LOOKS}


def leads(**match: list[int]) -> Signals:
    """Return a leader and how far its followers have come."""
    told: Signals = {RAFT_LEAD: ["m1"] * LOOKS, RAFT_STATE: ["leader"] * LOOKS}
    return told | ({PROGRESS_MATCH: match} if match else {})


STEADY = [100 * i for i in range(LOOKS)]
BURSTS = [100 * max(i - i % 2 - 3, 0) for i in range(LOOKS)]  # 1.5 to 2 s behind
PAUSES = [100 * (i - i % 6) for i in range(LOOKS)]  # every three seconds all comes through
TWICE = [100 * (i - (i % 6 if i > 13 else 0)) for i in range(LOOKS)]
ONCE = [100 * (i - (i % 6 if 17 < i < 24 else 0)) for i in range(LOOKS)]
LEADERLESS: Signals = {RAFT_LEAD: ["m1"] * 12 + [""] * 6 + ["m1"] * 8}
LONG_AGO = [100 * (i - (i % 4 if i < 9 else 0)) for i in range(LOOKS)]
RESENDS: Signals = {
    TCP_SENT: ago((5.1, 1000.0), (0.1, 2000.0)),
    TCP_RETRANSMITTED: ago((5.1, 0.0), (0.1, 30.0)),
}
CLEAN: Signals = {
    TCP_SENT: ago((7.1, 1000.0), (0.1, 4000.0)),
    TCP_RETRANSMITTED: ago((7.1, 0.0), (0.1, 4.0)),
}
# Its /debug/vars did not answer for two seconds.
PAUSED: Signals = {RAFT_LEAD: ago(*((a, "m1") for a in AGES if not 6 < a < 8))}
STANDS = [100 * min(i, 8) for i in range(LOOKS)]
MENDED = [10 * min(max(i - 4, 0), 2) + 40 * max(i - LOOKS + 3, 0) for i in range(LOOKS)]
CATCHES_UP = [STEADY[i] - (LOOKS - i) * 60 for i in range(LOOKS)]
QUICK_DISK: Signals = {WAL_FSYNC: ago((5.1, counted()), (0.1, counted(ms2=50)))}
SLOW_DISK: Signals = {WAL_FSYNC: ago((5.1, counted()), (0.1, counted(ms300=10)))}
STARVED: Signals = {STATUS_SECONDS: [0.4] * 6, RAFT_STATUS_SECONDS: [0.4] * 6}


# Seen on etcd 3.5.30 after a cut of eight seconds: the follower hears the leader again, which hears
# nothing of it for five seconds more; then what is missing comes in steps.
HALF_MENDED = [0] * 20 + [900] * 6
# Seen nine seconds after a cut of seventeen was mended: once more it falls behind, in bursts.
LATELY = [100 * (i if i < 16 else max(i - i % 2 - 3, 0)) for i in range(LOOKS)]


def after_cut(seen: Window, ago: float) -> Window:
    """Return the window with the status of a link to m3 that has worked again for so long."""
    one = DirectionStatus(LinkState.WORKING, since=NOW - ago, retry_by=NOW - ago + 20)
    return replace(seen, network=LinkStatuses(directions={("m1", "m3"): one}))


def trailing(match: list[int], m3: Signals | None = None, m1: Signals | None = None) -> Window:
    """Return a window in which m3's log is where the leader says."""
    leader = leads(m1=STEADY, m2=STEADY, m3=match) | (m1 or {})
    return window({"m1": leader, "m2": follows(), "m3": follows() | QUICK_DISK | (m3 or {})})


@pytest.mark.parametrize(
    ("seen", "lossy"),
    [
        pytest.param(trailing(STEADY), False, id="in step"),
        pytest.param(trailing(BURSTS), True, id="in bursts"),
        pytest.param(trailing(PAUSES), True, id="it falls behind again and again"),
        pytest.param(trailing(TWICE), False, id="twice: too little to tell"),
        pytest.param(trailing(TWICE, RESENDS), True, id="twice, and TCP sends much again"),
        pytest.param(trailing(ONCE, RESENDS), True, id="once, and it alone sends much again"),
        pytest.param(trailing(ONCE, RESENDS, RESENDS), True, id="once, and its leader as well"),
        pytest.param(
            after_absence(
                trailing(ONCE, RESENDS | LEADERLESS), "m3", MemberAbsence(leaderless_at=NOW - 4)
            ),
            False,
            id="once, after it had no leader: a cut",
        ),
        pytest.param(trailing(TWICE, RESENDS | SLOW_DISK), False, id="but its disk is slow"),
        pytest.param(trailing(LONG_AGO), False, id="it is over"),
        pytest.param(trailing(STANDS), False, id="it stands still: cut, or frozen"),
        pytest.param(trailing(MENDED), False, id="it was cut, and is mended"),
        pytest.param(after_cut(trailing(HALF_MENDED), 10), False, id="one way came back first"),
        pytest.param(after_cut(trailing(LATELY), 9), False, id="it was cut a moment ago"),
        pytest.param(after_cut(trailing(LATELY), 60), True, id="that was long ago"),
        pytest.param(trailing(LATELY), True, id="it was not"),
        pytest.param(trailing(CATCHES_UP), False, id="it is catching up"),
        pytest.param(trailing(BURSTS, SLOW_DISK), False, id="its disk is slow"),
        pytest.param(trailing(BURSTS, STARVED), False, id="it is short of CPU"),
        pytest.param(trailing(BURSTS, CLEAN, CLEAN), False, id="TCP resends nothing"),
        pytest.param(trailing(BURSTS, RESENDS, CLEAN), True, id="one end resends"),
        pytest.param(
            was_away(trailing(BURSTS, PAUSED), "m3", 8, 6), False, id="it did not run for a while"
        ),
        pytest.param(trailing(BURSTS, {DISCONNECT: ago((4, 1.0))}), False, id="it was stopped"),
    ],
)
def test_link_is_lossy_if_the_follower_lags_in_bursts(seen: Window, lossy: bool) -> None:
    assert found(link_lossy, seen) == ([("m1>m3", "warning")] if lossy else [])


def test_leader_is_the_subject_if_all_its_links_lose_packets() -> None:
    leader = leads(m1=STEADY, m2=BURSTS, m3=BURSTS)
    follower = follows() | QUICK_DISK

    seen = window({"m1": leader, "m2": follower, "m3": follower})

    assert found(link_lossy, seen) == [("m1", "warning")]


@pytest.mark.parametrize(
    ("turns", "lossy"),
    [
        pytest.param(["m1", "m1", "", "m1", "m1", "", "m1", "m1"], True, id="twice"),
        pytest.param(["m1", "m1", "", "m1", "m1", "m1"], False, id="once"),
        pytest.param(["m1", "", "m2", "m2", "", "m1"], False, id="with other leaders: elections"),
    ],
)
def test_link_is_lossy_if_the_follower_loses_the_same_leader_again_and_again(
    turns: list[str], lossy: bool
) -> None:
    m3: Signals = {RAFT_LEAD: turns}
    seen = window({"m1": leads(), "m2": follows(), "m3": m3 | QUICK_DISK})

    assert found(link_lossy, seen) == ([("m1>m3", "warning")] if lossy else [])


def test_a_leader_that_is_elected_again_and_again_is_lost_without_loss():
    turns = {RAFT_LEAD: ["m1", "m1", "", "m1", "m1", "", "m1", "m1"]}
    seen = window({"m1": leads() | turns, "m2": follows(), "m3": turns | QUICK_DISK})

    assert found(link_lossy, seen) == []


def test_replication_lag_is_measured_in_seconds_and_entries() -> None:
    behind = replication_lag(trailing(BURSTS), "m1", "m3")

    assert behind is not None
    assert behind.seconds == pytest.approx(2.0)
    assert behind.entries == 400


def test_follower_without_lag_has_none() -> None:
    assert replication_lag(trailing(STEADY), "m1", "m3") is None


def resends(*counts: float) -> Signals:
    """Return a follower that lost the leader: what its host sent again in each six seconds."""
    ages = [6.0 * i + 0.1 for i in reversed(range(len(counts) + 1))]
    again = [sum(counts[:i]) for i in range(len(counts) + 1)]
    leaderless: Signals = {RAFT_LEAD: ["m1"] * 6 + [""] * 20, RAFT_STATE: ["pre-candidate"] * LOOKS}
    return leaderless | {
        TCP_SENT: ago(*((age, 10_000.0 - 80 * age) for age in ages)),
        TCP_RETRANSMITTED: ago(*zip(ages, again, strict=True)),
    }


@pytest.mark.parametrize(
    ("m3", "lossy"),
    [
        pytest.param(resends(30, 20, 28, 24, 30), True, id="again and again"),
        pytest.param(resends(24, 32, 23, 18, 10), False, id="ever more seldom: it is cut off"),
        pytest.param(resends(2, 24, 32, 23, 22), False, id="not for long: it may be cut off"),
        pytest.param(resends(30, 20, 28, 24, 30) | follows(), False, id="it follows the leader"),
    ],
)
def test_member_without_leader_with_tcp_retransmits_has_a_lossy_link(
    m3: Signals, lossy: bool
) -> None:
    seen = window({"m1": leads(), "m2": follows(), "m3": m3})

    assert found(link_lossy, seen) == ([("m1>m3", "warning")] if lossy else [])


@pytest.mark.parametrize(
    ("seen", "candidates"),
    [
        pytest.param(trailing(BURSTS), "loses packets, or is saturated", id="no host is seen"),
        pytest.param(
            trailing(BURSTS, CLEAN, RESENDS),
            "loses packets, or is saturated",
            id="the leader resends",
        ),
        pytest.param(trailing(BURSTS, RESENDS), "loses packets", id="the follower resends"),
        pytest.param(
            replace(trailing(BURSTS, RESENDS), began=NOW - 11),
            "loses packets, is saturated, or still recovers from a cut",
            id="it was never seen to work",
        ),
    ],
)
def test_loss_is_named_alone_only_if_the_evidence_excludes_what_looks_like_it(seen, candidates):
    (finding,) = link_lossy(seen)

    assert finding.summary.startswith(f"Link between m1 and m3 {candidates}: ")
