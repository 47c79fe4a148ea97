"""Hours of trouble for one agent: faults, load, hostile neighbours, and ``kill -9``.

    python -m bench.soak            # two hours, as root: it cuts networks
    python -m bench.soak 25m

The agent monitors twenty clusters: a real one under load, in which one fault follows the other, 18
calm ones, and a hostile one. Every second fault comes while 1,000 idle connections hold the agent's
port and the hostile cluster's log is full of traps. In the first third of the time the agent is
killed during each fault, and started again as systemd would. Then its memory is measured.

A webhook counts. Exit code 1: a fault was not reported, an incident was false, lost or doubled, the
agent ended by itself, or it took too much memory.
"""

import asyncio
import random
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from statistics import median, quantiles
from typing import Final

import aiohttp
from tests.agent.wiring.hostile import (
    hostile_member,
    idle_connections,
    keep_logging,
    twenty_clusters,
)
from tests.clients.etcd.servers import free_port
from tests.deadline import until
from tests.directories import own_state_directory
from tests.system.e2e.agents import Agent, Receiver, configured

from bench.faults.facts import SERIOUS, Notice
from bench.faults.observer import notice
from bench.faults.score import Score, score
from bench.faults.specs import cluster
from bench.faults.table import FAULTS
from bench.faults.trial import Schedule, Stand, take_before, warm_up
from bench.watcher import Line
from etcdscope import __version__
from etcdscope.clients.etcd.logs.quantities import parse_go_duration
from etcdscope_lab.cluster import Lab
from etcdscope_lab.process_usage import (
    MOST_MB_PER_HOUR,
    SETTLED_SECONDS,
    mb_per_hour,
    peak_mb,
    resident_mb,
)
from etcdscope_lab.spec import LabSpec

# Each twice in a row: without the flood and with it.
ROWS: Final = (
    "leader-killed", "follower-frozen", "leader-isolated", "leader-disk-slow", "two-killed",
    "follower-unseen",
)  # fmt: skip
# A busy machine needs half a minute to start the agent again.
PACE: Final = Schedule(warm=3.0, settle=2.0, recovery=15.0, window=120.0)
PEAK_MB: Final = 256 * 1.048576


@dataclass
class Served:
    """The agent, started again whenever it ends; as an observer of the cluster ``prod``.

    ``waits``: seconds for /healthz. ``memory``: time and MB of the running process.
    """

    flags: Sequence[str | Path]
    receiver: Receiver
    agent: Agent | None = None
    starts: int = 0
    waits: list[float] = field(default_factory=list)
    memory: list[tuple[float, float]] = field(default_factory=list)
    peak: float = 0.0
    name: str = "etcdscope"
    version: str = __version__

    async def run(self) -> None:
        while True:
            async with configured(*self.flags) as self.agent:
                self.starts += 1
                self.memory.clear()
                await self.agent.run.process.wait()

    async def measure(self) -> None:
        """Ask for /healthz, and read the kernel's books, until cancelled."""
        while True:
            await asyncio.sleep(0.5)
            with suppress(OSError, AssertionError, aiohttp.ClientError):  # it is being restarted
                assert self.agent
                began = time.monotonic()
                assert (await self.agent.get("/healthz"))[0] == 200
                self.waits.append(time.monotonic() - began)
                (pid,) = self.pids
                self.memory.append((began, resident_mb(pid)))
                self.peak = max(self.peak, peak_mb(pid))

    @property
    def pids(self) -> Sequence[int]:
        return (self.agent.run.process.pid,) if self.agent else ()

    @property
    def running(self) -> bool:
        return self.agent is not None and self.agent.run.process.returncode is None

    def notices(self) -> list[Notice]:
        return [one for name, one in self.reported() if name == "prod"]

    def reported(self) -> Iterator[tuple[str, Notice]]:
        """Yield cluster and notice of every event; a repeated delivery has the same id."""
        ids = set()
        for at, body in zip(self.receiver.arrived, self.receiver.taken, strict=True):
            if body["id"] not in ids:
                ids.add(body["id"])
                yield body["event"]["cluster_name"], notice(Line(at, body["event"]))


@dataclass(frozen=True)
class Round:
    """One fault. ``flooded``: beside the flood. ``killed``: so was the agent, meanwhile."""

    fault: str
    flooded: bool
    killed: bool
    score: Score

    def __str__(self) -> str:
        beside = ", flood" * self.flooded + ", kill -9" * self.killed
        named = self.score.named_s
        return f"{self.fault}{beside}: " + ("NOT REPORTED" if named is None else f"{named:.1f} s")


