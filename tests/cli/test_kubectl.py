"""`kubectl etcdscope` talks to the cluster of its context, and to no other."""

import inspect
from types import SimpleNamespace

import pytest

from etcdscope import cli
from etcdscope.agent.wiring.access import _on_another_loopback
from etcdscope.cli.command_tree import COMMANDS, app
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster


def cluster_commands():
    """Yield the words of every command and subcommand that takes the connection flags."""
    names = (key.partition(":")[2].replace("_", "-") for keys in COMMANDS.values() for key in keys)
    for name in names:
        subcommands = {(name, sub): app[name][sub] for sub in app[name] if sub[0] != "-"}
        for words, command in {(name,): app[name], **subcommands}.items():
            function = command.default_command
            parameters = inspect.signature(function).parameters.values() if function else ()
            if any(isinstance(one.default, Cluster) for one in parameters):
                yield words


def test_every_command_that_reaches_a_cluster_gets_kubectl_s(monkeypatch):
    ran = []
    monkeypatch.setattr(cli, "main", ran.append)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    commands = list(cluster_commands())

    for words in commands:
        monkeypatch.setattr("sys.argv", ["kubectl-etcdscope", "--context", "prod", *words])
        cli.kubectl()

    assert {("check",), ("backup", "save"), ("mcp",)} <= set(commands)
    assert ran == [[*words, "--kubernetes", "--context", "prod"] for words in commands]


@pytest.fixture
def plugin(monkeypatch):
    monkeypatch.setattr(cli, "PROGRAM", cli.PLUGIN)


@pytest.mark.usefixtures("plugin")
@pytest.mark.parametrize("variable", ["ETCDCTL_ENDPOINTS", "ETCDCTL_DISCOVERY_SRV"])
def test_a_variable_does_not_lead_to_another_etcd(monkeypatch, variable):
    monkeypatch.setenv(variable, "dev.test")

    settings, notices = settings_of(Cluster(kubernetes=True))

    assert (settings.access.endpoints, bool(settings.access.discovery_srv)) == ((), False)
    assert f"{variable} is ignored" in notices[0]


@pytest.mark.usefixtures("plugin")
def test_a_file_without_an_address_does_not_lead_to_the_default_endpoint(tmp_path):
    (tmp_path / "limits.toml").write_text("[limits.backup-stale]\nhours = 2\n")

    settings, _ = settings_of(Cluster(config=tmp_path / "limits.toml"))

    assert (settings.access.endpoints, bool(settings.kubernetes)) == ((), True)


@pytest.mark.usefixtures("plugin")
def test_endpoints_that_the_user_types_are_used():
    settings, _ = settings_of(Cluster(endpoints=["a.test:1"]))

    assert (settings.access.endpoints, settings.kubernetes) == (("http://a.test:1",), None)


@pytest.mark.parametrize(
    ("etcd", "api", "elsewhere"),
    [("127.0.0.1", "api.test", True), ("127.0.0.1", "127.0.0.1", False), ("a", "api.test", False)],
)
def test_the_loopback_address_of_another_node_is_not_dialled(monkeypatch, etcd, api, elsewhere):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    kubernetes = SimpleNamespace(server=f"https://{api}:6443", authority="")

    assert _on_another_loopback((f"http://{etcd}:2379",), kubernetes) is elsewhere
