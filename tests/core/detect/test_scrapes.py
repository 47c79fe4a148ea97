"""Look-alikes in metrics alone. The bytes between two scrapes are those of etcd 3.5.30."""

from typing import Any

import pytest
from tests.core.detect.windows import NOW, Away, ago, counted, look, window

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.scrape_catalog import AGENT_FAMILIES, required_flags, scrape_detectors
from etcdscope.core.diagnose.runner import run_detectors
from etcdscope.model.incident import DetectionResult
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    COMMITTED_INDEX,
    DISCONNECTED_PEERS,
    IS_LEADER,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROCESS_START,
    RAFT_LEAD,
    WAL_FSYNC,
    Signal,
)

KEEPALIVES, HEARTBEATS = 540.0, 12_500.0


def member(
    lead: str = "m1", *, leads: bool = False, sent: float = HEARTBEATS, hears: str = "m1"
) -> dict[Signal, Any]:
    """Return two scrapes without a write between them. etcd counts keepalives as from "0"."""
    return {
        RAFT_LEAD: [lead] * 2,
        IS_LEADER: [float(leads)] * 2,
        COMMITTED_INDEX: [1800.0] * 2,
        WAL_FSYNC: [counted(ms2=1800)] * 2,
        PEER_SENT_BYTES: {"m1": [1e5, 1e5 + sent]},
        PEER_RECEIVED_BYTES: {peer: [1e5, 1e5 + 540 * (peer == hears)] for peer in ("0", "m1")},
    }


def judged(third: dict[Signal, Any]) -> DetectionResult:
    first = member(leads=True, hears="0") | {COMMITTED_INDEX: [1800.0, 2400.0]}
    seen = window({"m1": first, "m2": member(), "m3": third}, every=15.0)
    return run_detectors(scrape_detectors(15.0), replace(seen, interval=15.0))


@pytest.mark.parametrize(
    ("third", "cause"),
    [
        pytest.param(member(), "", id="scraped before the writes"),
        pytest.param(member(sent=KEEPALIVES), "disk-hung", id="answers no heartbeat"),
        pytest.param(member(leads=True, sent=KEEPALIVES), "disk-hung", id="and still leads"),
        pytest.param(member("", hears=""), "member-isolated", id="hears nobody"),
        pytest.param(member("", hears="0"), "link-one-way", id="hears a follower"),
        pytest.param(member("m3", leads=True, hears=""), "split-brain", id="leads alone"),
    ],
)
def test_why_a_member_that_is_scraped_takes_no_part(third: dict[Signal, Any], cause: str) -> None:
    found = {one.detector for one in judged(third).findings if one.subject.touches("m3")}

    assert found == {cause} - {""}


@pytest.mark.parametrize(
    ("lost", "cause"), [(0.0, "member-unreachable"), (3.0, "member-restarting")]
)
def test_why_a_member_that_its_peers_hear_refuses_scrapes(lost: float, cause: str) -> None:
    peer = member() | {
        PEER_RECEIVED_BYTES: {"m3": [1e5, 2e5]},
        DISCONNECTED_PEERS: {"m3": [1.0, 1.0 + lost]},
    }
    refused = look("metrics", "m3", Failure.REFUSED, at=0.0, since=30.0, ok=45.0, failures=3)
    seen = window(
        {"m1": peer, "m2": peer},
        away={"m3": Away(Failure.REFUSED, 45.0)},
        targets=[refused],
        every=15.0,
    )

    found = run_detectors(scrape_detectors(15.0), replace(seen, interval=15.0)).findings

    assert {one.detector for one in found if one.subject.touches("m3")} == {cause}


