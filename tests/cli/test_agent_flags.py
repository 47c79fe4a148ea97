"""Every command finds a running agent and its token in the same way."""

import json

import pytest
from scripts.commands_page import commands
from tests.output.watching import watched
from tests.system.e2e.commands import run

from etcdscope.cli import main
from etcdscope.cli.commands.check_agent import MAX_AGE_SECONDS
from etcdscope.cli.commands.configured_agent import ConfiguredAgent
from etcdscope.cli.flags.agent_client import DEFAULT_AGENT, AgentFlags
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.server import serving


def configured(tmp_path, text, **flags):
    (config := tmp_path / "etcdscope.toml").write_text(f"[agent]\n{text}")
    return ConfiguredAgent(config=config, **flags)


def test_no_command_has_an_agent_flag_of_its_own():
    helps = {
        name.split()[1]: argument.parameter.help
        for name, command in commands()
        for argument in command.assemble_argument_collection()
        if "--agent" in argument.names
    }

    assert helps.keys() >= {"check", "top", "silence", "report", "bench", "mcp"}
    assert len(set(helps.values())) == 1


@pytest.mark.parametrize(
    ("listen", "url"),
    [
        ("", DEFAULT_AGENT),
        ("10.0.0.1:80", "http://10.0.0.1:80"),
        ("0.0.0.0:81", "http://127.0.0.1:81"),
        (":82", "http://127.0.0.1:82"),
        ("[::]:83", "http://[::1]:83"),
    ],
)
def test_a_flag_precedes_the_file_and_that_the_variable(listen, url, tmp_path, monkeypatch):
    monkeypatch.setenv("ETCDSCOPE_AGENT", "variable:1")

    assert configured(tmp_path, f"listen = '{listen}'", agent="flag:1").url() == "http://flag:1"
    assert configured(tmp_path, f"listen = '{listen}'").url() == url
    assert ConfiguredAgent().url() == "http://variable:1"


def test_reading_prefers_the_token_with_fewer_rights(tmp_path, monkeypatch):
    monkeypatch.setenv("ETCDSCOPE_TOKEN", "read")
    monkeypatch.setenv("ETCDSCOPE_WRITE_TOKEN", "write")
    (secret := tmp_path / "token").write_text("w\n")
    in_file = configured(tmp_path, f"token = 'r'\nwrite-token-file = '{secret}'")

    assert (AgentFlags().token(), AgentFlags().token(write=True)) == ("read", "write")
    assert (in_file.token(), in_file.token(write=True)) == ("r", "w")


@pytest.mark.parametrize(
    "words", ["check --for 5s", "check --skip quota-near", "check --user a", "report --data-dir d"]
)
def test_flags_that_an_agent_would_ignore_are_refused(words, capsys):
    assert main([*words.split(), "--agent", "agent.invalid:1"]) in (3, 64)
    assert "--agent" in capsys.readouterr().err


@pytest.mark.system
@pytest.mark.parametrize(("age", "verdict"), [(1, "ok"), (MAX_AGE_SECONDS + 1, "unknown")])
async def test_check_takes_no_failed_or_stale_cluster_for_healthy(age, verdict):
    state, _ = watched(3)
    handles = [
        ClusterHandle("prod", lambda: state, name="prod"),
        ClusterHandle("broken", lambda: state, name="broken", trouble=lambda: "No certificate."),
    ]
    async with serving("127.0.0.1:0", "", handles, lambda: state.window.now + age) as server:
        ran = await run("check", "--agent", server.url, "--json")

    lines = map(json.loads, ran.out.splitlines())
    assert {one["cluster_name"]: one["verdict"] for one in lines} == {
        "broken": "unknown",
        "prod": verdict,
    }
    assert ran.code == 3
