"""How much longer `check` takes for a fleet than for one cluster.

    python -m bench.fleet_check

Three real clusters of three members with mutual TLS get five writes a second each. The fleet has
them under 30 names, each with connections of its own. Every round times the plain command, from its
start to its exit, for one name and then for all. The command cannot see the members' processes,
which needs root. The members share the machine with it.

Exit code 1: the median ratio is above 2, or a cluster was not called healthy.
"""

import argparse
import asyncio
import json
import os
import resource
import sys
import tempfile
import time
from asyncio.subprocess import PIPE
from itertools import cycle
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

from bench.capacity.fleet import SPEC, cluster_table, real_clusters
from bench.markdown import table
from bench.monitors import ETCDSCOPE
from etcdscope.core.diagnose.sentence import HEALTHY
from etcdscope.model.records import replace
from etcdscope_lab.process_usage import WITHOUT_PROC

MAX_RATIO: Final = 2.0


class TimedCheck(NamedTuple):
    """``summaries``: one for each cluster."""

    seconds: float
    cpu_seconds: float
    summaries: list[str]

    @property
    def healthy(self) -> int:
        return sum(summary.startswith(HEALTHY) for summary in self.summaries)


def _cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


async def timed_check(*flags: str | Path) -> TimedCheck:
    began, cpu = time.monotonic(), _cpu_of_children()
    process = await asyncio.create_subprocess_exec(
        *(*WITHOUT_PROC, ETCDSCOPE, "check", "--json", *flags),
        stdout=PIPE,
        # Linux shares the CPU fairly among sessions, and each member has its own.
        start_new_session=True,
    )
    printed, _ = await process.communicate()
    summaries = [json.loads(line)["summary"] for line in printed.splitlines()]
    return TimedCheck(time.monotonic() - began, _cpu_of_children() - cpu, summaries)


async def measure(options: argparse.Namespace, config: Path) -> list[tuple[TimedCheck, TimedCheck]]:
    spec = replace(SPEC, network="loopback", tls=not options.no_tls)
    async with real_clusters(options.real, spec) as labs:
        named = zip(range(options.clusters), cycle(labs))
        text = "".join(cluster_table(f"c{number}", lab) for number, lab in named)
        await asyncio.to_thread(config.write_text, text)
        return [
            (
                await timed_check("--config", config, "--cluster", "c0"),
                await timed_check("--config", config),
            )
            for _ in range(options.rounds)
        ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--clusters", type=int, default=30, help="the number of names")
    parser.add_argument("--real", type=int, default=3, help="the number of real clusters")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--no-tls", action="store_true", help="run the clusters without TLS")
    options = parser.parse_args()
    if options.clusters < 2 or min(options.real, options.rounds) < 1:
        parser.error("--clusters must be at least 2, and --real and --rounds at least 1")
    load = os.getloadavg()[0]
    with tempfile.TemporaryDirectory(prefix="etcdscope-fleet-") as folder:
        rounds = asyncio.run(measure(options, Path(folder, "fleet.toml")))
    rows = [
        [
            *(f"{value:.1f}" for run in (one, many) for value in (run.seconds, run.cpu_seconds)),
            f"{many.seconds / one.seconds:.2f}",
            f"{one.healthy} and {many.healthy}",
        ]
        for one, many in rounds
    ]
    print(table(("one, s", "its CPU, s", "all, s", "their CPU, s", "ratio", "healthy"), rows))
    ratio = median(many.seconds / one.seconds for one, many in rounds)
    print(
        f"\n{options.clusters} clusters take {ratio:.2f} times as long as one. The load average on"
        f" {os.cpu_count()} cores was {load:.1f} before, and {os.getloadavg()[0]:.1f} after."
    )
    summaries = {summary for runs in rounds for run in runs for summary in run.summaries}
    for summary in sorted(summaries):
        if not summary.startswith(HEALTHY):
            print(f"Not healthy: {summary}")
    all_healthy = all((one.healthy, many.healthy) == (1, options.clusters) for one, many in rounds)
    return 0 if all_healthy and ratio <= MAX_RATIO else 1


if __name__ == "__main__":
    sys.exit(main())
