"""A real HAProxy in front of a cluster also leads to its learner."""

import asyncio
from contextlib import suppress

import pytest
from tests.haproxy import haproxy
from tests.system.e2e.commands import run
from tests.versions import CHOSEN

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.knowledge.behaviours import COUNTS_REFUSALS
from etcdscope.model.knowledge.version import version_of
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = pytest.mark.etcd


async def keep_writing(url):
    async with Clients(Access((url,))).caller(url, 5.0) as caller:
        while True:
            with suppress(EtcdError):
                await caller.unary("KV", "Put", key=b"a", value=b"b")
            await asyncio.sleep(0.2)


async def test_check_gets_past_the_learner_and_says_that_it_refuses_clients(tmp_path):
    async with Lab.start(LabSpec(members=1, network="loopback", version=CHOSEN)) as lab:
        (voter,), learner = tuple(lab.members), await lab.add_member(learner=True)
        # The first connections all go to the learner.
        async with haproxy(tmp_path, [*[learner.client_url] * 5, voter.client_url]) as shared:
            writing = asyncio.create_task(keep_writing(learner.client_url))
            ran = await run("check", "--json", "--endpoints", shared)
            writing.cancel()
            await asyncio.wait([writing])

    assert len(ran.json["members"]) == 2, ran.told
    if not COUNTS_REFUSALS.of(version_of(ran.json["members"][0]["version"])):
        assert any("learner-refuses-clients" in one["hides"] for one in ran.json["blind_spots"])
        return
    found = {one["cause"]: one["summary"] for one in ran.json["incidents"]}
    assert f"leads to learner {learner.name}" in found["learner-refuses-clients"], ran.told
    assert ran.code == 1
