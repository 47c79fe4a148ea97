"""Evaluating scrapes: those of the past, and those of a Prometheus that has only just started."""

import pytest
from tests.simulation.cluster import STEP_SECONDS
from tests.simulation.run import events_of
from tests.simulation.scenario import named, parse
from tests.simulation.world import World
from tests.virtual_time import T0

from etcdscope.agent.monitoring.scraped import ScrapedJudge
from etcdscope.agent.sources.prometheus.history import Span
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.model.incident import EventKind, Level

pytestmark = pytest.mark.replay


def incidents(events):
    return [
        (event.kind, event.incident.cause, event.incident.subject.name, round(event.at))
        for event in events
        if event.incident and event.kind is not EventKind.CHANGED
    ]


@pytest.mark.parametrize("name", ["scraped-leader-killed", "scraped-rolling-restart"])
def test_the_past_has_the_incidents_that_were_seen_live(name):
    scenario = named(name)
    world = World(scenario)
    for _ in range(round(scenario.end / STEP_SECONDS)):
        world.step()
    judge = ScrapedJudge(world.prometheus.targets("etcd"), initial_state({}), past=True)

    evaluations = judge.judge(world.prometheus.span(T0, T0 + scenario.end))

    past = incidents(event for _, events in evaluations for event in events)
    assert past == incidents(events_of(scenario))
    assert past


@pytest.mark.parametrize("interval", [2.0, 15.0, 60.0])
def test_a_cluster_that_was_scraped_only_once_is_judged_from_its_next_scrapes(interval):
    world = World(parse(f"cluster m1 m2 m3 leader=m1 scraped={interval}s\n200s end"))
    judge = ScrapedJudge(world.prometheus.targets("etcd"), initial_state({}))

    for turn in range(3):
        now = turn * interval
        world.cluster.advance(now)
        scrapes = [world.prometheus.scrape(member, now) for member in world.cluster.listed]
        list(judge.judge(Span(T0 + now + 1, interval if turn else 0.0, scrapes)))

    assert judge.state.verdict
    assert (judge.state.verdict.level, judge.state.verdict.voters) == (Level.OK, 3)
