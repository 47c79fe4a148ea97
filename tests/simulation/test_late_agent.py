"""An agent that lags for nearly all of each second still keeps one incident for one fault."""

import pytest
from tests.simulation.run import events_of, run_scenario
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.model.incident import EventKind

pytestmark = pytest.mark.replay
CLUSTER = "cluster m1 m2 m3 leader=m1 writes=50/s"


def story(text):
    about_etcd = (e for e in events_of(parse(text)) if e.incident)
    return [
        (event.kind, event.incident.cause)
        for event in about_etcd
        if event.incident.cause != "monitor-starved"
    ]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("fsync=300ms", "wal-fsync-slow"),
        ("rtt=300ms", "link-slow"),
        ("bursts=1500ms", "link-lossy"),
        ("answers=200ms", "member-slow"),
    ],
)
def test_a_fault_does_not_end_because_the_agent_has_become_late(fault, cause):
    text = f"{CLUSTER}\n10s m3 {fault}\n20s lag=950ms\n100s end"

    assert story(text) == [(EventKind.OPENED, cause)]


@pytest.mark.parametrize(
    ("lag", "begin", "end"), [("950ms", "frozen", "continued"), ("3s", "killed", "started")]
)
def test_a_lost_quorum_is_one_incident(lag, begin, end):
    text = f"{CLUSTER}\n5s lag={lag}\n20s m1,m2 {begin}\n80s m1 {end}\n90s m2 {end}\n140s end"

    assert story(text) == [(EventKind.OPENED, "quorum-lost"), (EventKind.CLOSED, "quorum-lost")]


def test_a_mild_lack_of_cpu_that_lag_could_explain_is_not_healthy():
    run = run_scenario(parse(f"{CLUSTER}\n0s m3 starved waits=130ms  lag=700ms\n40s end"))

    said = {shown.verdict.sentence for shown in run.shown if shown.at > 10}
    assert said
    assert all("m3 may be slow, but etcdscope runs too late to tell" in one for one in said)


@pytest.mark.parametrize(
    ("events", "frozen_at"),
    [
        pytest.param("2s lag=2s\n25s m2 frozen\n36s end", 25, id="lag"),
        pytest.param("5s agent stalls for=20s\n24s m2 frozen\n30s end", 24, id="pause"),
    ],
)
def test_a_silence_is_dated_from_the_first_request_without_a_response(events, frozen_at):
    incidents = (event.incident for event in events_of(parse(f"{CLUSTER}\n{events}")))
    frozen = next(one for one in incidents if one and one.cause == "member-frozen")

    (stop,) = (one for one in frozen.disruptions if one.blocks_writes)
    assert stop.began - T0 == pytest.approx(frozen_at, abs=2.5)


@pytest.mark.parametrize(
    ("fault", "end", "is_proven"),
    [
        pytest.param("m1-m2 cut  m1-m3 cut  m1-m4 cut", 160, False, id="it still reaches m5"),
        pytest.param("m1 isolated", 75, True, id="it reaches nobody"),
    ],
)
def test_a_deposed_leader_has_lost_all_peers_only_once_a_scrape_shows_it(fault, end, is_proven):
    cluster = "cluster m1 m2 m3 m4 m5 seed=7094 leader=m1 writes=50/s phase=1.32s"

    run = run_scenario(parse(f"{cluster}\n2.8s lag=700ms\n28.6s {fault}\n{end}s end"))

    said = [one.verdict.sentence for one in run.shown if "cut off" in one.verdict.sentence]
    assert "or at least from the leader" in said[0]
    assert any("m1 is cut off from its peers:" in one for one in said) == is_proven
