"""How many voters there are and how many may still be lost."""

import pytest
from tests.core.detect.windows import Signals, ago, found, refused, timing_out, window

from etcdscope.core.detect.families.consensus.quorum import (
    cluster_unreachable,
    quorum_lost,
    quorum_margin_zero,
    voters_even,
    voters_too_many,
)
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.runbooks.incidents import fit_to
from etcdscope.model.finding import Severity
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    LINEARIZABLE_OK,
    PEER_RECEIVED_BYTES,
    PORT_STATE,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

LEADS: Signals = {RAFT_LEAD: ["m1"] * 4, RAFT_STATE: ["leader"] * 4}
FOLLOWS: Signals = {RAFT_LEAD: ["m1"] * 4, RAFT_STATE: ["follower"] * 4}
LEADERLESS: Signals = {RAFT_LEAD: [""] * 4, RAFT_STATE: ["pre-candidate"] * 4}
CLOSED: Signals = {PORT_STATE: {"client": "refused", "peer": "refused"}}
OPEN: Signals = {PORT_STATE: {"client": "open", "peer": "open"}}
DARK: Signals = {PORT_STATE: {"client": "silent", "peer": "silent"}}


def healthy() -> Window:
    return window({"m1": LEADS, "m2": FOLLOWS, "m3": FOLLOWS})


def one_down() -> Window:
    return window({"m1": LEADS, "m2": CLOSED, "m3": FOLLOWS}, away={"m2": refused()})


def two_down() -> Window:
    return window(
        {"m1": CLOSED, "m2": CLOSED, "m3": LEADERLESS},
        away={"m1": refused(), "m2": refused()},
    )


@pytest.mark.parametrize(
    ("ports", "away", "starts"), [(CLOSED, refused(9.0), True), (OPEN, timing_out(9.0), False)]
)
def test_members_that_are_running_are_not_to_be_started(ports, away, starts) -> None:
    two = window({"m1": ports, "m2": ports, "m3": LEADERLESS}, away={"m1": away, "m2": away})
    silent = dict.fromkeys(("m1", "m2", "m3"), timing_out(9.0))
    three = window(dict.fromkeys(silent, OPEN if ports is OPEN else DARK), away=silent)

    for detector, seen in ((quorum_lost, two), (cluster_unreachable, never_answered(three))):
        (finding,) = detector(seen)
        written = detector.runbook_variants.get(finding.variant, detector.runbook)
        steps = fit_to(seen, written, {})
        assert any(step.say.startswith("Start ") for step in steps) is starts
        assert any("clientAuth" in step.say for step in steps) is not starts


def test_a_stopped_member_is_started_first_also_beside_a_silent_one() -> None:
    away = {"m1": refused(9.0), "m2": timing_out(9.0)}

    (finding,) = quorum_lost(window({"m1": CLOSED, "m2": OPEN, "m3": LEADERLESS}, away=away))

    assert not finding.variant


def test_members_that_respond_are_running_without_a_recent_probe_of_their_ports() -> None:
    leaderless = {RAFT_LEAD: [""] * 12, RAFT_STATE: ["pre-candidate"] * 12}
    seen = window({"m1": CLOSED, "m2": leaderless, "m3": leaderless}, away={"m1": refused(12.0)})

    (finding,) = quorum_lost(seen)

    assert quorum_lost.runbook_variants[finding.variant][0].say.startswith("etcd is running")


def never_answered(seen: Window) -> Window:
    targets = {key: replace(target, last_ok=None) for key, target in seen.targets.items()}
    return replace(seen, members=(), targets=targets)


def test_voter_that_answers_is_not_called_unreachable() -> None:
    seen = window({"m1": LEADS, "m2": CLOSED, "m3": LEADERLESS}, away={"m2": refused()})

    assert [one.summary for one in quorum_lost(seen)] == [
        "Quorum lost: 1 of 3 members is unreachable (m2), and m3 lost the leader"
    ]


