"""Hundreds of clusters behind one page: over the workers of one agent, and over several agents.

    python -m bench.fleet                            # 300 clusters, which a Prometheus scrapes
    python -m bench.fleet --direct --clusters 12     # polled by etcdscope, 1 % of a core each

They are monitored by 4 workers of one agent, then by 3 agents with a shard each. One real etcd
member stands for all clusters under so many names: each is read and judged by itself. After a calm
period the member stops, and every cluster opens an incident. Then one worker, or one agent, is
killed with ``kill -9``; the agent is started again as systemd would. Once the member is back, every
incident must close, and none may have been opened twice. A webhook counts.
"""

import argparse
import asyncio
import os
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import mean
from typing import Any
from urllib.parse import urlsplit

from tests.e2e.agents import Agent, Receiver, configured
from tests.e2e.prometheus import prometheus, query
from tests.etcd.servers import free_port

from bench.process_usage import cpu_seconds, resident_mb
from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec

WORKERS, SHARDS = 4, 3
SCRAPE = "30s"
PATIENCE_S = 600.0


@dataclass
class Fleet:
    """What shows all clusters.

    ``kill``: kills what monitors a part of them. ``restart``: starts it again, as systemd does.
    ``monitors``: the pids of the processes that monitor.
    """

    page: Agent
    kill: Callable[[], Awaitable[None]]
    restart: Callable[[], Awaitable[None]]
    monitors: Callable[[], list[int]]

    async def levels(self) -> Counter[str]:
        """Return how many clusters have each verdict; those that nobody monitors are "unseen"."""
        rows = (await self.page.ask("/clusters"))["clusters"]
        unseen = ("Not monitored", "The agent does not", "Connecting", "No data yet")
        return Counter(
            "unseen" if row["headline"].startswith(unseen) else row["level"] for row in rows
        )


async def until(what: str, holds: Callable[[], Awaitable[bool]]) -> float:
    """Wait for something; return the seconds that it took."""
    print(f"{time.strftime('%T')} waiting until {what}", file=sys.stderr)
    began = time.monotonic()
    async with asyncio.timeout(PATIENCE_S):
        while not await holds():  # noqa: ASYNC110  # it asks another process
            await asyncio.sleep(0.2)
    return time.monotonic() - began


# (flags that name the clusters, URL of the webhook, folder for data) → what monitors
Flags = tuple[str | Path, ...]
Over = Callable[[Flags, str, Path], AbstractAsyncContextManager[Fleet]]


def workers(agent: Agent) -> list[int]:
    """Return the pids of an agent's workers."""
    pid = agent.run.process.pid
    return [int(one) for one in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@asynccontextmanager
async def over_workers(clusters: Flags, hook: str, folder: Path) -> AsyncIterator[Fleet]:
    """Run one agent with several workers."""
    flags = ("--workers", str(WORKERS), "--data-dir", folder / "data", "--webhook", hook)
    async with configured(*clusters, *flags) as page:

        async def kill() -> None:
            os.kill(workers(page)[0], signal.SIGKILL)

        async def restart() -> None:
            """Do nothing: the agent does."""

        yield Fleet(page, kill, restart, lambda: workers(page))


@asynccontextmanager
async def over_shards(clusters: Flags, hook: str, folder: Path) -> AsyncIterator[Fleet]:
    """Run several agents, and one that shows them."""
    async with AsyncExitStack() as stack:

        async def start(shard: int, *flags: str) -> Agent:
            return await stack.enter_async_context(
                configured(
                    *(*clusters, "--shard", f"{shard}/{SHARDS}", *flags),
                    *("--data-dir", folder / str(shard), "--webhook", hook),
                )
            )

        agents = [await start(shard) for shard in range(SHARDS)]
        urls = [agent.url for agent in agents]
        page = await stack.enter_async_context(configured("--agents", ",".join(urls)))

        async def kill() -> None:
            await agents[0].run.end(signal.SIGKILL)

        async def restart() -> None:
            agents[0] = await start(0, "--listen", urls[0].removeprefix("http://"))

        yield Fleet(page, kill, restart, lambda: [a.run.process.pid for a in agents])


def incidents(receiver: Receiver, kind: str) -> list[tuple[str, str]]:
    """Return cluster and id of every incident that the receiver was told of."""
    events = {body["id"]: body["event"] for body in receiver.taken}.values()
    return [
        (one["cluster_name"], one["incident"])
        for one in events
        if one["event"] == kind and one["severity"] != "info"
    ]


def listed(folder: Path, endpoint: str, clusters: int) -> Flags:
    """Return the flags for clusters that etcdscope polls by itself."""
    config = folder / "clusters.toml"
    entry = f'endpoints = ["{endpoint}"]\n'
    config.write_text("".join(f"[clusters.c{i}]\n{entry}" for i in range(clusters)))
    return "--config", config


def scraped(endpoint: str, clusters: int) -> dict[str, Any]:
    """Return the configuration of a Prometheus that scrapes the clusters."""
    target = urlsplit(endpoint).netloc
    of_each = [{"targets": [target], "labels": {"cluster": f"c{i}"}} for i in range(clusters)]
    job = {"job_name": "etcd", "static_configs": of_each}
    return {"global": {"scrape_interval": SCRAPE}, "scrape_configs": [job]}


async def measured(over: Over, clusters: int, seconds: float, *, direct: bool) -> dict[str, str]:
    """Return the rows of one way to monitor them."""
    receiver = Receiver()
    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="etcdscope-fleet-")))
        lab = await stack.enter_async_context(Lab.start(LabSpec(members=1, network="loopback")))
        await stack.enter_async_context(receiver.open())
        if direct:
            flags = listed(folder, lab.endpoints[0], clusters)
        else:
            config = scraped(lab.endpoints[0], clusters)
            url = await stack.enter_async_context(prometheus(folder, free_port(), config))
            await until("Prometheus has all", lambda: _are_there(url, clusters))
            flags = ("--prometheus", url)

        began = time.monotonic()
        fleet = await stack.enter_async_context(over(flags, receiver.url, folder))
        await until("all are observed", lambda: _all_seen(fleet, clusters))
        rows = {"all clusters observed after": f"{time.monotonic() - began:.0f} s"}
        rows |= await _cost(fleet, clusters, seconds)
        rows |= await _outage(fleet, lab, receiver, clusters)
    opened, closed = incidents(receiver, "opened"), incidents(receiver, "closed")
    return rows | {
        "incidents opened, of them twice": f"{len(opened)}, {len(opened) - clusters}",
        "incidents lost": str(len({*opened} - {*closed})),
    }


