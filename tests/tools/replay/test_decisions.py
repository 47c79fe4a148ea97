"""``replay --verbose`` tells an operator why they were paged."""

import json
from pathlib import Path

import pytest

from etcdscope.cli import main

RECORDING = Path(__file__).parents[2] / "recorded/incidents/a-kill-then-a-hung-disk.recording"


@pytest.mark.replay
def test_verbose_replay_gives_the_rule_behind_each_page_and_keeps_json_intact(capfd):
    assert main(["replay", str(RECORDING), "--verbose", "--json"]) == 0

    output = capfd.readouterr()
    events = [json.loads(line) for line in output.out.splitlines()]
    opened = [event["cause"] for event in events if event["event"] == "opened"]
    reasons = output.err.splitlines()
    assert [line.split()[1] for line in reasons if line.endswith("[new-problem]")] == opened
    assert any(
        line.split()[1] == "disk-hung"
        and " does not join " in line
        and "[independent-fault]" in line
        for line in reasons
    )
