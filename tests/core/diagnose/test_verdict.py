"""The words of a verdict."""

import pytest
from tests.core.detect.windows import VITAL, Away, ago, look, refused, timing_out, window

from etcdscope.core.detect.status.cluster import voters_agree
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Incident, Level
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    COMMITTED_INDEX,
    LEADER,
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    POD_POLL_INTERVAL,
    PORT_STATE,
    RAFT_LEAD,
)
from etcdscope.model.timeseries.window import Window

LED = {f"m{n}": {RAFT_LEAD: "m1"} for n in range(1, 6)}


@pytest.mark.parametrize(
    ("seen", "says"),
    [
        pytest.param(window(LED), "Tolerates 1 more failure.", id="three of three"),
        pytest.param(
            window(away={"m2": refused()}),
            "2 of 3 members up. No answer from m2.",
            id="two of three",
        ),
        pytest.param(
            window(LED, members="m1 m2 m3 m4 m5"), "Tolerates 2 more failures.", id="five of five"
        ),
        pytest.param(
            window(away={"m2": refused(), "m3": refused()}),
            "No member completes requests; the cause is not known yet. m2 and m3 are down.",
            id="one of three, and not told yet",
        ),
    ],
)
def test_verdict_reports_the_fault_tolerance(seen: Window, says: str) -> None:
    assert verdict(seen, ()).sentence.endswith(says)


@pytest.mark.parametrize(
    ("follows", "says"),
    [
        pytest.param("m1 m1 m1", "Healthy: 3 of 3 members up, leader m1.", id="one leader"),
        pytest.param(
            "m1 - m1",
            "3 of 3 members up, leader m1. m2 follows another leader or none.",
            id="one is cut off",
        ),
        pytest.param("- - -", "No leader at present: 3 of 3 members up", id="an election"),
        pytest.param("- - m1", "No leader at present: 3 of 3 members up", id="not even itself"),
    ],
)
def test_nothing_is_healthy_without_a_leader_that_all_follow(follows: str, says: str) -> None:
    leads = zip(("m1", "m2", "m3"), follows.split(), strict=True)
    seen = window({member: VITAL | {RAFT_LEAD: lead.strip("-")} for member, lead in leads})

    assert verdict(seen, ()).sentence.startswith(says)
    assert voters_agree(seen) is verdict(seen, ()).proves_health is says.startswith("Healthy")


def test_leader_is_known_by_status_where_debug_vars_cannot_be_read() -> None:
    seen = window({member: VITAL | {LEADER: "m1"} for member in ("m1", "m2", "m3")})

    assert verdict(seen, ()).sentence.startswith("Healthy: 3 of 3 members up, leader m1.")


def test_voter_that_has_just_gone_silent_is_not_counted_as_up() -> None:
    seen = window(away={"m2": timing_out(1.5)})

    assert verdict(seen, ()).sentence.startswith("2 of 3 members up. No answer from m2.")
    assert verdict(seen, ()).level is Level.UNKNOWN


def test_a_member_that_has_only_refused_does_not_count() -> None:
    """Through a pod a silence counts seconds later; `check` ends before."""
    seen = window({"m2": {POD_POLL_INTERVAL: 3.0}}, away={"m2": refused(None)}, began=2.0)

    assert voters(seen).available == ("m1", "m3")


@pytest.mark.parametrize(
    ("away", "level", "says"),
    [
        pytest.param({"m2": timing_out(1.5)}, Level.UNKNOWN, "2 of 3 members up,",
                     id="one is silent"),
        pytest.param({"m2": refused()}, Level.WARNING, "2 of 3 members up,", id="one is gone"),
        pytest.param({"m2": timing_out(1.5), "m3": timing_out(1.5)}, Level.UNKNOWN,
                     "1 of 3 members up, quorum in doubt.", id="two are silent"),
        pytest.param({"m2": refused(), "m3": timing_out(1.5)}, Level.WARNING,
                     "1 of 3 members up, quorum in doubt.", id="the silent one would do"),
        pytest.param({"m2": refused(), "m3": refused()}, Level.CRITICAL,
                     "No member completes requests", id="two are gone"),
    ],
)  # fmt: skip
def test_the_level_follows_the_members_before_an_incident_opens(
    away: dict[str, Away], level: Level, says: str
) -> None:
    now = verdict(window(LED, away=away), ())

    assert now.level is level
    assert now.sentence.startswith(says)


