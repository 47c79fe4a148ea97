"""How long a write waits until it is safe."""

import pytest
from tests.core.detect.windows import (
    Signals,
    ago,
    counted,
    found,
    look,
    timed_late,
    was_away,
    window,
)

from etcdscope.core.detect.families.disks.disk import storage_stalled_together, wal_fsync_slow
from etcdscope.model.reading import Failure, Histogram
from etcdscope.model.signal import (
    CONNECT_SECONDS,
    HOST_VIEW,
    LOOP_LAG,
    POD_POLL_INTERVAL,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_STATUS_SECONDS,
    STATUS_SECONDS,
    WAL_FSYNC,
)


def fsyncs(**seconds: float) -> Signals:
    """Return a member whose fsyncs of the last five seconds took these: ``fsyncs(ms300=20)``."""
    empty = counted()
    return {WAL_FSYNC: ago((5.1, empty), (0.1, counted(**seconds)))}


FINE = fsyncs(ms2=100)


def healed(*, then: int = 20, **slow: float) -> Signals:
    """Return a disk that was slow up to the scrape before last, and quick since."""
    return {
        WAL_FSYNC: ago((5.1, counted()), (1.1, counted(**slow)), (0.1, counted(**slow, ms2=then)))
    }


def stalled(seconds: int, each: str = "ms300") -> Signals:
    """Return a busy disk whose fsyncs have taken 300 ms for some seconds, scraped every second."""
    slow = ((seconds - i + 0.1, counted(ms2=500, **{each: 3 * i})) for i in range(seconds + 1))
    return {WAL_FSYNC: ago((seconds + 5.1, counted()), *slow)}


@pytest.mark.parametrize(
    ("m2", "said"),
    [
        pytest.param(FINE, [], id="quick"),
        pytest.param(stalled(2), [], id="a stall of two seconds"),
        pytest.param(stalled(3), [("m2", "warning")], id="fast ones from before hide no third"),
        pytest.param(stalled(3, "ms120"), [("m2", "warning")], id="in the bucket of the limit"),
        pytest.param(stalled(3, "ms80"), [], id="in that bucket, under the limit"),
        pytest.param(fsyncs(ms60=100), [], id="under the limit"),
        pytest.param(fsyncs(ms30=2, ms900=1), [], id="one of three is slow"),
        pytest.param(fsyncs(ms300=20), [("m2", "warning")], id="a slow disk"),
        pytest.param(fsyncs(ms4000=5), [("m2", "critical")], id="seconds"),
        pytest.param(fsyncs(ms2=100, ms300=5), [], id="hiccups: nine of ten are quick"),
        pytest.param(fsyncs(ms300=2), [], id="too few to say"),
        pytest.param(fsyncs(ms2000=2), [("m2", "warning")], id="so slow that only two complete"),
        pytest.param(fsyncs(ms4000=1), [], id="a single stall"),
        pytest.param(healed(ms300=20), [], id="the newest are quick: it is over"),
        pytest.param(
            healed(ms300=20, then=2), [("m2", "warning")], id="two quick ones say nothing"
        ),
    ],
)
def test_fsync_is_slow_by_its_ninth_of_ten(m2: Signals, said: list[tuple[str, str]]) -> None:
    assert found(wal_fsync_slow, window({"m1": FINE, "m2": m2, "m3": FINE})) == said


def test_disks_that_are_slow_alike_are_not_one_members_disk() -> None:
    slow = fsyncs(ms300=20)

    assert found(wal_fsync_slow, window({"m1": slow, "m2": slow, "m3": slow})) == []


@pytest.mark.parametrize(
    ("failure", "said"),
    [
        pytest.param(None, [], id="their scrapes are still to come"),
        pytest.param(Failure.TIMEOUT, [("m2", "warning")], id="their metrics cannot be read"),
    ],
)
def test_late_agent_does_not_blame_the_member_that_it_scrapes_first(
    failure: Failure | None, said: list[tuple[str, str]]
) -> None:
    old: Signals = {WAL_FSYNC: ago((35.0, counted()), (30.0, counted(ms2=100)))}
    polls = [look("metrics", member, failure) for member in ("m1", "m3")]
    seen = window({"m1": old, "m2": fsyncs(ms300=20), "m3": old}, targets=polls)

    assert found(wal_fsync_slow, seen) == said


def test_single_member_is_judged_without_others() -> None:
    seen = window({"m1": fsyncs(ms300=20)}, members="m1")

    assert found(wal_fsync_slow, seen) == [("m1", "warning")]


