"""Real clients that never clean up: nobody compacts, and nobody cancels a watch."""

import asyncio
from asyncio.subprocess import DEVNULL, PIPE

import pytest
from tests.system.e2e.commands import run

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.etcd, pytest.mark.live]

QUOTA = 16 << 20
SPEC = LabSpec(members=1, version="3.5", network="loopback", quota_bytes=QUOTA)


async def incidents(lab, *flags):
    ran = await run("check", "--json", f"--endpoints={lab.endpoints[0]}", *flags)
    return {one["cause"]: one for one in ran.json["incidents"]}


async def test_three_keys_that_fill_the_quota_need_compaction():
    async with Lab.start(SPEC) as lab:
        while int((await lab.call("maintenance/status"))["dbSize"]) < 0.82 * QUOTA:
            for key in (b"a", b"b", b"c"):
                await lab.call("kv/put", key=encoded(key), value=encoded(bytes(20_000)))

        incident = (await incidents(lab))["quota-near"]

    assert incident["summary"].endswith("revisions of 3 keys, and nothing was ever compacted")
    *_, last = (step for step in incident["runbook"] if not step.get("verifies"))
    assert "--auto-compaction-retention" in last["say"]


async def test_a_client_that_cancels_no_watch_gets_a_note():
    async def leak(client):
        while True:
            client.stdin.write(b"watch key\n" * 20)
            await asyncio.sleep(0.1)

    async with Lab.start(SPEC) as lab:
        argv = (await asyncio.to_thread(find, "etcdctl", "3.5")).argv
        words = f"--endpoints={lab.endpoints[0]}", "watch", "-i"
        client = await asyncio.create_subprocess_exec(*argv, *words, stdin=PIPE, stdout=DEVNULL)
        leaking = asyncio.create_task(leak(client))
        try:
            found = await incidents(lab, "--for=40s")
        finally:
            leaking.cancel()
            client.kill()
            await client.communicate()

    assert found["watchers-leaking"]["severity"] == "info"
    assert found["watchers-leaking"]["summary"].startswith("The watchers on m1 keep growing")
