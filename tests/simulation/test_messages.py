"""What a chat gets from the whole agent, and that the rules about it notice each mistake."""

import re

import pytest
from tests.simulation.rules import violations
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

from etcdscope.agent.sinks import wording
from etcdscope.model.incident import EventKind
from etcdscope.model.records import replace

pytestmark = pytest.mark.replay
THREE = "cluster m1 m2 m3 leader=m1"


def simulated(*lines):
    return run_scenario(parse("\n".join(lines)))


@pytest.mark.parametrize("stop", ["restarts", "killed"])
def test_a_restart_neither_loses_a_waiting_message_nor_starts_its_wait_again(stop):
    run = simulated(THREE, "5s m2 killed", f"45s agent {stop} down=10s", "70s end")

    assert [at for at, _ in run.chat] == [pytest.approx(66, abs=1.5)]


def test_a_fault_that_ends_while_the_agent_is_down_is_not_sent():
    run = simulated(THREE, "5s m2 killed", "8s agent killed down=80s", "10s m2 started", "125s end")

    assert run.notifications
    assert not run.chat


def test_the_count_of_episodes_and_a_held_end_survive_restarts():
    run = simulated(
        THREE,
        *("5s m2 frozen", "8s m2 continued", "20s m2 frozen", "23s m2 continued"),
        *("55s agent killed down=200s", "265s m2 frozen", "268s m2 continued"),
        *("310s agent killed down=500s", "820s end"),
    )

    (_, start), (ended_at, end) = run.chat
    assert "seen 3 times" in start.about.summary
    assert end.resolved
    assert ended_at >= 810


def test_another_fault_during_a_recovery_is_no_return_of_the_cause():
    run = simulated(
        THREE,
        *("6s m2 killed", "11s m2 started", "15.6s m1-m3 cut", "17.9s m1-m3 repaired"),
        *("40s m2 killed", "45s m2 started", "48s end"),
    )

    assert not [one for _, one in run.chat if "seen 3 times" in one.about.summary]


@pytest.mark.parametrize(
    "lines",
    [
        ("cluster m1", "20s m1 frozen"),
        (f"{THREE} fleet=61 failing=60", "20s m1,m2 frozen"),
        (THREE, "20s m1,m2 killed", "25s agent killed down=2s"),
    ],
)
def test_an_outage_is_sent_within_15_seconds(lines):
    ((at, _),) = simulated(*lines, "36s end").chat

    assert 29 <= at <= 35


def test_the_rules_notice_each_kind_of_mistake():
    run = simulated(THREE, "5s m2 killed", "90s m2 started", "150s end")
    (at, start), (ended_at, end) = run.chat

    def kinds(*chat):
        return {violation.kind for violation in violations(replace(run, chat=chat))}

    again = at + 1, replace(start, kind=EventKind.CHANGED)
    other = at + 1, replace(start, incident=replace(start.about, id="other"))
    assert kinds(*run.chat) == set()
    assert kinds() == {"no-message crashed"}
    assert kinds((8, start), (ended_at, end)) == {
        "needless-message member-down",
        "false-sentence no-write",  # it has not lasted a minute yet
    }
    assert kinds((at, start), (85, end)) == {"early-end crashed"}
    assert kinds((at, start)) == {"no-end member-down"}
    assert kinds(*run.chat, (ended_at, end)) == {"broken-thread"}
    assert kinds((at, start), again, again, (ended_at, end)) == {"same-text"}
    assert "second-thread member-down" in kinds((at, start), other, (ended_at, end))


REBUILD = (
    *("5s m2,m3 host-lost", "20s m1 stopped", "50s m2,m3 removed", "51s m1 started"),
    *("70s m4 added learner", "72s m4 started", "76s m4 promoted"),
    *("100s m5 added learner", "102s m5 started", "106s m5 promoted"),
)


@pytest.mark.parametrize("loses_writes", [False, True])
def test_a_rebuild_after_a_lost_quorum_sends_only_its_end(loses_writes):
    lines = (*REBUILD[:2], *["40s m1 restored to=1100"] * loses_writes, *REBUILD[2:])

    (_, start), (ended_at, end) = simulated(THREE, *lines, "120s end").chat

    assert start.about.cause == end.about.cause == "quorum-lost"
    assert end.resolved
    assert ended_at >= 106
    assert "forced down" in end.about.note
    assert ("writes were lost" in end.about.note) == loses_writes


FAULTS = ("3s m3 killed  m1 alarm NOSPACE", "5s m1,m2 killed")


def ends_of(run):
    messages = (message for _, message in (*run.chat, *run.notifications))
    return [one for one in messages if one.kind is EventKind.CLOSED]


def test_another_cluster_at_the_same_endpoints_resolves_nothing():
    run = simulated(THREE, *FAULTS, "20s all rebuilt unrelated", "40s end")

    assert {one.about.cause for one in ends_of(run)} == {"quota-exhausted", "quorum-lost"}
    for end in ends_of(run):
        assert end.about.note.startswith("Another cluster now responds at these endpoints.")
        assert not re.search("Resolved|healthy", wording.title(end))
    assert [one.split("/")[0] for one in run.shown[-1].incidents] == ["identity-changed"]


def test_a_cluster_that_was_bootstrapped_again_is_neither_healthy_nor_lacks_a_member():
    run = simulated(THREE, *FAULTS, "20s all rebuilt", "40s end")

    assert "data-dir-empty" in {message.about.cause for _, message in run.chat}
    assert "quota-exhausted" in {one.about.cause for one in ends_of(run)}
    for end in ends_of(run):
        assert not re.search("healthy|removed|replaced", f"{wording.title(end)} {end.about.note}")