@pytest.mark.parametrize(
    ("slow", "reported"),
    [
        pytest.param([0, 0, 20], False, id="a hiccup"),
        pytest.param([0, 20, 40], True, id="in two scrapes"),
        pytest.param([0, 0, 120], True, id="most fsyncs of one scrape"),
    ],
)
def test_a_slow_disk_must_be_more_than_a_hiccup(slow: list[int], reported: bool) -> None:
    fsyncs = [counted(ms2=100 * scrape, ms300=n) for scrape, n in enumerate(slow)]

    found = {one.detector for one in judged(member() | {WAL_FSYNC: fsyncs}).findings}

    assert ("wal-fsync-slow" in found) is reported


def test_each_detector_is_judged_or_named_in_the_blind_spot() -> None:
    (spot,) = (one for one in judged(member()).blind_spots if one.hides)
    of_etcd = {one.id: one for one in DETECTORS if one.family not in AGENT_FAMILIES}

    evaluated = {one.id for one in scrape_detectors(15.0)} - {"cpu-starved"}  # that needs cAdvisor
    assert {*spot.hides} == of_etcd.keys() - evaluated
    assert required_flags(of_etcd["wal-corrupt"]) == "--endpoints and --log"


@pytest.mark.parametrize(
    ("interval", "failed", "planned"),
    [(2.0, 6, True), (2.0, 7, False), (15.0, 1, True), (15.0, 2, False), (60.0, 1, True)],
)
def test_a_member_that_paged_as_down_does_not_return_as_planned_work(
    interval: float, failed: int, planned: bool
) -> None:
    """Its process starts seconds before it can be scraped."""
    starts = ago(((failed + 1) * interval, NOW - 9_000), (0, NOW - 3))
    seen = replace(window({"m3": {PROCESS_START: starts}}, every=interval), interval=interval)

    causes = {one.detector for one in run_detectors(scrape_detectors(interval), seen).findings}

    assert ("member-stopped" in causes) is planned


@pytest.mark.parametrize(
    ("received", "says"),
    [
        pytest.param({"0": [1e5, 1e5]}, "its peers: it has no leader", id="it hears nobody"),
        pytest.param({"0": [1e5, 2e5]}, "leader m1; metrics do not show", id="it may hear m5"),
        pytest.param({}, "leader m1; metrics do not show", id="the series is dropped"),
    ],
)
def test_a_member_is_cut_off_from_all_peers_only_if_nothing_arrives(received, says) -> None:
    lost = member("", hears="") | {PEER_RECEIVED_BYTES: received}
    seen = {"m1": member(leads=True), "m2": member(), "m3": member(), "m4": lost, "m5": lost}
    five = replace(window(seen, members=" ".join(seen), every=15.0), interval=15.0)

    found = run_detectors(scrape_detectors(15.0), five).findings

    (finding,) = (one for one in found if one.subject.touches("m4"))
    assert finding.summary.startswith(f"m4 is cut off from {says}")


@pytest.mark.parametrize(
    ("starts", "failure", "failures", "cause"),
    [
        pytest.param([NOW - 9e3, NOW - 40], Failure.REFUSED, 2, "member-stopped", id="a rollout"),
        pytest.param([NOW - 9e3, NOW - 40], Failure.REFUSED, 3, "member-down", id="stays away"),
        pytest.param([NOW - 9e3, NOW - 40], Failure.TIMEOUT, 2, "member-down", id="a lost host"),
        pytest.param([NOW - 9e3, NOW - 9e3], Failure.REFUSED, 2, "member-down", id="no restart"),
    ],
)
def test_the_next_member_of_a_rollout_may_miss_two_scrapes(starts, failure, failures, cause):
    peer, away = member() | {ACTIVE_PEERS: {"m3": 0.0}}, 15.0 * failures
    failed = look("metrics", "m3", failure, at=0.0, since=away - 15, ok=away, failures=failures)
    seen = window(
        {"m1": peer, "m2": peer | {PROCESS_START: starts}},
        away={"m3": Away(failure, away)},
        targets=[failed],
        every=15.0,
    )

    found = run_detectors(scrape_detectors(15.0), replace(seen, interval=15.0)).findings

    assert {one.detector for one in found if one.subject.touches("m3")} == {cause}
