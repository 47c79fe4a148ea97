"""What one shard costs in a large VictoriaMetrics, compared with one that has only its clusters.

    python -m bench.scraped_shard                  # 100 clusters, of 100 and of 5,000
    python -m bench.scraped_shard --own 25 --store 200

Data and clock are those of ``bench.scraped``. The time covers one periodic discovery. Halfway, a
target of the shard vanishes, and another shard gets a new cluster. To keep the writing short, the
other clusters have all their series, but a sample only every ``--others-every`` seconds.
"""

import argparse
import asyncio
import os
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

from tests.system.monitoring_stacks.stores import VICTORIA_METRICS, Paced, database, flush, send

from bench.scraped import INTERVAL, Body, named
from etcdscope.agent.monitoring.scraped import ScrapedEngine
from etcdscope.agent.sources.prometheus.discovery import TargetDiscovery
from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.live import WARM_UP_SECONDS, Poller
from etcdscope.agent.sources.prometheus.roster import DISCOVERY_INTERVAL_SECONDS, ClusterRoster
from etcdscope.agent.sources.prometheus.selectors import Scope
from etcdscope.cli.process.gc_tuning import collect
from etcdscope.clients.prometheus.client import PrometheusAccess, PrometheusClient
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.profile import FLEET
from etcdscope_lab.process_usage import cpu_seconds, resident_mb

SECONDS = round(DISCOVERY_INTERVAL_SECONDS) + INTERVAL
COLUMNS = (
    "clusters in the store", "agent's CPU, s", "store's CPU, s", "agent's memory, MB",
    "start: agent's CPU, s", "start: store's CPU, s",
)  # fmt: skip


def fill(url: str, own: range, clusters: int, begin: int, others_every: int) -> None:
    bodies = [Body(number) for number in range(3)]
    for second in range(begin - round(WARM_UP_SECONDS), begin + SECONDS):
        halfway = second > begin + SECONDS / 2
        made = [body.at(second) for body in bodies]
        due = (
            named(made[number], cluster, number, second)
            for number in range(3)
            for cluster in range((second - 5 * number) % INTERVAL, clusters + halfway, INTERVAL)
            if cluster in own or not (cluster + 5 * number - second) % others_every
            if not (halfway and (cluster, number) == (0, 1))
        )
        send(url, b"".join(due))
    flush(url)


async def monitor(url: str, store: int, own: range, begin: int) -> list[float]:
    names = {f"cluster-{number:05}" for number in own}
    clock, pids = Paced(begin), (os.getpid(), store)
    collect()
    spent = [[cpu_seconds(pid) for pid in pids]]
    async with PrometheusClient(PrometheusAccess(url)) as client:
        discovery = TargetDiscovery(client, Scope())
        since = begin - DISCOVERY_INTERVAL_SECONDS
        clusters = [one for one in await discovery.clusters(since, begin) if one.name in names]
        roster = ClusterRoster(
            discovery, clusters, lambda name, _: name in names, discovered_at=begin
        )
        poller = Poller(PrometheusHistory(client), roster, clock, timeout=3600.0)
        start = State(DETECTORS)
        engines = [
            ScrapedEngine(c, poller.spans(c), start, lambda *_: None, profile=lambda: FLEET)
            for c in clusters
        ]
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(engine.run()) for engine in engines]
            tasks.append(group.create_task(poller.run()))
            for until in (begin + 1, begin + SECONDS):
                await clock.reaches(until)
                spent.append([cpu_seconds(pid) for pid in pids])
            for task in tasks:
                task.cancel()
    led = [engine for engine in engines if engine.state.verdict and engine.state.verdict.leader]
    assert len(led) == len(own), f"only {len(led)} clusters were evaluated to the end"
    before, started, ended = spent
    return [
        *(b - a for a, b in zip(started, ended, strict=True)),
        resident_mb(os.getpid()),
        *(b - a for a, b in zip(before, started, strict=True)),
    ]


def run_agent(url: str, store: int, own: range, begin: int) -> list[float]:
    return asyncio.run(monitor(url, store, own, begin))


def wait_for_merges(store: int) -> None:
    """Wait until the store is idle, so that its CPU time is that of the queries."""
    before = -1.0
    while (spent := cpu_seconds(store)) - before > 0.1:
        before = spent
        time.sleep(3)


def measure(own: int, clusters: int, others_every: int) -> list[float]:
    begin = int(time.time()) - SECONDS
    with (
        tempfile.TemporaryDirectory(prefix="etcdscope-shard-") as folder,
        database(VICTORIA_METRICS, Path(folder)) as (url, pid),
        ProcessPoolExecutor(1, get_context("spawn")) as agent,
    ):
        fill(url, range(own), clusters, begin, others_every)
        wait_for_merges(pid)
        return agent.submit(run_agent, url, pid, range(own), begin).result()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--own", type=int, default=100)
    parser.add_argument("--store", type=int, default=5000)
    parser.add_argument("--others-every", type=int, default=300, choices=(15, 30, 60, 300))
    asked = parser.parse_args()
    print("", *COLUMNS, "\n", *["---"] * len(COLUMNS), "", sep="|")
    rows = []
    for clusters in (asked.own, asked.store):
        rows.append(measure(asked.own, clusters, asked.others_every))
        print("", f"{clusters:,}", *(f"{value:.1f}" for value in rows[-1]), "", sep="|", flush=True)
    print("", "ratio", *(f"{b / a:.2f}" for a, b in zip(*rows, strict=True)), "", sep="|")


if __name__ == "__main__":
    main()
