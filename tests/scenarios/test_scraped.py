"""Judging scrapes: of the past, and of a Prometheus that has only just begun."""

from pathlib import Path

import pytest
from tests.scenarios.looking import T0
from tests.simulation.cluster import SimCluster
from tests.simulation.prometheus import events_of, judge_of, scrape
from tests.simulation.scenario import read

from etcdscope.model.incident import EventKind, Level
from etcdscope.sources.prometheus.history import Span

pytestmark = pytest.mark.replay


@pytest.mark.parametrize("name", ["scraped-leader-killed", "scraped-rolling-restart"])
def test_the_past_has_the_incidents_that_were_seen_live(name: str) -> None:
    story = read(Path(__file__).parent / f"{name}.txt")

    found = [
        [
            (event.kind, event.incident.cause, event.incident.subject.name, round(event.at))
            for event in events_of(story, SimCluster(story.members, "m1", 2, 50.0), past=past)
            if event.incident and event.kind is not EventKind.CHANGED
        ]
        for past in (False, True)
    ]

    assert found[0] == found[1]
    assert found[0]


@pytest.mark.parametrize("interval", [2.0, 15.0, 60.0])
def test_a_cluster_that_was_scraped_only_once_is_judged_from_its_next_scrapes(
    interval: float,
) -> None:
    cluster = SimCluster(("m1", "m2", "m3"), "m1", 2, 50.0)
    judge = judge_of(cluster)

    for turn in range(3):
        now = turn * interval
        cluster.advance(now)
        scrapes = [scrape(cluster, member, now) for member in cluster.listed]
        list(judge.judge(Span(T0 + now + 1, interval if turn else 0.0, scrapes)))

    assert judge.state.verdict
    assert (judge.state.verdict.level, judge.state.verdict.voters) == (Level.OK, 3)
