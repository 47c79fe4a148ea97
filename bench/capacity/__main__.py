"""How many clusters fit on one core, in health and when every cluster loses a member. Needs root.

    python -m bench.capacity --clusters 60 --faults quorum --seconds 600
    python -m bench.capacity --clusters 16 --before COMMIT

Three real clusters of three members, with mutual TLS and a light load, stand behind all names. Each
name is polled and evaluated separately. The agent runs `serve` with a data directory, and cannot
see the members' processes. It has the first core, and all else the others. If those are
fully busy in an outage, etcd was late too, and the delays are not the agent's alone.

Each fault hits the same member of every cluster, after the warm-up time has passed in health. The
goal: every cluster pages within 5 s and has the right cause within 10 s, and there is no other page
until the warm-up time after the recovery. A page is a warning or critical event on the agent's
standard output. An incident may name the faulty member with a provisional cause first.

Exit code 1: this checkout missed the goal, or did not resolve every incident.
"""

import argparse
import asyncio
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

from bench.capacity.fleet import WARM_UP_SECONDS, fleet_agent, real_clusters, reserve_agent_core
from bench.capacity.outage import ZONE_FAULTS, OutageResult, run_outage
from bench.markdown import by_cause, outcome, row, table
from bench.monitors import HERE, baseline
from etcdscope_lab.cluster import Lab
from etcdscope_lab.process_usage import resident_mb

COLUMNS: Final = (
    "agent", "clusters", "state", "CPU, % of a core", "etcd's cores, % busy", "RSS, MB",
    "paged: clusters; median; slowest", "right cause: clusters; median; slowest",
    "provisional causes", "other pages", "goal",
)  # fmt: skip


def summary(delays: Sequence[float]) -> str:
    return f"{len(delays)}; {median(delays):.1f} s; {max(delays):.1f} s" if delays else "0"


def outage_cells(result: OutageResult) -> tuple[str, ...]:
    score = result.score
    return (
        f"{result.cpu_percent:.0f}",
        f"{result.etcd_cores_percent:.0f}",
        f"{result.memory_mb:.0f}",
        summary(score.page_delays),
        summary(score.cause_delays),
        by_cause(score.provisional),
        by_cause(score.other_pages),
        outcome(met=score.met) + ("" if result.recovered else "; not all resolved"),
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
            cells = (f"{cpu:.0f}", "", f"{resident_mb(agent.pid):.0f}", "", "", "", by_cause(pages))
            print(row((label, size, "healthy", *cells, outcome(met=passed))), flush=True)
            for name in options.faults:
                fault = ZONE_FAULTS[name]
                result = await run_outage(agent, fault, options.seconds, options.warm_up)
                print(row((label, size, name, *outage_cells(result))), flush=True)
                passed &= result.score.met and result.recovered
        return passed


async def run(before: Path | None, options: argparse.Namespace) -> bool:
    prefix, passed = reserve_agent_core(), True
    async with real_clusters(options.real) as labs:
        benchmark = Benchmark(labs, prefix, options)
        print(table(COLUMNS, ()))
        for size in options.clusters:
            passed &= await benchmark.measure("this", HERE, size)
            if before:
                await benchmark.measure(options.before, before, size)
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--clusters", type=int, nargs="+", default=[63], help="sizes of the fleet")
    add("--before", metavar="COMMIT", help="put this commit through the same outages")
    add("--real", type=int, default=3, help="real clusters behind the names")
    add("--faults", nargs="*", choices=ZONE_FAULTS, default=["killed", "frozen"])
    add("--seconds", type=float, default=15.0, help="of each outage")
    add("--healthy", type=float, default=20.0, help="seconds over which healthy CPU is measured")
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="healthy seconds between the steps")
    options = parser.parse_args()
    with baseline(options.before) if options.before else nullcontext() as before:
        return 0 if asyncio.run(run(before, options)) else 1


if __name__ == "__main__":
    sys.exit(main())
