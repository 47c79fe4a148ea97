"""A disk that does not answer."""

import pytest
from tests.core.detect.windows import Signals, ago, counted, found, window

from etcdscope.core.detect.facts.replication import replication_delay
from etcdscope.core.detect.families.disks.disk import storage_stalled_together
from etcdscope.core.detect.families.disks.hang import disk_hung
from etcdscope.model.signal import (
    APPLIED_INDEX,
    LEADER,
    LOOP_LAG,
    PROGRESS_MATCH,
    PROPOSALS_FAILED,
    PROPOSALS_PENDING,
    RAFT_APPLIED,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
    VERSION,
    WAL_FSYNC,
)


def raft(applied: list[int], commit: list[int], **more: object) -> Signals:
    """Return what raft said of itself every half second up to now."""
    told: Signals = {RAFT_APPLIED: applied, RAFT_COMMIT: commit}
    return told | ({LEADER: more["leader"], RAFT_LEAD: more["lead"]} if more else {})


MOVES = raft([*range(10, 20)], [*range(10, 20)])
STANDS = raft([10, 11, *[12] * 6], [10, 11, 13, 15, 17, 19, 21, 23])


@pytest.mark.parametrize(
    ("m2", "said"),
    [
        pytest.param(MOVES, [], id="healthy"),
        pytest.param(raft([12] * 10, [12] * 10), [], id="idle: nothing to save"),
        pytest.param(STANDS, [("m2", "warning")], id="entries come, none is saved"),
        pytest.param(
            raft([10, 11, 12, 12, 13, 13, 14, 14], [*range(14, 22)]),
            [],
            id="a slow disk: it moves on, late",
        ),
        pytest.param(
            raft([11, *[12] * 8], [11, 12, 12, 12, 13, 15, 17, 19, 21]),
            [("m2", "warning")],
            id="it hung while nothing waited, then entries come",
        ),
        pytest.param(raft([12] * 10, [*[12] * 8, 13, 13]), [], id="idle, then one slow write"),
        pytest.param(
            {
                RAFT_APPLIED: ago((61.0, 11), (60.5, 12), (60.0, 12), (0.1, 12)),
                RAFT_COMMIT: ago((61.0, 11), (60.5, 13), (60.0, 13), (0.1, 13)),
            },
            [],
            id="it has just continued after a freeze",
        ),
        pytest.param(raft([11, 12, 12, 12], [11, 14, 16, 18]), [], id="not for long enough"),
        pytest.param(
            raft([10, *[12] * 7], [10, *[12] * 7], leader=["m2"] * 8, lead=["m2"] * 4 + ["m1"] * 4),
            [("m2", "warning")],
            id="an ex-leader: raft follows another one than Status names",
        ),
        pytest.param(
            raft([10, *[12] * 7], [10, *[12] * 7], leader=["m1"] * 6 + ["m3"] * 2, lead=["m1"] * 8),
            [],
            id="an election: Status shows its end first",
        ),
        pytest.param(
            STANDS | {WAL_FSYNC: ago((2.0, counted(ms2=5)), (0.5, counted(ms2=6)))},
            [],
            id="an fsync came back meanwhile",
        ),
        pytest.param(
            STANDS | {WAL_FSYNC: ago((2.0, counted(ms2=5)), (0.5, counted(ms2=5)))},
            [("m2", "warning")],
            id="no fsync came back",
        ),
        pytest.param(
            raft([11, *[12] * 15], [*range(12, 28)])
            | {WAL_FSYNC: ago((6, counted(ms2=5)), (5, counted(ms2=6)), (1, counted(ms2=6)))},
            [("m2", "warning")],
            id="it hung some time after the last entry that it applied",
        ),
    ],
)
def test_disk_hangs_when_raft_stands_still(m2: Signals, said: list[tuple[str, str]]) -> None:
    assert found(disk_hung, window({"m1": MOVES, "m2": m2, "m3": MOVES})) == said


def test_hung_quorum_is_critical() -> None:
    seen = window({"m1": STANDS, "m2": STANDS, "m3": MOVES})

    assert found(disk_hung, seen) == [("m1", "critical"), ("m2", "critical")]


HUNG_BEFORE = raft([12] * 8, [23] * 8)


@pytest.mark.parametrize(
    ("m1", "m2", "is_lower_bound"),
    [
        pytest.param(STANDS, STANDS, False, id="both were seen to stop"),
        pytest.param(HUNG_BEFORE, HUNG_BEFORE, True, id="both hung before the first poll"),
        pytest.param(HUNG_BEFORE, STANDS, False, id="the later one was seen to stop"),
    ],
)
def test_a_hang_whose_start_was_not_seen_has_lasted_at_least_that_long(m1, m2, is_lower_bound):
    seen = window({"m1": m1, "m2": m2, "m3": MOVES})

    (together,), (_, of_m2) = storage_stalled_together(seen), disk_hung(seen)

    assert ("nothing written for at least" in together.summary) is is_lower_bound
    assert ("nothing written for at least" in of_m2.summary) is is_lower_bound


