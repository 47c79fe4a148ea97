"""What a healthy cluster costs: this checkout, another commit and Prometheus, side by side.

    python -m bench.idle_cost --peer-rules etcd-mixin.rules.yaml    # 5 minutes
    python -m bench.idle_cost --peer-rules etcd-mixin.rules.yaml --long    # 65 minutes
    python -m bench.idle_cost --before COMMIT --quick     # 80 s, without Prometheus

It needs root. Each monitor runs twice: for one cluster, and for one cluster under
many names. "Each further cluster" is (many names - one name) / (names - 1). The agent uses its
slower fleet intervals above ten clusters, so that this figure is somewhat below the true slope; the
totals are printed too. Agents run `serve` with a data directory and cannot see the members'
processes. Prometheus scrapes and evaluates the rules every 15 s; it has no Alertmanager.

All monitors run at the same time. Each has a real cluster of its own: three members and
ten writes a second, with mutual TLS unless --no-tls is given. Two more clusters stay
unmonitored. Every cluster is also measured before the monitors start and after they stop. The CPU
added to etcd is a cluster's CPU while it is monitored, minus its own CPU without a monitor, scaled
by the drift of the unmonitored clusters. The same arithmetic between those two shows the noise.
Under many names, etcd may serve simultaneous linearizable reads with one round of raft messages.

CPU comes from the processes' CPU clocks, and bytes written from the kernel's count for block
devices, so the temporary directory must be on a disk. PSS divides shared pages among the monitors
that run side by side; RSS does not.

The agent merges its samples every half hour, and counts the keys once an hour. --long measures one
hour, and so includes both as often as they happen. The report says how many clusters have merged
samples. Prometheus first compacts after three hours, which takes --seconds 14400.

bench.kubernetes_cost measures the cost with Kubernetes.

Exit code 1: an agent paged.
"""

import argparse
import asyncio
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, closing, nullcontext
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from statistics import mean
from typing import Final

from tests.clients.etcd.servers import free_port
from tests.system.e2e.prometheus import query

from bench.capacity.fleet import SPEC, enter_all, fleet_agent, real_clusters
from bench.markdown import by_cause, table
from bench.monitors import HERE, Job, baseline, etcd_jobs, process, prometheus
from etcdscope.agent.sources.registry.source import FIRST_SCAN_DELAY_SECONDS
from etcdscope.agent.store.database import FILE, open_for_reading
from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab, LoadSpec
from etcdscope_lab.process_usage import cpu_seconds, proportional_mb, resident_mb, written_mb

THIS, BEFORE, PROMETHEUS = "this", "before", "Prometheus"
ONE, FURTHER, ALL = "one cluster", "each further cluster", "all names"
CPU, ETCD_CPU, WRITTEN = "CPU, ms a second", "CPU added to etcd, ms a second", "MB written a day"
PSS, RSS = "PSS, MB", "RSS, MB"
LOAD: Final = LoadSpec(rate=10, workers=1, watches=1, leases=0)
# With raft heartbeats every 100 ms, the idle clusters alone take half a core, and delay each other.
IDLE_SPEC: Final = replace(SPEC, load=LOAD, heartbeat_ms=1000, election_ms=5000)
CONTROLS: Final = 2
# Until the load has opened its connections and watches.
LOAD_START_SECONDS: Final = 3.0
# A minute after its start, the agent counts the keys. It repeats that only once an hour.
WARM_UP_SECONDS: Final = FIRST_SCAN_DELAY_SECONDS + 15.0
HOUR_SECONDS, DAY_SECONDS = 3_600.0, 86_400

# By figure, such as CPU.
Cost = Mapping[str, float]
# By monitor and number of names.
Costs = Mapping[tuple[str, int], Cost]


@dataclass(frozen=True)
class EtcdCpu:
    """A cluster's CPU in ms a second: while the monitors ran, and while none did."""

    during: float
    outside: float

    def added(self, controls: Sequence["EtcdCpu"]) -> float:
        """Return what its monitor added; ``controls`` are the clusters that had none."""
        drift = sum(one.during for one in controls) / sum(one.outside for one in controls)
        return self.during - self.outside * drift


