"""Each command's --help begins with examples that parse, and groups its flags."""

import re
import shlex
from itertools import takewhile

import pytest

from etcdscope.cli import main
from etcdscope.cli.command_tree import app, extend
from etcdscope.cli.examples import EXAMPLES, examples_of


def command_names(parent=app, names=()):
    yield names
    for name in parent:
        if not name.startswith("-") and parent[name].show:
            yield from command_names(parent[name], (*names, name))


def test_every_command_has_an_example():
    extend()

    assert {" ".join(names) for names in command_names()} == EXAMPLES.keys()
    assert all(EXAMPLES.values())


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", EXAMPLES)
def test_the_examples_parse_and_fit_a_terminal(command):
    extend()
    for example in examples_of(command.split()):
        _, *words = takewhile(lambda word: word != ">", shlex.split(example))

        app.parse_args(words, exit_on_error=False, print_error=False)
        assert len(f"  {example}") <= 80


@pytest.mark.parametrize(
    ("words", "example"),
    [
        ("", "etcdscope check --endpoints 127.0.0.1:2379"),
        ("backup", "etcdscope backup save /var/backups/etcd --keep 28"),
        ("help backup verify", "etcdscope backup verify /var/backups/etcd --latest --restore"),
        ("inspect m1 --json -h", "etcdscope inspect /var/lib/etcd"),
    ],
)
def test_help_begins_with_an_example_of_its_command(words, example, capsys):
    assert main(words.split()) == 0

    heading, first, *_ = capsys.readouterr().out.splitlines()
    assert heading in ("Example:", "Examples:")
    assert first.rstrip() == f"  {example}"


def test_the_flags_of_serve_stand_under_their_topics(capsys):
    main(["serve", "--help"])

    panels = re.findall(r"╭─ (.+?) ─+╮(.*?)╰", capsys.readouterr().out, re.DOTALL)
    topic = {flag: title for title, rows in panels for flag in re.findall(r"│ (--\S+)", rows)}
    expected = {
        "--listen": "Web UI and API",
        "--data-dir": "History",
        "--slack": "Receivers",
        "--notify-after": "When messages are sent",
        "--heartbeat-file": "Dead man's switch",
        "--remote-write": "Remote write",
        "--config": "Configuration file",
        "--cacert": "Cluster, as in etcdctl",
        "--node-exporter": "Further sources and checks",
        "--partner": "Several processes or agents",
    }
    assert {flag: topic[flag] for flag in expected} == expected