@pytest.mark.parametrize(
    ("targets", "severity"),
    [
        pytest.param(6, "warning", id="the others will elect another"),
        pytest.param(12, "critical", id="they cannot: all writes stop"),
    ],
)
def test_hung_leader_without_successor_is_critical(targets: int, severity: str) -> None:
    stands = raft([11, *[12] * targets], [11, *[13] * targets])
    leads: Signals = {RAFT_LEAD: ["m1"] * 12}
    m1 = stands | leads | {RAFT_STATE: ["leader"] * 12}

    seen = window({"m1": m1, "m2": MOVES | leads, "m3": MOVES})

    assert found(disk_hung, seen) == [("m1", severity)]


def test_hung_old_leader_still_calls_itself_leader() -> None:
    told = raft([10, *[12] * 7], [10, *[12] * 7], leader=["m2"] * 8, lead=["m1"] * 8)

    (finding,) = disk_hung(window({"m1": MOVES, "m2": told, "m3": MOVES}))

    assert "still calls itself leader, but raft follows m1" in finding.summary


def test_disk_is_not_blamed_while_etcdscope_itself_is_late() -> None:
    told: dict[str, Signals] = {"m1": MOVES, "m2": STANDS, "m3": MOVES, "": {LOOP_LAG: 3.0}}

    assert found(disk_hung, window(told)) == []


@pytest.mark.parametrize(("polls", "said"), [(6, []), (20, [("m2", "warning")])])
def test_lack_of_cpu_explains_only_a_short_standstill(
    polls: int, said: list[tuple[str, str]]
) -> None:
    stands = raft([11, *[12] * polls], [11, *[13] * polls])
    starved: Signals = {STATUS_SECONDS: [0.4] * 8, RAFT_STATUS_SECONDS: [0.4] * 8}
    quick: Signals = {STATUS_SECONDS: [0.002] * 8, RAFT_STATUS_SECONDS: [0.002] * 8}

    seen = window({"m1": MOVES | quick, "m2": stands | starved, "m3": MOVES | quick})

    assert found(disk_hung, seen) == said


@pytest.mark.parametrize(
    ("others", "may_hang"), [(MOVES, False), (raft([12] * 10, [12] * 10), True)]
)
def test_a_hang_is_not_put_on_one_disk_while_no_other_member_saves_anything(others, may_hang):
    (finding,) = disk_hung(window({"m1": others, "m2": STANDS, "m3": others}))

    assert finding.summary.endswith("so their disks may hang too") is may_hang


# As measured on etcd 3.7.5, whose fdatasync was blocked: no index shows the entry that waits.
ALONE = raft([22, *[23] * 13], [22, *[23] * 13]) | {
    RAFT_LEAD: ["m1"] * 14,
    PROGRESS_MATCH: {"m1": [22, *[23] * 13]},
    APPLIED_INDEX: [22, *[23] * 13],
    PROPOSALS_PENDING: ago((4.0, 1.0), (1.0, 1.0)),
    VERSION: "3.7.5",
}
GIVEN_UP = {PROPOSALS_PENDING: ago((4.0, 1.0), (1.0, 0.0))}


@pytest.mark.parametrize(
    ("changed", "hangs"),
    [
        pytest.param({}, True, id="3.7"),
        pytest.param({VERSION: "3.6.18"}, True, id="3.6"),
        pytest.param(
            GIVEN_UP | {PROPOSALS_FAILED: ago((4.0, 0.0), (1.0, 1.0))}, True, id="it has timed out"
        ),
        pytest.param(GIVEN_UP, False, id="its response was about to be sent"),
        pytest.param({PROPOSALS_PENDING: ago((4.0, 0.0), (1.0, 0.0))}, False, id="idle"),
        pytest.param({PROPOSALS_PENDING: ago((4.0, 0.0), (0.2, 1.0))}, False, id="a new write"),
        pytest.param({APPLIED_INDEX: [22] * 14}, False, id="it waits to be applied"),
        pytest.param({APPLIED_INDEX: [22] * 13 + [23]}, False, id="it waited until just now"),
    ],
)
def test_pending_proposals_show_the_hung_disk_of_a_single_member(changed, hangs):
    seen = window({"m1": ALONE | changed}, members="m1")

    assert found(disk_hung, seen) == [("m1", "critical")] * hangs


def test_a_follower_that_saves_sooner_than_its_leader_has_no_negative_delay():
    matches = {"m1": [*range(100, 500, 50)], "m2": [*range(110, 510, 50)]}

    assert replication_delay(window({"m1": {PROGRESS_MATCH: matches}}), "m1", "m2") == 0
