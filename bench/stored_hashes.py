"""One changed byte in a database of over 1 GiB: when it is reported, and what clients notice.

    python -m bench.stored_hashes          # 1.4 GB in a temporary directory, and 5 GB in /dev/shm

Prints the figures, and exits with 1 if one misses its limit.
"""

import asyncio
import json
import re
import sys
import tempfile
import time
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp

from bench.monitors import ETCDSCOPE
from bench.scale.cluster import LOAD, running
from bench.scale.database import built
from etcdscope_lab.cluster import Lab

SCALE = 0.6
PAIRS, PHASE_SECONDS, AGENT_START_SECONDS = 3, 30.0, 12.0
MAX_SECONDS, MAX_P99_RATIO = 60.0, 1.2


async def metric(lab: Lab, name: str) -> list[float]:
    async with aiohttp.ClientSession() as http:
        pages = [await (await http.get(member.metrics_url)).text() for member in lab.members]
    return [float(value) for page in pages for value in re.findall(rf"\n{name} (\S+)", page)]


async def compact(lab: Lab) -> int:
    revision = int((await lab.call("kv/put", key="YQ=="))["header"]["revision"])
    await lab.call("kv/compaction", revision=revision)
    return revision


async def latencies_around_a_compaction(lab: Lab) -> list[float]:
    began = time.time()
    await compact(lab)
    await asyncio.sleep(PHASE_SECONDS + 1.5)  # the load reports once a second
    assert lab.load
    return [took for sent, took in lab.load.requests() if began <= sent < began + PHASE_SECONDS]


def p99(latencies: list[float]) -> float:
    return sorted(latencies)[len(latencies) * 99 // 100]


@asynccontextmanager
async def watching(lab: Lab) -> AsyncIterator[AsyncIterator[dict[str, Any]]]:
    words = "watch", "--json", f"--endpoints={lab.endpoints[0]}"
    agent = await asyncio.create_subprocess_exec(ETCDSCOPE, *words, stdout=PIPE, limit=1 << 24)
    assert agent.stdout
    try:
        await asyncio.sleep(AGENT_START_SECONDS)
        yield (json.loads(line) async for line in agent.stdout)
    finally:
        agent.terminate()
        await agent.communicate()


async def seconds_to_report(lab: Lab) -> float:
    """Change one byte on a follower, and return the time from the next compaction to the page."""
    (damaged,) = (await lab.fault("diverge")).members
    async with watching(lab) as events, asyncio.timeout(5 * MAX_SECONDS):
        began = time.monotonic()
        await compact(lab)
        async for event in events:
            if event.get("cause") == "data-diverged":
                assert event["summary"].startswith(f"{damaged} has different data"), event
                return time.monotonic() - began
    raise RuntimeError("the agent has exited")


async def measure(lab: Lab) -> bool:
    await lab.start_load(LOAD)
    await latencies_around_a_compaction(lab)  # the first one removes the generated history
    alone, watched = list[float](), list[float]()
    for _ in range(PAIRS):
        alone += (without := await latencies_around_a_compaction(lab))
        async with watching(lab):
            watched += (with_agent := await latencies_around_a_compaction(lab))
        print(f"p99: {p99(without) * 1e3:.0f} ms alone, {p99(with_agent) * 1e3:.0f} ms watched")
    ratio = p99(watched) / p99(alone)
    print(f"p99 of all phases: {p99(alone) * 1e3:.0f} ms, {p99(watched) * 1e3:.0f} ms, {ratio:.2f}")
    computed = sum(await metric(lab, "etcd_mvcc_hash_rev_duration_seconds_count"))
    seconds = await seconds_to_report(lab)
    computed += sum(await metric(lab, "etcd_mvcc_hash_rev_duration_seconds_count"))
    in_use = min(await metric(lab, "etcd_mvcc_db_total_size_in_use_in_bytes"))
    print(f"{in_use / 2**30:.2f} GiB in use; {computed:.0f} hashes computed")
    print(f"reported {seconds:.0f} s after the compaction was requested")
    return in_use > 2**30 and not computed and seconds <= MAX_SECONDS and ratio <= MAX_P99_RATIO


async def main() -> int:
    with tempfile.TemporaryDirectory() as directory:
        async with running(built(Path(directory), SCALE), members=3) as cluster:
            return 0 if await measure(cluster.lab) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
