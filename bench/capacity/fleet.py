"""Real clusters with mutual TLS, and an agent that monitors them under many names."""

import asyncio
import json
import os
import tempfile
import time
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path
from typing import Final, TypeVar

from bench.monitors import ETCDSCOPE
from bench.watcher import Line, Watcher
from etcdscope_lab.children import leash
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.process_usage import WITHOUT_PROC, cpu_seconds

T = TypeVar("T")

# The members keep their data in memory, because they would otherwise share one disk and its stalls.
SPEC: Final = LabSpec(
    network="namespaces",
    tls=True,
    directory=Path("/dev/shm"),
    load=LoadSpec(rate=5, workers=1, watches=5, leases=0),
)
# And a second for each cluster, because they start in turn.
START_TIMEOUT_SECONDS: Final = 90.0
# The agent polls at its fastest until a cluster has been healthy for a while.
WARM_UP_SECONDS: Final = 25.0


class NotHealthyError(RuntimeError):
    """An agent did not find all clusters healthy in time."""

    def __init__(self, summary: str, details: str) -> None:
        super().__init__(f"{summary} {details}")
        self.summary = summary


def cluster_of(line: Line) -> str:
    """Return the name of an event's cluster, which an agent with one cluster leaves out."""
    return str(line.body.get("cluster_name", "c0"))


@dataclass(frozen=True)
class FleetAgent:
    """A running ``serve``: its events, the real cluster behind each name, and its data."""

    watcher: Watcher
    clusters: dict[str, Lab]
    data_dir: Path

    @property
    def pid(self) -> int:
        return self.watcher.pid

    async def cpu_percent(self, seconds: float) -> float:
        """Return the share of a core that it uses from now on, for this long."""
        before, began = cpu_seconds(self.pid), time.monotonic()
        await asyncio.sleep(seconds)
        return 100 * (cpu_seconds(self.pid) - before) / (time.monotonic() - began)

    def pages(self, since: float) -> list[Line]:
        """Return the events that opened or changed a warning or a critical incident."""
        return [
            line
            for line in self.watcher.lines
            if line.at >= since
            and line.event in ("opened", "changed")
            and line.body["severity"] != "info"
        ]

    def not_healthy(self) -> dict[str, str]:
        """Return the last verdict of each cluster that is not healthy."""
        verdicts = {
            cluster_of(line): line.body for line in self.watcher.lines if line.event == "verdict"
        }
        last = {name: verdicts.get(name, {}) for name in self.clusters}
        return {n: v.get("summary", "none") for n, v in last.items() if v.get("verdict") != "ok"}

    def all_healthy(self) -> bool:
        return not self.not_healthy()


def reserve_agent_core() -> tuple[str, ...]:
    """Keep this process and its children off one core; return the command prefix that uses it."""
    core, *others = sorted(os.sched_getaffinity(0))
    if not others:
        raise SystemExit("This benchmark needs two cores: one for the agent, one for etcd.")
    os.sched_setaffinity(0, others)
    return ("taskset", "--cpu-list", str(core))


async def enter_all(
    stack: AsyncExitStack, contexts: Iterable[AbstractAsyncContextManager[T]]
) -> list[T]:
    """Enter the contexts at the same time."""
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(stack.enter_async_context(one)) for one in contexts]
    return [task.result() for task in tasks]


@asynccontextmanager
async def real_clusters(count: int, spec: LabSpec = SPEC) -> AsyncIterator[list[Lab]]:
    async with AsyncExitStack() as stack:
        yield await enter_all(stack, (Lab.start(spec) for _ in range(count)))


@asynccontextmanager
async def fleet_agent(
    code: Path,
    labs: Sequence[Lab],
    size: int,
    prefix: Sequence[str] = (),
    flags: Sequence[str] = (),
    settings: str = "",
) -> AsyncIterator[FleetAgent]:
    """Run `serve` of a checkout, from the moment at which it finds all clusters healthy.

    It has a data directory, and cannot see the members' processes. ``settings``: further lines of
    TOML for each cluster.
    """
    clusters = {f"c{number}": lab for number, lab in zip(range(size), cycle(labs))}
    with tempfile.TemporaryDirectory(prefix="etcdscope-capacity-") as folder:
        config, log, data = (Path(folder, name) for name in ("etcdscope.toml", "stderr", "data"))
        text = "".join(cluster_table(name, lab) + settings for name, lab in clusters.items())
        await asyncio.to_thread(config.write_text, text)
        with await asyncio.to_thread(log.open, "wb") as errors:
            process = await asyncio.create_subprocess_exec(
                *(*leash(), *prefix, *WITHOUT_PROC),
                *(ETCDSCOPE, "serve", "--json", "--config", config, "--listen", "127.0.0.1:0"),
                *("--data-dir", data),
                *flags,
                env={**os.environ, "PYTHONPATH": str(code / "src")},
                stdout=PIPE,
                stderr=errors,
                limit=1 << 22,
                # Linux shares the CPU fairly among sessions, and each member has its own.
                start_new_session=True,
            )
        assert process.stdout
        agent = FleetAgent(Watcher(process.pid), clusters, data)
        reading = asyncio.create_task(agent.watcher.read(process.stdout))
        try:
            timeout = START_TIMEOUT_SECONDS + size
            await agent.watcher.until(lambda: agent.watcher.ended or agent.all_healthy(), timeout)
            if agent.watcher.ended or not agent.all_healthy():
                logged = (await asyncio.to_thread(log.read_text))[-1000:]
                others = agent.not_healthy()
                raise NotHealthyError(
                    f"{len(others)} clusters were not healthy after {timeout:.0f} s.",
                    f"They are {others}. The log of the agent of {code}: {logged}",
                )
            yield agent
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()
            await reading


def cluster_table(name: str, lab: Lab) -> str:
    table = f"[clusters.{name}]\nendpoints = {json.dumps(lab.endpoints)}\n"
    if files := lab.certificates:
        table += f"cacert = '{files.ca}'\ncert = '{files.cert}'\nkey = '{files.key}'\n"
    return table