@asynccontextmanager
async def flood(served: Served, log: Path) -> AsyncIterator[None]:
    """Hold idle connections, and write traps into the hostile cluster's log."""

    async def connect() -> None:
        while True:
            with suppress(OSError), idle_connections(served.agent.url if served.agent else ""):
                await asyncio.sleep(10)
            await asyncio.sleep(0.5)

    tasks = [asyncio.create_task(one) for one in (connect(), keep_logging(log))]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def rounds(served: Served, lab: Lab, log: Path, seconds: float) -> AsyncIterator[Round]:
    """Yield one fault after the other until the time is over."""
    began, rows, stand = time.monotonic(), {row.id: row for row in FAULTS}, Stand(lab, [served])
    chance = random.Random(1)
    for number in count():
        passed = time.monotonic() - began
        if passed > seconds:
            return
        row = rows[ROWS[number // 2 % len(ROWS)]]
        flooded, killed = number % 2 == 1, passed < seconds / 3
        await lab.ready()
        async with AsyncExitStack() as stack:
            if flooded:
                await stack.enter_async_context(flood(served, log))
            await warm_up(stand, PACE)
            await until(lambda: served.memory)
            if killed and served.agent:
                kill = served.agent.run.process.kill
                asyncio.get_running_loop().call_later(chance.uniform(0, 12), kill)
            trial = await take_before(stand, row, number, PACE)
        yield Round(row.id, flooded, killed, score(row, trial, served.name))


def wrong_reports(served: Served) -> Iterator[str]:
    """Yield what was false, lost or doubled at the webhook."""
    reported = [(name, one) for name, one in served.reported() if one.severity in SERIOUS]
    told = Counter((name, one.event, one.key) for name, one in reported)
    for name, one in reported:
        if one.event == "opened" and name.startswith("calm"):
            yield f"false in {name}: {one.name}: {one.says}"
        if one.event == "opened" and name != "hostile" and not told[name, "closed", one.key]:
            yield f"never closed in {name}: {one.name}: {one.says}"
    for (name, event, key), times in told.items():
        if event != "changed" and times > 1:
            yield f"{event} {times} times in {name}: {key}"


def wrong(done: Sequence[Round], served: Served) -> Iterator[str]:
    """Yield what must not be."""
    for one in done:
        besides = (*one.score.unrelated, *one.score.after)
        if besides or not one.score.exact:
            yield f"{one}; besides: {', '.join(besides) or '–'}; first: {one.score.first or '–'}"
    yield from wrong_reports(served)
    if ended := served.starts - 1 - sum(one.killed for one in done):
        yield f"the agent ended {ended} times by itself"
    if served.peak > PEAK_MB:
        yield f"the agent took {served.peak:.0f} MB"
    if (slope := growth(served)) > MOST_MB_PER_HOUR:
        yield f"the agent grows by {slope:.1f} MB an hour"


def growth(served: Served) -> float:
    """Return by how many MB an hour the last process grew, once it had settled; else NaN."""
    return mb_per_hour(served.memory, since=served.memory[0][0] + SETTLED_SECONDS)


def table(done: Sequence[Round], served: Served, seconds: float) -> str:
    def named(*, flooded: bool) -> str:
        usual = [r.score.named_s for r in done if r.flooded == flooded and not r.killed]
        return f"{median(one or PACE.close for one in usual):.1f}" if usual else "–"

    reported = [one for name, one in served.reported() if name != "hostile"]
    events = Counter(one.event for one in reported if one.severity in SERIOUS)
    waits = [1000 * one for one in served.waits]
    killed = sum(one.killed for one in done)
    rows = {
        "time": f"{seconds / 60:.0f} min",
        "faults; named": f"{len(done)}; {sum(one.score.exact for one in done)}",
        "named after, median s: usually; beside the flood": (
            f"{named(flooded=False)}; {named(flooded=True)}"
        ),
        "`kill -9` of the agent during a fault": f"{killed}",
        "incidents at the webhook: opened; closed": f"{events['opened']}; {events['closed']}",
        "`/healthz`, ms: median; 95 of 100": "; ".join(
            f"{one:.0f}" for one in (median(waits), quantiles(waits, n=20)[-1])
        ),
        "memory, MB: peak; growth an hour": f"{served.peak:.0f}; {growth(served):.1f}",
    }
    return "\n".join(["| | |", "|---|---|", *(f"| {what} | {it} |" for what, it in rows.items())])


async def soak(seconds: float) -> int:
    """Run it; return the exit code."""
    receiver, began, done = Receiver(), time.monotonic(), []
    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="etcdscope-soak-")))
        lab = await stack.enter_async_context(Lab.start(cluster("three")))
        calm = await stack.enter_async_context(Lab.start(LabSpec(members=1, network="loopback")))
        hostile = await stack.enter_async_context(hostile_member())
        await stack.enter_async_context(receiver.open())
        config, log = twenty_clusters(folder, lab.endpoints, calm.endpoints, hostile.url)
        # By chance one member is killed six times in ten minutes, which is called a crash loop.
        config.write_text(config.read_text() + "[limits.member-restarting]\nwarning = 100\n")
        listen = "--listen", f"127.0.0.1:{free_port()}"
        flags = "--config", config, "--data-dir", folder / "data", "--webhook", receiver.url
        served = Served((*listen, *flags), receiver)
        tasks = [asyncio.create_task(one) for one in (served.run(), served.measure())]
        try:
            async for one in rounds(served, lab, log, seconds):
                done.append(one)
                print(f"{(time.monotonic() - began) / 60:5.1f} min  {one}", flush=True)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
    print(table(done, served, time.monotonic() - began))
    found = [*wrong(done, served)]
    print("\n".join(["", *found] if found else ["", "Nothing false, lost or doubled."]))
    return 1 if found else 0


if __name__ == "__main__":
    asked = parse_go_duration((sys.argv[1:] or ["2h"])[0])
    if not asked:
        sys.exit("bench.soak: for how long? Write 2h or 25m.")
    with own_state_directory():
        sys.exit(asyncio.run(soak(asked)))
