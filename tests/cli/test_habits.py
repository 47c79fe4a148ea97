"""Command lines that people bring from etcdctl, kubectl and amtool."""

import pytest

from etcdscope import __version__
from etcdscope.cli import main
from etcdscope.cli.habits import command_first


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("--endpoints a:1 check --json", "check --endpoints a:1 --json"),
        ("--endpoints=a:1 check", "check --endpoints=a:1"),
        ("--insecure-skip-tls-verify check", "check --insecure-skip-tls-verify"),
        ("--json --strict check --help", "check --json --strict --help"),
        ("--cacert ca backup save a.db", "backup save --cacert ca a.db"),
        ("--json silence list", "silence list --json"),
        ("--agent a:1 silence run x -- ls -l", "silence run --agent a:1 x -- ls -l"),
        pytest.param("--context fix check", "check --context fix", id="a value like a command"),
        pytest.param("--user report top", "top --user report", id="one that lacks the flag"),
        pytest.param("--yes --context defrag", "--yes --context defrag", id="no command"),
        ("--json -- check", "--json -- check"),
        ("--help check", "--help check"),
    ],
)
def test_flags_may_precede_the_command(typed, meant):
    assert command_first(typed.split()) == meant.split()


@pytest.mark.parametrize(
    ("typed", "code", "advice"),
    [
        ("status", 64, '"etcdscope check"'),
        ("health", 64, '"etcdscope check"'),
        ("--endpoints a:1 endpoint health", 64, '"etcdscope check"'),
        ("mute", 64, '"etcdscope silence add"'),
        ("--password=hunter2", 64, "no command follows"),
        ("--endpoints host check", 3, "host has no port"),
    ],
)
def test_a_mistake_says_what_to_type(typed, code, advice, capsys):
    assert main(typed.split()) == code
    printed = capsys.readouterr().err
    assert advice in printed
    assert "hunter2" not in printed


def test_version_and_help_work_as_commands(capsys):
    assert main(["version"]) == 0
    assert capsys.readouterr().out == f"etcdscope {__version__}\n"
    assert main(["help", "check"]) == 0
    assert "--strict" in capsys.readouterr().out
