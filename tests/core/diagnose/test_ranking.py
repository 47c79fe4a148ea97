"""What an incident may be instead: ranked, with what speaks for it and the test that would tell."""

from tests.core.diagnose.detectors import finding

from etcdscope.core.diagnose.ranking import MAX_ALTERNATIVES, MIN_CONFIDENCE, rank_alternatives
from etcdscope.core.reference.lookalikes import next_test
from etcdscope.model.finding import (
    Alternative,
    BlindSpot,
    Evidence,
    Finding,
    RuledOut,
    Severity,
    Subject,
)

LINK = Subject.link("a1", "a3")
LOST_PACKETS = Evidence("replication_delay", 2.0, "s", member="a1", says="in bursts")


def found(
    cause: str,
    subject: Subject = LINK,
    *,
    sure: float = 0.8,
    evidence: tuple[Evidence, ...] = (),
    out: tuple[str, ...] = (),
    instead: tuple[Alternative, ...] = (),
) -> Finding:
    return Finding(
        subject,
        Severity.WARNING,
        f"it looks like {cause}",
        evidence,
        tuple(RuledOut(cause, "measured") for cause in out),
        confidence=sure,
        detector=cause,
        alternatives=instead,
    )


def test_alternative_of_the_finding_itself() -> None:
    thin = Alternative("link-saturated", 0.12, "a thin line loses as well")

    reported = rank_alternatives(found("link-lossy", instead=(thin,)), (), (), next_test)

    assert reported.alternatives == (thin,)
    assert reported.test == next_test("link-lossy", "link-saturated")


def test_grouped_look_alike_is_an_alternative() -> None:
    lossy = found("link-lossy", evidence=(LOST_PACKETS,))

    reported = rank_alternatives(
        found("cpu-starved", Subject.member("a3"), sure=0.88), (lossy,), ()
    )

    assert [(a.cause, a.confidence) for a in reported.alternatives] == [("link-lossy", 0.096)]
    assert [(e.signal, e.for_, e.says) for e in reported.against] == [
        ("replication_delay", False, "in bursts; suggests link-lossy")
    ]


def test_excluded_cause_is_no_alternative() -> None:
    lossy = found("link-lossy", evidence=(LOST_PACKETS,))
    starved = found("cpu-starved", Subject.member("a3"), out=("link-lossy",))

    reported = rank_alternatives(starved, (lossy,), ())

    assert (reported.alternatives, reported.against) == ((), ())


def test_consequences_are_no_alternatives() -> None:
    """A member that is down is part of a lost quorum, and a leader change follows from a loss."""
    lost = found("quorum-lost", Subject(), sure=0.5)
    down, changed = finding("member-down", "a2"), finding("leader-changed")

    assert rank_alternatives(lost, (down, changed), ()).alternatives == ()


def test_cause_behind_a_blind_spot_is_an_alternative_for_a_symptom() -> None:
    waiting = found("proposals-piling", Subject.member("a1"), sure=0.6)
    hidden = BlindSpot("metrics", Subject.member("a1"), "refused.", hides=("wal-fsync-slow",))
    elsewhere = BlindSpot("raftvars", Subject.member("a2"), "refused", hides=("link-lossy",))

    reported = rank_alternatives(waiting, (), (hidden, elsewhere))

    assert [a.cause for a in reported.alternatives] == ["wal-fsync-slow"]
    assert reported.alternatives[0].why == "etcdscope could not check it: metrics (refused)"


def test_blind_spot_adds_no_alternative_to_a_certain_cause() -> None:
    hidden = BlindSpot("raftvars", Subject(), "refused", hides=("cpu-starved",))

    assert rank_alternatives(found("wal-fsync-slow", sure=0.6), (), (hidden,)).alternatives == ()


def test_alternatives_are_ranked_and_leave_the_cause_its_confidence() -> None:
    many = tuple(Alternative(f"c{i}", 0.1 * i, "maybe") for i in range(6))

    reported = rank_alternatives(found("link-lossy", sure=0.6, instead=many), (), ()).alternatives

    assert [a.cause for a in reported] == ["c5", "c4", "c3"]
    assert len(reported) == MAX_ALTERNATIVES
    assert sum(a.confidence for a in reported) <= 0.4
    assert all(a.confidence >= MIN_CONFIDENCE for a in reported)


def test_next_test_names_the_cause_for_each_outcome() -> None:
    test = next_test("link-slow", "link-lossy")

    assert test is not None
    assert [o.cause for o in test.then] == ["link-slow", "link-lossy"]
    assert str(test) == (
        "Ping from host to host, a hundred times: if all arrive, but late, it is link-slow;"
        " if replies are missing, it is link-lossy."
    )
