"""A cluster under a real API server goes from 3.5 to 3.6 to 3.7 by the steps of `upgrade`."""

import asyncio
import re
import shlex
from dataclasses import dataclass

import pytest
from tests.agent.sinks.services import any_json
from tests.deadline import until
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import run
from tests.system.live.test_newer_etcd import etcd
from tests.system.live.watched import WARM_SECONDS
from tests.system.tools.undelete.control_plane import ControlPlane, control_plane
from tests.versions import is_before

from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import format_version
from etcdscope_lab import programs
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]

SPEC = LabSpec(members=3, version="3.5", network="loopback", tls=True)
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
# A warning that has begun with the last restart would be sent after a minute.
LAST_WAIT_SECONDS = 70.0


def newest(minor):
    return format_version(releases().by_minor[minor].newest)


def levels(report):
    return {check["id"]: check["level"] for check in report["checks"]}


def order_of(steps):
    (first,) = (step["say"] for step in steps if step["say"].startswith("Upgrade o"))
    return re.findall(r"m\d", first)


@dataclass
class Operator:
    plane: ControlPlane
    flags: tuple[str, ...]

    async def report(self, series):
        ran = await run("upgrade", "--to", series, "--json", *self.flags)
        assert ran.out, ran.told
        return ran.json

    async def paste(self, step, member=""):
        program, *words = shlex.split(step["run"].replace("MEMBER", member))
        ran = await run(*words)
        assert (program, ran.code) == ("etcdscope", 0), f"{step['run']}\n{ran.told}"

    async def restart(self, member, steps):
        """Do the steps for one member. The lab stands in for systemd."""
        lab, release = self.plane.lab, None
        for step in steps:
            if found := re.match(r"Install the binary of etcd ([\d.]+),", step["say"]):
                release = found[1]
            elif step["run"] == "systemctl stop etcd":
                await lab.stop_member(member)
            elif step["run"] == "systemctl start etcd":
                await lab.start_member(member, version=release)
                await lab.ready()
            else:
                await self.paste(step, member)
        await self.plane.send("POST", CONFIG_MAPS, {"metadata": {"name": f"{member}-{release}"}})

    async def upgrade(self, minor):
        lab, series, release = self.plane.lab, format_version(minor), newest(minor)
        behind = {member.name for member in lab.members}
        advised = format_version(releases().by_minor[minor].advises)
        # No package has the patch that etcd's guide recommends first, so we go past that warning.
        lacks_patch = is_before(advised, lab.member("m1").program.version)
        while behind:
            report = await self.report(series)
            expected = {"version-first": "warning"} if lacks_patch else {}
            expected |= {"versions-mixed": "warning"} if len(behind) < 3 else {}
            assert (levels(report), report["ready"]) == (expected, True), report["checks"]
            assert report["path"][-1] == release
            for check in report["checks"]:
                if check["id"] == "version-first":
                    assert set(order_of(check["steps"])) == behind

            snapshot, _, *for_each, tools = report["steps"]
            order = order_of(report["steps"])
            assert set(order) == behind
            assert await lab.leader() not in order[:-1]
            assert f"install etcdutl and etcdctl of etcd {release}" in tools["say"]
            assert for_each[0]["run"].startswith("etcdscope ok-to-stop ")
            if len(behind) == 3:
                await self.paste(snapshot)
            await self.restart(order[0], for_each)
            behind.remove(order[0])

        done = await self.report(series)
        assert (done["level"], done["steps"]) == ("ok", [])
        assert done["summary"] == f"The cluster runs etcd {release} already."


@pytest.mark.timeout(1500)
async def test_an_upgrade_through_three_series_sends_no_message(tmp_path):
    for minor in ((3, 6), (3, 7)):
        etcd(newest(minor))
    try:
        await asyncio.to_thread(programs.find, "kube-apiserver", "1.34")
    except programs.ProgramMissing as error:
        pytest.skip(str(error))
    (backups := tmp_path / "backups").mkdir()
    async with Lab.start(SPEC) as lab, any_json() as chat:
        endpoints, tls = ",".join(lab.endpoints), lab.certificates
        access = (f"--endpoints={endpoints}", f"--cacert={tls.ca}")
        access += (f"--cert={tls.cert}", f"--key={tls.key}")
        (slack := tmp_path / "slack-url").write_text(chat.url)
        async with (
            control_plane(tmp_path, storage=(lab, endpoints, tls), controllers=False) as plane,
            configured(*access, "--kubeconfig", plane.kubeconfig, "--slack-file", slack) as agent,
        ):
            operator = Operator(plane, (*access, f"--backup={backups}"))
            await agent.judged("ok")
            await asyncio.sleep(WARM_SECONDS)

            first = await operator.report("3.7")
            blockers = [check for check in first["checks"] if check["level"] == "critical"]
            assert [check["id"] for check in blockers] == ["backup", "version-first"]
            assert blockers[1]["summary"].startswith(f"etcd {newest((3, 6))} must come first")
            await operator.paste(blockers[0]["steps"][0])

            for minor in ((3, 6), (3, 7)):
                await operator.upgrade(minor)
                assert chat.accepted == []

            await asyncio.sleep(LAST_WAIT_SECONDS)
            assert chat.accepted == []
            checked = await run("check", *access)
            assert (checked.code, "Healthy" in checked.out) == (0, True), checked.told
            written = {one["metadata"]["name"] for one in (await plane.get(CONFIG_MAPS))["items"]}
            assert len(written) == 6

            # The silence counts only if this agent can reach this chat.
            for name in ("m1", "m2"):
                await lab.member(name).kill()
            await until(lambda: chat.accepted)
