"""How many clusters of three members fit on one core: CPU, memory, and how late the agent responds.

    python -m bench.capacity                            # 20, 40, 60 and 80 clusters, a minute each
    python -m bench.capacity --clusters 100 --seconds 120

One real cluster of three members under light load stands for all of them, under as many names: each
is polled and judged by itself. The agent has the first core to itself, all else shares the others.
``/healthz`` is asked twenty times a second: its time is how late the agent's loop is.
"""

import argparse
import asyncio
import os
import re
import statistics
import tempfile
from asyncio import get_running_loop
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import aiohttp

from bench.api import agent
from bench.process_usage import cpu_seconds, resident_mb
from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec, LoadSpec

# Imports, first connections, and the fast polling of the first seconds.
WARM_S = 30.0
EVERY_S = 0.05


@dataclass(frozen=True)
class Row:
    """One measurement: CPU in percent of the core, MB, milliseconds, incidents about a member."""

    cpu: float
    rss: float
    median: float
    p99: float
    incidents: str


async def health_times(url: str, seconds: float) -> list[float]:
    """Return how long ``/healthz`` took each time, in milliseconds."""
    loop, times = get_running_loop(), []
    end = loop.time() + seconds
    async with aiohttp.ClientSession() as session:
        while (began := loop.time()) < end:
            async with session.get(f"{url}/healthz") as answer:
                await answer.read()
            times.append(1000 * (loop.time() - began))
            await asyncio.sleep(EVERY_S)
    return times


async def incidents(url: str) -> str:
    """Return how many warnings and critical incidents are open, by cause."""
    async with aiohttp.ClientSession() as session, session.get(f"{url}/metrics") as answer:
        lines = (await answer.text()).splitlines()
    told = [one for one in lines if one.startswith("etcdscope_incident")]
    pages = "\n".join(one for one in told if 'severity="info"' not in one)
    causes = Counter(re.findall(r'cause="([^"]+)"', pages))
    return ", ".join(f"{count} {cause}" for cause, count in causes.most_common()) or "0"


async def measure(lab: Lab, clusters: int, seconds: float, *, remote: bool) -> Row:
    """Run one agent with so many clusters."""
    with tempfile.TemporaryDirectory(prefix="etcdscope-capacity-") as folder:
        async with agent(lab, clusters, Path(folder), remote=remote) as (process, url):
            for thread in os.listdir(f"/proc/{process.pid}/task"):  # noqa: PTH208 - numbers
                os.sched_setaffinity(int(thread), {0})
            await asyncio.sleep(WARM_S)
            before = cpu_seconds(process.pid)
            times = await health_times(url, seconds)
            cpu = 100 * (cpu_seconds(process.pid) - before) / seconds
            rss = resident_mb(process.pid)
            wrong = await incidents(url)
    p99 = statistics.quantiles(times, n=100)[98]
    return Row(cpu, rss, statistics.median(times), p99, wrong)


async def main() -> None:
    """Take all figures and print them."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--clusters", type=int, nargs="+", default=[20, 40, 60, 80])
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument(
        "--remote",
        action="store_true",
        help="as from another host: the agent does not see the members in /proc (as root)",
    )
    asked = parser.parse_args()
    os.sched_setaffinity(0, os.sched_getaffinity(0) - {0})
    spec = LabSpec(members=3, network="loopback", load=LoadSpec(rate=20))
    async with Lab.start(spec) as lab:
        print(f"load average before: {os.getloadavg()[0]:.1f}\n")
        print(
            "| clusters | CPU, % of the core | MB | /healthz, ms: median | p99 | false incidents |"
        )
        print("|---|---|---|---|---|---|")
        for clusters in asked.clusters:
            row = await measure(lab, clusters, asked.seconds, remote=asked.remote)
            print(
                f"| {clusters} | {row.cpu:.0f} | {row.rss:.0f} | {row.median:.1f} | {row.p99:.0f}"
                f" | {row.incidents} |",
                flush=True,
            )


if __name__ == "__main__":
    asyncio.run(main())