def test_election_against_a_leader_that_hangs_is_no_lost_quorum() -> None:
    assert quorum_lost(window({"m1": LEADS, "m2": LEADERLESS}, members="m1 m2")) == []


def test_voter_is_not_missing_before_its_first_poll_has_ended():
    away = {"m2": timing_out(None), "m3": refused(None)}
    polled = window({"m1": LEADS, "m2": OPEN, "m3": CLOSED}, away=away, began=3.0)
    pending = replace(polled, targets={k: t for k, t in polled.targets.items() if t.member != "m2"})

    assert [one.summary for one in quorum_lost(pending)] == []
    assert voters(pending).unsure == ("m2",)
    assert found(quorum_lost, polled) == [("cluster", "critical")]


def two_frozen() -> Window:
    return window(
        {"m1": OPEN, "m2": OPEN, "m3": LEADERLESS},
        away={"m1": timing_out(), "m2": timing_out()},
    )


def just_elected() -> Window:
    elected: Signals = {RAFT_LEAD: ["", "", "", "m1"], RAFT_STATE: "leader"}
    return window({"m1": elected, "m2": CLOSED, "m3": LEADERLESS}, away={"m2": refused()})


def hidden_from_us() -> Window:
    """Nothing answers us but m3, which still has a leader and serves."""
    return window(
        {"m1": DARK, "m2": DARK, "m3": FOLLOWS | {LINEARIZABLE_OK: [1.0, 1.0]}},
        away={"m1": timing_out(), "m2": timing_out()},
    )


def refused_but_served() -> Window:
    """A rule on our own path closes two client ports; the peer ports do not say so."""
    closed: Signals = {PORT_STATE: {"client": "refused", "peer": "silent"}}
    return window(
        {"m1": closed, "m2": closed, "m3": FOLLOWS | {LINEARIZABLE_OK: [1.0, 1.0]}},
        away={"m1": refused(), "m2": refused()},
    )


@pytest.mark.parametrize(
    ("seen", "severity"),
    [
        pytest.param(healthy(), None, id="all there"),
        pytest.param(one_down(), None, id="two of three are a quorum"),
        pytest.param(two_down(), "critical", id="two of three are down"),
        pytest.param(two_frozen(), "critical", id="two of three are frozen"),
        pytest.param(hidden_from_us(), None, id="the survivor serves: they are hidden from us"),
        pytest.param(refused_but_served(), None, id="refused to us alone"),
        pytest.param(just_elected(), None, id="the other survivor was not polled since"),
        pytest.param(window(members="m1", away={"m1": refused()}), None, id="a single member"),
        pytest.param(
            window({"m3": LEADERLESS}, unstarted="m2", away={"m1": timing_out(0.5)}),
            None,
            id="half a second of silence is not gone",
        ),
    ],
)
def test_quorum_is_lost_if_too_few_voters_are_up(seen: Window, severity: str | None) -> None:
    assert found(quorum_lost, seen) == ([("cluster", severity)] if severity else [])


def test_lost_quorum_without_survivor_is_less_certain() -> None:
    closed: Signals = CLOSED
    seen = window(
        {"m1": closed, "m2": closed, "m3": closed},
        away={m: refused() for m in ("m1", "m2", "m3")},
    )

    (finding,) = quorum_lost(seen)

    assert finding.confidence < 0.7
    assert finding.next_test


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        pytest.param(1.5, [], id="a machine that was paused for a moment"),
        pytest.param(2.0, [("cluster", "critical")], id="for longer than that"),
    ],
)
def test_quorum_is_not_lost_during_a_short_pause_of_all_members(
    seconds: float, said: list[tuple[str, str]]
) -> None:
    everybody = ("m1", "m2", "m3")
    seen = window(
        {m: {PORT_STATE: {"client": "open", "peer": "open"}} for m in everybody},
        away={m: timing_out(seconds) for m in everybody},
    )

    assert found(quorum_lost, seen) == said


