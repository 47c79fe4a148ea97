"""An agent that lacks CPU, or stands still, reports no trouble of the clusters."""

import asyncio
import json
import os
import signal
import sys
import time
from asyncio.subprocess import DEVNULL
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from tests.system.e2e.commands import recording_flags, stop

from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec, LoadSpec

pytestmark = [pytest.mark.live, pytest.mark.etcd]

CLUSTERS = 20
ETCDSCOPE = Path(sys.executable).with_name("etcdscope")


@asynccontextmanager
async def agent(lab: Lab, folder: Path) -> AsyncIterator[int]:
    """Monitor one cluster under many names, which costs as much as many clusters; give the pid."""
    config = folder / "clusters.toml"
    entry = f'endpoints = ["{lab.endpoints[0]}"]\n'
    config.write_text("".join(f"[clusters.c{i}]\n{entry}" for i in range(CLUSTERS)))
    argv = (str(ETCDSCOPE), "watch", "--json", "--config", str(config))
    with (folder / "events").open("wb") as events, recording_flags(argv[1:]) as flags:
        running = await asyncio.create_subprocess_exec(*argv, *flags, stdout=events, stderr=DEVNULL)
        try:
            yield running.pid
        finally:
            await stop(running, gently=True)


async def stopped(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)
    await asyncio.sleep(15.0)
    os.kill(pid, signal.SIGCONT)


async def starved(pid: int) -> None:
    """Let it run for a tenth of the time."""
    for _ in range(40):
        os.kill(pid, signal.SIGSTOP)
        await asyncio.sleep(0.45)
        os.kill(pid, signal.SIGCONT)
        await asyncio.sleep(0.05)


@pytest.mark.parametrize("happens", [stopped, starved])
async def test_late_agent_blames_no_member(
    tmp_path: Path, happens: Callable[[int], Awaitable[None]]
) -> None:
    spec = LabSpec(members=3, network="loopback", load=LoadSpec(rate=20))
    async with Lab.start(spec) as lab, agent(lab, tmp_path) as pid:
        await asyncio.sleep(12.0)
        await happens(pid)
        await asyncio.sleep(10.0)

    events = [json.loads(line) for line in (tmp_path / "events").read_text().splitlines()]
    opened = [one for one in events if one["event"] == "opened" and one["severity"] != "info"]
    assert {one["cluster_name"] for one in events if one["event"] == "verdict"}
    assert [one for one in opened if one["subject"]["kind"] != "self"] == []


def cpu_seconds(pid: int) -> float:
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


async def rationed(pid: int, cores: float) -> None:
    """Stop it whenever it has used more than its share, as a CPU limit does."""
    began, before = time.monotonic(), cpu_seconds(pid)
    try:
        while True:
            is_over = cpu_seconds(pid) - before > cores * (time.monotonic() - began)
            os.kill(pid, signal.SIGSTOP if is_over else signal.SIGCONT)
            await asyncio.sleep(0.02)
    finally:
        os.kill(pid, signal.SIGCONT)


async def test_with_half_the_cpu_that_it_needs_it_blames_only_the_dead_member(tmp_path):
    spec = LabSpec(members=3, network="loopback", load=LoadSpec(rate=20))
    async with Lab.start(spec) as lab, agent(lab, tmp_path) as pid:
        await asyncio.sleep(30.0)
        before = cpu_seconds(pid)
        await asyncio.sleep(15.0)
        limit = asyncio.create_task(rationed(pid, (cpu_seconds(pid) - before) / 15.0 / 2))
        await asyncio.sleep(20.0)
        await lab.fault("kill", "m3")
        await asyncio.sleep(60.0)
        limit.cancel()
        await asyncio.sleep(15.0)

    events = [json.loads(line) for line in (tmp_path / "events").read_text().splitlines()]
    reported = [one for one in events if one["event"] in ("opened", "changed")]
    faults = [one for one in reported if one["severity"] != "info"]
    of_etcd = [one for one in faults if one["subject"]["kind"] != "self"]
    assert any(one["cause"] == "monitor-starved" for one in reported)
    assert {(one["cause"], one["subject"].get("member")) for one in of_etcd} == {
        ("member-down", "m3")
    }
    assert len({one["cluster_name"] for one in of_etcd}) == CLUSTERS
