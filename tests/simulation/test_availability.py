"""What the whole agent stores for the month: its changes, and the causes of its disruptions."""

import asyncio
from pathlib import Path

import pytest
from tests.simulation.run import agent_of
from tests.simulation.scenario import parse

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.stored_clusters import stored_clusters
from etcdscope.model.cluster_setup import setup_changes
from etcdscope.tools.report.costs import greatest_costs
from etcdscope.tools.report.service_history import read_service

SCENARIOS = Path(__file__).parents[1] / "scenarios"


def stored(name, directory):
    agent = agent_of(parse((SCENARIOS / f"{name}.txt").read_text()), directory)
    record = agent.state.window.persisted.record

    async def read():
        async with Archive.open(directory) as archive:
            (cluster,) = await stored_clusters(archive)
            span = record.began, record.until
            return await read_service(archive, cluster.keys, span, under_kubernetes=False)

    history = asyncio.run(read())
    causes = [one.cause for one in greatest_costs(history)[0]]
    return [one.text for one in setup_changes(history.setups)], causes


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


@pytest.mark.parametrize(
    ("name", "changes", "causes"),
    [
        ("upgraded", ["etcd 3.4.23 → 3.5.30"], []),
        ("quorum-lost-by-kill", [], ["quorum-lost"]),
        nightly("member-replaced", ["m4 was added; m3 was removed"], []),
        nightly("wal-fsync-slow-leader", [], ["wal-fsync-slow"]),
        nightly("agent-restarted-in-an-outage", [], ["quorum-lost"] * 2),
    ],
)
def test_changes_and_causes_are_stored(tmp_path, name, changes, causes):
    assert stored(name, tmp_path / "data") == (changes, causes)
