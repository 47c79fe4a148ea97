"""Two leaders at once."""

import pytest
from tests.core.detect.windows import Signals, ago, found, window

from etcdscope.core.detect.families.consensus.split import split_brain
from etcdscope.core.detect.families.members.isolation import member_isolated
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.signal import (
    CLUSTER_ID,
    LINEARIZABLE_OK,
    MEMBER_LIST,
    RAFT_LEAD,
    RAFT_STATE,
    RAFT_TERM,
)

LOOKS = 16
ALONE = MemberList((Member("m3", "m3", ("http://m3:2380",), ("http://m3:2379",)),))


def reads(ok: float, *, until: float = 0.1) -> Signals:
    return {LINEARIZABLE_OK: ago(*((until + i, ok) for i in range(5, -1, -1)))}


def leads(name: str, seconds: float = 8.0, lead: str = "m1") -> Signals:
    """Return a member that has led for so long, and followed before."""
    ages = [0.1 + i / 2 for i in range(LOOKS, -1, -1)]
    return {
        RAFT_STATE: ago(*((a, "leader" if a < seconds else "follower") for a in ages)),
        RAFT_LEAD: ago(*((a, name if a < seconds else lead) for a in ages)),
        RAFT_TERM: [3] * LOOKS,
    } | reads(1.0)


FOLLOWS: Signals = {
    RAFT_STATE: ["follower"] * LOOKS,
    RAFT_LEAD: ["m1"] * LOOKS,
    RAFT_TERM: [2] * LOOKS,
} | reads(1.0)


@pytest.mark.parametrize(
    ("m1", "m3", "split"),
    [
        pytest.param(leads("m1"), leads("m3", 5.0), True, id="both are answered by a quorum"),
        pytest.param(leads("m1"), FOLLOWS, False, id="one leader"),
        pytest.param(
            leads("m1"), leads("m3", 5.0) | reads(0.0), False, id="an old leader, cut off"
        ),
        pytest.param(
            leads("m1", 5.0, lead="m3"),
            leads("m3") | reads(1.0, until=4.5),
            False,
            id="answered before leadership moved",
        ),
        pytest.param(leads("m1") | reads(0.0), leads("m3", 5.0), False, id="the other is cut off"),
        pytest.param(
            leads("m1", 5.0, lead="m3"),
            leads("m3") | {LINEARIZABLE_OK: ago((6.0, 1.0), (2.0, 0.0), (1.0, 0.0), (0.05, 1.0))},
            False,
            id="a leader that was frozen has just answered",
        ),
        pytest.param(
            leads("m1"),
            leads("m3", 5.0) | reads(1.0, until=0.05),
            True,
            id="between a read and the next poll of its raft",
        ),
        pytest.param(leads("m1"), leads("m3", 0.9), False, id="leadership may be moving"),
    ],
)
def test_two_leaders_with_linearizable_reads_are_a_split_brain(
    m1: Signals, m3: Signals, split: bool
) -> None:
    seen = window({"m1": m1, "m2": FOLLOWS, "m3": m3})

    assert found(split_brain, seen) == ([("m3", "critical")] if split else [])
    if split:
        assert found(member_isolated, seen) == []


def test_evidence_has_the_leaders_own_member_list() -> None:
    m3 = leads("m3", 5.0) | {MEMBER_LIST: ALONE}

    (finding,) = split_brain(window({"m1": leads("m1"), "m2": FOLLOWS, "m3": m3}))

    assert [e.value for e in finding.evidence] == ["m3", 3.0, 3.0]


@pytest.mark.parametrize(
    ("own", "same", "evidence"),
    [({CLUSTER_ID: "c1"}, True, []), ({CLUSTER_ID: "c2"}, False, ["m1 has c1"]), ({}, False, [])],
    ids=["forced", "restored alone", "unknown"],
)
def test_the_cluster_ids_are_reported_as_they_are(own, same, evidence):
    seen = {"m1": leads("m1") | {CLUSTER_ID: "c1"}, "m2": FOLLOWS, "m3": leads("m3", 5.0) | own}

    (finding,) = split_brain(window(seen))

    assert any("same cluster id" in one.by for one in finding.ruled_out) is same
    assert [one.says for one in finding.evidence if one.signal == CLUSTER_ID.name] == evidence
