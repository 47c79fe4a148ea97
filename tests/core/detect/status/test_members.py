"""What each kind of evidence makes of a member's status, and what the status remembers."""

from math import inf

import pytest
from tests.core.detect.families.links.test_cuts import cluster as exchanging
from tests.core.detect.windows import NOW, ago, refused, timing_out, window

from etcdscope.core.detect.status.cluster import no_member_serves
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.machine import INDICATED, KEPT_DESPITE, next_condition
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.voters import voters
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    APPLIED_INDEX,
    CONNECT_SECONDS,
    DISCONNECT,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    LOOP_LAG,
    PEER_RECEIVED_BYTES,
    PORT_STATE,
    RAFT_COMMIT,
    RAFT_LEAD,
    SERIALIZABLE_SECONDS,
)
from etcdscope.model.status import Condition, Indication, MemberStatus, Service

SERVING = {RAFT_LEAD: ["m1"] * 8, LINEARIZABLE_OK: 1.0}
LOST_M3 = SERVING | {ACTIVE_PEERS: {"m3": 0.0}}
HEARS_M3 = SERVING | {PEER_RECEIVED_BYTES: {"m3": ago((2, 100.0), (1, 200.0))}}


def port(state):
    return {PORT_STATE: {"client": state}}


def cluster(m3, m1=SERVING, away=None, before=None):
    seen = window({"m1": m1, "m2": SERVING, "m3": m3}, away={"m3": away} if away else None)
    return replace(seen, statuses={"m3": before} if before else {})


def reads(pattern, usual=0.002):
    """One read a second: "." is fast, "s" stalls, "x" fails, and "?" took 0 to 0.6 s."""
    aged = [(len(pattern) - 0.9 - number, read) for number, read in enumerate(pattern)]
    least = {".": usual, "s": usual + 0.3, "?": 0.0}
    took = [(age, least[read]) for age, read in aged if read != "x"]
    widths = [(age, 0.6) for age, read in aged if read == "?"]
    return {
        RAFT_LEAD: "m1",
        LINEARIZABLE_OK: ago(*((age, float(read != "x")) for age, read in aged)),
        LINEARIZABLE_SECONDS: ago(*took),
        LOOP_LAG: {LINEARIZABLE_SECONDS.name: ago(*widths)},
    }


@pytest.mark.parametrize(
    ("seen", "condition", "service", "votes"),
    [
        (cluster(SERVING), "serving", "well", True),
        (cluster({RAFT_LEAD: ["m1", *[""] * 5]}), "isolated", "not at all", False),
        (cluster(port("refused"), away=refused()), "down", "not at all", False),
        (cluster(port("open"), away=timing_out()), "frozen", "not at all", False),
        (cluster(port("silent"), LOST_M3, timing_out(5)), "down", "not at all", False),
        (cluster(port("silent"), HEARS_M3, timing_out(5)), "unreachable", "unknown", True),
        (cluster(port("silent"), away=timing_out(5)), "silent", "unknown", False),
        (
            cluster(port(["refused", "open"]), away=refused(5)),
            "starting",
            "not at all",
            False,
        ),
        (
            cluster(port("refused") | {DISCONNECT: ago((4, 1.0))}, away=refused(5)),
            "stopped",
            "not at all",
            False,
        ),
    ],
)
def test_the_evidence_decides_condition_service_and_vote(seen, condition, service, votes):
    one = status(seen, "m3")

    assert (one.condition, one.service) == (condition, service)
    assert ("m3" in voters(seen).available) is votes


def test_without_a_leader_the_member_that_receives_nothing_is_the_one_that_is_cut_off():
    seen = exchanging("ac ca bc cb", leaderless="abc")
    seen = replace(seen, network=network(seen))

    assert [status(seen, m).condition for m in "abc"] == ["leaderless", "leaderless", "isolated"]
    assert no_member_serves(seen)


@pytest.mark.parametrize(
    ("pattern", "service"),
    [
        pytest.param("..........", "well", id="all are fast"),
        pytest.param(".........x", "well", id="one lost packet"),
        pytest.param("...xxxx...", "well", id="an outage that is over"),
        pytest.param("..s....s..", "well", id="two stalls"),
        pytest.param(".s..x...s.", "badly", id="three in three moments"),
        pytest.param(".......sss", "badly", id="it has become slow"),
        pytest.param(".sss??????????", "unknown", id="a starved agent sees no recovery"),
        pytest.param("..s??s??s?", "badly", id="its lag excuses no proven stall"),
        pytest.param("..?....s.?", "unknown", id="it may have stalled three times"),
        pytest.param("..?......?", "well", id="at worst it has stalled twice"),
        pytest.param("?????.....", "well", id="timed reads show the recovery"),
        pytest.param("........xx", "not at all", id="the last two failed"),
        pytest.param("x", "unknown", id="the first one failed"),
    ],
)
def test_the_latest_reads_decide_how_a_follower_serves(pattern, service):
    assert status(cluster(reads(pattern)), "m3").service == service


@pytest.mark.parametrize(("pattern", "service"), [(".....x", "not at all"), ("....x.", "well")])
def test_a_member_whose_polls_timed_out_serves_again_only_with_a_read(pattern, service):
    before = replace(status(cluster(reads("....xx")), "m3"), at=NOW - 1, since=NOW - 60)

    assert status(cluster(reads(pattern), before=before), "m3").service == service


@pytest.mark.parametrize(("usual", "service"), [(0.3, "well"), (0.6, "badly")])
def test_a_steady_delay_is_bad_service_from_half_a_second(usual, service):
    slow = reads("..........", usual) | {SERIALIZABLE_SECONDS: 0.001}

    assert status(cluster(slow), "m3").service == service


