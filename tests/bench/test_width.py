"""What the benchmark of all commands and routes covers, its inputs, and its table."""

import json
import tomllib
from itertools import islice
from pathlib import Path

import pytest
from bench.width import inputs
from bench.width.cases import CASES, NOT_TIMED, REPLAY, Command, Request
from bench.width.groups import GROUPS
from bench.width.measuring import Usage
from bench.width.report import THIS, Row, label, replay_speeds, results
from scripts.commands_page import commands

OPENAPI = Path(__file__).parents[2] / "schemas" / "openapi.json"
ALL = [case for cases in CASES.values() for case in cases]


@pytest.mark.exhaustive
def test_each_command_and_route_is_timed_or_has_a_reason_why_not():
    names = [name.removeprefix("etcdscope ") for name, _ in commands()]
    paths = json.loads(OPENAPI.read_text())["paths"]
    routes = {f"{method.upper()} {path}" for path, methods in paths.items() for method in methods}

    timed = {one.words.partition("?")[0] for one in ALL if isinstance(one, Request)} | {
        max((name for name in names if f"{one.words} ".startswith(f"{name} ")), key=len, default="")
        for one in ALL
        if isinstance(one, Command)
    }

    assert {*names, *routes} - timed == NOT_TIMED.keys()


def test_each_group_has_cases():
    assert CASES.keys() == GROUPS.keys()


def test_a_log_follows_from_its_seed_and_repeats_no_line():
    first, again, other = (list(islice(inputs.log_lines(seed), 500)) for seed in (1, 1, 2))

    assert first == again != other
    assert len(set(first)) == len(first)
    assert all(json.loads(line)["msg"] for line in first)


def test_the_inputs_have_the_size_that_the_table_states():
    assert len(dict(inputs.objects(1, 500))) == 500
    assert len(json.loads(inputs.alerting_rules(1, 50))["groups"][0]["rules"]) == 50
    assert len(tomllib.loads(inputs.configuration(["127.0.0.1:1"], 30))["clusters"]) == 30


def test_what_the_older_commit_lacks_gets_a_dash_and_is_no_failure():
    usages = {
        (THIS, 1): Usage(0.5, 40),
        (THIS, 10): Usage(2, 60),
        ("v1", 1): None,
        ("v1", 10): None,
    }
    row = Row(Command("backup verify {snapshot}", "cat {snapshot}"), "keys", usages, Usage(0.1, 2))

    assert results([row], [THIS, "v1"]).splitlines()[-1] == (
        "| `backup verify SNAPSHOT` | keys | 0.50 / 40 | 2.00 / 60 | – | – |"
        " `cat SNAPSHOT` 0.10 / 2 |"
    )
    assert not row.failed


def test_a_failure_of_this_checkout_is_shown():
    row = Row(Command("rules"), "none", {(THIS, 1): None})

    assert results([row], [THIS]).splitlines()[-1] == "| `rules` | none | FAILED |  |  |"
    assert row.failed


def test_replay_is_stated_as_a_multiple_of_real_time():
    row = Row(REPLAY, "", {(THIS, 10): Usage(2.5, 70)})

    assert "60 times for 150 s" in replay_speeds(row, {(THIS, 10): 150.0})


def test_no_two_rows_have_the_same_label():
    assert len(
        {(label(one.words), one.inputs, name) for name in CASES for one in CASES[name]}
    ) == len(ALL)
