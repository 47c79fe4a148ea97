"""How many clusters fit on one core, in health and when every cluster loses a member. Needs root.

    python -m bench.capacity --clusters 60 --faults quorum --seconds 600
    python -m bench.capacity --clusters 200 --half-core frozen quorum --before COMMIT

Three real clusters of three members, with mutual TLS and a light load, stand behind all names. Each
name is polled and evaluated separately. The agent runs `serve` with a data directory, and cannot
see the members' processes. It has the first core, and all else the others. If those are
fully busy in an outage, etcd was late too, and the delays are not the agent's alone. The requests
of the load show whether etcd has really stalled under the polls of so many names.

Each fault hits the same member of every cluster, after the warm-up time has passed in health. The
goal: every cluster has the right cause within 6 s, and there is no other page until the warm-up
time after the recovery. A page is a warning or critical event on the agent's standard output. An
incident may name the faulty member with a provisional cause first.

The faults of --half-core follow, while a busy process shares the agent's core. That is the load of
twice as many clusters. The goal is then only that no page is wrong, and that each lost quorum is
named within 15 s.

Exit code 1: this checkout missed the goal, or did not resolve every incident.
"""

import argparse
import asyncio
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

from bench.capacity.fleet import (
    SPEC,
    WARM_UP_SECONDS,
    NotHealthyError,
    fleet_agent,
    real_clusters,
    reserve_agent_core,
)
from bench.capacity.outage import ZONE_FAULTS, OutageResult, ZoneFault, run_outage
from bench.markdown import by_cause, outcome, row, table
from bench.monitors import HERE, baseline, process
from etcdscope.model.records import replace
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope_lab.cluster import Lab
from etcdscope_lab.process_usage import resident_mb

QUORUM_GOAL_SECONDS: Final = 15.0
HALF_CORE_SECONDS: Final = 30.0
OF_THE_AGENT: Final = ("monitor-starved", "monitor-paused")
COLUMNS: Final = (
    "agent", "clusters", "state", "CPU, % of a core", "the same while the fault lasts",
    "etcd's cores, % busy", "RSS, MB",
    "paged: clusters; median; slowest", "right cause: clusters; median; slowest",
    "provisional causes", "other pages",
    "etcd's own stalls after the fault: requests; median; slowest", "goal",
)  # fmt: skip


def summary(delays: Sequence[float]) -> str:
    return f"{len(delays)}; {median(delays):.1f} s; {max(delays):.1f} s" if delays else "0"


def holds_when_overloaded(result: OutageResult, fault: ZoneFault) -> bool:
    """The agent may be late and say so, but not about a lost quorum."""
    score = result.score
    in_time = sum(delay <= QUORUM_GOAL_SECONDS for delay in score.cause_delays) == score.clusters
    wrong = [cause for cause in score.other_pages if cause not in OF_THE_AGENT]
    return not wrong and (in_time or fault.cause != "quorum-lost")


def outage_cells(result: OutageResult, *, met: bool) -> tuple[str, ...]:
    score, lasting = result.score, result.lasting_cpu_percent
    return (
        f"{result.cpu_percent:.0f}",
        "" if lasting is None else f"{lasting:.0f}",
        f"{result.etcd_cores_percent:.0f}",
        f"{result.memory_mb:.0f}",
        summary(score.page_delays),
        summary(score.cause_delays),
        by_cause(score.provisional),
        by_cause(score.other_pages),
        summary(result.stalls),
        outcome(met=met) + ("" if result.recovered else "; not all resolved"),
    )


@dataclass(frozen=True)
class Benchmark:
    """The real clusters, the command prefix for the agent's core, and the command line."""

    labs: Sequence[Lab]
    prefix: Sequence[str]
    options: argparse.Namespace

    async def measure(self, label: str, code: Path, size: int) -> bool:
        """Print a row for the healthy fleet and one for each outage; return whether all passed."""
        options = self.options
        async with fleet_agent(code, self.labs, size, self.prefix) as agent:
            began = time.time()
            await asyncio.sleep(options.warm_up)
            cpu = await agent.cpu_percent(options.healthy)
            pages = Counter(page.body["cause"] for page in agent.pages(began))
            passed = not pages
            cells = (
                f"{cpu:.0f}",
                "",
                "",
                f"{resident_mb(agent.pid):.0f}",
                "",
                "",
                "",
                by_cause(pages),
                "",
            )
            print(row((label, size, "healthy", *cells, outcome(met=passed))), flush=True)
            for name in options.faults:
                fault = ZONE_FAULTS[name]
                result = await run_outage(agent, fault, options.seconds, options.warm_up)
                met = result.score.met
                print(row((label, size, name, *outage_cells(result, met=met))), flush=True)
                passed &= met and result.recovered
            for name in options.half_core:
                fault = ZONE_FAULTS[name]
                async with self._busy_neighbour():
                    result = await run_outage(agent, fault, HALF_CORE_SECONDS, 0.0)
                met = holds_when_overloaded(result, fault)
                state = f"{name}, on half a core"
                print(row((label, size, state, *outage_cells(result, met=met))), flush=True)
                passed &= met
        return passed

    @asynccontextmanager
    async def _busy_neighbour(self) -> AsyncIterator[None]:
        async with process(*self.prefix, sys.executable, "-c", "while True: pass"):
            await asyncio.sleep(STEADY_SCRAPE_SECONDS)
            yield


async def run(before: Path | None, options: argparse.Namespace) -> bool:
    prefix, passed = reserve_agent_core(), True
    async with real_clusters(options.real, replace(SPEC, tls=not options.no_tls)) as labs:
        benchmark = Benchmark(labs, prefix, options)
        print(table(COLUMNS, ()))
        for size in options.clusters:
            passed &= await benchmark.measure("this", HERE, size)
            if before:
                try:
                    await benchmark.measure(options.before, before, size)
                except NotHealthyError as error:
                    print(f"{options.before}, {size} clusters: {error.summary}", flush=True)
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--clusters", type=int, nargs="+", default=[63], help="sizes of the fleet")
    add("--before", metavar="COMMIT", help="put this commit through the same outages")
    add("--real", type=int, default=3, help="real clusters behind the names")
    add("--no-tls", action="store_true", help="run the clusters without TLS")
    add("--faults", nargs="*", choices=ZONE_FAULTS, default=["killed", "frozen"])
    add("--half-core", nargs="*", choices=ZONE_FAULTS, default=[], help="faults under overload")
    add("--seconds", type=float, default=50.0, help="of each outage")
    add("--healthy", type=float, default=20.0, help="seconds over which healthy CPU is measured")
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="healthy seconds between the steps")
    options = parser.parse_args()
    with baseline(options.before) if options.before else nullcontext() as before:
        return 0 if asyncio.run(run(before, options)) else 1


if __name__ == "__main__":
    sys.exit(main())
