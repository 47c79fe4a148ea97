"""What an agent takes on a cluster: time for the Load view, memory, and bytes in a day."""

import asyncio
import socket
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import aiohttp
from tests.agent.sources.registry.test_source import WELL

from bench.monitors import ETCDSCOPE, process
from bench.scale.cluster import START_SECONDS, Cluster
from etcdscope.agent.sources.registry.source import SCAN_INTERVAL_SECONDS, RegistrySource
from etcdscope.clients.etcd.call_counts import CallCounts
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.model.values.keyspace import DAY_SECONDS, REGISTRY_ENDPOINT
from etcdscope_lab.process_usage import peak_mb

# An agent that counts at once and at the pace of the command, instead of for five minutes.
HURRIED = """
import sys
from etcdscope.cli import main
from etcdscope.agent.sources.registry import source
source.FIRST_SCAN_DELAY_SECONDS = 5.0
source.BACKGROUND_LIMITS = source.replace(source.BACKGROUND_LIMITS, rate=200e6)
sys.exit(main(sys.argv[1:]))
"""
CLUSTER = "/api/v1/clusters/default"


class SkippingClock:
    """Skips every wait."""

    def __init__(self) -> None:
        self._skipped = 0.0

    def now(self) -> float:
        return time.time() + self._skipped

    async def sleep(self, seconds: float) -> None:
        self._skipped += max(seconds, 0.0)


async def bytes_in_a_day(cluster: Cluster) -> int:
    """Run the agent's own schedule of counts against a real member."""
    clock, counts = SkippingClock(), CallCounts()

    def connect(_: str) -> EtcdClient:
        return EtcdClient(cluster.follower, deadline_seconds=30.0, counts=counts)

    source = RegistrySource(connect, clock, asyncio.Semaphore(), None)
    source.use_window(lambda: WELL)
    ends_at = clock.now() + DAY_SECONDS
    while clock.now() + SCAN_INTERVAL_SECONDS < ends_at:
        reading = await source.read(REGISTRY_ENDPOINT, clock.now())
        assert reading.observations, reading.detail
    return counts.received_bytes.total()


async def load_view_seconds(cluster: Cluster) -> float:
    """Return how long the first complete answer about the last minute takes."""
    async with _serving(cluster, ETCDSCOPE) as (http, _):
        began = time.monotonic()
        shown = await _load_view(http, cluster.database.ended_at - 60)
        assert shown["complete"], shown["notes"]
        return time.monotonic() - began


async def peak_mib_and_causes(cluster: Cluster) -> tuple[float, set[str]]:
    """Count all keys while the Load view holds all it can. Return the incidents' causes too."""
    async with _serving(cluster, sys.executable, "-c", HURRIED) as (http, pid):
        while not await _get(http, "/registry"):
            await _load_view(http, cluster.database.ended_at - 3600)
            await asyncio.sleep(10.0)
        incidents = (await _get(http, "/incidents", state="all"))["incidents"]
        return peak_mb(pid) * 1e6 / 2**20, {one["cause"] for one in incidents}


@asynccontextmanager
async def _serving(
    cluster: Cluster, *program: str
) -> AsyncIterator[tuple[aiohttp.ClientSession, int]]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    flags = f"--listen={address}", f"--endpoints={cluster.lab.endpoints[0]}"
    with tempfile.TemporaryDirectory() as data:
        async with (
            process(*program, "serve", f"--data-dir={data}", *flags) as agent,
            aiohttp.ClientSession(f"http://{address}") as http,
            asyncio.timeout(START_SECONDS),
        ):
            while not (await _get(http, "")).get("members"):
                assert agent.returncode is None
                await asyncio.sleep(0.5)
            await asyncio.sleep(3.0)  # until it has polled every member
            yield http, agent.pid


async def _load_view(http: aiohttp.ClientSession, since: float) -> dict[str, Any]:
    while True:
        shown = await _get(http, "/changes", since=since)
        if shown and not any("still reading" in note for note in shown["notes"]):
            return shown
        await asyncio.sleep(0.1)


async def _get(http: aiohttp.ClientSession, route: str, **query: str | float) -> dict[str, Any]:
    """Return nothing while the agent has no answer."""
    with suppress(aiohttp.ClientConnectionError):
        async with http.get(CLUSTER + route, params=query) as response:
            if response.ok:
                return dict(await response.json())
    return {}