def test_quorum_is_lost_at_once_if_all_ports_refuse() -> None:
    everybody = ("m1", "m2", "m3")
    seen = window(dict.fromkeys(everybody, CLOSED), away={m: refused(0.5) for m in everybody})

    assert found(quorum_lost, seen) == [("cluster", "critical")]


def test_member_that_ends_its_client_streams_still_votes() -> None:
    """In a rolling restart, m3 shuts down just when m2 returns, and was not polled again yet."""
    closed: Signals = {PORT_STATE: {"client": ago((2.0, "refused")), "peer": ago((2.0, "refused"))}}
    ending: Signals = {PORT_STATE: {"client": ago((0.2, "refused")), "peer": ago((0.2, "open"))}}
    seen = window(
        {"m1": FOLLOWS, "m2": closed, "m3": ending}, away={"m2": refused(2.5), "m3": refused(0.5)}
    )

    assert found(quorum_lost, seen) == []


def test_read_from_before_the_loss_does_not_prove_a_quorum() -> None:
    closed: Signals = {PORT_STATE: {"client": ago((0.2, "refused")), "peer": ago((0.2, "refused"))}}
    survivor = FOLLOWS | {LINEARIZABLE_OK: ago((0.5, 1.0))}
    seen = window(
        {"m1": closed, "m2": closed, "m3": survivor},
        away={"m1": refused(0.5), "m2": refused(0.5)},
    )

    assert found(quorum_lost, seen) == [("cluster", "critical")]


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(healthy(), False, id="one may be lost"),
        pytest.param(one_down(), True, id="one is lost already"),
        pytest.param(two_down(), False, id="a lost quorum says more"),
        pytest.param(window(members="m1"), False, id="a single member never had a margin"),
        pytest.param(window(members="m1 m2"), False, id="two voters: voters-even says so"),
        pytest.param(
            window(members="m1 m2 m3", learners="m3", away={"m3": refused()}),
            False,
            id="a learner does not count: two voters are left",
        ),
        pytest.param(
            window(members="m1 m2 m3 m4", learners="m4", away={"m4": refused()}),
            False,
            id="a learner that is gone costs no margin",
        ),
        pytest.param(
            window(members="m1 m2 m3 m4", unstarted="m4"),
            False,
            id="added and not started yet is told by another detector",
        ),
        pytest.param(
            window(members="m1 m2 m3 m4 m5", away={"m5": timing_out()}), False, id="one of five"
        ),
    ],
)
def test_margin_is_zero_if_no_more_failure_is_tolerated(seen: Window, said: bool) -> None:
    assert found(quorum_margin_zero, seen) == ([("cluster", "warning")] if said else [])


@pytest.mark.parametrize(
    ("progress", "kind"),
    [
        pytest.param(5_000, "available", id="at etcd's catch-up limit the log suffices"),
        pytest.param(4_999, "lagging", id="past it a snapshot is needed"),
    ],
)
def test_voter_that_needs_a_snapshot_is_lagging(progress: int, kind: str) -> None:
    leader: Signals = LEADS | {
        RAFT_COMMIT: 10_000,
        PROGRESS_MATCH: {"m2": progress, "m3": 10_000},
        PROGRESS_STATE: {"m2": "replicate", "m3": "replicate"},
    }
    worth = voters(window({"m1": leader, "m2": FOLLOWS, "m3": FOLLOWS}))

    assert "m2" in getattr(worth, kind)


def test_voter_that_receives_a_snapshot_is_lagging() -> None:
    leader: Signals = LEADS | {PROGRESS_STATE: {"m2": "snapshot", "m3": "replicate"}}

    assert voters(window({"m1": leader, "m2": FOLLOWS, "m3": FOLLOWS})).lagging == ("m2",)