@dataclass(frozen=True)
class Comparison:
    """One figure of every monitor."""

    scope: str
    figure: str
    values: Mapping[str, float]

    def ratio(self, other: str) -> float | None:
        """Return this checkout's share of another's cost; None if that was not measurable."""
        return self.values[THIS] / self.values[other] if self.values[other] > 0 else None


@dataclass(frozen=True)
class Result:
    """``controls``: the unmonitored clusters. ``merged``: names of this checkout, in both runs."""

    costs: Costs
    controls: Sequence[EtcdCpu]
    pages: Counter[str]
    merged: int


def compare(costs: Costs, names: int) -> list[Comparison]:
    def value(monitor: str, scope: str, figure: str) -> float:
        one, many = costs[monitor, 1][figure], costs[monitor, names][figure]
        return {ONE: one, FURTHER: (many - one) / (names - 1), ALL: many}[scope]

    monitors = [monitor for monitor, count in costs if count == 1]
    return [
        Comparison(scope, figure, {one: value(one, scope, figure) for one in monitors})
        for scope, figure in product((ONE, FURTHER, ALL), (CPU, ETCD_CPU, WRITTEN, PSS, RSS))
    ]


def report(comparisons: Sequence[Comparison]) -> str:
    monitors = [*comparisons[0].values]
    others = [one for one in monitors if one != THIS]

    def cells(one: Comparison) -> Iterator[str]:
        yield f"{one.scope}: {one.figure}"
        yield from (f"{value:.{2 if value < 100 else 0}f}" for value in one.values.values())
        yield from ("–" if ratio is None else f"{ratio:.2f}" for ratio in map(one.ratio, others))

    head = ("", *monitors, *(f"{THIS} : {one}" for one in others))
    return table(head, ([*cells(one)] for one in comparisons))


@asynccontextmanager
async def scraping(jobs: Sequence[Job], rules: Path) -> AsyncIterator[int]:
    """Run Prometheus and yield its pid. Fail afterwards unless it scraped every target."""
    with tempfile.TemporaryDirectory(prefix="etcdscope-idle-") as folder:
        port = free_port()
        argv = await asyncio.to_thread(prometheus, jobs, rules, Path(folder), port)
        async with process(*argv) as running:
            yield running.pid
            up = await query(f"http://127.0.0.1:{port}", "up == 1")
            targets = sum(len(one["targets"]) for job in jobs for one in job["static_configs"])
            if len(up) != targets:
                raise RuntimeError(f"Prometheus scraped {len(up)} of {targets} targets.")


async def etcd_cpu(labs: Sequence[Lab], seconds: float) -> list[float]:
    """Return each cluster's CPU in ms a second, from now on for this long."""

    def spent() -> list[float]:
        return [sum(cpu_seconds(one.pid) for one in lab.members if one.pid) for lab in labs]

    before, began = spent(), time.monotonic()
    await asyncio.sleep(seconds)
    after, passed = spent(), time.monotonic() - began
    return [1000 * (b - a) / passed for a, b in zip(before, after, strict=True)]


async def monitor_cost(pid: int, seconds: float) -> Cost:
    """Return what a process uses from now on, for this long."""
    cpu, written, began = cpu_seconds(pid), written_mb(pid), time.monotonic()
    await asyncio.sleep(seconds)
    passed = time.monotonic() - began
    return {
        CPU: 1000 * (cpu_seconds(pid) - cpu) / passed,
        WRITTEN: DAY_SECONDS * (written_mb(pid) - written) / passed,
        PSS: proportional_mb(pid),
        RSS: resident_mb(pid),
    }


def merged_clusters(data_dir: Path) -> int:
    """Return how many clusters have merged samples in the history of an agent."""
    merged = "SELECT count(DISTINCT cluster) FROM series WHERE id IN (SELECT series FROM sample)"
    with closing(open_for_reading(data_dir / FILE)) as history:
        return int(history.execute(merged).get)


