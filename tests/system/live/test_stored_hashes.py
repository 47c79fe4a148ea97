"""The hashes that real members keep from their compactions. Each database counts as large here."""

import asyncio
import re

import aiohttp
import pytest
from tests.deadline import HANG_S
from tests.system.e2e.commands import run
from tests.system.live.watched import watching

from etcdscope.agent.sources.stored_hashes import COMPACT_REV_KEY
from etcdscope.model.signal import COMPACTIONS_FINISHED
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import encoded

pytestmark = pytest.mark.etcd

FINISHED = COMPACTIONS_FINISHED.metrics[0]
COMPUTED = "etcd_mvcc_hash_rev_duration_seconds_count"


async def counts(lab, metric):
    async with aiohttp.ClientSession() as http:
        pages = [await (await http.get(member.metrics_url)).text() for member in lab.members]
    return [int(re.search(rf"^{metric} (\d+)", page, re.MULTILINE)[1]) for page in pages]


async def put(lab, key=b"a", value=b""):
    answer = await lab.call("kv/put", key=encoded(key), value=encoded(value))
    return int(answer["header"]["revision"])


async def compact(lab, revision):
    """Compact, and wait until every member has finished."""
    before = await counts(lab, FINISHED)
    await lab.call("kv/compaction", revision=revision)
    async with asyncio.timeout(HANG_S):
        while True:
            if all(map(int.__lt__, before, await counts(lab, FINISHED))):
                return
            await asyncio.sleep(0.1)


async def compact_like_kubernetes(lab, times):
    revision = await put(lab, COMPACT_REV_KEY, b"0")
    for _ in range(times):
        revision, previous = await put(lab, COMPACT_REV_KEY, b"%d" % revision), revision
        await compact(lab, previous)


async def test_check_compares_stored_hashes_and_lets_no_member_compute_one():
    async with Lab.start(LabSpec(version="3.5", network="loopback")) as lab:
        check = "check", "--json", "--for=0", f"--endpoints={lab.endpoints[0]}"
        await compact_like_kubernetes(lab, times=2)
        agreed = await run(*check)
        (damaged,) = (await lab.fault("diverge")).members
        restarted = await run(*check)
        await compact_like_kubernetes(lab, times=2)
        differed = await run(*check)

        assert await counts(lab, COMPUTED) == [0, 0, 0]

    assert agreed.json["cluster"]["data_agreed"]["revision"] == 2
    assert "data_agreed" not in restarted.json["cluster"]
    (incident,) = (one for one in differed.json["incidents"] if one["cause"] == "data-diverged")
    assert incident["summary"].startswith(f"{damaged} has different data")


@pytest.mark.live
async def test_the_agent_never_lets_a_large_member_compute_a_hash(monkeypatch):
    monkeypatch.setattr("etcdscope.agent.sources.hashes.MAX_DB_BYTES", 0)
    # With these flags, a compaction of 200 revisions takes four seconds.
    slow = (
        "--experimental-compaction-batch-limit=1",
        "--experimental-compaction-sleep-interval=20ms",
    )
    async with watching(LabSpec(version="3.5", network="loopback", extra_flags=slow)) as watched:
        lab = watched.lab

        async def history():
            return [await put(lab) for _ in range(200)][-1]

        async def agrees_after_a_compaction():
            await compact(lab, revision := await put(lab))
            agreed = watched.until(lambda: watched.state.verdict.data_agreed_revision == revision)
            return await agreed is not None

        assert await agrees_after_a_compaction()

        await lab.call("kv/compaction", revision=await history())
        await compact(lab, await put(lab))  # overlaps with the previous one
        await asyncio.sleep(20)
        assert await agrees_after_a_compaction()

        await lab.call("kv/compaction", revision=await history())
        await asyncio.sleep(1)
        await lab.members[2].kill()  # it resumes the compaction
        await lab.members[2].start()
        await asyncio.sleep(20)
        assert await agrees_after_a_compaction()
        assert await counts(lab, COMPUTED) == [0, 0, 0]

        (damaged,) = (await lab.fault("diverge")).members
        await asyncio.sleep(15)
        await compact(lab, await put(lab))
        await watched.until(lambda: any(i.cause == "data-diverged" for i in watched.serious))

        assert await counts(lab, COMPUTED) == [0, 0, 0]

    (summary,) = {one.summary for one in watched.told() if one.cause == "data-diverged"}
    assert summary.startswith(f"{damaged} has different data")
