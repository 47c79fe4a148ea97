"""Whether all members hold the same."""

from collections.abc import Mapping

import pytest
from tests.core.detect.windows import Ago, Signals, ago, found, look, window

from etcdscope.core.detect.facts.hashes import latest_hash_comparison
from etcdscope.core.detect.families.database.data import alarm_corrupt, auth_diverged, data_diverged
from etcdscope.model.cluster import Alarm, Hashed
from etcdscope.model.finding import BlindSpot
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ALARMS,
    APPLIED_INDEX,
    AUTH_REVISION,
    COMMITTED_INDEX,
    HASHED,
    RAFT_STATE,
    REVISION,
    STATUS_ERRORS,
    VERSION,
)
from etcdscope.model.timeseries.window import Window


def hashed(
    *rounds: tuple[float, int], revision: int = 50, compact: int = 10, version: str = "3.5.30"
) -> Signals:
    """Return rounds of hashing: how long ago, and the hash."""
    points = ((seconds, Hashed(value, revision, compact)) for seconds, value in rounds)
    return {HASHED: ago(*points), VERSION: version}


ONE, TWICE = hashed((1, 7)), hashed((3, 7), (1, 7))
OTHER_ONCE, OTHER = hashed((1, 8)), hashed((3, 8), (1, 8))


@pytest.mark.parametrize(
    ("m1", "m2", "m3", "expected"),
    [
        pytest.param(TWICE, TWICE, TWICE, [], id="all the same"),
        pytest.param(TWICE, OTHER, TWICE, [("m2", "critical")], id="the odd one of three"),
        pytest.param(OTHER, TWICE, TWICE, [("m1", "critical")], id="the first may be the odd one"),
        pytest.param(TWICE, OTHER, {}, [("cluster", "critical")], id="of two nobody is right"),
        pytest.param(
            TWICE,
            OTHER,
            hashed((3, 9), (1, 9)),
            [("cluster", "critical")],
            id="three different ones have no majority",
        ),
        pytest.param(ONE, OTHER_ONCE, ONE, [], id="one look may be a hiccup"),
        pytest.param(
            TWICE, hashed((3, 8), (1, 7)), TWICE, [], id="they differed, and do not any more"
        ),
        pytest.param(
            TWICE,
            hashed((3, 8), (1, 8), revision=49),
            TWICE,
            [],
            id="hashes of another revision mean nothing",
        ),
        pytest.param(
            TWICE,
            hashed((3, 8), (1, 8), compact=11),
            TWICE,
            [],
            id="nor do those of another compact revision",
        ),
        pytest.param(
            TWICE,
            hashed((3, 8), (1, 8), version="3.5.1"),
            TWICE,
            [],
            id="nor those of another version",
        ),
        pytest.param(
            hashed((63, 7), (1, 7)),
            hashed((3, 8), (0.5, 7)),
            hashed((63, 7), (1, 7)),
            [],
            id="rounds a minute apart are not mixed up",
        ),
    ],
)
def test_member_with_another_hash_is_named_by_the_majority(
    m1: Signals, m2: Signals, m3: Signals, expected: list[tuple[str, str]]
) -> None:
    seen = window({"m1": m1, "m2": m2, "m3": m3})

    assert found(data_diverged, seen) == expected


def test_round_that_is_under_way_does_not_hide_the_majority() -> None:
    def two(first: int, second: int | None) -> Signals:
        points = [(3.0, Hashed(first, 50, 10))]
        points += [] if second is None else [(0.5, Hashed(second, 60, 10))]
        return {HASHED: ago((5, Hashed(first, 40, 10)), *points), VERSION: "3.5.30"}

    seen = window({"m1": two(7, None), "m2": two(8, 9), "m3": two(7, 7)})

    assert found(data_diverged, seen) == [("m2", "critical")]