@pytest.mark.parametrize(
    ("peer", "kind"),
    [
        pytest.param({PEER_RECEIVED_BYTES: {"m2": [100.0, 200.0]}}, "available", id="a peer hears"),
        pytest.param({ACTIVE_PEERS: {"m2": 0.0}}, "unavailable", id="a peer lost it"),
        pytest.param({}, "unsure", id="nobody can tell yet"),
    ],
)
def test_silent_voter_counts_if_its_peers_reach_it(peer: Signals, kind: str) -> None:
    seen = window({"m1": LEADS | peer, "m2": DARK, "m3": FOLLOWS}, away={"m2": timing_out(3.0)})

    assert getattr(voters(seen), kind).count("m2") == 1


def test_voter_without_leader_does_not_count_while_others_have_one() -> None:
    assert voters(window({"m1": LEADS, "m2": FOLLOWS, "m3": LEADERLESS})).unavailable == ("m3",)


@pytest.mark.parametrize(
    ("members", "learners", "severity"),
    [
        pytest.param("m1", "", None, id="one"),
        pytest.param("m1 m2", "", Severity.WARNING, id="two: no member may be lost"),
        pytest.param("m1 m2 m3", "", None, id="three"),
        pytest.param("m1 m2 m3 m4", "m4", None, id="three and a learner"),
        pytest.param("m1 m2 m3 m4", "", Severity.INFO, id="four"),
        pytest.param("m1 m2 m3 m4 m5", "", None, id="five"),
    ],
)
def test_even_number_of_voters_is_reported(
    members: str, learners: str, severity: Severity | None
) -> None:
    findings = voters_even(window(members=members, learners=learners))

    assert [f.severity for f in findings] == ([severity] if severity else [])


@pytest.mark.parametrize(("voters", "told"), [(5, []), (7, []), (9, [("cluster", "info")])])
def test_more_than_seven_voters_are_reported(voters: int, told: list[tuple[str, str]]) -> None:
    seen = window(members=" ".join(f"m{i}" for i in range(voters)))

    assert found(voters_too_many, seen) == told


def test_learners_do_not_count_as_voters() -> None:
    seen = window(members="m1 m2 m3 m4 m5 m6 m7 m8", learners="m8")

    assert found(voters_too_many, seen) == []


def status(url: str, failure: Failure | None, since: float = 0.0) -> TargetHealth:
    ok = None if failure else 10.0
    return TargetHealth(SourceName.STATUS, url, "", 10.0, since, failure, last_ok=ok)


@pytest.mark.parametrize(
    ("targets", "summary"),
    [
        pytest.param(
            [status("http://a:2379", Failure.REFUSED), status("http://b:2379", Failure.REFUSED)],
            "b:2379 and m1 refused the connection",
            id="both refuse",
        ),
        pytest.param(
            [status("http://a:2379", Failure.TIMEOUT), status("http://b:2379", Failure.REFUSED)],
            "m1 did not respond, b:2379 refused the connection",
            id="each in its way",
        ),
        pytest.param(
            [status("http://a:2379", None), status("http://b:2379", Failure.REFUSED)],
            None,
            id="one answers",
        ),
        pytest.param([status("http://a:2379", Failure.REFUSED, 8.0)], None, id="only a moment"),
        pytest.param(
            [status("http://a:2379", Failure.TLS_REJECTED)], None, id="etcd wants a certificate"
        ),
        pytest.param([], None, id="nothing was polled"),
    ],
)
def test_cluster_that_never_answered_is_unreachable(
    targets: list[TargetHealth], summary: str | None
) -> None:
    known = PersistedState(members=(KnownMember("a1", "m1", client_urls=("http://a:2379",)),))
    polled = {(t.source, t.endpoint): t for t in targets}

    findings = cluster_unreachable(Window(now=10.0, targets=polled, persisted=known))

    expected = [f"No etcd member answers: {summary}"] if summary else []
    assert [f.summary for f in findings] == expected
