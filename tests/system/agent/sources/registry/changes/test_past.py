"""A real agent counts a full database again, and knows the writer after a compaction."""

import asyncio
import time
from contextlib import suppress

import aiohttp
import pytest
from tests.agent.sources.registry.changes.running import agent
from tests.deadline import HANG_S
from tests.tools.undelete.running import delete_prefix, kv, revision_of

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.etcd, pytest.mark.live]

QUOTA, VALUE_BYTES = 32 << 20, 500_000
FLOOD = b"/registry/configmaps/team-3/"
# The agent compares the write rate every 10 s, and needs a usual rate first.
QUIET_SECONDS = 25.0


async def answer_when(url, route, holds, **query):
    async with aiohttp.ClientSession(url) as http, asyncio.timeout(HANG_S):
        while True:
            async with http.get(f"/api/v1/clusters/default/{route}", params=query) as answer:
                if answer.status == 200 and holds(found := await answer.json()):
                    return found
            await asyncio.sleep(0.5)


async def fill_the_quota(lab):
    """Return the number of keys that fit."""
    with suppress(EtcdError):
        for number in range(1_000):
            await kv(lab, "Put", key=FLOOD + b"%d" % number, value=b"x" * VALUE_BYTES)
    return (await kv(lab, "Range", key=FLOOD, range_end=FLOOD + b"z", count_only=True)).count


async def test_the_past_of_a_full_database_outlives_its_repair(tmp_path):
    async with (
        Lab.start(LabSpec(members=1, network="loopback", quota_bytes=QUOTA)) as lab,
        agent(f"--endpoints={lab.endpoints[0]}", f"--data-dir={tmp_path}") as (_, url),
    ):
        await kv(lab, "Put", key=b"/registry/namespaces/team-3", value=b"{}")
        await asyncio.sleep(QUIET_SECONDS)
        keys = await fill_the_quota(lab)

        full = await answer_when(url, "registry", lambda count: count["keys"] == keys + 1)
        await answer_when(url, "incidents", lambda found: "loudest_writer" in str(found))
        then = time.time()
        await delete_prefix(lab, FLOOD)
        await kv(lab, "Compact", revision=await revision_of(lab), physical=True)
        await answer_when(url, "registry", lambda count: count["keys"] == 1)

        counted = await answer_when(url, "registry", bool, at=then)
        written = await answer_when(url, "changes", lambda one: one["complete"], at=then, last=600)

    assert full["value_bytes"] == keys * VALUE_BYTES + len(b"{}")
    assert counted["keys"] == keys + 1
    assert written["rows"][0]["what"] == "configmaps in team-3"
    assert "as the agent recorded them" in written["notes"][0]