def test_what_was_compared_is_reported_with_its_revisions() -> None:
    (finding,) = data_diverged(window({"m1": TWICE, "m2": OTHER, "m3": TWICE}))

    assert "at revision 50 (compacted at 10)" in finding.summary
    assert [(e.member, e.value) for e in finding.evidence] == [
        ("m1", "00000007"),
        ("m3", "00000007"),
        ("m2", "00000008"),
    ]


def at(applied: float, revision: float) -> Signals:
    return {APPLIED_INDEX: [applied] * 6, REVISION: [revision] * 6}


@pytest.mark.parametrize(
    ("m3", "expected"),
    [
        pytest.param(at(100, 90), [], id="the same"),
        pytest.param(at(100, 89), [("m3", "critical")], id="another revision at the same index"),
        pytest.param(at(99, 89), [], id="it lags by one entry"),
        pytest.param(
            {APPLIED_INDEX: [98, 99, 100, 100, 100, 100], REVISION: [88, 89, 89, 89, 89, 89]},
            [],
            id="something was applied just now, and the two are not one atomic read",
        ),
    ],
)
def test_another_revision_at_the_same_index_needs_no_hash(
    m3: Signals, expected: list[tuple[str, str]]
) -> None:
    seen = window({"m1": at(100, 90), "m2": at(100, 90), "m3": m3})

    assert found(data_diverged, seen) == expected


def blind(seen: Window) -> list[str]:
    return [spot.why for spot in data_diverged.evaluate(seen) if isinstance(spot, BlindSpot)]


def test_what_cannot_be_compared_is_a_blind_spot() -> None:
    mixed = {"m1": hashed((60, 7), version="3.5.1"), "m2": hashed((60, 7), version="3.5.30")}
    compacted = {"m1": hashed((60, 7)), "m2": hashed((60, 8), compact=11)}
    timeout = look("hashes", "m1", Failure.TIMEOUT, detail="no answer", ok=99)

    assert "different versions (3.5.1, 3.5.30)" in blind(window(mixed))[0]
    upgraded = {"m1": TWICE, "m2": TWICE, "m3": hashed((1, 7), version="3.6.18")}
    assert "different versions (3.5.30, 3.6.18)" in blind(window(upgraded))[0]
    assert "after another compaction" in blind(window(compacted))[0]
    assert blind(window(targets=[timeout])) == ["no answer"]
    assert blind(window(targets=[replace(timeout, failures=1)])) == []
    large = look("hashes", "m1", Failure.TOO_LARGE, detail="it is too large", ok=99, failures=1)
    assert blind(window(targets=[large])) == ["it is too large"]
    assert blind(window({"m1": TWICE, "m2": TWICE})) == []


def test_what_is_denied_is_reported_by_the_source_of_denials() -> None:
    denied = look("hashes", "m1", Failure.PERMISSION_DENIED, detail="permission denied", ok=99)

    assert blind(window(targets=[denied])) == []


# --- the alarm -------------------------------------------------------------------------------


def alarm(member: str = "", kind: str = "CORRUPT") -> Signals:
    return {ALARMS: (Alarm(kind, member),), STATUS_ERRORS: (f"alarm:{kind}",)}


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        pytest.param({"m1": alarm("m2")}, [("cluster", "critical")], id="its name is no proof"),
        pytest.param(
            {"m1": alarm("m2") | OTHER, "m2": TWICE, "m3": TWICE},
            [("m1", "critical")],
            id="the damaged leader accuses a follower",
        ),
        pytest.param(
            {"m1": alarm("m2") | OTHER, "m2": TWICE},
            [("cluster", "critical")],
            id="two hashes are no majority",
        ),
        pytest.param({"m1": alarm()}, [("cluster", "critical")], id="it names nobody"),
        pytest.param(
            {"m1": alarm() | TWICE, "m2": OTHER, "m3": TWICE},
            [("m2", "critical")],
            id="the hashes name the member",
        ),
        pytest.param({"m1": alarm(kind="NOSPACE")}, [], id="that is another alarm"),
        pytest.param({"m1": {ALARMS: (), STATUS_ERRORS: ()}}, [], id="none"),
    ],
)
def test_corrupt_alarm_names_a_member_only_by_a_majority_of_hashes(
    seen: Mapping[str, Signals], expected: list[tuple[str, str]]
) -> None:
    assert found(alarm_corrupt, window(seen)) == expected


