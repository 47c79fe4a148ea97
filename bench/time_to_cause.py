"""Seconds from a fault to its right cause: this checkout and another commit, side by side.

    python -m bench.time_to_cause --before COMMIT     # as root
    python -m bench.time_to_cause --before COMMIT --faults frozen --target follower --repeats 3

A trial has a new cluster (three members, mutual TLS, five writes a second) and a new agent of
each version, so that no earlier incident affects it. Both agents run `serve` with a data directory,
cannot see the members' processes, and see the same fault. The time ends when the event with the
right cause and member arrives on an agent's standard output.

A round starts one trial for each fault, and all wait through the warm-up together. Then the faults
take turns in random order, after random pauses, so that they hit any phase of the polls and
scrapes. The faulty member is the leader in odd rounds and a follower in even ones. The quorum is
lost by freezing the leader and a follower, or both followers. The slow disk delays each fsync by
0.3 s. The agents' CPU at the end of the warm-up shows whether they had slowed to their idle pace.

`--faults` can also select faults of links: a cut between the leader and a follower, or between
the followers, and a follower whose packets are lost (20 %) or delayed (0.1 s). For an incident
about a link, only its cause is compared.

Exit code 1: this checkout did not name the cause in every trial.
"""

import argparse
import asyncio
import random
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from math import inf, isfinite
from pathlib import Path
from statistics import mean, median
from typing import Final

from bench.capacity.fleet import SPEC, WARM_UP_SECONDS, FleetAgent, enter_all, fleet_agent
from bench.capacity.outage import ZONE_FAULTS, Score, ZoneFault, score
from bench.markdown import by_cause, table
from bench.monitors import HERE, baseline
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope_lab.cluster import Lab

FAULTS: Final = ("killed", "frozen", "isolated", "quorum", "slow-disk")
# These hit the same roles in every round.
FIXED_TARGET: Final = {
    "cut": ZoneFault("cut-pair", "leader,follower", "link-one-way"),
    "followers-cut": ZoneFault("cut-pair", "followers", "link-one-way"),
    "loss": ZoneFault("loss", "follower", "link-lossy"),
    "slow-link": ZoneFault("latency", "follower", "link-slow"),
}
KINDS: Final = ZONE_FAULTS | FIXED_TARGET
TARGETS: Final = ("leader", "follower")
QUORUM_TARGETS: Final = {"leader": "majority", "follower": "followers"}
CAUSE_TIMEOUT_SECONDS: Final = 60.0
POLL_SECONDS: Final = 1.0
# The last part of the warm-up, over which the agents' CPU is measured.
IDLE_SHARE: Final = 0.2
COLUMNS: Final = (
    "fault", "this: median, s", "before: median, s", "difference", "ratio", "this: each trial",
    "before: each trial", "other pages: this", "other pages: before",
)  # fmt: skip


@dataclass(frozen=True)
class Trial:
    """What both agents reported about one fault."""

    this: Score
    before: Score


@dataclass(frozen=True)
class Lane:
    """A cluster and its agents: this checkout's, then the other commit's."""

    lab: Lab
    agents: Sequence[FleetAgent]
    stack: AsyncExitStack

    async def inject(self, name: str, target: str) -> Trial:
        """Inject a fault, and wait until both agents have given its cause."""
        kind, began = KINDS[name], time.time()
        if not all(agent.all_healthy() for agent in self.agents):
            print(f"An agent found its cluster unhealthy before the fault {name}.", file=sys.stderr)
        members = QUORUM_TARGETS[target] if name == "quorum" else target
        fault = await self.lab.fault(kind.fault, kind.members if name in FIXED_TARGET else members)

        def scored(agent: FleetAgent) -> Score:
            return score(agent.pages(began), dict.fromkeys(agent.clusters, fault), kind.cause)

        async def diagnosed(agent: FleetAgent) -> None:
            await agent.watcher.until(
                lambda: bool(scored(agent).cause_delays), CAUSE_TIMEOUT_SECONDS
            )

        await asyncio.gather(*map(diagnosed, self.agents))
        return Trial(*map(scored, self.agents))


