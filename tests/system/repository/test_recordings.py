"""A failed test leaves what its agents saw, and prints the commands that replay it."""

import re
import shlex
import subprocess

import pytest
from tests.nested import pytest_output

pytestmark = pytest.mark.etcd

TESTS = """
import pytest
from tests import recordings
from tests.system.e2e.agents import agent, configured
from tests.system.e2e.test_on_call import cluster, sees_members
from tests.system.live.watched import watching
from etcdscope_lab.cluster import Lab, LabSpec

recordings.DIRECTORY = recordings.Path(__file__).with_name("recordings")
pytestmark = pytest.mark.etcd
SPEC = LabSpec(members=1, version="3.5", network="loopback")

async def test_passes():
    async with watching(SPEC, warm=False):
        pass

async def test_in_process():
    async with watching(SPEC, warm=False) as watched:
        await watched.until(lambda: watched.state.window.members)
        await watched.lab.fault("kill", "m1")
        await watched.until(lambda: "member-down" in str(watched.pages()))
        pytest.fail("while the agent runs")

async def kill(lab, served, clusters):
    await sees_members(served, clusters)
    await lab.fault("kill", "m1")
    down = lambda: served.run.events("opened", "changed", cause="member-down")
    await served.run.until(lambda: len({one.get("cluster_name") for one in down()}) == clusters)

async def test_subprocess():
    async with Lab.start(SPEC) as lab, agent(lab.endpoints[0]) as served:
        await kill(lab, served, 1)
    pytest.fail("after the agent has ended")

async def test_fleet(tmp_path):
    async with Lab.start(SPEC) as lab:
        config = tmp_path / "two.toml"
        config.write_text(cluster("a", lab.endpoints) + cluster("b", lab.endpoints))
        async with configured("--config", config) as served:
            await kill(lab, served, 2)
            pytest.fail("with several clusters")
"""


@pytest.mark.nightly
def test_only_failed_tests_leave_recordings_and_the_printed_commands_replay_them(tmp_path):
    (tests := tmp_path / "test_agents.py").write_text(TESTS)

    output = pytest_output(tests)

    assert "3 failed, 1 passed" in output, output
    failures = re.split(r"(?m)^_+ test_\w+ _+$", output)[1:]
    commands = [re.findall(r"(?m)^\S+/etcdscope replay .*", failure) for failure in failures]
    assert [len(printed) for printed in commands] == [1, 1, 2], output
    assert len([*(tmp_path / "recordings").iterdir()]) == 3
    for command in (command for printed in commands for command in printed):
        replayed = subprocess.run(shlex.split(command), capture_output=True, text=True, check=False)
        assert (replayed.returncode, replayed.stderr) == (0, "")
        assert "member-down" in replayed.stdout
