"""Twenty clusters, one of them hostile, and a flood: the others are monitored as ever."""

import asyncio
import time
from collections.abc import Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from tests.agent.wiring.hostile import (
    hostile_member,
    idle_connections,
    keep_logging,
    twenty_clusters,
)
from tests.deadline import HANG_S
from tests.system.e2e.agents import Agent, configured
from tests.system.e2e.commands import assert_pages

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.process_usage import cpu_seconds, peak_mb

pytestmark = [pytest.mark.live, pytest.mark.etcd]

PEAK_MB = 256 * 1.048576
# While somebody waits for /healthz, the agent may spend a second on others: of its own CPU, since a
# busy machine makes it wait for longer.
HEALTHZ_CPU_S = 1.0
# What a busy machine may add: without limits, the log alone takes minutes.
SPARE_S = 20.0


async def reported_after(served: Agent, lab: Lab, who: str) -> float:
    """Kill a member; return the seconds until it is reported, once all members are back."""

    def deaths() -> list[str]:
        # Soon after another one it changes that one's incident.
        reported = served.run.events("opened", "changed", cause="member-down")
        return [one["subject"]["member"] for one in reported]

    def members() -> list[bool]:
        of_lab = [v for v in served.run.events("verdict") if v["cluster_name"] == "prod"]
        return [one["reachable"] for one in of_lab[-1]["members"]]

    before, began = len(deaths()), time.monotonic()
    fault = await lab.fault("kill", who)
    await served.run.until(lambda: fault.members[0] in deaths()[before:])
    took = time.monotonic() - began
    await lab.heal(fault)
    await served.run.until(lambda: all(members()))
    return took


async def until(holds: Callable[[], bool], served: Agent) -> float:
    """Ask for /healthz until it holds; return the most CPU seconds that one answer took."""
    most, pid = 0.0, served.run.process.pid
    async with asyncio.timeout(HANG_S):
        while not holds():
            before = cpu_seconds(pid)
            assert (await served.get("/healthz"))[0] == 200
            most = max(most, cpu_seconds(pid) - before)
            await asyncio.sleep(0.05)
    return most


async def test_others_are_monitored_as_ever(tmp_path: Path) -> None:
    async with AsyncExitStack() as stack:
        prod, calm = [
            await stack.enter_async_context(
                Lab.start(LabSpec(members=members, version="3.5", network="loopback"))
            )
            for members in (3, 1)
        ]
        hostile = await stack.enter_async_context(hostile_member())
        urls = prod.endpoints, calm.endpoints, hostile.url
        config, log = twenty_clusters(tmp_path, *urls)
        served = await stack.enter_async_context(configured("--config", config))
        await served.run.until(
            lambda: len({v["cluster_name"] for v in served.run.events("verdict")}) == 20
        )
        # Not the leader: it may be elected again, and then dies within its own open incident.
        usual = await reported_after(served, prod, "follower")

        logging = asyncio.create_task(keep_logging(log))
        stack.callback(logging.cancel)
        with idle_connections(served.url):
            begun = hostile.asked
            killed = asyncio.create_task(reported_after(served, prod, "leader"))
            most = await until(lambda: killed.done() and hostile.asked > begun + 4, served)
        peak = peak_mb(served.run.process.pid)

    deaths = {one["incident"] for one in served.run.events("opened", cause="member-down")}
    assert len(deaths) <= 2, "the second one may join the incident of the first"
    assert_pages([served.run], ["member-down"] * len(deaths), "prod", exact=True)
    assert most < HEALTHZ_CPU_S
    assert await killed < usual + SPARE_S
    assert peak < PEAK_MB
