"""The heartbeat of real members: with mutual TLS, with and without rights, and for a learner."""

import asyncio
from contextlib import AsyncExitStack

import pytest
from tests.deadline import HANG_S
from tests.system.live.watched import agent_for, security_of

from etcdscope.agent.wiring.settings import Settings
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.heartbeat import HeartbeatCall
from etcdscope.clients.etcd.probe_key import is_permission_error
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.source import SourceName
from etcdscope_lab import queries
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def beat(client, call):
    reply = asyncio.get_running_loop().create_future()
    client.heartbeat(call, reply.set_result).send()
    async with asyncio.timeout(HANG_S):
        return await reply


async def revoke_the_right_to_read(lab):
    await queries.ask(lab.gateway, lab.members[0], "auth/user/revoke", name="reader", role="reader")
    await lab.gateway.log_in(lab.members[0].client_url, "root", lab.password)


def covered(watched):
    targets = watched.state.window.targets if watched.state else {}
    return {endpoint for source, endpoint in targets if source is SourceName.HEARTBEAT}


@pytest.mark.parametrize("version", ["3.4", "3.5"])
async def test_a_reply_has_the_term_of_the_present_leader(version):
    async with AsyncExitStack() as stack:
        lab = await stack.enter_async_context(Lab.start(LabSpec(version=version, tls=True)))
        leader = await lab.leader()
        follower = next(member for member in lab.members if member.name != leader)
        client = EtcdClient(follower.client_url, security_of(lab), deadline_seconds=HANG_S)
        await stack.enter_async_context(client)
        assert isinstance(await beat(client, HeartbeatCall.READ), EtcdError)  # it never connects
        status = await client.status()
        before = await beat(client, HeartbeatCall.READ)
        await lab.fault("terminate", leader)  # it hands over its leadership
        await lab.leader()
        after = await beat(client, HeartbeatCall.READ)

    assert (before.member_id, before.raft_term) == (status.member_id, status.raft_term)
    assert after.raft_term > before.raft_term


async def test_without_the_right_to_read_keys_the_member_list_has_the_term():
    async with (
        Lab.start(LabSpec(members=1, version="3.5.16", tls=True, auth=True)) as lab,
        EtcdClient(lab.endpoints[0], security_of(lab, "reader"), deadline_seconds=HANG_S) as client,
    ):
        await revoke_the_right_to_read(lab)
        status = await client.status()
        denied = await beat(client, HeartbeatCall.READ)
        listed = await beat(client, HeartbeatCall.MEMBER_LIST)

    assert is_permission_error(denied)
    assert (listed.member_id, listed.raft_term) == (status.member_id, status.raft_term)


@pytest.mark.live
@pytest.mark.parametrize(("user", "version"), [("root", "3.5"), ("reader", "3.5.16")])
async def test_the_agent_covers_voters_and_a_learner_and_finds_a_frozen_member(user, version):
    async with Lab.start(LabSpec(version=version, tls=True, auth=True)) as lab:
        await revoke_the_right_to_read(lab)
        await lab.add_member(learner=True)
        access = Access((lab.endpoints[0],), security_of(lab, user))
        async with agent_for(lab, Settings(access=access)) as watched:
            await watched.until(lambda: len(covered(watched)) == 4)
            assert len(covered(watched)) == 4
            await lab.fault("freeze", "follower")
            await watched.until(watched.pages)

    assert [[*page] for page in watched.pages()] == [["member-frozen"]]