def delay(result: Score) -> float:
    """Return the seconds until the right cause; infinity if it never came."""
    return min(result.cause_delays, default=inf)


def delays(trials: Sequence[Trial]) -> tuple[list[float], list[float]]:
    return [delay(one.this) for one in trials], [delay(one.before) for one in trials]


def report(results: Mapping[str, Sequence[Trial]]) -> str:
    def cells(name: str, trials: Sequence[Trial]) -> Sequence[str]:
        this, before = delays(trials)
        return (
            name,
            f"{median(this):.2f}",
            f"{median(before):.2f}",
            f"{median(this) - median(before):+.2f}",
            f"{median(this) / median(before):.2f}",
            *(", ".join(f"{one:.2f}" for one in side) for side in (this, before)),
            by_cause(sum((one.this.other_pages for one in trials), Counter())),
            by_cause(sum((one.before.other_pages for one in trials), Counter())),
        )

    return table(COLUMNS, (cells(*one) for one in results.items()))


@asynccontextmanager
async def start_lane(before: Path) -> AsyncIterator[Lane]:
    async with AsyncExitStack() as stack:
        lab = await stack.enter_async_context(Lab.start(SPEC))
        agents = await enter_all(stack, (fleet_agent(code, [lab], 1) for code in (HERE, before)))
        yield Lane(lab, agents, stack)


async def run_round(
    before: Path, faults: Sequence[str], target: str, warm_up: float, chance: random.Random
) -> dict[str, Trial]:
    trials = {}
    async with AsyncExitStack() as stack:
        lanes = await enter_all(stack, (start_lane(before) for _ in faults))
        await asyncio.sleep((1 - IDLE_SHARE) * warm_up)
        idle = IDLE_SHARE * warm_up + chance.uniform(0, STEADY_SCRAPE_SECONDS)
        cpu = await asyncio.gather(*(a.cpu_percent(idle) for lane in lanes for a in lane.agents))
        print(
            f"{target}; idle CPU: this {mean(cpu[::2]):.2f} %, before {mean(cpu[1::2]):.2f} %",
            file=sys.stderr,
        )
        for name, lane in zip(chance.sample(faults, len(faults)), lanes, strict=True):
            await asyncio.sleep(chance.uniform(0, POLL_SECONDS))
            trial = trials[name] = await lane.inject(name, target)
            await lane.stack.aclose()  # A broken cluster would take CPU from the next trial.
            times = f"this {delay(trial.this):.2f} s, before {delay(trial.before):.2f} s"
            print(f"  {name}: {times}", file=sys.stderr)
    return trials


async def measure(before: Path, options: argparse.Namespace) -> dict[str, list[Trial]]:
    results: dict[str, list[Trial]] = {name: [] for name in options.faults}
    chance = random.Random(options.seed)
    for number in range(options.repeats):
        target = options.target or TARGETS[number % len(TARGETS)]
        trials = await run_round(before, [*results], target, options.warm_up, chance)
        for name, trial in trials.items():
            results[name].append(trial)
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = parser.add_argument
    add("--before", required=True, metavar="COMMIT", help="the commit to compare with")
    add("--faults", nargs="+", choices=KINDS, default=FAULTS)
    add("--target", choices=TARGETS, help="the faulty member in every round")
    add("--repeats", type=int, default=5, help="the number of rounds")
    add("--warm-up", type=float, default=WARM_UP_SECONDS, help="healthy seconds before the faults")
    add("--seed", type=int, default=1, help="of the order and the pauses")
    options = parser.parse_args()
    if options.repeats < 1:
        parser.error("--repeats must be at least 1")
    with baseline(options.before) as before:
        results = asyncio.run(measure(before, options))
    print(report(results))
    return (
        0 if all(isfinite(delay(one.this)) for trials in results.values() for one in trials) else 1
    )


if __name__ == "__main__":
    sys.exit(main())
