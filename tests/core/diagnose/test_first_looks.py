"""What is said of a cluster of which not every member was reached yet."""

import pytest
from tests.core.detect.windows import VITAL

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State, step
from etcdscope.core.diagnose.verdict import FIRST_POLLS_SECONDS
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.incident import Level
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import LEADER, MEMBER_LIST, RAFT_LEAD, RAFT_STATE
from etcdscope.model.source import SourceName

T0 = 1_795_330_000.0
NAMES = {"a1": "m1", "a2": "m2", "a3": "m3"}
LISTED = MemberList(
    tuple(Member(i, n, (f"http://{n}:2380",), (f"http://{n}:2379",)) for i, n in NAMES.items())
)


def url(member: str) -> str:
    return f"http://{NAMES[member]}:2379"


def status(member: str, at: float = 0.0) -> Reading:
    seen = (Observation(LEADER, "a1"),)
    return Reading(SourceName.STATUS, url(member), T0 + at, 0.0, member, seen)


def raftvars(member: str, at: float = 0.0) -> Reading:
    role = "leader" if member == "a1" else "follower"
    seen = (Observation(RAFT_LEAD, "a1"), Observation(RAFT_STATE, role))
    return Reading(SourceName.RAFTVARS, url(member), T0 + at, 0.0, member, seen)


def metrics(member):
    seen = tuple(Observation(signal, value) for signal, value in VITAL.items())
    return Reading(SourceName.METRICS, url(member), T0, 0.0, member, seen)


def members(member: str) -> Reading:
    return Reading(
        SourceName.MEMBERS, url(member), T0, 0.0, member, (Observation(MEMBER_LIST, LISTED),)
    )


def failed(source: str, member: str, failure: Failure, at: float = 0.0) -> Reading:
    return Reading.failed(SourceName(source), url(member), T0 + at, failure)


def after(*evaluations: tuple[float, list[Reading]]) -> tuple[State, list[str]]:
    """Return the state after these sweeps, and the verdicts that were reported."""
    state, reported = State(DETECTORS), []
    for at, readings in evaluations:
        state, effects = step(state, readings, T0 + at)
        reported += [f"{e.verdict.level}: {e.verdict.sentence}" for e in effects if e.verdict]
    return state, reported


FIRST = [status("a1"), raftvars("a1"), members("a1"), metrics("a1")]
OTHERS = [status("a2"), raftvars("a2"), status("a3"), raftvars("a3"), metrics("a2"), metrics("a3")]


def test_cluster_is_not_healthy_before_all_members_were_polled() -> None:
    state, reported = after((0.0, FIRST))

    assert state.verdict
    assert state.verdict.level is Level.UNKNOWN
    assert state.verdict.sentence == "Connecting: 1 of 3 members answered so far."
    assert state.verdict.margin is None
    assert reported == []


def test_cluster_is_healthy_once_all_members_were_polled() -> None:
    state, reported = after((0.0, FIRST), (0.25, OTHERS))

    assert reported == ["ok: Healthy: 3 of 3 members up, leader m1. Tolerates 1 more failure."]
    assert state.verdict
    assert state.verdict.margin == 1


@pytest.mark.parametrize("source", [SourceName.STATUS, SourceName.RAFTVARS, SourceName.PORTS])
def test_every_member_needs_all_first_polls(source: SourceName) -> None:
    some = [r for r in OTHERS if r.member == "a2" or r.source == source]

    state, _ = after((0.0, FIRST), (0.25, some))

    assert state.verdict
    assert state.verdict.level is Level.UNKNOWN


def test_failed_first_poll_does_not_delay_the_verdict() -> None:
    late = [failed(s, "a3", Failure.TIMEOUT, 1.0) for s in ("status", "raftvars")]

    fresh = [one(m, 1.0) for m in ("a1", "a2") for one in (status, raftvars)]

    state, reported = after(
        (0.0, FIRST), (0.25, [*OTHERS[:2], metrics("a2")]), (1.25, [*late, *fresh])
    )

    assert state.verdict
    assert state.verdict.sentence.startswith("2 of 3 members up")
    assert state.verdict.margin == 0
    assert reported == [], "a smaller margin is about to be told as what it is"


def test_incomplete_verdict_is_reported_after_two_seconds() -> None:
    _, reported = after((0.0, FIRST), (1.0, []), (2.5, [status("a1", 2.5), raftvars("a1", 2.5)]))

    assert reported == ["unknown: Connecting: 1 of 3 members answered so far."]


def test_member_that_cannot_be_polled_does_not_delay_the_verdict_for_ever() -> None:
    late = FIRST_POLLS_SECONDS + 0.5
    fresh = [status(m, late) for m in ("a1", "a2")] + [raftvars(m, late) for m in ("a1", "a2")]

    state, _ = after((0.0, FIRST), (0.25, OTHERS[:2]), (late, fresh))

    assert state.verdict
    assert state.verdict.sentence.startswith("2 of 3 members up")
