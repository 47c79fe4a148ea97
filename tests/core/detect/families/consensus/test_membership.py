"""Who was added and never came, who stays a learner, who belongs elsewhere."""

import pytest
from tests.core.detect.windows import Ago, Seen, Signals, ago, found, refused, timing_out, window

from etcdscope.core.detect.families.consensus.membership import (
    learner_stuck,
    learners_at_maximum,
    member_list_stale,
    member_never_started,
    membership_diverged,
    reconfiguration_refused,
)
from etcdscope.core.detect.families.database.identity import cluster_id_mixed
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    APPLIED_INDEX,
    CLUSTER_ID,
    COMMITTED_INDEX,
    MEMBER_LIST,
    PEER_SENT_FAILURES,
    PROCESS_START,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
    RAFT_LEAD,
    RAFT_STATE,
    VERSION,
)
from etcdscope.model.timeseries.window import Window


def listed_since(seconds: float, name: str = "m4") -> Ago:
    """Return lists in which a member appears so many seconds ago."""
    before = MemberList(tuple(Member(n, n) for n in ("m1", "m2", "m3")))
    after = MemberList((*before.members, Member(name, "")))
    return ago((600, before), (seconds, after))


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        pytest.param(5.9, [], id="it is just being added"),
        pytest.param(6.0, [("m4", "warning")], id="it should have come by now"),
    ],
)
def test_voter_that_does_not_join_has_never_started(
    seconds: float, said: list[tuple[str, str]]
) -> None:
    seen = window(
        {"m1": {MEMBER_LIST: listed_since(seconds)}}, members="m1 m2 m3 m4", unstarted="m4"
    )

    assert found(member_never_started, seen) == said


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        pytest.param(59.0, [("m6", "info")], id="somebody is starting it"),
        pytest.param(60.0, [("m6", "warning")], id="nobody did"),
    ],
)
def test_new_voter_is_info_at_first_if_the_cluster_tolerates_a_failure(
    seconds: float, said: list[tuple[str, str]]
) -> None:
    seen = window(
        {"m1": {MEMBER_LIST: listed_since(seconds, "m6")}},
        members="m1 m2 m3 m4 m5 m6",
        unstarted="m6",
    )

    assert found(member_never_started, seen) == said


def test_voter_without_name_in_the_first_poll_was_added_before() -> None:
    seen = window(
        {"m1": {MEMBER_LIST: listed_since(0.5)}},
        members="m1 m2 m3 m4",
        unstarted="m4",
        began=0.6,
    )

    assert found(member_never_started, seen) == [("m4", "warning")]


def test_learner_that_does_not_join_is_no_voter() -> None:
    seen = window(
        {"m1": {MEMBER_LIST: listed_since(60)}},
        members="m1 m2 m3 m4",
        unstarted="m4",
        learners="m4",
    )

    assert found(member_never_started, seen) == []


def leader(match: Seen, commit: int = 1000) -> Signals:
    return {
        RAFT_LEAD: "m1",
        RAFT_STATE: "leader",
        RAFT_COMMIT: commit,
        PROGRESS_MATCH: {"m4": match},
        PROGRESS_STATE: {"m4": "probe"},
    }


@pytest.mark.parametrize(
    ("match", "unstarted", "seconds", "said"),
    [
        pytest.param([0, 0], "m4", 5, [], id="it is just being added"),
        pytest.param([0, 0], "m4", 7, [("m4", "info")], id="somebody is starting it"),
        pytest.param([0, 0], "m4", 61, [("m4", "warning")], id="it never joined"),
        pytest.param(ago((8, 100), (0, 500)), "", 60, [], id="it is catching up"),
        pytest.param(ago((4, 100), (0, 100)), "", 60, [], id="it has stood still for a moment"),
        pytest.param(ago((8, 100), (0, 100)), "", 60, [("m4", "warning")], id="it stands still"),
        pytest.param([900, 900], "", 60, [], id="it is ready, and may be promoted soon"),
        pytest.param([900, 900], "", 301, [("m4", "warning")], id="nobody promotes it"),
    ],
)
def test_learner_is_stuck(
    match: Seen, unstarted: str, seconds: float, said: list[tuple[str, str]]
) -> None:
    seen = window(
        {"m1": leader(match) | {MEMBER_LIST: listed_since(seconds)}},
        members="m1 m2 m3 m4",
        learners="m4",
        unstarted=unstarted,
    )

    assert found(learner_stuck, seen) == said


