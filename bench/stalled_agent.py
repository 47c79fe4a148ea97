"""Whether an agent blames a healthy cluster for what happens to the agent itself.

    python -m bench.stalled_agent    # 20 tries of each kind: about eight minutes
    python -m bench.stalled_agent --clusters 1 --tries 8

Four agents monitor one real cluster, each under as many names. Again and again they are stopped for
30 s, get a tenth of the CPU that they need for 20 s, or have their clock set by an hour. A false
incident is a warning, or worse, about anything but the agent.
"""

import argparse
import asyncio
import json
import os
import signal
import sys
import tempfile
from asyncio.subprocess import DEVNULL
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.process_usage import cpu_seconds
from etcdscope_lab.cluster import Lab
from etcdscope_lab.spec import LabSpec, LoadSpec

AGENTS = 4
WARM_S, MEASURED_S, AFTER_S = 15.0, 5.0, 10.0
# `etcdscope`, whose system clock SIGUSR1 sets an hour ahead, and the next one back again.
MOVABLE = """
import signal, sys, time
real, moved = time.time, [0.0]
time.time = lambda: real() + moved[0]
signal.signal(signal.SIGUSR1, lambda *_: moved.append(3600.0 - moved.pop()))
from etcdscope.cli import main
sys.exit(main())
"""


@dataclass
class Agent:
    """A running agent. ``needs``: its share of a core in calm."""

    pid: int
    events: Path
    needs: float = 0.0

    def false_incidents(self) -> Counter[str]:
        """Return how often it has paged so far, by cause."""
        lines = map(json.loads, self.events.read_text().split("\n")[:-1])
        pages = {
            (one["incident"], one.get("cluster_name")): one["cause"]
            for one in lines
            if one.get("severity", "info") != "info" and one["subject"]["kind"] != "self"
        }
        return Counter(pages.values())


@asynccontextmanager
async def running(config: Path, events: Path) -> AsyncIterator[Agent]:
    argv = (sys.executable, "-c", MOVABLE, "watch", "--json", "--config", str(config))
    with events.open("wb") as output:
        process = await asyncio.create_subprocess_exec(*argv, stdout=output, stderr=DEVNULL)
    try:
        yield Agent(process.pid, events)
    finally:
        process.kill()
        await process.wait()


async def stopped(agent: Agent) -> None:
    os.kill(agent.pid, signal.SIGSTOP)
    await asyncio.sleep(30.0)
    os.kill(agent.pid, signal.SIGCONT)


async def starved(agent: Agent) -> None:
    """Let it run for 10 ms at a time, as a cgroup's limit does."""
    loop = asyncio.get_running_loop()
    end = loop.time() + 20.0
    while loop.time() < end:
        os.kill(agent.pid, signal.SIGSTOP)
        await asyncio.sleep(0.01 / (agent.needs / 10))
        os.kill(agent.pid, signal.SIGCONT)
        await asyncio.sleep(0.01)


async def clock_moved(agent: Agent) -> None:
    os.kill(agent.pid, signal.SIGUSR1)


async def tried(
    agents: list[Agent], happens: Callable[[Agent], Awaitable[None]], tries: int
) -> str:
    """Return the row of the table."""
    before = sum((agent.false_incidents() for agent in agents), Counter[str]())
    rounds = -(-tries // len(agents))
    for _ in range(rounds):
        await asyncio.gather(*map(happens, agents))
        await asyncio.sleep(AFTER_S)
    false = sum((agent.false_incidents() for agent in agents), Counter[str]()) - before
    causes = ", ".join(f"{count} {cause}" for cause, count in false.most_common())
    return f"| {happens.__name__.replace('_', ' ')} | {rounds * len(agents)} | {causes or 0} |"


async def main(clusters: int, tries: int, folder: Path) -> None:
    async with AsyncExitStack() as stack:
        spec = LabSpec(members=3, network="loopback", load=LoadSpec(rate=20))
        lab = await stack.enter_async_context(Lab.start(spec))
        config, entry = folder / "clusters.toml", f'endpoints = ["{lab.endpoints[0]}"]\n'
        config.write_text("".join(f"[clusters.c{i}]\n{entry}" for i in range(clusters)))
        agents = [
            await stack.enter_async_context(running(config, folder / f"events-{number}"))
            for number in range(AGENTS)
        ]
        await asyncio.sleep(WARM_S)
        began = [cpu_seconds(agent.pid) for agent in agents]
        await asyncio.sleep(MEASURED_S)
        for agent, then in zip(agents, began, strict=True):
            agent.needs = (cpu_seconds(agent.pid) - then) / MEASURED_S
        print(f"| an agent with {clusters} clusters | tries | false incidents |\n|---|---|---|")
        for happens in (stopped, starved, clock_moved):
            print(await tried(agents, happens, tries), flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--clusters", type=int, default=20)
    parser.add_argument("--tries", type=int, default=20)
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="etcdscope-late-") as name:
        asyncio.run(main(asked.clusters, asked.tries, Path(name)))
