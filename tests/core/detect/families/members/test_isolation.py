"""One member lives and is not heard, by its peers or by us."""

import pytest
from tests.core.detect.silent import (
    DARK,
    FOLLOWS,
    HEARS_M2,
    LEADS,
    LOST_M2,
    OPEN,
    ORDERLY,
    without_m2,
)
from tests.core.detect.windows import Signals, ago, found, look, timing_out, window

from etcdscope.core.detect.families.members.isolation import member_isolated, member_unreachable
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LOOP_LAG,
    PEER_RECEIVED_BYTES,
    PORT_STATE,
    PROGRESS_MATCH,
    RAFT_LEAD,
    RAFT_STATE,
)
from etcdscope.model.timeseries.window import Window

CUT: Signals = {RAFT_LEAD: ["m1"] * 2 + [""] * 6, RAFT_STATE: ["pre-candidate"] * 8}
OLD_LEADER: Signals = {RAFT_LEAD: ["m3"] * 8, RAFT_STATE: ["leader"] * 8}


@pytest.mark.parametrize(
    ("m3", "others", "isolated"),
    [
        pytest.param(FOLLOWS, {}, False, id="it follows"),
        pytest.param(CUT, {}, True, id="it has no leader"),
        pytest.param(OLD_LEADER, {}, True, id="it calls itself leader"),
        pytest.param(CUT, {PEER_RECEIVED_BYTES: {"m3": [1.0] * 4}}, True, id="nobody hears it"),
        pytest.param(
            CUT, {PEER_RECEIVED_BYTES: {"m3": [1.0, 2.0, 3.0]}}, False, id="somebody hears it"
        ),
    ],
)
def test_member_that_answers_without_a_leader_is_isolated(
    m3: Signals, others: Signals, isolated: bool
) -> None:
    seen = window({"m1": LEADS, "m2": FOLLOWS | others, "m3": m3})

    assert found(member_isolated, seen) == ([("m3", "warning")] if isolated else [])


def gave_up(seconds: float) -> Signals:
    """Return a follower whose looks have shown no leader for so many seconds."""
    ages = [0.1 + 0.25 * i for i in reversed(range(40))]
    return {RAFT_LEAD: ago(*((age, "" if age < seconds + 0.1 else "m1") for age in ages))}


def reads(answered: float, *, at: float = 0.1) -> Signals:
    return {LINEARIZABLE_OK: ago((at, answered))}


ACKNOWLEDGED: Signals = {PROGRESS_MATCH: {"m2": ago((1.6, 7.0), (0.2, 9.0))}}
STALLED: Signals = {PROGRESS_MATCH: {"m2": ago((1.6, 9.0), (0.2, 9.0))}}


@pytest.mark.parametrize(
    ("seconds", "m1", "isolated"),
    [
        pytest.param(0.75, {}, False, id="the others may not have noticed yet"),
        pytest.param(0.75, reads(0.0), False, id="no read is answered through the leader either"),
        pytest.param(0.75, reads(1.0, at=2.0), False, id="one was, but before"),
        pytest.param(0.75, reads(1.0), True, id="a read has been answered through the leader"),
        pytest.param(0.75, ACKNOWLEDGED, True, id="another has acknowledged an entry"),
        pytest.param(0.75, STALLED, False, id="nobody has"),
        pytest.param(2.0, {}, True, id="the others would have noticed by now"),
    ],
)
def test_first_follower_to_notice_a_lost_leader_is_not_isolated(
    seconds: float, m1: Signals, isolated: bool
) -> None:
    """Measured: when a leader was cut off, one follower gave up 0.4 s before the other."""
    quiet: Signals = {PEER_RECEIVED_BYTES: {"m1": ago((3.0, 1.0), (0.05, 2.0))}}
    seen = window({"m1": LEADS | m1, "m2": FOLLOWS | quiet, "m3": gave_up(seconds)})

    assert found(member_isolated, seen) == ([("m3", "warning")] if isolated else [])


VOTES = ago((3.0, 49.0), (0.05, 98.0))
NO_VOTES = ago((3.0, 49.0), (0.05, 49.0))