@pytest.mark.parametrize(
    ("began", "said"),
    [
        pytest.param(299.0, [], id="it may have joined just before"),
        pytest.param(301.0, [("m4", "warning")], id="nobody promotes it"),
    ],
)
def test_learner_from_before_the_first_poll_gets_time_to_catch_up(
    began: float, said: list[tuple[str, str]]
) -> None:
    held = MemberList((Member("m1", "m1"), Member("m4", "m4", is_learner=True)))
    told = leader([900, 900]) | {MEMBER_LIST: ago((began - 0.5, held), (1, held))}

    seen = window({"m1": told}, members="m1 m4", learners="m4", began=began)

    assert found(learner_stuck, seen) == said


@pytest.mark.parametrize(
    ("began", "failed", "severity"),
    [
        pytest.param(2.0, 150, "info", id="it was added just before"),
        pytest.param(2.0, 9000, "warning", id="the leader has tried for long"),
        pytest.param(61.0, 0, "warning", id="etcdscope has seen it for long"),
    ],
)
def test_failed_heartbeats_tell_the_age_of_a_learner_from_before_the_first_poll(
    began: float, failed: int, severity: str
) -> None:
    held = MemberList((Member("m1", "m1"), Member("m4", "", is_learner=True)))
    told = leader([0, 0]) | {
        MEMBER_LIST: ago((began - 0.5, held), (1, held)),
        PEER_SENT_FAILURES: {"m4": failed},
    }

    seen = window({"m1": told}, members="m1 m4", learners="m4", unstarted="m4", began=began)

    assert found(learner_stuck, seen) == [("m4", severity)]


def test_learner_is_not_stuck_without_progress_from_a_leader() -> None:
    seen = window(
        {"m1": {MEMBER_LIST: listed_since(60)}},
        members="m1 m2 m3 m4",
        learners="m4",
        unstarted="m4",
    )

    assert found(learner_stuck, seen) == []


@pytest.mark.parametrize(
    ("ids", "said"),
    [
        pytest.param(("c1", "c1", "c1"), [], id="one cluster"),
        pytest.param(("c1", "c1", "c2"), [("http://m3:2379", "critical")], id="m3 is elsewhere"),
        pytest.param(("c2", "c1", "c1"), [("http://m1:2379", "critical")], id="m1 is elsewhere"),
    ],
)
def test_endpoint_of_another_cluster_is_named(
    ids: tuple[str, ...], said: list[tuple[str, str]]
) -> None:
    seen = window({f"m{i}": {CLUSTER_ID: told} for i, told in enumerate(ids, start=1)})

    assert found(cluster_id_mixed, seen) == said


@pytest.mark.parametrize(
    ("answers", "listed_at", "said"),
    [
        pytest.param("m4", 1.0, [("m3", "warning")], id="another id, which no member lists"),
        pytest.param("m4", 9.0, [], id="it may have been added since"),
        pytest.param("m3", 1.0, [], id="its own id"),
    ],
)
def test_member_without_its_data_is_told_by_the_id_in_its_metrics(
    answers: str, listed_at: float, said: list[tuple[str, str]]
) -> None:
    lists = MemberList(tuple(Member(n, n) for n in ("m1", "m2", "m3")))
    seen = window(
        {"m1": {MEMBER_LIST: ago((listed_at, lists))}, answers: {PROCESS_START: ago((5, 1.0))}},
        away={"m3": timing_out(None)},
    )
    seen = replace(seen, endpoints={**seen.endpoints, "http://m3:2379": answers})

    assert found(cluster_id_mixed, seen) == said


# --- what the members say of each other --------------------------------------------------------


def lists(*names: str, ages: tuple[float, ...] = (14, 9, 4), learners: str = "") -> Ago:
    """Return the same list, seen so many seconds ago."""
    held = MemberList(tuple(Member(n, n, is_learner=n in learners.split()) for n in names))
    return ago(*((age, held) for age in ages))


def publisher(told: Ago, applied: float = 100.0, committed: float = 100.0) -> Signals:
    index = ago((19, applied), (0.1, applied))
    return {MEMBER_LIST: told, APPLIED_INDEX: index, COMMITTED_INDEX: ago((20, committed))}


# Seen when an isolated member was back: it had applied all, and its newest list was from before.
IS_BACK: Signals = {APPLIED_INDEX: ago((19, 90.0), (0.1, 100.0))}


THREE = publisher(lists("m1", "m2", "m3"))