@pytest.mark.parametrize(
    ("m2", "said"),
    [
        pytest.param(fsyncs(ms200=20), [], id="it waits for its turn, as in all it does"),
        pytest.param(fsyncs(ms900=20), [("m2", "warning")], id="its disk is slow as well"),
        pytest.param(
            fsyncs(ms200=20) | {HOST_VIEW: ["proc"] * 3},
            [("m2", "warning")],
            id="its host shows no wait for a CPU",
        ),
    ],
)
def test_disk_is_not_blamed_for_what_a_busy_machine_does(
    m2: Signals, said: list[tuple[str, str]]
) -> None:
    late: Signals = {STATUS_SECONDS: [0.05] * 8, RAFT_STATUS_SECONDS: [0.05] * 8}
    quick: Signals = {RAFT_STATUS_SECONDS: [0.002] * 8}
    seen = window({"m1": FINE | late, "m2": m2 | late, "m3": FINE | quick})

    assert found(wal_fsync_slow, seen) == said


@pytest.mark.parametrize(
    ("late", "said"),
    [
        pytest.param(timed_late(0.09), [("m2", "warning")], id="the agent's lag"),
        pytest.param({RAFT_STATUS_SECONDS: [0.09] * 8}, [], id="each member's own CPU limit"),
    ],
)
def test_a_delay_that_all_responses_share_is_excused_only_if_it_is_the_agents(late, said):
    seen = window({"m1": FINE | late, "m2": fsyncs(ms200=20) | late, "m3": FINE | late})

    assert found(wal_fsync_slow, seen) == said


def test_disk_is_not_named_if_answers_from_memory_are_as_slow() -> None:
    starved: Signals = {STATUS_SECONDS: [0.4] * 6, RAFT_STATUS_SECONDS: [0.4] * 6}
    seen = window({"m1": FINE, "m2": fsyncs(ms300=20) | starved, "m3": FINE})

    assert found(wal_fsync_slow, seen) == []


def test_member_that_is_merely_far_away_may_have_a_slow_disk() -> None:
    far: Signals = {STATUS_SECONDS: [0.05] * 6, RAFT_STATUS_SECONDS: [0.05] * 6}
    away = {CONNECT_SECONDS: [0.045] * 8}

    seen = window({"m1": FINE, "m2": fsyncs(ms300=20) | far | away, "m3": FINE})

    assert found(wal_fsync_slow, seen) == [("m2", "warning")]


def test_leader_with_a_slow_disk_slows_writes() -> None:
    leads: Signals = {RAFT_LEAD: "m2", RAFT_STATE: "leader"}

    (finding,) = wal_fsync_slow(window({"m1": FINE, "m2": fsyncs(ms300=20) | leads, "m3": FINE}))

    assert finding.summary.startswith("Writes are slow: leader m2")


def test_one_scrape_says_nothing() -> None:
    told: Signals = {WAL_FSYNC: counted(ms300=20)}

    assert isinstance(told[WAL_FSYNC], Histogram)
    assert found(wal_fsync_slow, window({"m2": told})) == []


# --- all at once ---------------------------------------------------------------------------------

SLOW = fsyncs(ms300=20)
LATE_ANSWERS: Signals = {RAFT_STATUS_SECONDS: [0.085] * 10}
FAR: Signals = {CONNECT_SECONDS: [0.075] * 8}