@pytest.mark.parametrize(
    ("pattern", "service"),
    [
        (".ss.s.", "unknown"),
        ("..s.x.s.", "unknown"),
        (".x.s.x.", "badly"),
        ("...sssss", "badly"),
        ("sss", "badly"),
    ],
)
def test_a_few_stalls_of_a_distant_member_may_be_lost_packets_on_the_way(pattern, service):
    distant = reads(pattern, 0.12) | {SERIALIZABLE_SECONDS: 0.12, CONNECT_SECONDS: 0.12}
    if "." not in pattern:  # a stall needs an earlier read for comparison
        distant[LINEARIZABLE_SECONDS] = ago((30, 0.12), (2.1, 0.42), (1.1, 0.42), (0.1, 0.42))

    assert status(cluster(distant), "m3").service == service


def test_a_read_that_was_timed_late_is_no_baseline_for_a_steady_delay():
    distant = reads("?.........", 0.3) | {SERIALIZABLE_SECONDS: 0.001}

    assert status(cluster(distant), "m3").service == "well"


@pytest.mark.parametrize(("commits", "serves"), [([5.0, 6.0, 7.0, 8.0], True), ([5.0] * 4, False)])
def test_reads_that_time_out_everywhere_are_no_outage_while_writes_are_committed(commits, serves):
    each = reads("....xxxx") | {RAFT_COMMIT: commits}

    assert no_member_serves(window(dict.fromkeys(("m1", "m2", "m3"), each))) is not serves


def test_members_that_cannot_be_seen_may_be_a_quorum():
    hidden = {"m1": timing_out(5), "m2": timing_out(5)}
    seen = window({"m3": reads("xxxx")}, away=hidden)

    assert status(seen, "m3").service is Service.NOT_AT_ALL
    assert not no_member_serves(seen)


def test_a_frozen_member_becomes_down_only_on_new_evidence():
    frozen = MemberStatus(at=NOW - 1, condition=Condition.FROZEN, since=NOW - 60)

    silent = status(cluster(port("silent"), LOST_M3, timing_out(60), frozen), "m3")
    refusing = status(cluster(port("refused"), LOST_M3, refused(60), frozen), "m3")

    assert (silent.condition, silent.stale, silent.since) == ("frozen", True, NOW - 60)
    assert (refusing.condition, refusing.stale, refusing.since) == ("down", False, NOW)


@pytest.mark.parametrize(
    ("condition", "service", "impaired_at", "seconds"),
    [
        pytest.param("isolated", "not at all", 1, 50, id="another condition"),
        pytest.param("serving", "well", 4, 50, id="a short pause"),
        pytest.param("serving", "well", 20, 2, id="a long pause"),
        pytest.param("stopped", "not at all", 1, 0, id="planned work"),
    ],
)
def test_bad_service_is_timed_across_conditions(condition, service, impaired_at, seconds):
    before = MemberStatus(
        at=NOW - 1,
        condition=Condition(condition),
        service=Service(service),
        impaired_since=NOW - 50,
        impaired_at=NOW - impaired_at,
    )

    one = status(cluster(port("refused"), away=refused(2), before=before), "m3")

    assert NOW - one.impaired_since == pytest.approx(seconds)


def test_a_member_that_serves_well_has_no_start_of_bad_service():
    assert status(cluster(SERVING), "m3").impaired_since == inf


def test_the_table_is_complete_and_a_response_always_ends_an_absence():
    assert set(INDICATED) == set(Indication)
    assert set(INDICATED.values()) == set(Condition)
    assert {next_condition(before, Indication.FOLLOWS) for before in KEPT_DESPITE} == {"serving"}


@pytest.mark.parametrize(
    ("pattern", "applied", "service"),
    [("...x", [7.0] * 5, "not at all"), ("...x", [7.0, 8.0], "well"), ("..x.", [7.0] * 5, "well")],
)
def test_a_stall_ends_only_with_a_read_or_a_write(pattern, applied, service):
    stalled = MemberStatus(
        at=NOW - 0.3,
        condition=Condition.STALLED,
        since=NOW - 0.3,
        service=Service.NOT_AT_ALL,
        unserved_since=NOW - 0.3,
    )

    seen = cluster(reads(pattern) | {APPLIED_INDEX: applied}, before=stalled)

    assert status(seen, "m3").service == service


@pytest.mark.parametrize(
    ("urls", "ports", "condition"),
    [
        pytest.param(1, {"client": ago((0.1, "refused"))}, Condition.UNKNOWN, id="first refusal"),
        pytest.param(1, {"client": ago((1.5, "refused"))}, Condition.DOWN, id="it has lasted"),
        pytest.param(
            1,
            {"client": ago((0.1, "refused")), "peer": ago((0.1, "refused"))},
            Condition.DOWN,
            id="the peer port refuses too",
        ),
        pytest.param(
            2,
            {"client": ago((0.2, "refused"), (0.1, "open")), "peer": ago((0.1, "open"))},
            Condition.UNKNOWN,
            id="its other URL accepts",
        ),
    ],
)
def test_a_url_that_has_never_worked_alone_proves_no_failure(urls, ports, condition):
    seen = cluster({PORT_STATE: ports}, away=refused(None))
    *others, m3 = seen.members
    advertised = (*m3.client_urls, "http://m3:2378")[:urls]
    seen = replace(seen, members=(*others, replace(m3, client_urls=advertised)))

    assert status(seen, "m3").condition is condition
