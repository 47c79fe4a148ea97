"""What etcdscope costs a cluster of 2.3 GB, beside one of a tenth of that size.

    python -m bench.scale --keep DIRECTORY          # 2.5 GB there, and 7 GB in /dev/shm
    python -m bench.scale --rows cpu --only audit

Prints a Markdown table, row by row, and exits with 1 if a row misses its limit.
"""

import argparse
import asyncio
import math
import os
import re
import sys
import tempfile
import time
from collections.abc import Awaitable
from pathlib import Path

from bench import long_charts, markdown
from bench.monitors import HERE
from bench.scale import agent
from bench.scale.cluster import PHASE_SECONDS, Cluster, Work, running
from bench.scale.database import built
from etcdscope.clients.etcd.errors import EtcdError

ROWS = ("cpu", "load-view", "day", "memory", "latency", "charts")
MAX_CPU_RATIO, MAX_P99_RATIO, MAX_LOAD_VIEW_RATIO = 13.0, 2.0, 2.0
MAX_DAILY_RATIO, MAX_CHARTS_RATIO = 2.0, 0.1
COMPARISON, LOAD_VIEW = "the comparison for keys-deleted", "the last minute in the Load view"


class Benchmark:
    def __init__(self, rows: list[str], only: str) -> None:
        self.missed = False
        self._rows, self._only = rows, only
        self._small: dict[str, float] = {}
        self._idle_p99 = 0.0

    async def small(self, cluster: Cluster) -> None:
        if "load-view" in self._rows:
            self._small[LOAD_VIEW] = await or_nan(agent.load_view_seconds(cluster))
        if "cpu" in self._rows:
            await self._small_cpu(cluster, self._commands(cluster))
            await self._small_cpu(cluster, await self._comparison(cluster))

    async def large(self, cluster: Cluster) -> None:
        """What adds revisions or deletes keys comes last."""
        if "load-view" in self._rows:
            seconds = await or_nan(agent.load_view_seconds(cluster))
            name = f"{LOAD_VIEW}, large and small"
            self._row(name, seconds, self._small[LOAD_VIEW], "s", MAX_LOAD_VIEW_RATIO)
        await self._cpu(cluster, self._commands(cluster))
        if "day" in self._rows:
            read, size = await or_nan(agent.bytes_in_a_day(cluster)), cluster.database.size
            name = "read by an idle agent in a day, and the database"
            self._row(name, read / 1e9, size / 1e9, "GB", MAX_DAILY_RATIO)
        if "memory" in self._rows:
            peak, causes = await agent.peak_mib_and_causes(cluster)
            self._row("the agent's memory, and the chart's limit", peak, chart_mib(), "MiB", 1.0)
            note(f"The agent's incidents: {', '.join(sorted(causes)) or 'none'}")
        if "latency" in self._rows:
            self._idle_p99 = await cluster.p99(lambda: asyncio.sleep(PHASE_SECONDS))
            await self._latency(cluster, self._commands(cluster))
            note(f"p99 while a follower hashes: {await cluster.p99(cluster.hash_follower):.2f} s")
            await cluster.lab.stop_load()
        if {"cpu", "latency"} & set(self._rows):
            comparison = await self._comparison(cluster)
            await self._cpu(cluster, comparison)
            await self._latency(cluster, comparison)

    def charts(self, directory: Path) -> None:
        now, before = long_charts.charts_cpu(directory)
        self._row("CPU for all charts of 30 days, and of 0.4.0", now, before, "s", MAX_CHARTS_RATIO)

    def _commands(self, cluster: Cluster) -> dict[str, Work]:
        return {name: one for name, one in cluster.commands.items() if re.search(self._only, name)}

    async def _comparison(self, cluster: Cluster) -> dict[str, Work]:
        wanted = re.search(self._only, COMPARISON)
        return {COMPARISON: await cluster.delete_workloads()} if wanted else {}

    async def _small_cpu(self, cluster: Cluster, works: dict[str, Work]) -> None:
        for name, work in works.items():
            self._small[name] = await or_nan(cluster.etcd_cpu(work))

    async def _cpu(self, cluster: Cluster, works: dict[str, Work]) -> None:
        for name, work in works.items() if "cpu" in self._rows else ():
            label, seconds = (
                f"etcd's CPU, large and small: {name}",
                await or_nan(cluster.etcd_cpu(work)),
            )
            self._row(label, seconds, self._small[name], "s", MAX_CPU_RATIO)

    async def _latency(self, cluster: Cluster, works: dict[str, Work]) -> None:
        for name, work in works.items() if "latency" in self._rows else ():
            label, p99 = f"clients' p99, with and without: {name}", await or_nan(cluster.p99(work))
            self._row(label, 1e3 * p99, 1e3 * self._idle_p99, "ms", MAX_P99_RATIO)

    def _row(self, name: str, value: float, reference: float, unit: str, limit: float) -> None:
        met = value <= limit * reference
        self.missed |= not met
        amounts = f"{value:.2f} {unit}", f"{reference:.2f} {unit}", f"{value / reference:.2f}"
        print(markdown.row([name, *amounts, f"{limit:g}", markdown.outcome(met=met)]), flush=True)


async def or_nan(measurement: Awaitable[float]) -> float:
    """A wrong or missing result misses its row, but does not cost the others."""
    try:
        return await measurement
    except (AssertionError, EtcdError, TimeoutError) as error:
        note(f"A measurement has failed: {error!r:.500}")
        return math.nan


def chart_mib() -> float:
    values = (HERE / "deploy/helm/etcdscope/values.yaml").read_text()
    return float(re.findall(r"limits: \{memory: (\d+)Mi", values)[0])


def note(text: str) -> None:
    print(f"{time.strftime('%X')} {text}", file=sys.stderr, flush=True)


async def on_clusters(benchmark: Benchmark, asked: argparse.Namespace, directory: Path) -> None:
    for scale, measure, rows in (
        (asked.scale / 10, benchmark.small, {"cpu", "load-view"}),
        (asked.scale, benchmark.large, set(ROWS) - {"charts"}),
    ):
        if rows & set(asked.rows):
            database = built(directory, scale)
            async with running(database, asked.members) as cluster:
                note(f"{database.size / 1e6:.0f} MB; load average {os.getloadavg()[0]:.1f}")
                await measure(cluster)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
    parser.add_argument("--only", default="", help="a regular expression that selects commands")
    parser.add_argument("--keep", type=Path, help="keep the built databases here, and reuse them")
    parser.add_argument("--scale", type=float, default=1.0, help="of both clusters, from 0.05")
    parser.add_argument("--members", type=int, default=3)
    asked = parser.parse_args()
    benchmark = Benchmark(asked.rows, asked.only)
    print(markdown.table(["", "measured", "against", "ratio", "at most", ""], []), flush=True)
    with tempfile.TemporaryDirectory() as temporary:
        directory = asked.keep or Path(temporary)
        directory.mkdir(parents=True, exist_ok=True)
        asyncio.run(on_clusters(benchmark, asked, directory))
        if "charts" in asked.rows:
            benchmark.charts(directory)
    return benchmark.missed


if __name__ == "__main__":
    sys.exit(main())