async def _cost(fleet: Fleet, clusters: int, seconds: float) -> dict[str, str]:
    """Return the rows of CPU and memory while all clusters are healthy."""
    pids = [fleet.page.run.process.pid, *fleet.monitors()]
    before = [cpu_seconds(pid) for pid in pids]
    await asyncio.sleep(seconds)
    page, *spent = [cpu_seconds(pid) - then for pid, then in zip(pids, before, strict=True)]
    memory = [resident_mb(pid) for pid in pids]
    return {
        "CPU a cluster, % of a core": f"{100 * sum(spent) / seconds / clusters:.2f}",
        "CPU of the process with the page, % of a core": f"{100 * page / seconds:.1f}",
        "memory: the page; each other process, MB": f"{memory[0]:.0f}; {mean(memory[1:]):.0f}",
    }


async def _outage(fleet: Fleet, lab: Lab, receiver: Receiver, clusters: int) -> dict[str, str]:
    """Kill etcd, then a monitoring process; return the rows of how long recovery took."""

    async def all_reported(kind: str) -> bool:
        return len({name for name, _ in incidents(receiver, kind)}) == clusters

    fault = await lab.fault("kill", "m1")
    reported = await until("all incidents are reported", lambda: all_reported("opened"))
    await fleet.kill()
    unseen = 0
    while not unseen:
        unseen = (await fleet.levels())["unseen"]
    killed = time.monotonic()
    await fleet.restart()
    await until("all are observed again", lambda: _all_seen(fleet, clusters))
    again = time.monotonic() - killed
    await lab.heal(fault)
    await until("all incidents are over", lambda: all_reported("closed"))
    return {
        "all incidents at the webhook after": f"{reported:.1f} s",
        "clusters not observed after `kill -9`": str(unseen),
        "observed again after": f"{again:.1f} s",
    }


async def _are_there(url: str, clusters: int) -> bool:
    return len(await query(url, "last_over_time(etcd_server_id[9m])")) == clusters


async def _all_seen(fleet: Fleet, clusters: int) -> bool:
    levels = await fleet.levels()
    return levels.total() - levels["unseen"] - levels["unknown"] == clusters


async def main(clusters: int, seconds: float, *, direct: bool) -> None:
    """Measure both ways; print the table, and write it between its marks."""
    ways: dict[str, Over] = {f"{WORKERS} workers": over_workers, f"{SHARDS} shards": over_shards}
    found = {n: await measured(o, clusters, seconds, direct=direct) for n, o in ways.items()}
    table = [f"| {clusters} clusters | {' | '.join(found)} |", "|---|---|---|"]
    first, *others = found.values()
    for row, value in first.items():
        table.append(f"| {row} | {' | '.join([value, *(one[row] for one in others)])} |")
    print("\n".join(table))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--clusters", type=int, default=300)
    parser.add_argument("--seconds", type=float, default=60.0, help="of the calm period")
    parser.add_argument("--direct", action="store_true", help="without a Prometheus")
    asked = parser.parse_args()
    asyncio.run(main(asked.clusters, asked.seconds, direct=asked.direct))
