"""A cluster of a fleet is asked less, and waits when the agent is busy. Its faults stay right."""

import asyncio
from collections import Counter
from unittest.mock import patch

import pytest
from tests.core.scheduling.test_rationed_cluster import FAULTS, pages, rationed
from tests.simulation.client import SimHeartbeat
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

from etcdscope.agent.monitoring import engine
from etcdscope.agent.monitoring.own_lag import EVIDENCE_OF_FAULTS, with_ranges
from etcdscope.agent.monitoring.turns import TurnQueue
from etcdscope.app.watcher_factory import WatcherFactory
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

pytestmark = pytest.mark.replay

# They fall on each member's turn.
MOMENTS = (12.2, 13.2, 14.2)


def run(*lines, fleet=12):
    return run_scenario(parse("\n".join((f"cluster m1 m2 m3 leader=m1 fleet={fleet}", *lines))))


def waiting_for_each_turn(seconds):
    """From the tenth second on, other clusters come first for so long."""
    add = TurnQueue.add

    def delayed(queue, due, begin):
        loop = asyncio.get_running_loop()
        loop.call_later(seconds if loop.time() > 10 else 0.0, add, queue, due, begin)

    return patch.object(TurnQueue, "add", delayed)


def test_a_steady_cluster_gets_one_canary_read_a_second_through_its_members_in_turn():
    sent, send = [], SimHeartbeat.send

    def counted(heartbeat):
        if 10 <= asyncio.get_running_loop().time() < 40:
            sent.append(heartbeat)
        send(heartbeat)

    with patch.object(SimHeartbeat, "send", counted):
        result = run("41s end")

    assert [*Counter(sent).values()] == [10, 10, 10]
    assert {shown.verdict.level.value for shown in result.shown if shown.at > 10} == {"ok"}


@pytest.mark.parametrize(
    ("fault", "cause", "later"),
    [
        ("m2 frozen", "member-frozen", 2.2),
        ("m2 killed", "member-down", 0.2),
        ("m2,m3 frozen", "quorum-lost", 0.2),
    ],
)
def test_only_the_silent_fault_of_one_member_is_named_later_than_outside_a_fleet(
    fault, cause, later
):
    def slowest(fleet):
        runs = {at: run(f"{at}s {fault}", f"{at + 5}s end", fleet=fleet) for at in MOMENTS}
        named = (
            [page[2] - at for page in pages(one) if page[1] == cause] for at, one in runs.items()
        )
        return max(delays[0] for delays in named)

    assert slowest(12) <= slowest(1) + later


@pytest.mark.parametrize(("fault", "cause"), [*FAULTS, ("frozen  m2 frozen", "quorum-lost")])
def test_a_cluster_that_waits_for_its_turns_has_its_fault_named_late_but_right(fault, cause):
    with waiting_for_each_turn(6.0):
        result = rationed(f"20.2s m3 {fault}", "60s end")

    assert [page[:2] for page in pages(result)] == [("opened", cause)]


def test_a_healthy_cluster_that_waits_for_its_turns_has_no_fault_and_says_that_the_agent_is_late():
    with waiting_for_each_turn(12.0):
        result = run("90s end")

    assert {event.incident.cause for event in result.events if event.incident} == {
        "monitor-starved"
    }
    assert {shown.verdict.level.value for shown in result.shown if shown.at > 10} <= {
        "ok",
        "unknown",
    }


def test_a_symptom_waits_for_its_cause_also_in_the_clusters_that_do_not_report_the_lag():
    with patch.object(WatcherFactory, "_is_first", return_value=False), waiting_for_each_turn(8.0):
        result = rationed("8s lag=800ms", "21.3s m2,m3 frozen", "40s end")

    assert [page[:2] for page in pages(result)] == [("opened", "quorum-lost")]


def test_a_fault_that_began_while_the_cluster_waited_has_no_exact_length():
    with waiting_for_each_turn(8.0):
        result = rationed("8s lag=800ms", "21.3s m1 isolated", "42s m1 rejoined", "85s end")

    *_, last = (e.incident for e in result.events if e.incident and e.incident.disruptions)
    assert last.note.startswith("Over after at least ")
    assert last.impact.startswith("m1 served no request for at least ")


def test_a_starved_agent_of_a_fleet_names_both_members_of_a_lost_quorum():
    result = rationed("12s lag=3s", "20s m2 killed", "50s m3 frozen", "80s end")

    last = [event.incident for event in result.events if event.incident][-1]
    assert last.summary == "Quorum lost: 2 of 3 members are unreachable (m2 and m3)"


def test_the_canary_reads_resume_although_lag_leaves_each_response_time_in_doubt():
    def in_doubt(reading, lag):
        observations = tuple(
            replace(one, value=one.value + 0.5) if one.signal in EVIDENCE_OF_FAULTS else one
            for one in reading.observations
        )
        return with_ranges(replace(reading, observations=observations), lag + 0.5)

    with patch.object(engine, "with_ranges", in_doubt):
        result = run("60s end")

    polls = Counter(source for at, source, _ in result.polls if at >= 30)
    assert polls[SourceName.RAFTVARS] <= 9