@pytest.mark.parametrize(
    ("each", "level"),
    [
        pytest.param({}, Level.UNKNOWN, id="answers alone"),
        pytest.param({RAFT_LEAD: ""}, Level.UNKNOWN, id="an election"),
        pytest.param({RAFT_LEAD: ago((10, "m1"))}, Level.UNKNOWN, id="an old leader"),
        pytest.param({RAFT_LEAD: "m1", LINEARIZABLE_OK: 0.0}, Level.UNKNOWN, id="reads fail"),
        pytest.param(
            {RAFT_LEAD: "m1", LINEARIZABLE_OK: ago((9, 1.0))}, Level.UNKNOWN, id="reads are lost"
        ),
        pytest.param({LINEARIZABLE_OK: 1.0}, Level.OK, id="a quorum confirms reads"),
    ],
)
def test_health_needs_fresh_evidence(each, level):
    assert verdict(window(dict.fromkeys(LED, each)), ()).level is level


def test_entries_committed_between_two_polls_are_no_lag():
    indexes = {
        "m1": ago((0.8, 90.0), (0.3, 100.0)),
        "m2": ago((0.6, 92.0), (0.1, 102.0)),
        "m3": ago((0.2, 40.0)),
    }
    seen = window({m: LED[m] | {COMMITTED_INDEX: index} for m, index in indexes.items()})

    assert [m.lag_entries for m in verdict(seen, ()).members] == [0, 0, 60]


def test_a_member_stops_counting_as_soon_as_it_is_cut_off():
    serving = {m: {RAFT_LEAD: ["m1"] * 8, LINEARIZABLE_OK: 1.0} for m in ("m1", "m2")}

    said = verdict(window(serving | {"m3": {RAFT_LEAD: ["m1", "", "", "", "", ""]}}), ())

    assert (said.level, said.margin) == (Level.WARNING, 0)
    assert said.sentence.startswith("Not healthy: m3 does not hear the leader.")


def test_a_recovering_incident_no_longer_says_that_writes_fail():
    lost = Incident(
        "", "", "quorum-lost", CLUSTER, Severity.CRITICAL, "", 1, 0, 0, impact="Writes fail."
    )

    assert OpenIncident(lost, frozenset()).shown.impact == "Writes fail."
    assert (
        "fail"
        not in OpenIncident(lost, frozenset(), Phase.RECOVERING, "m2 catches up").shown.impact
    )


def test_verdict_says_why_the_member_list_is_missing_although_the_status_was_read():
    listed = look("members", "proxy", Failure.NOT_ETCD, detail="it is a gRPC proxy")
    seen = window(members="", targets=[look("status", "proxy"), listed])

    assert verdict(seen, ()).sentence == "Cluster state unknown: it is a gRPC proxy"


def test_a_frozen_member_does_not_count_until_it_answers() -> None:
    """A starved agent reads the peers' counters late, so they seem to grow after the freeze."""
    peers = {"m1": {RAFT_LEAD: "m1", PEER_RECEIVED_BYTES: {"m2": ago((8, 100), (1, 200))}}}
    peers["m2"] = {PORT_STATE: {"client": "open"}}
    silent = window(LED | peers, away={"m2": timing_out(12)})
    frozen = Incident("", "", "member-frozen", Subject.member("m2"), Severity.WARNING, "", 1, 0, 0)

    assert verdict(silent, (frozen,)).margin == 0
    assert verdict(window(LED), (frozen,)).margin == 1


@pytest.mark.parametrize(
    ("away", "says"),
    [
        pytest.param("m2 m3", "No member completes requests. Disk of m1 hangs.", id="said once"),
        pytest.param("", "Disk of m1 hangs.", id="requests complete again"),
    ],
)
def test_an_incident_of_an_earlier_release_says_in_its_text_what_clients_get(
    away: str, says: str
) -> None:
    seen = window(away={member: refused() for member in away.split()})
    summary = "No member completes requests. Disk of m1 hangs"
    stored = Incident("i", "c1", "disk-hung", CLUSTER, Severity.CRITICAL, summary, 0.9, 0.0, 0.0)

    restored = OpenIncident.restored(stored, seen.now)

    assert verdict(seen, [restored.shown]).sentence.startswith(says)
