"""Whether the memory of an agent levels off while its fleet has one outage after another.

    python -m bench.capacity.memory                   # 45 minutes, as root
    python -m bench.capacity.memory --minutes 120 --clusters 40

One real cluster with mutual TLS stands behind twelve names, which is enough for the agent's fleet
intervals. The agent runs `serve` with a data directory, and cannot see the members' processes. In
the middle of every five minutes, all clusters have an outage: in turn a killed member, a frozen
member and a lost quorum. No core is reserved and no time is scored, so other work may run too.

The memory is RSS, because PSS moves when other Python processes start. It has levelled off if the
least-squares line through the second half of the run rises by at most 10 MB an hour. There is no
verdict if that half begins before the agent's windows and caches are full.

Exit code 1: the memory has not levelled off, or the run was too short to tell.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Sequence
from itertools import cycle
from math import isnan, nan
from statistics import median
from typing import Final

from bench.capacity.fleet import fleet_agent, real_clusters
from bench.capacity.outage import ZONE_FAULTS, run_outage
from bench.markdown import by_cause, outcome, row, table
from bench.monitors import HERE
from etcdscope_lab.process_usage import MOST_MB_PER_HOUR, SETTLED_SECONDS, mb_per_hour, resident_mb

FAULTS: Final = ("killed", "frozen", "quorum")
SAMPLE_SECONDS: Final = 2.0
COLUMNS: Final = (
    "until minute", "outage", "RSS, MB: median", "highest", "last", "right cause", "other pages",
)  # fmt: skip

# Seconds since the start, and MB.
Sample = tuple[float, float]


def late_growth(samples: Sequence[Sample]) -> float:
    """Return the MB an hour over the second half; NaN if the agent had not settled by then."""
    half = samples[-1][0] / 2
    return mb_per_hour(samples, since=half) if half >= SETTLED_SECONDS else nan


def verdict(growth: float) -> str:
    if isnan(growth):
        return f"No verdict: it needs a run of more than {2 * SETTLED_SECONDS / 60:.0f} minutes."
    return (
        f"Growth over the second half: {growth:.1f} MB an hour."
        f" At most {MOST_MB_PER_HOUR:.0f}: {outcome(met=growth <= MOST_MB_PER_HOUR)}."
    )


async def measure(options: argparse.Namespace) -> list[Sample]:
    """Print a row for each period; return all samples."""
    samples: list[Sample] = []
    async with real_clusters(1) as labs, fleet_agent(HERE, labs, options.clusters) as agent:
        began = time.monotonic()

        async def sample_until(end: float) -> None:
            while True:
                samples.append((time.monotonic() - began, resident_mb(agent.pid)))
                if samples[-1][0] >= end:
                    return
                await asyncio.sleep(SAMPLE_SECONDS)

        print(table(COLUMNS, ()), flush=True)
        periods = max(1, round(60 * options.minutes / options.every))
        for period, name in zip(range(1, periods + 1), cycle(FAULTS)):
            first, end = len(samples), period * options.every
            await sample_until(end - options.every / 2)
            result, _ = await asyncio.gather(
                run_outage(agent, ZONE_FAULTS[name], options.seconds, after_seconds=0),
                sample_until(end),
            )
            memory = [mb for _, mb in samples[first:]]
            cells = (
                f"{end / 60:.3g}",
                name + ("" if result.recovered else ", not all resolved"),
                *(f"{mb:.1f}" for mb in (median(memory), max(memory), memory[-1])),
                len(result.score.cause_delays),
                by_cause(result.score.other_pages),
            )
            print(row(cells), flush=True)
    return samples


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--minutes", type=float, default=45.0)
    add("--clusters", type=int, default=12)
    add("--every", type=float, default=300.0, help="seconds from one outage to the next")
    add("--seconds", type=float, default=30.0, help="of each outage")
    options = parser.parse_args()
    if not 0 < options.seconds < options.every / 2:
        parser.error("--seconds must be above 0 and below half of --every")
    growth = late_growth(asyncio.run(measure(options)))
    print(f"\n{verdict(growth)}")
    return 0 if growth <= MOST_MB_PER_HOUR else 1


if __name__ == "__main__":
    sys.exit(main())
