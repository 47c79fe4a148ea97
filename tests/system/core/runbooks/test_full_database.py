import json
import shlex

import msgspec
import pytest
from tests.core.runbooks.terminal import Terminal
from tests.core.runbooks.test_saved_first import unsaved

from etcdscope.model.incident import Step
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import MIB
from etcdscope_lab.writes import fill


@pytest.mark.etcd
@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("keys", "fault", "commands"),
    [
        pytest.param(10**6, "Live data fills", 5, id="live data"),
        pytest.param(3, "Old revisions fill", 2, id="old revisions"),
    ],
)
async def test_the_next_steps_of_check_end_the_outage(keys, fault, commands, tmp_path):
    async with Lab.start(LabSpec(members=1, network="loopback", quota_bytes=16 * MIB)) as lab:
        terminal = Terminal(lab, tmp_path)
        await terminal.etcdctl("put /kept/key value")
        await fill(lab, b"/filled/", keys=keys)
        _, report = await terminal.run(f"etcdscope check --json --endpoints {lab.endpoints[0]}")
        (incident,) = (one for one in json.loads(report)["incidents"] if one["severity"] != "info")
        steps = [one for one in incident["runbook"] if "run" in one and "alternative" not in one]

        for step in steps:
            confirmed = " --yes" * (shlex.split(step["run"])[1] == "fix")
            code, output = await terminal.run(step["run"] + confirmed)
            assert code == 0, f"{step['run']}\n{output}"

        assert (steps[0]["say"].startswith(fault), len(steps)) == (True, commands)
        assert [*unsaved(msgspec.convert(incident["runbook"], list[Step]))] == []
        assert await terminal.etcdctl("get /kept/key") == "/kept/key\nvalue\n"
        await terminal.etcdctl("put /written now")
