"""What a healthy cluster costs with Kubernetes: this checkout, another commit and Prometheus.

    python -m bench.kubernetes_cost --peer-rules etcd-mixin.rules.yaml    # 17 minutes
    python -m bench.kubernetes_cost --seconds 30 --unmonitored 10    # 3 minutes

It needs root. The lab's control plane has three members with mutual TLS, three real API servers,
and two copies of the scheduler and the controller manager. It has no workload, so the metrics of
its API servers are smaller than those of a cluster in use.

The agent runs `serve` with a data directory and the rights of the manifests, and cannot see the
members' processes. Prometheus scrapes the members and the API servers every 15 s and keeps all
their series. It has only the given rules, and watches no objects.

Two cores cannot run a control plane for each monitor, so the monitors take turns on one. The CPU
that a monitor adds to etcd or to the API servers is theirs during its turn, minus the mean of the
unmonitored periods before and after it. Those periods are printed to show the noise. A monitor's
own cost is measured as in bench.idle_cost; with --seconds 3600 it includes the merging of samples.

Exit code 1: an agent paged.
"""

import argparse
import asyncio
import json
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import yaml

from bench.capacity.fleet import fleet_agent
from bench.idle_cost import (
    BEFORE,
    ETCD_CPU,
    ONE,
    PROMETHEUS,
    THIS,
    WARM_UP_SECONDS,
    Comparison,
    Cost,
    merged_clusters,
    monitor_cost,
    report,
    scraping,
)
from bench.impact.trial import ACCOUNT, grant_rights
from bench.markdown import by_cause
from bench.monitors import HERE, Job, baseline, etcd_jobs
from etcdscope_lab.control_plane.component import APISERVER
from etcdscope_lab.control_plane.plane import ControlPlane
from etcdscope_lab.process_usage import cpu_seconds

APISERVER_CPU: Final = "CPU added to the API servers, ms a second"
# New API servers are busy filling their caches.
SETTLE_SECONDS: Final = 30.0


async def server_cpu(plane: ControlPlane, seconds: float) -> Cost:
    """Return the CPU of etcd and of the API servers in ms a second, from now on for this long."""
    apiservers = (node.components[APISERVER].process for node in plane.nodes)
    pids = {
        ETCD_CPU: [member.pid for member in plane.lab.members if member.pid],
        APISERVER_CPU: [process.pid for process in apiservers if process],
    }

    def spent() -> Cost:
        return {figure: sum(map(cpu_seconds, some)) for figure, some in pids.items()}

    before, began = spent(), time.monotonic()
    await asyncio.sleep(seconds)
    after, passed = spent(), time.monotonic() - began
    return {figure: 1000 * (after[figure] - before[figure]) / passed for figure in pids}


def added(during: Cost, before: Cost, after: Cost) -> Cost:
    """Return what the servers used in a turn beyond the unmonitored periods around it."""
    return {figure: used - (before[figure] + after[figure]) / 2 for figure, used in during.items()}


def apiserver_job(plane: ControlPlane, kubeconfig: Path) -> Job:
    """Return the scrape configuration for all API servers, with the agent's service account."""
    settings = yaml.safe_load(kubeconfig.read_text())
    return {
        "job_name": "apiserver",
        "scheme": "https",
        "static_configs": [{"targets": [urlsplit(node.api.url).netloc for node in plane.nodes]}],
        "tls_config": {"ca_file": settings["clusters"][0]["cluster"]["certificate-authority"]},
        "authorization": {"credentials": settings["users"][0]["user"]["token"]},
    }


@dataclass
class Turns:
    """Runs one monitor after the other. ``unmonitored``: the servers' CPU around the turns."""

    plane: ControlPlane
    kubeconfig: Path
    options: argparse.Namespace
    unmonitored: list[Cost] = field(default_factory=list)
    pages: Counter[str] = field(default_factory=Counter)
    merged: bool = False

    async def rest(self) -> None:
        self.unmonitored.append(await server_cpu(self.plane, self.options.unmonitored))

    async def of_agent(self, code: Path) -> Cost:
        settings = f"kubeconfig = {json.dumps(str(self.kubeconfig))}\n"
        async with fleet_agent(code, [self.plane.lab], 1, settings=settings) as agent:
            began = time.time()
            own, servers = await self._measure(agent.pid)
            self.pages.update(page.body["cause"] for page in agent.pages(began))
            if code == HERE:
                self.merged = merged_clusters(agent.data_dir) > 0
        return await self._with_added(own, servers)

    async def of_prometheus(self, rules: Path) -> Cost:
        jobs = [*etcd_jobs(self.plane.lab, 1), apiserver_job(self.plane, self.kubeconfig)]
        async with scraping(jobs, rules) as pid:
            own, servers = await self._measure(pid)
        return await self._with_added(own, servers)

    async def _measure(self, pid: int) -> Sequence[Cost]:
        await asyncio.sleep(self.options.warm_up)
        seconds = self.options.seconds
        return await asyncio.gather(monitor_cost(pid, seconds), server_cpu(self.plane, seconds))

    async def _with_added(self, own: Cost, servers: Cost) -> Cost:
        await self.rest()
        return {**own, **added(servers, *self.unmonitored[-2:])}


async def measure(
    before: Path | None, options: argparse.Namespace
) -> tuple[Mapping[str, Cost], Turns]:
    async with ControlPlane.start() as plane:
        await grant_rights(plane)
        turns = Turns(plane, await plane.kubeconfig_of(ACCOUNT, ACCOUNT, plane.nodes[0]), options)
        await asyncio.sleep(SETTLE_SECONDS)
        await turns.rest()
        costs = {THIS: await turns.of_agent(HERE)}
        if before:
            costs[BEFORE] = await turns.of_agent(before)
        if options.peer_rules:
            costs[PROMETHEUS] = await turns.of_prometheus(options.peer_rules)
    return costs, turns


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--before", metavar="COMMIT", help="a commit to compare with")
    add("--peer-rules", type=Path, metavar="FILE", help="run Prometheus too, with these rules")
    add("--seconds", type=float, default=300.0, help="of each monitor's measurement")
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="seconds before each measurement")
    add("--unmonitored", type=float, default=60.0, help="seconds before and after each turn")
    options = parser.parse_args()
    if min(options.seconds, options.unmonitored) <= 0:
        parser.error("--seconds and --unmonitored must be above 0")
    if options.peer_rules and not options.peer_rules.is_file():
        parser.error(f"--peer-rules: {options.peer_rules} is not a file")
    return options


def main() -> int:
    options = parse_options()
    with baseline(options.before) if options.before else nullcontext() as before:
        costs, turns = asyncio.run(measure(before, options))
    comparisons = [
        Comparison(ONE, figure, {monitor: cost[figure] for monitor, cost in costs.items()})
        for figure in costs[THIS]
    ]
    etcd, apiservers = (
        ", ".join(f"{period[figure]:.1f}" for period in turns.unmonitored)
        for figure in (ETCD_CPU, APISERVER_CPU)
    )
    print(f"{options.seconds:.0f} s for each monitor.\n")
    print(report(comparisons))
    print(
        f"\nUnmonitored, etcd used {etcd} ms a second, and the API servers {apiservers}."
        f" The agent has {'' if turns.merged else 'not '}merged samples."
        f" Pages: {by_cause(turns.pages)}."
    )
    return 1 if turns.pages else 0


if __name__ == "__main__":
    sys.exit(main())