def test_two_equal_hashes_of_five_voters_name_nobody() -> None:
    seen = window({"m1": alarm("m3") | TWICE, "m2": TWICE, "m3": OTHER}, members="m1 m2 m3 m4 m5")

    assert found(alarm_corrupt, seen) == found(data_diverged, seen) == [("cluster", "critical")]
    assert "the leader may be the damaged member" in alarm_corrupt(seen)[0].summary


def test_corrupt_alarm_with_equal_hashes_says_so() -> None:
    (finding,) = alarm_corrupt(window({"m1": alarm() | TWICE, "m2": TWICE, "m3": TWICE}))

    assert "the compared hashes are equal" in finding.summary


# --- users and roles ---------------------------------------------------------------------------


def users(revision: float | Ago, *, applied: float = 100, committed: float = 100) -> Signals:
    values = (
        revision if isinstance(revision, Ago) else ago((14, revision), (8, revision), (1, revision))
    )
    return {
        AUTH_REVISION: values,
        APPLIED_INDEX: applied,
        COMMITTED_INDEX: ago((15, committed), (0.2, committed + 5)),
    }


@pytest.mark.parametrize(
    ("m3", "expected"),
    [
        pytest.param(users(14), [], id="the same"),
        pytest.param(users(12), [("m3", "critical")], id="the odd one"),
        pytest.param(users(12, applied=90), [], id="it has not applied the change yet"),
        pytest.param(users(ago((14, 12), (8, 12), (1, 14))), [], id="it has just changed"),
        pytest.param(users(ago((3, 12), (1, 12))), [], id="it is not known for long"),
    ],
)
def test_users_of_another_revision_are_named(m3: Signals, expected: list[tuple[str, str]]) -> None:
    seen = window({"m1": users(14), "m2": users(14), "m3": m3})

    assert found(auth_diverged, seen) == expected


def test_comparison_takes_the_round_that_most_members_share() -> None:
    late = hashed((3, 7), (0.5, 9), revision=60)

    comparison = latest_hash_comparison(window({"m1": TWICE, "m2": TWICE, "m3": late}))

    assert comparison
    assert comparison.at.revision == 50
    assert comparison.groups == (("m1", "m2"),)


def leads(seconds: float) -> Signals:
    ages = [0.1 + i / 2 for i in range(20, -1, -1)]
    return {RAFT_STATE: ago(*((age, "leader" if age < seconds else "follower") for age in ages))}


@pytest.mark.parametrize(
    ("m2", "hashed_ago", "reported"),
    [
        pytest.param(leads(0.0), 1.0, True, id="one leader"),
        pytest.param(leads(2.0), 1.0, False, id="reads will show whether it is a split brain"),
        pytest.param(leads(6.0), 1.0, True, id="they had the time to"),
        pytest.param(leads(2.0), 20.0, True, id="the data differed before the leader changed"),
    ],
)
def test_mismatch_beside_a_second_leader_waits_for_the_split_brain(
    m2: Signals, hashed_ago: float, reported: bool
) -> None:
    right, wrong = (hashed((hashed_ago + 2, value), (hashed_ago, value)) for value in (7, 8))
    seen = window({"m1": right | leads(10.0), "m2": wrong | m2, "m3": right})

    assert found(data_diverged, seen) == [("m2", "critical")] * reported


def test_members_are_listed_by_name() -> None:
    seen = window({"m4": TWICE, "m2": TWICE, "m3": OTHER, "m1": TWICE}, members="m4 m2 m3 m1")

    assert data_diverged(seen)[0].summary.startswith("m3 has different data from m1, m2 and m4:")