@pytest.mark.parametrize(
    ("m1", "m2", "m3", "said"),
    [
        pytest.param(FINE, FINE, FINE, [], id="healthy"),
        pytest.param(SLOW, FINE, FINE, [], id="one disk is not together"),
        pytest.param(SLOW, SLOW, FINE, [("cluster", "warning")], id="a quorum"),
        pytest.param(SLOW, SLOW, SLOW, [("cluster", "warning")], id="all"),
        pytest.param(
            fsyncs(ms4000=5), fsyncs(ms4000=5), FINE, [("cluster", "critical")], id="seconds"
        ),
        pytest.param(
            fsyncs(ms4000=5),
            SLOW,
            FINE,
            [("cluster", "warning")],
            id="writes wait for the quicker of the two",
        ),
        pytest.param(
            fsyncs(ms2=50, ms300=20), SLOW, FINE, [], id="half of them quick: hiccups, not a stall"
        ),
        pytest.param(healed(ms300=20), SLOW, FINE, [], id="one of them is well again"),
        pytest.param(SLOW | LATE_ANSWERS, SLOW, FINE, [], id="a busy machine"),
        pytest.param(
            SLOW | LATE_ANSWERS | FAR, SLOW, FINE, [("cluster", "warning")], id="a far machine"
        ),
        pytest.param(
            SLOW
            | {RAFT_STATUS_SECONDS: [0.1, 0.12, 0.16, 0.15, 0.09] * 2}
            | {CONNECT_SECONDS: [0.09, 0.16, 0.1, 0.15, 0.12] * 2},
            SLOW,
            FINE,
            [("cluster", "warning")],
            id="a far machine, and the way varies",
        ),
        pytest.param(
            SLOW | LATE_ANSWERS | {CONNECT_SECONDS: [*[0.075] * 7, 0.001]},
            SLOW,
            FINE,
            [],
            id="a busy machine, where one connection was quick",
        ),
        pytest.param(fsyncs(ms300=2), SLOW, FINE, [], id="too few to say"),
    ],
)
def test_storage_stalls_when_a_quorum_of_disks_is_slow(
    m1: Signals, m2: Signals, m3: Signals, said: list[tuple[str, str]]
) -> None:
    seen = window({"m1": m1, "m2": m2, "m3": m3})

    assert found(storage_stalled_together, seen) == said


def test_storage_is_not_blamed_while_we_stall_ourselves() -> None:
    told = dict.fromkeys(("m1", "m2", "m3"), SLOW | timed_late(0.6))

    assert found(storage_stalled_together, window(told)) == []


@pytest.mark.parametrize(
    ("m2", "confidences"),
    [
        pytest.param(stalled(5) | timed_late(0.005), [0.93], id="its answers are proven fast"),
        pytest.param(stalled(5) | timed_late(0.6), [], id="our lag may hide a busy host"),
        pytest.param(stalled(15) | timed_late(0.6), [], id="however long that lasts"),
        pytest.param(stalled(5), [0.7], id="no answer can be timed"),
    ],
)
def test_a_disk_is_certain_only_if_the_cpu_is_ruled_out(m2, confidences):
    seen = window({"m1": FINE, "m2": m2, "m3": FINE, "": {LOOP_LAG: 2.0}})

    assert [finding.confidence for finding in wal_fsync_slow(seen)] == confidences


@pytest.mark.parametrize(
    ("m3", "is_said"), [(FINE, True), (SLOW, False), ({}, False)], ids=["fine", "slow", "unseen"]
)
def test_the_other_disks_are_called_fine_only_if_all_of_them_are(m3, is_said):
    others = dict.fromkeys(("m1", "m4", "m5"), FINE)
    seen = window({**others, "m2": SLOW, "m3": m3}, members="m1 m2 m3 m4 m5")

    assert {"disks are fine" in finding.summary for finding in wal_fsync_slow(seen)} == {is_said}


def test_fsyncs_that_span_the_pauses_of_a_process_are_not_the_disks():
    seen = window({"m1": FINE, "m2": fsyncs(ms2000=3) | {HOST_VIEW: ["proc"] * 3}, "m3": FINE})

    assert found(wal_fsync_slow, seen) == [("m2", "warning")]
    assert found(wal_fsync_slow, was_away(seen, "m2", 3, 1)) == []


def test_disks_that_became_slow_minutes_apart_may_have_nothing_in_common() -> None:
    early: Signals = {
        WAL_FSYNC: ago((65.0, counted()), (60.1, counted(ms300=20)), (0.1, counted(ms300=300)))
    }

    (finding,) = storage_stalled_together(window({"m1": early, "m2": SLOW, "m3": FINE}))

    assert "together" not in finding.summary
    assert finding.next_test


@pytest.mark.parametrize("through_pods", [False, True])
def test_slow_fsyncs_are_put_on_the_disk_only_if_a_lack_of_cpu_is_excluded(through_pods):
    timed: Signals = (
        {POD_POLL_INTERVAL: 3.0} if through_pods else {RAFT_STATUS_SECONDS: [0.002] * 6}
    )
    slow = fsyncs(ms300=20) | timed

    (one,) = wal_fsync_slow(window({"m1": FINE, "m2": slow, "m3": FINE}))
    (most,) = storage_stalled_together(window({"m1": slow, "m2": slow, "m3": FINE}))

    assert ("for an fsync: its disk is slow, or it lacks CPU" in one.summary) is through_pods
    assert ("or these members lack CPU" in most.summary) is through_pods
    assert {one.variant, most.variant} == {"or-cpu" if through_pods else ""}
