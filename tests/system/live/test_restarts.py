"""Whether a member would come back is judged by restarting it."""

import asyncio
import json
import os
import re
import subprocess
import sys
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import timedelta
from shutil import copyfile, copytree

import pytest
import yaml
from tests.agent.sinks.services import any_json
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM, run, stop
from tests.versions import SERIES

from etcdscope_lab.access import flags_of
from etcdscope_lab.certificates import Authority
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
SPEC = LabSpec(3, SERIES, "loopback", tls=True)
# Without the members' processes, etcdscope is on another host.
ELSEWHERE = ("unshare", "--pid", "--kill-child", "--mount-proc")
# A warning is sent once it has lasted a minute.
MESSAGE_S = 80.0


class Rotation:
    """The members and the clients share one CA file."""

    def __init__(self, lab, name):
        self.lab, self.new = lab, Authority(lab.directory / "new", name)
        self.flags = flags_of(lab, ",".join(lab.endpoints))

    def trust_both(self):
        ca = self.lab.certificates.ca
        ca.write_bytes(ca.read_bytes() + self.new.ca.read_bytes())

    def reissue(self, name, files, *addresses):
        new = self.new.issue(name, addresses, timedelta(days=365))
        copyfile(new.cert, files.cert)
        copyfile(new.key, files.key)

    def reissue_members(self):
        for member in self.lab.members:
            self.reissue(member.name, member.flags.certificates, member.address, "127.0.0.1")

    async def restart_each(self):
        for member in self.lab.members:
            asked = await run("ok-to-stop", member.name, "--wait=40s", *self.flags)
            assert asked.code == 0, asked.told
            await member.stop()
            await member.start()


@asynccontextmanager
async def agents(rotation):
    """Yield what the chats get of an agent beside the members, and of one on another host."""
    async with AsyncExitStack() as stack:
        chats = []
        for number, host in enumerate(((), ELSEWHERE)):
            chat = await stack.enter_async_context(any_json())
            data = rotation.lab.directory / f"agent-{number}"
            words = ("serve", "--listen=127.0.0.1:0", f"--slack={chat.url}", f"--data-dir={data}")
            agent = await asyncio.create_subprocess_exec(
                *host, PROGRAM, *words, *rotation.flags, env=ENVIRONMENT
            )
            stack.push_async_callback(stop, agent, gently=False)
            chats.append(chat.accepted)
        await asyncio.sleep(20)
        yield chats


async def test_a_key_that_does_not_fit_is_found_while_the_member_runs():
    async with Lab.start(SPEC) as lab:
        member, flags = lab.member("m2"), flags_of(lab)
        files = member.flags.certificates
        copyfile(lab.member("m1").flags.certificates.key, files.key)

        asked = await run("ok-to-stop", "m2", "--json", *flags)

        assert asked.code == 2, asked.told
        assert f"{files.key} does not belong to" in asked.json["summary"]
        await member.stop()
        await member.start()
        assert await member.process.wait() != 0


async def test_a_member_that_cannot_load_its_key_is_not_said_to_be_down_or_without_tls():
    async with Lab.start(SPEC) as lab:
        lab.member("m2").flags.certificates.key.write_text("")

        checked = await run("check", *flags_of(lab))
        planned = await run("upgrade", "--to=3.6", *flags_of(lab))

    assert checked.code in (1, 2), checked.told
    assert planned.code == 2, planned.told
    assert "check whether etcd can load its certificate and key" in " ".join(planned.told.split())
    for told in (checked.told, planned.told):
        assert not re.search(r"use\s+http:|Start\s+it|is\s+down", told), told


@pytest.mark.live
@needs_root
@pytest.mark.parametrize("setting", ["unsafe-no-fsync", "data-dir"])
async def test_a_changed_configuration_file_is_refused_with_its_effect(setting):
    async with Lab.start(LabSpec(3, SERIES, like="k3s")) as lab:
        (file,) = lab.member("m2").root.glob("**/db/etcd/config")
        settings, copy = yaml.safe_load(file.read_text()), str(lab.directory / "copy")
        copytree(settings["data-dir"], copy)
        value, effect = {
            "unsafe-no-fsync": (True, "m2 would run without fsync"),
            "data-dir": (copy, "m2 would start with outdated data"),
        }[setting]
        file.write_text(yaml.safe_dump(settings | {setting: value}))

        asked = await run("ok-to-stop", "m2", "--json", *flags_of(lab))

    assert asked.code == 2, asked.told
    assert effect in asked.json["summary"]


@pytest.mark.live
@needs_root
async def test_a_rotation_in_the_right_order_sends_no_message():
    async with Lab.start(SPEC) as lab, agents(rotation := Rotation(lab, "new")) as chats:
        rotation.trust_both()
        await rotation.restart_each()
        assert (await run("ok-to-stop", "m1", "--wait=40s", *rotation.flags)).code == 0
        rotation.reissue_members()
        rotation.reissue("client", lab.certificates)
        await asyncio.sleep(20)
        copyfile(rotation.new.ca, lab.certificates.ca)
        await rotation.restart_each()
        await asyncio.sleep(MESSAGE_S)

        assert (await run("check", *rotation.flags)).code == 0
        assert chats == [[], []]


@pytest.mark.live
@needs_root
@pytest.mark.parametrize(
    "name", ["new", "etcdscope lab authority"], ids=["other name", "same name"]
)
async def test_new_certificates_before_the_restarts_warn_while_all_members_run(name):
    async with Lab.start(SPEC) as lab, agents(rotation := Rotation(lab, name)) as chats:
        rotation.trust_both()
        rotation.reissue_members()
        checked = await run("check", "--json", *rotation.flags)
        asked = await run("ok-to-stop", "m1", *rotation.flags)
        assert checked.code == 1, checked.told
        of_etcd = [one for one in checked.json["incidents"] if one["subject"]["kind"] != "self"]
        assert [one["cause"] for one in of_etcd] == ["restart-would-fail"]
        assert (asked.code, "would not rejoin" in asked.out) == (2, True), asked.told
        async with asyncio.timeout(120 + MESSAGE_S):  # certificates are polled every 100 s
            while not all(chats):  # noqa: ASYNC110 - the chats have no event
                await asyncio.sleep(1)

        for messages in chats:
            assert len(messages) == 1
            assert "from the previous authority again" in json.dumps(messages[0], default=str)


@pytest.mark.live
@needs_root
def test_the_answer_on_the_host_is_what_a_restart_shows():
    command = [sys.executable, "-m", "bench.restarts", "--first=600", "--count=12"]

    assert subprocess.run(command, check=False).returncode == 0


@pytest.mark.live
@needs_root
async def test_a_member_that_its_peers_reject_already_is_not_called_a_risk():
    async with Lab.start(SPEC) as lab:
        await lab.fault("other-authority", "m1")
        checked = await run("check", "--json", *flags_of(lab, ",".join(lab.endpoints)))

    of_etcd = [one for one in checked.json["incidents"] if one["subject"]["kind"] != "self"]
    assert [one["cause"] for one in of_etcd if one["severity"] != "info"] == [
        "certificate-mismatched"
    ], checked.told
