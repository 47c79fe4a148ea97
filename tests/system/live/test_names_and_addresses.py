"""Peer host names that are gone, ports that are open but silent, and our own way to a member."""

import asyncio
import json
import os
from asyncio.subprocess import PIPE

import pytest
from tests.deadline import HANG_S, until
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM
from tests.system.live.watched import agent_for

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.source import SourceName
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.spec import HostUnsupported

pytestmark = pytest.mark.etcd

SPEC = LabSpec(version="3.5", network="namespaces")
# Without the members' processes in /proc, as on another host.
ELSEWHERE = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
_MOUNT = 'for f in hosts nsswitch.conf; do mount --bind "$0/$f" /etc/$f || exit; done; exec "$@"'


class Names:
    """A hosts file for the commands that run ``inside``. They ask no DNS server."""

    def __init__(self, directory):
        if os.geteuid():
            raise HostUnsupported("a mount namespace needs root")
        self._hosts = directory / "hosts"
        self.publish([])
        (directory / "nsswitch.conf").write_text("hosts: files\n")
        self.inside = ("unshare", "--mount", "sh", "-c", _MOUNT, str(directory))

    def publish(self, members):
        self._hosts.write_text("".join(f"{m.address} {m.name}.etcd.test\n" for m in members))

    async def give_to(self, lab):
        """Restart the members with this file, and then put their names into their peer URLs."""
        self.publish(lab.members)
        for member in lab.members:
            member.inside = (*member.inside, *self.inside)
        await restart(lab, lab.members)
        for member in lab.members:
            url = member.peer_url.replace(member.address, f"{member.name}.etcd.test")
            ident = str(int(member.member_id, 16))
            await lab.call("cluster/member/update", ID=ident, peerURLs=[url])


async def restart(lab, members):
    for member in members:
        await member.kill()
        await member.start()
    await lab.ready()


async def ask(*words, inside=ELSEWHERE):
    """Return the exit code and the JSON of a command."""
    process = await asyncio.create_subprocess_exec(
        *inside, PROGRAM, *words, "--json", stdout=PIPE, env=ENVIRONMENT
    )
    try:
        async with asyncio.timeout(HANG_S):
            out, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    return process.returncode, json.loads(out)


def incident(answer, cause):
    [found] = (one for one in answer["incidents"] if one["cause"] == cause)
    return found


async def a_follower(lab):
    leader = await lab.leader()
    return next(member for member in lab.members if member.name != leader)


async def test_a_name_that_is_gone_is_a_note(tmp_path):
    names = Names(tmp_path)
    async with Lab.start(LabSpec(members=1)) as lab:
        await names.give_to(lab)
        names.publish([])
        words = ("check", "--endpoints", lab.endpoints[0], "--for", "2s")
        _, answer = await ask(*words, inside=names.inside)

    note = incident(answer, "peer-name-unresolvable")
    assert note["severity"] == "info"
    assert "m1.etcd.test" in note["summary"]


@pytest.mark.live
async def test_a_member_that_starts_without_its_peers_names_is_not_called_frozen(tmp_path):
    names = Names(tmp_path)
    async with Lab.start(SPEC) as lab:
        await names.give_to(lab)
        member, endpoints = await a_follower(lab), ("--endpoints", ",".join(lab.endpoints))
        _, resolving = await ask("check", *endpoints, inside=names.inside)
        names.publish([])
        code, before = await ask("check", *endpoints, inside=names.inside)
        agreed, stop = await ask("ok-to-stop", member.name, *endpoints, inside=names.inside)
        await member.kill()
        await member.start()
        await asyncio.sleep(2)
        _, after = await ask("check", *endpoints, inside=names.inside)

    assert "peer-name-unresolvable" not in [one["cause"] for one in resolving["incidents"]]
    assert (code, incident(before, "peer-name-unresolvable")["severity"]) == (0, "info")
    assert before["summary"].startswith("Healthy")
    assert agreed == 0
    assert f"{member.name} may not come back" in stop["summary"]
    silent = incident(after, "member-frozen")
    assert silent["summary"].startswith(f"{member.name} does not answer")
    assert ".etcd.test" in silent["summary"]
    assert "journalctl" in silent["runbook"][0]["run"]
    assert "is frozen" not in after["summary"]
    assert "CONT" not in json.dumps(silent["runbook"])


