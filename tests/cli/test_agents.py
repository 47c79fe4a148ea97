"""serve --workers and --agents: what the user writes, and what it means."""

from pathlib import Path

import pytest

from etcdscope.cli.commands.serve import Agent, agent_settings
from etcdscope.cli.commands.serve_agents import workers_for
from etcdscope.cli.configuration.tables import variables_of
from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.clients.etcd.errors import SettingsError


def test_agents_and_their_tokens(tmp_path: Path) -> None:
    (tmp_path / "tokens").write_text("one\ntwo\n")
    environ = {"ETCDSCOPE_AGENTS": "http://a:1 http://b:1/", "ETCDSCOPE_AGENTS_TOKEN": "both"}

    for_all, _ = agent_settings(Cluster(), environ=environ)
    for_each, _ = agent_settings(
        Cluster(),
        Agent(agents=("http://a:1,http://b:1",), agents_token_file=tmp_path / "tokens"),
        environ={},
    )

    assert [(a.name, a.url, a.token) for a in for_all.agents] == [
        ("a:1", "http://a:1", "both"),
        ("b:1", "http://b:1", "both"),
    ]
    assert [agent.token for agent in for_each.agents] == ["one", "two"]


@pytest.mark.parametrize(
    ("agent", "cluster", "says"),
    [
        (Agent(agents=("a:1",)), Cluster(), "--agents a:1: write a URL"),
        (Agent(agents=("http://a",), agents_token="x y"), Cluster(), "1 URLs and there are 2"),
        (Agent(agents=("http://a",)), Cluster(endpoints=["b:2379"]), "clusters of other agents"),
    ],
)
def test_wrong_agents_end_the_start(agent: Agent, cluster: Cluster, says: str) -> None:
    with pytest.raises(SettingsError, match=says):
        agent_settings(cluster, agent, environ={})


@pytest.mark.parametrize(
    ("asked", "clusters", "count"),
    [(None, 300, 1), (4, 300, 4), (4, 2, 2), ("auto", 40, 1), ("auto", 41, 2), ("auto", 300, 4)],
)
def test_number_of_workers(asked, clusters, count, monkeypatch):
    monkeypatch.setattr("os.sched_getaffinity", lambda _: {0, 1, 2, 3})

    assert workers_for(asked, clusters, Output()).count == count


@pytest.mark.parametrize(("text", "workers"), [("4", 4), ("auto", "auto")])
def test_workers_by_variable(text: str, workers: object) -> None:
    assert variables_of(Agent, {"ETCDSCOPE_WORKERS": text}).workers == workers