@pytest.mark.parametrize(
    ("m2", "isolated"),
    [
        pytest.param({"m3": VOTES}, False, id="m2 receives its requests for votes"),
        pytest.param({"m3": ago((0.05, 49.0)), "m1": ago((3.0, 1.0), (0.05, 2.0))}, False,
                     id="the first of them"),
        pytest.param({"m3": NO_VOTES}, True, id="m2 receives nothing"),
        pytest.param({"m1": ago((3.0, 1.0), (0.05, 2.0))}, True, id="it never said anything to m2"),
        pytest.param({"m3": ago((6.0, 49.0), (3.0, 49.0))}, False, id="m2 is about to tell"),
    ],
)  # fmt: skip
def test_follower_without_leader_that_reaches_a_third_member_has_lost_a_link(
    m2: Signals, isolated: bool
) -> None:
    follower: Signals = {RAFT_LEAD: ["m1"] * 20, RAFT_STATE: ["follower"] * 20}
    received: Signals = {PEER_RECEIVED_BYTES: m2}
    seen = window({"m1": LEADS | reads(1.0), "m2": follower | received, "m3": gave_up(0.75)})

    assert found(member_isolated, seen) == ([("m3", "warning")] if isolated else [])


@pytest.mark.parametrize(("seconds", "isolated"), [(3.0, False), (8.0, True)])
def test_late_agent_waits_for_the_metrics_of_the_third_member(
    seconds: float, isolated: bool
) -> None:
    scraped = [look("metrics", "m2", at=2 * seconds)]

    seen = window({"m1": LEADS, "m2": FOLLOWS, "m3": gave_up(seconds)}, targets=scraped)

    assert bool(found(member_isolated, seen)) == isolated


def test_no_member_is_isolated_without_a_leader_of_a_quorum() -> None:
    seen = window({"m1": LEADS, "m2": CUT, "m3": CUT})

    assert found(member_isolated, seen) == []


def test_learner_is_never_isolated() -> None:
    seen = window(
        {"m1": LEADS, "m2": FOLLOWS, "m3": FOLLOWS, "m4": CUT}, members="m1 m2 m3 m4", learners="m4"
    )

    assert found(member_isolated, seen) == []


@pytest.mark.parametrize(
    ("seen", "unreachable"),
    [
        pytest.param(without_m2(DARK, HEARS_M2), True, id="its peer hears it"),
        pytest.param(without_m2(DARK), False, id="nobody can tell"),
        pytest.param(without_m2(DARK, LOST_M2), False, id="its peer lost it too"),
        pytest.param(without_m2(OPEN, HEARS_M2), False, id="its port is open: it is slow to us"),
        pytest.param(without_m2(DARK, HEARS_M2, seconds=1.0), False, id="for a moment"),
        pytest.param(without_m2(DARK | ORDERLY, HEARS_M2), False, id="it took its leave"),
    ],
)
def test_member_is_unreachable_if_its_peers_still_reach_it(seen: Window, unreachable: bool) -> None:
    assert found(member_unreachable, seen) == ([("m2", "warning")] if unreachable else [])


@pytest.mark.parametrize(
    ("lag", "port", "peer", "unreachable"),
    [
        pytest.param(0.4, {}, HEARS_M2, True, id="an answer would have arrived"),
        pytest.param(0.99, {}, HEARS_M2, False, id="the agent hardly ran"),
        pytest.param(0.4, {"client": ago((5, "open"))}, HEARS_M2, False, id="its port answered"),
        pytest.param(0.4, {}, LOST_M2, False, id="its peer lost it too"),
    ],
)
def test_late_agent_reports_an_unreachable_member_between_its_rare_probes(
    lag, port, peer, unreachable
):
    seen = window(
        {"m1": LEADS | peer, "m2": {PORT_STATE: port}, "m3": FOLLOWS, "": {LOOP_LAG: [lag] * 20}},
        away={"m2": timing_out(20.0)},
        targets=[look("ports", "m2")],
        every=1.0,
    )

    assert found(member_unreachable, seen) == ([("m2", "warning")] if unreachable else [])


@pytest.mark.parametrize(
    ("answers", "isolated"),
    [
        pytest.param((21.0, 0.1), False, id="they were frozen, and have just woken"),
        pytest.param((21.0, 1.0, 0.5, 0.1), False, id="it has had no time to hear from them"),
        pytest.param((21.0, 4.0, 2.0, 0.1), True, id="it still has no leader"),
        pytest.param((12.1, 9.6, 7.1, 4.6, 2.6, 0.1), True, id="they have answered all along"),
    ],
)
def test_a_member_is_isolated_only_while_the_others_are_seen_to_have_a_leader(answers, isolated):
    followed = {RAFT_LEAD: ago(*((age, "m1") for age in answers))}
    alone = {RAFT_LEAD: ago((21.0, "m1"), *((age, "") for age in (18, 12, 6, 3, 0.7, 0.05)))}

    seen = window({"m1": LEADS | followed, "m2": FOLLOWS | followed, "m3": CUT | alone})

    assert found(member_isolated, seen) == ([("m3", "warning")] if isolated else [])