@pytest.mark.live
@pytest.mark.parametrize("target", ["follower", "leader"])
async def test_the_open_streams_of_its_peers_show_from_elsewhere_that_a_member_is_frozen(target):
    async with Lab.start(SPEC) as lab:
        [name] = (await lab.fault("freeze", target)).members
        await asyncio.sleep(10)  # longer than rafthttp's read timeout
        _, answer = await ask("check", "--endpoints", ",".join(lab.endpoints))

    assert incident(answer, "member-frozen")["summary"].startswith(f"{name} is frozen")


@pytest.mark.live
async def test_a_member_without_descriptors_is_not_called_frozen():
    async with Lab.start(SPEC) as lab:
        [name] = (await lab.fault("descriptors", "follower")).members
        _, answer = await ask("check", "--endpoints", ",".join(lab.endpoints))
        await lab.heal()

    assert incident(answer, "member-frozen")["summary"].startswith(f"{name} does not answer")
    assert "is frozen" not in answer["summary"]


def advertise(members, *ports):
    for member in members:
        member.with_advertised(",".join(f"http://{member.address}:{port}" for port in ports))


@pytest.mark.live
async def test_a_client_url_on_which_nothing_listens_is_no_shutdown():
    async with Lab.start(SPEC) as lab:
        advertise(lab.members[1:], 2378)
        await restart(lab, lab.members[1:])
        _, answer = await ask("check", "--endpoints", lab.endpoints[0])

    assert "cannot reach m2 and m3" in incident(answer, "member-unreachable")["summary"]
    assert {member["condition"] for member in answer["members"]}.isdisjoint({"draining", "down"})
    assert "shutting down" not in json.dumps(answer)


@pytest.mark.live
@pytest.mark.parametrize("first", ["refuses", "is silent"])
async def test_check_finds_the_client_url_that_works(first):
    async with Lab.start(SPEC) as lab:
        advertise(lab.members, 2378, 2379)  # etcd sorts them
        for member in lab.members if first == "is silent" else ():
            subnet, _, host = member.address.rpartition(".")
            member.with_advertised(f"http://{subnet}.10{host}:2379,{member.client_url}")
        await restart(lab, lab.members)
        code, answer = await ask("check", "--endpoints", lab.endpoints[0])

    assert answer["summary"].startswith("Healthy: 3 of 3")
    assert code == 0


async def test_the_agent_finds_the_client_url_that_works():
    def answering():
        targets = watched.state.window.targets.values() if watched.state else ()
        return {t.endpoint for t in targets if t.source is SourceName.STATUS and t.last_ok}

    async with Lab.start(LabSpec(members=2, network="loopback")) as lab:
        advertise(lab.members[1:], 2378, 2379)
        await restart(lab, lab.members[1:])
        async with agent_for(lab, Settings(access=Access((lab.endpoints[0],)))) as watched:
            await until(lambda: len(answering()) == 2)

            assert answering() == set(lab.endpoints)


@pytest.mark.live
async def test_members_that_do_not_get_the_password_are_not_said_to_be_silent():
    async with Lab.start(LabSpec(version="3.5", auth=True, rights="read-only")) as lab:
        for member in lab.members:
            member.with_flags(f"--listen-client-http-urls=http://{member.address}:2390")
            await member.kill()
            await member.start()
        await asyncio.sleep(5)  # the lab's own client cannot ask whether they are ready
        words = ("check", "--user", f"reader:{lab.password}", "--endpoints")
        code, one = await ask(*words, lab.endpoints[0])
        _, every = await ask(*words, ",".join(lab.endpoints))

    assert code == 3
    assert "No answer" not in one["summary"]
    assert "--endpoints" in one["summary"]
    assert "3 of 3 members up" in every["summary"]


@pytest.mark.live
@pytest.mark.parametrize("fault", ["kill", "freeze"])
async def test_check_names_the_members_of_an_outage_in_which_no_login_finishes(fault):
    async with Lab.start(LabSpec(version="3.5", network="namespaces", auth=True)) as lab:
        await lab.fault("isolate", "m1")
        await lab.fault(fault, "m2")
        await asyncio.sleep(8)
        endpoints = ",".join(lab.endpoints)
        code, answer = await ask(
            "check", "--user", f"root:{lab.password}", "--endpoints", endpoints
        )

    assert code == 2
    assert {m["name"]: m["id"] for m in answer["members"]} == {
        m.name: m.member_id for m in lab.members
    }
    assert "m2" in incident(answer, "quorum-lost")["summary"]
