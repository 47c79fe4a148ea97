"""A healthy cluster gets a heartbeat. It is polled less, and its faults are found as before."""

from collections import Counter
from itertools import pairwise
from unittest.mock import patch

import pytest
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.model.finding import Severity
from etcdscope.model.incident import Level
from etcdscope.model.source import HEARTBEAT_SECONDS, RAFT_POLL_SECONDS, SourceName

CLUSTER = "cluster m1 m2 m3 leader=m1 term=2 writes=50/s"
# Moments after the heartbeat has begun, at different distances from a beat and from a scrape.
MOMENTS = (13.1, 14.35, 15.6, 16.85)


def run(*events, settings="", until=None):
    result = run_scenario(parse("\n".join((f"{CLUSTER} {settings}", *events))), until=until)
    assert not result.errors
    return result


def polls_between(result, start, end):
    return Counter((source, member) for at, source, member in result.polls if start <= at < end)


def pages(events):
    return [e for e in events if e.incident and e.incident.severity > Severity.INFO]


@pytest.mark.parametrize(
    ("settings", "events", "statuses"),
    [
        pytest.param("", (), 6, id="near"),
        pytest.param("fleet=30", (), 2, id="in a fleet", marks=pytest.mark.replay),
        pytest.param("", ("0s all far=120ms varies=20ms",), 6, id="far", marks=pytest.mark.replay),
        pytest.param(
            "", ("0s m4 added learner", "1s m4 started"), 6, id="learner", marks=pytest.mark.replay
        ),
    ],
)
def test_a_healthy_member_is_scraped_every_fifteen_seconds(settings, events, statuses):
    result = run(*events, "61s end", settings=settings)

    polls = polls_between(result, 30.5, 60.5)
    members = {member for _, member in polls}
    assert len(members) == 3 + ("0s m4 added learner" in events)
    expected = {SourceName.METRICS: 2, SourceName.RAFTVARS: 2, SourceName.STATUS: statuses}
    for source, count in expected.items():
        assert {polls[source, member] for member in members} == {count}
    verdicts = [shown.verdict for shown in result.shown if shown.at > 30]
    assert {verdict.level for verdict in verdicts} == {Level.OK}
    assert all(member.reachable and member.db_bytes for v in verdicts for member in v.members)


@pytest.mark.replay
def test_a_steady_cluster_is_evaluated_once_a_round_although_it_is_hashed():
    result = run("151s end")

    times = [shown.at for shown in result.shown if shown.at > 30]
    assert {round(later - earlier) for earlier, later in pairwise(times)} == {15}


@pytest.mark.replay
def test_a_scrape_interval_that_the_user_has_set_also_holds_in_a_steady_cluster():
    polls = polls_between(run("61s end", settings="scrape-interval=5s"), 30.5, 60.5)

    assert polls[SourceName.METRICS, "m1"] == 6


@pytest.mark.replay
@pytest.mark.parametrize("settings", ["", "fleet=30"])
@pytest.mark.parametrize("member", ["m1", "m2"])
def test_a_disk_that_slows_down_just_after_a_scrape_is_named_within_ten_seconds(member, settings):
    """The simulation's steady rounds are at 20 s, 35 s and 50 s."""
    result = run(f"36s {member} fsync=200ms", "46s end", settings=settings, until=pages)

    assert [event.incident.cause for event in pages(result.events)] == ["wal-fsync-slow"]


@pytest.mark.replay
def test_a_cluster_that_somebody_watches_keeps_its_frequent_polls():
    polls = polls_between(run("shown", "31s end"), 20.2, 30.2)

    assert polls[SourceName.RAFTVARS, "m1"] == 10 / RAFT_POLL_SECONDS


@pytest.mark.replay
@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("m2 killed", "member-down"),
        ("m2 frozen", "member-frozen"),
        ("m1 frozen", "member-frozen"),
        ("m2 isolated", "member-isolated"),
        ("m2,m3 frozen", "quorum-lost"),
        ("m1 fsync=200ms", "wal-fsync-slow"),
    ],
)
def test_a_fault_is_named_a_quarter_of_a_second_later_on_average(fault, cause):
    def named(events):
        return [event for event in pages(events) if event.incident.cause == cause]

    def mean_delay():
        runs = {at: run(f"{at}s {fault}", "40s end", until=named) for at in MOMENTS}
        return sum(named(one.events)[0].at - T0 - at for at, one in runs.items()) / len(runs)

    with patch("etcdscope.agent.wiring.watching.HeartbeatSource", lambda _: None):
        with_polls = mean_delay()

    assert mean_delay() <= with_polls + (HEARTBEAT_SECONDS - RAFT_POLL_SECONDS) / 2 + 0.02


@pytest.mark.replay
@pytest.mark.parametrize("at", [14.1, 14.3, 14.45, 14.7, 14.9])
def test_the_time_between_two_heartbeats_does_not_count_as_silence(at):
    result = run(f"{at}s m2 frozen", f"{at + 0.6:.2f}s m2 continued", "22s end")

    assert not pages(result.events)


@pytest.mark.replay
def test_a_new_leader_is_seen_within_a_heartbeat():
    result = run("15.2s m1 hands-over to=m3", "20s end")

    seen_at = next(s.at for s in result.shown if s.verdict.names.get(s.verdict.leader) == "m3")
    assert seen_at < 15.2 + HEARTBEAT_SECONDS + RAFT_POLL_SECONDS


@pytest.mark.replay
def test_in_a_failed_zone_the_other_members_stay_covered():
    result = run("20s m2 killed", "61s end", settings="fleet=30 failing=29")

    assert [event.incident.cause for event in pages(result.events)] == ["member-down"]
    assert polls_between(result, 40.5, 60.5)[SourceName.RAFTVARS, "m1"] == 1


@pytest.mark.replay
def test_a_second_failure_in_a_failed_zone_is_a_lost_quorum():
    result = run("20s m2 killed", "40s m3 frozen", "45s end", settings="fleet=30 failing=29")

    assert pages(result.events)[-1].incident.cause == "quorum-lost"
