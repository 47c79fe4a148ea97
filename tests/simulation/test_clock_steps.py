"""The system clock of the agent's host is wrong for a while, and is then set right."""

import asyncio
from dataclasses import dataclass
from math import inf

import pytest
from tests.simulation.run import agent_of
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.agent.store.archive import Archive
from etcdscope.tools.report.availability import ServiceState
from etcdscope.tools.report.service_history import read_service

pytestmark = pytest.mark.exhaustive


@dataclass
class Stored:
    """The history after a scenario, in its seconds."""

    outages: list[tuple[float, float]]
    incidents: dict[str, list[tuple[float, float]]]
    causes: list[str]
    last_evaluation: float


def after(events, tmp_path):
    agent = agent_of(parse(f"cluster m1 m2 m3\n{events}"), tmp_path / "data")

    async def read():
        async with Archive.open(tmp_path / "data") as archive:
            (name,) = await archive.clusters()
            service = await read_service(archive, [name], (T0, T0 + 1e5), under_kubernetes=False)
            incidents = {}
            for one in await archive.incidents(name, 0.0, inf):
                span = one.opened_at - T0, (one.closed_at or inf) - T0
                incidents.setdefault(one.cause, []).append(span)
            periods = (one for one in service.etcd.periods if one.state is ServiceState.UNAVAILABLE)
            return Stored(
                [(one.begin - T0, one.end - T0) for one in periods],
                incidents,
                [one.cause for one in service.causes],
                max([one.now - T0 async for one in archive.evaluations(name, 0.0, inf)]),
            )

    return agent, asyncio.run(read())


def about(*spans):
    return [pytest.approx(span, abs=4.0) for span in spans]


def test_a_brief_step_of_the_clock_changes_nothing(tmp_path):
    events = """
      3s  agent clock-set ahead=2h
      8s  agent clock-set
     10s  m2,m3 frozen
     20s  m2,m3 continued
     30s  end"""

    _, stored = after(events, tmp_path)

    assert stored.outages == about((10, 20))
    assert not stored.incidents.keys() & {"clock-skewed", "monitor-paused"}


@pytest.mark.parametrize("wrong_from", [0, 5], ids=["from the start", "after a step"])
def test_outages_under_a_wrong_clock_get_their_right_time_when_it_is_set_back(tmp_path, wrong_from):
    events = f"""
     {wrong_from}s  agent clock-set ahead=2h
     35s  m2,m3 frozen
     50s  m2,m3 continued
     55s  agent clock-set
    100s  m2,m3 frozen
    110s  m2,m3 continued
    115s  end"""

    agent, stored = after(events, tmp_path)

    assert agent.state.window.now - T0 == pytest.approx(115, abs=2)
    assert stored.outages == about((35, 50), (100, 110))
    assert stored.incidents["quorum-lost"][0][0] == pytest.approx(35, abs=4)
    assert "quorum-lost" in stored.causes
    assert all(opened < 115 for spans in stored.incidents.values() for opened, _ in spans)
    assert stored.last_evaluation <= 115


def test_a_fault_that_outlasts_the_step_back_is_one_incident_and_is_sent_in_time(tmp_path):
    events = """
      0s  agent clock-set ahead=40s
     30s  m3 killed
     31s  agent clock-set
    100s  end"""

    agent, stored = after(events, tmp_path)

    assert len(stored.incidents["member-down"]) == 1
    (sent_at,) = (at for at, one in agent.chat.received if one.about.cause == "member-down")
    assert sent_at < 100
    assert agent.state.window.now - T0 == pytest.approx(100, abs=2)