async def measure(before: Path | None, options: argparse.Namespace) -> Result:
    codes = {THIS: HERE, BEFORE: before} if before else {THIS: HERE}
    sizes = (1, options.clusters)
    runs = [*product([*codes, PROMETHEUS] if options.peer_rules else codes, sizes)]
    spec = replace(IDLE_SPEC, tls=not options.no_tls)
    async with real_clusters(len(runs) + CONTROLS, spec) as labs:
        lab_of = dict(zip(runs, labs, strict=False))
        await asyncio.sleep(LOAD_START_SECONDS)
        first = await etcd_cpu(labs, options.unmonitored / 2)
        async with AsyncExitStack() as stack:
            peers = [
                scraping(etcd_jobs(lab_of[monitor, size], size), options.peer_rules)
                for monitor, size in runs
                if monitor == PROMETHEUS
            ]
            peer_pids = await enter_all(stack, peers)
            starting = [
                fleet_agent(codes[monitor], [lab_of[monitor, size]], size)
                for monitor, size in runs
                if monitor in codes
            ]
            agents = await enter_all(stack, starting)
            await asyncio.sleep(options.warm_up)
            began, pids = time.time(), [*(agent.pid for agent in agents), *peer_pids]
            during, used = await asyncio.gather(
                etcd_cpu(labs, options.seconds),
                asyncio.gather(*(monitor_cost(pid, options.seconds) for pid in pids)),
            )
            pages = Counter(page.body["cause"] for agent in agents for page in agent.pages(began))
            merged = sum(merged_clusters(agent.data_dir) for agent in agents[: len(sizes)])
        last = await etcd_cpu(labs, options.unmonitored / 2)
    etcd = [EtcdCpu(one, mean(ends)) for one, *ends in zip(during, first, last, strict=True)]
    controls = etcd[len(runs) :]
    costs = {
        run: {**cost, ETCD_CPU: cluster.added(controls)}
        for run, cost, cluster in zip(runs, used, etcd, strict=False)
    }
    return Result(costs, controls, pages, merged)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--before", metavar="COMMIT", help="a commit to compare with")
    add("--peer-rules", type=Path, metavar="FILE", help="run Prometheus too, with these rules")
    add("--no-tls", action="store_true", help="run the clusters without TLS")
    add("--clusters", type=int, default=12, help="the number of names")
    add("--seconds", type=float, default=180.0, help="of the measurement")
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="seconds before the measurement")
    add("--unmonitored", type=float, default=60.0, help="seconds of etcd alone, in two halves")
    add("--quick", action="store_true", help="default to --seconds 30 --unmonitored 10")
    add("--long", action="store_true", help="default to --seconds 3600 --unmonitored 180")
    given = parser.parse_args()
    if given.quick:
        parser.set_defaults(seconds=30.0, unmonitored=10.0)
    elif given.long:
        parser.set_defaults(seconds=HOUR_SECONDS, unmonitored=180.0)
    options = parser.parse_args()
    if options.clusters < 2 or min(options.seconds, options.unmonitored) <= 0:
        parser.error("--clusters must be at least 2, and --seconds and --unmonitored above 0")
    if options.peer_rules and not options.peer_rules.is_file():
        parser.error(f"--peer-rules: {options.peer_rules} is not a file")
    return options


def main() -> int:
    options = parse_options()
    with baseline(options.before) if options.before else nullcontext() as before:
        result = asyncio.run(measure(before, options))
    comparisons, controls = compare(result.costs, options.clusters), result.controls
    print(f"{options.clusters} names, {options.seconds:.0f} s.\n")
    print(report(comparisons))
    print(
        f"\nAn unmonitored cluster used {mean(one.during for one in controls):.1f} ms a second."
        f" The noise in one cluster's added CPU was {abs(controls[0].added(controls[1:])):.2f}."
        f" The samples of {result.merged} of {1 + options.clusters} clusters were merged."
        f" Pages: {by_cause(result.pages)}."
    )
    return 1 if result.pages else 0


if __name__ == "__main__":
    sys.exit(main())
