import asyncio
from contextlib import suppress

import pytest
from tests.agent.sinks.fakes import receiving
from tests.agent.sources.registry.changes.running import agent
from tests.agent.sources.registry.changes.test_key_names import TOKEN
from tests.deadline import HANG_S

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope_lab.access import caller_of
from etcdscope_lab.cluster import Lab, LabSpec


@pytest.mark.etcd
@pytest.mark.slow
async def test_a_real_agent_reports_a_deletion_and_a_full_database_by_their_prefixes(tmp_path):
    async with (
        Lab.start(LabSpec(members=1, network="loopback", quota_bytes=8 << 20)) as lab,
        caller_of(lab) as caller,
        receiving() as chat,
        receiving() as hook,
    ):
        for number in range(100):
            await caller.once("KV", "Put", key=f"/users/{TOKEN}@b.c/{number}".encode())
        flags = (f"--slack={chat.url}", f"--webhook={hook.url}", f"--data-dir={tmp_path}")

        async def told(text):
            async with asyncio.timeout(HANG_S):
                while True:
                    if all(text in str(one.requests) for one in (chat, hook)):
                        return
                    await asyncio.sleep(0.1)

        async with agent(f"--endpoints={lab.endpoints[0]}", *flags) as (served, _):
            await caller.once("KV", "DeleteRange", key=b"/users/", range_end=b"/users0")
            await told("/users/ (100)")
            with suppress(EtcdError):
                for _ in range(1_000):
                    await caller.once(
                        "KV", "Put", key=f"/sessions/{TOKEN}".encode(), value=bytes(200_000)
                    )
            await told("1 key under /sessions/")
            await served.end()

    assert TOKEN not in f"{chat.requests} {hook.requests} {served}"
    stored = b"".join(path.read_bytes() for path in tmp_path.rglob("*.db*"))
    assert b"/sessions/" in stored
    assert TOKEN.encode() not in stored