@pytest.mark.parametrize(
    ("m3", "diverged", "stale"),
    [
        pytest.param(THREE, [], [], id="all list the same"),
        pytest.param(
            publisher(lists("m1", "m2", "m3", "m4")),
            [("m3", "warning")],
            [],
            id="it has applied everything, and lists one more",
        ),
        pytest.param(
            publisher(lists("m1", "m2", "m3", "m4"), applied=90),
            [],
            [("m3", "warning")],
            id="it has not applied the removal yet",
        ),
        pytest.param(
            publisher(lists("m1", "m2", "m3", "m4")) | IS_BACK,
            [],
            [("m3", "warning")],
            id="it has applied it since its last list",
        ),
        pytest.param(
            publisher(lists("m1", "m2", "m3", learners="m2")),
            [("m3", "warning")],
            [],
            id="it takes a voter for a learner",
        ),
        pytest.param(
            publisher(lists("m1", "m2", "m3", "m4", ages=(4,))), [], [], id="one look is too few"
        ),
        pytest.param(
            publisher(lists("m1", "m2", "m3", "m4", ages=(60, 50, 40))), [], [], id="it is silent"
        ),
    ],
)
def test_member_list_that_differs_is_stale_or_diverged_by_the_applied_index(
    m3: Signals, diverged: list[tuple[str, str]], stale: list[tuple[str, str]]
) -> None:
    seen = window({"m1": THREE, "m2": THREE, "m3": m3})

    assert found(membership_diverged, seen) == diverged
    assert found(member_list_stale, seen) == stale


def test_member_lists_that_changed_recently_are_not_compared() -> None:
    before, after = (MemberList(tuple(Member(n, n) for n in ns)) for ns in ("abc", ("a", "b")))
    moving = ago((14, before), (9, before), (4, after))
    seen = window(
        {
            "m1": publisher(moving),
            "m2": publisher(moving),
            "m3": publisher(ago((14, before), (9, before), (4.5, before))),
        }
    )

    assert found(membership_diverged, seen) == []


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        pytest.param(299, [], id="it is joining"),
        pytest.param(301, [("m4", "info")], id="it takes the only place"),
    ],
)
def test_permanent_learner_blocks_further_learners(
    seconds: float, said: list[tuple[str, str]]
) -> None:
    seen = window(
        {"m1": {MEMBER_LIST: listed_since(seconds)}}, members="m1 m2 m3 m4", learners="m4"
    )

    assert found(learners_at_maximum, seen) == said


LEADS = {RAFT_LEAD: "m1", RAFT_STATE: "leader"}


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(window({"m1": LEADS}), [], id="all is well"),
        pytest.param(
            window({"m1": LEADS | {ACTIVE_PEERS: {"m3": ago((31, 0.0), (1, 0.0))}}}),
            [("cluster", "info")],
            id="a voter that answers us is cut off from the leader",
        ),
        pytest.param(
            window({"m1": LEADS | {ACTIVE_PEERS: {"m3": ago((11, 0.0), (1, 0.0))}}}),
            [],
            id="not for long yet",
        ),
        pytest.param(
            window(
                {"m1": LEADS | {ACTIVE_PEERS: {"m3": ago((31, 0.0), (1, 0.0))}}},
                away={"m3": refused(30)},
            ),
            [],
            id="a voter that is down is told as such",
        ),
        pytest.param(
            window({"m1": LEADS}, members="m1 m2 m3 m4 m5", unstarted="m4 m5"),
            [("cluster", "info")],
            id="with one more, three of six would be started",
        ),
        pytest.param(
            window({"m1": LEADS}, members="m1 m2 m3 m4", unstarted="m4"),
            [],
            id="with one more, three of five are a quorum",
        ),
    ],
)
def test_refused_membership_changes_are_reported_in_advance(
    seen: Window, said: list[tuple[str, str]]
) -> None:
    assert found(reconfiguration_refused, seen) == said


@pytest.mark.parametrize(
    ("version", "members", "cut_off", "is_refused"),
    [
        ("3.5.29", "m1 m2 m3 m4 m5", "m3", True),
        ("3.6.10", "m1 m2 m3 m4 m5", "m3", True),
        ("3.5.30", "m1 m2 m3 m4 m5", "m3", False),
        ("3.6.11", "m1 m2 m3 m4 m5", "m3", False),
        ("3.7.0", "m1 m2 m3 m4 m5", "m3", False),
        ("", "m1 m2 m3 m4 m5", "m3", False),
        ("3.7.0", "m1 m2 m3 m4 m5", "m3 m4", True),
        ("3.7.0", "m1 m2 m3", "m3", True),
        ("3.8.0", "m1 m2 m3", "m3", False),
    ],
)
def test_later_releases_add_a_member_if_the_new_quorum_is_connected(
    version, members, cut_off, is_refused
):
    inactive = {peer: ago((31, 0.0), (1, 0.0)) for peer in cut_off.split()}
    seen = window({"m1": LEADS | {VERSION: version, ACTIVE_PEERS: inactive}}, members=members)

    assert found(reconfiguration_refused, seen) == [("cluster", "info")] * is_refused
