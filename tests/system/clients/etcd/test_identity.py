"""Requests for one member, through a real HAProxy in front of a real cluster."""

from contextlib import closing

import pytest
import pytest_asyncio
from tests.clients.etcd.test_streams import caller_of
from tests.deadline import HANG_S
from tests.haproxy import haproxy

from etcdscope.clients.etcd.answers import header
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.identity import MemberIdentity, WrongMemberError
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.asyncio(loop_scope="module")]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def lab():
    async with Lab.start(LabSpec(version="3.5", network="loopback", election_ms=2_500)) as lab:
        yield lab


async def identity(member):
    async with caller_of(member.client_url) as caller:
        found = header(await caller.unary("Maintenance", "Status"))
    return MemberIdentity(found.cluster_id, found.member_id)


async def test_requests_streams_and_hashes_reach_their_member_through_a_balancer(lab, tmp_path):
    async with (
        haproxy(tmp_path, lab.endpoints) as url,
        caller_of(url) as caller,
        EtcdClient(url, deadline_seconds=HANG_S) as client,
    ):
        for member in reversed(lab.members):
            wanted = await identity(member)
            written = await caller.once("KV", "Put", to=wanted, key=b"a")
            async with caller.stream("Watch", "Watch", to=wanted, create_request={}) as stream:
                created = await anext(stream)
            hashed = await client.hash_kv(of=wanted)
            with closing(await caller.connect_to(wanted)) as connection:
                assert connection.free_streams

            headers = (header(written), header(created), hashed.header)
            assert {one.member_id for one in headers} == {member.member_id}


async def refusal(url, wanted, lab):
    async with caller_of(url) as caller, caller_of(lab.endpoints[0]) as direct:
        with pytest.raises(WrongMemberError) as raised:
            await caller.once("KV", "Put", to=wanted, key=b"refused")
        assert not (await direct.unary("KV", "Range", key=b"refused")).kvs
    return raised.value.detail


async def test_nothing_is_sent_to_another_member(lab):
    first, second, _ = lab.members

    detail = await refusal(first.client_url, await identity(second), lab)

    assert f"leads to member {first.member_id}, not to {second.member_id}" in detail


async def test_nothing_is_sent_to_another_cluster(lab):
    assert "leads to cluster" in await refusal(lab.endpoints[0], MemberIdentity("abc"), lab)


async def test_nothing_is_sent_through_a_balancer_of_single_requests(lab, tmp_path):
    async with haproxy(tmp_path, lab.endpoints, mode="http") as url:
        assert "spreads the requests" in await refusal(url, await identity(lab.members[0]), lab)
