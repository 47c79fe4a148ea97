"""Whether a member is said to answer, from the moment it dies on."""

from pathlib import Path

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import read
from tests.simulation.verdict_rules import OUTAGE
from tests.virtual_time import T0

from etcdscope.model.cluster import Role
from etcdscope.model.incident import EventKind, MemberState, Verdict


def verdicts(folder: Path, *lines: str, members: str = "m1 m2 m3") -> list[tuple[float, Verdict]]:
    """Return the verdicts that a scenario tells, and when."""
    path = folder / "scenario.txt"
    head = f"cluster {members} leader=m1 term=2 writes=50/s\nverdicts\n"
    path.write_text("# A scenario.\n" + head + "".join(f"{line}\n" for line in lines) + "----\n")
    return [(e.at - T0, e.verdict) for e in events_of(read(path)) if e.verdict]


def one(verdict: Verdict, name: str) -> MemberState:
    return next(m for m in verdict.members if m.name == name)


@pytest.mark.exhaustive
@pytest.mark.parametrize("dies", ["m1", "m3"])
def test_member_that_is_down_is_not_reachable(tmp_path: Path, dies: str) -> None:
    path = tmp_path / "scenario.txt"
    path.write_text(
        "# A scenario.\ncluster m1 m2 m3 leader=m1 term=2 writes=50/s\nverdicts\n"
        f"5.1s {dies} killed\n12s end\n----\n"
    )
    reported = events_of(read(path))
    opened = next(e.at for e in reported if e.kind is EventKind.OPENED)
    shown = [(e.at, one(e.verdict, dies)) for e in reported if e.verdict]

    gone = [(at, m) for at, m in shown if not m.reachable]
    assert gone[0][0] <= opened
    assert all(m.role is Role.UNKNOWN for _, m in gone)
    assert all(m.reachable for at, m in shown if at < opened - 0.6)


def test_a_frozen_member_is_unreachable_as_soon_as_it_is_reported(
    tmp_path: Path,
) -> None:
    reported = verdicts(tmp_path, "5.1s m3 frozen", "12s end")

    first = next(at for at, v in reported if not one(v, "m3").reachable)
    assert 6.0 < first < 6.6


@pytest.mark.exhaustive
def test_single_member_is_down_while_its_host_refuses_connections(tmp_path: Path) -> None:
    reported = verdicts(tmp_path, "5.1s m1 killed", "60s m1 started", "75s end", members="m1")

    during = [v for at, v in reported if 5.1 < at < 60]
    assert {v.level.value for v in during} == {"critical"}
    assert {v.sentence for v in during} == {f"{OUTAGE}. m1 is down: connection refused."}
    assert {v.margin for v in during} == {-1}
    assert {v.leader for v in during} == {""}
    assert reported[-1][1].level.value == "ok"


def test_silent_single_member_is_critical(tmp_path: Path) -> None:
    """A firewall in our way is silent, as a lost host is."""
    reported = verdicts(tmp_path, "5.1s m1 hidden", "20s end", members="m1")

    assert reported[-1][1].level.value == "critical"
    assert reported[-1][1].sentence == "No etcd member answers: m1 did not respond."


def test_verdict_reports_the_graceful_shutdown_of_a_single_member(tmp_path: Path) -> None:
    reported = verdicts(tmp_path, "5.1s m1 stopped", "20s end", members="m1")

    during = [v for at, v in reported if at > 5.1]
    assert "ok" not in {v.level.value for v in during}
    assert during[-1].sentence.startswith(OUTAGE)
    assert all("gracefully" in v.sentence for v in during)
