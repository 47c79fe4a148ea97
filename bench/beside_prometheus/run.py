"""Carries out all rows side by side, each on a real cluster with an agent of its own."""

import asyncio
import os
import shutil
import sys
import time
from asyncio.subprocess import Process
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from bench.beside_prometheus import results
from bench.beside_prometheus.messages import ALERTMANAGER, chat_of, receiving
from bench.beside_prometheus.prometheus import (
    Programs,
    Prometheus,
    Targets,
    free_address,
    until_serving,
    watching,
)
from bench.beside_prometheus.results import MachineLoad, Run, Trial
from bench.beside_prometheus.rows import HOSTED_MEMBER, Row
from bench.beside_prometheus.state import PERIOD, read_state
from bench.faults.overlap.trial import OWN_PROCESSES, background, memory_directory, stop_group
from bench.faults.specs import FLAGS
from bench.impact.trial import Stand, stand_of
from bench.markdown import by_cause
from bench.monitors import ETCDSCOPE
from etcdscope_lab.children import spawn
from etcdscope_lab.cluster import Lab, LabError, LabSpec, LoadSpec
from etcdscope_lab.faults.neighbours import beside
from etcdscope_lab.process_usage import idle_seconds

# So that the injections do not compete for the cores.
SECONDS_BETWEEN_ROWS: Final = 2.0
STARTS_AT_ONCE: Final = 4
START_SECONDS: Final = 150.0
# No step of a row may keep the run from ending.
BEGIN_SECONDS: Final = 300.0
SAMPLE_SECONDS: Final = 15.0
# One slow request can keep an alert pending for the five minutes over which its rule looks back.
SETTLE_SECONDS: Final = 330.0
SHIFTED: Final = (sys.executable, "-m", "bench.beside_prometheus.shifted")


@dataclass
class Site:
    """A row with its cluster and its agent, which ``stack`` stops.

    ``stand``: the control plane, if the row has one.
    """

    row: Row
    trial: Trial
    folder: Path
    run: Run
    stack: AsyncExitStack = field(default_factory=AsyncExitStack)
    stand: Stand | None = None
    lab: Lab = field(init=False)
    agent: Process = field(init=False)

    def save(self) -> None:
        results.write(self.folder / results.TRIAL, self.trial)

    async def attempt(self, step: Awaitable[None]) -> None:
        """Take a step. Whatever fails in it ends only this row."""
        try:
            await step
        except Exception as error:  # noqa: BLE001
            self.trial.error = str(error) if isinstance(error, LabError) else repr(error)
            say(f"{self.row.id}: {self.trial.error}")
        finally:
            self.save()

    async def start_cluster(self) -> None:
        version = self.run.versions["etcd"]
        settings: dict[str, Any] = {
            "directory": memory_directory(),
            "quota_bytes": self.row.quota_bytes,
            "extra_flags": FLAGS,
            "heartbeat_ms": self.run.heartbeat_ms,
            "election_ms": 10 * self.run.heartbeat_ms,
        }
        async with AsyncExitStack() as stack:
            if self.row.setting == "kubernetes":
                self.stand = await stack.enter_async_context(stand_of(3, etcd=version, **settings))
                self.lab = self.stand.plane.lab
            else:
                load = LoadSpec(rate=self.row.rate, reads=0.2, workers=2, watches=3, leases=1)
                spec = LabSpec(version=version, network="namespaces", load=load, **settings)
                self.lab = await stack.enter_async_context(Lab.start(spec))
                await self.lab.network.arm()
            stack.callback(self._keep_logs)
            if self.row.prepare:
                await self.row.prepare(self.lab)
            self.stack.push_async_exit(stack.pop_all())

    async def start_agent(self, receiver: str, shift: float) -> None:
        """Start the agent, with its polls later by the fraction ``shift`` of a scrape interval."""
        program = (*SHIFTED, str(shift)) if shift else (ETCDSCOPE,)
        address, log = free_address(), self.folder / "agent.log"
        recording = self.folder / "agent.recording"
        recording.unlink(missing_ok=True)  # of a start that failed
        prefix = beside(self.lab, HOSTED_MEMBER) if self.row.setting == "host" else OWN_PROCESSES
        endpoints = ("--endpoints", ",".join(self.lab.endpoints))
        argv = (
            *(*prefix, *program, "serve", "--listen", address),
            *(await self.stand.agent_flags() if self.stand else endpoints),
            *("--slack", f"{receiver}/{chat_of(self.trial.cluster)}"),
            *("--record", str(recording)),
        )
        async with AsyncExitStack() as stack:
            data = stack.enter_context(TemporaryDirectory(prefix="etcdscope-"))
            argv += ("--data-dir", data)
            self.agent = await spawn(argv, lab_id=self.lab.lab_id, log=log)
            stack.push_async_callback(stop_group, self.agent)
            await until_serving(self.agent, f"http://{address}/healthz", log)
            self.stack.push_async_exit(stack.pop_all())

    async def carry_out(self, prometheus: Prometheus, after_seconds: float) -> None:
        """Begin the fault or event, and watch the cluster until the window ends."""
        trial, lab = self.trial, self.lab
        await asyncio.sleep(after_seconds)
        await self._until_nothing_is_pending(prometheus)
        trial.states.append(await read_state(lab, self.stand))
        trial.pending_before = await prometheus.pending(trial.cluster)
        async with asyncio.timeout(BEGIN_SECONDS):
            onset = await self.row.begin(lab)
        prometheus.set_targets(trial.cluster, lab.endpoints)
        trial.onset = onset.at
        faulty = map(lab.member, onset.members)
        trial.faulty = [(member.name, member.address, member.member_id) for member in faulty]
        say(" ".join((f"{self.row.id}: carried out", *onset.members)))

        end = onset.at + self.run.window_seconds
        while True:
            self.save()
            await asyncio.sleep(min(PERIOD.total_seconds(), end - time.time()))
            trial.states.append(await read_state(lab, self.stand))
            if time.time() >= end:
                break
        trial.ended = end
        await self._check_monitors(prometheus)
        trial.pending_after = await prometheus.pending(trial.cluster)

    async def _until_nothing_is_pending(self, prometheus: Prometheus) -> None:
        """Wait for alerts whose hold time began before the fault. The report names what remains."""
        for _ in range(round(SETTLE_SECONDS / SAMPLE_SECONDS)):
            if not await prometheus.pending(self.trial.cluster):
                return
            await asyncio.sleep(SAMPLE_SECONDS)

    async def _check_monitors(self, prometheus: Prometheus) -> None:
        """Silence counts only if the monitor was at work."""
        if self.agent.returncode is not None:
            raise LabError("the agent has exited; see agent.log")
        if not prometheus.running:
            raise LabError("Prometheus or Alertmanager has exited; see their logs")
        if await prometheus.scraped_members(self.trial.cluster) < self.lab.spec.members:
            raise LabError("Prometheus has not scraped every member; is the warm-up too short?")

    def _keep_logs(self) -> None:
        components = self.stand.plane.components if self.stand else ()
        for log in (*self.lab.directory.glob("*.log"), *(one.log for one in components)):
            shutil.copy(log, self.folder)


async def run_rows(rows: Sequence[Row], run: Run, programs: Programs, folder: Path) -> None:
    """Run the rows, and write the raw results to ``folder``.

    Errors: ``LabError`` if Prometheus or Alertmanager does not start.
    """
    # The members inherit this. It saves a fifth of their CPU, which idle threads spend spinning.
    os.environ["GOMAXPROCS"] = "1"
    results.write(folder / results.RUN, run)
    sites = [
        Site(row, Trial(row.id, f"c{number:02}"), folder / row.id, run)
        for number, row in enumerate(rows, 1)
    ]
    for site in sites:
        site.save()
    async with receiving(folder / results.DELIVERIES) as receiver, _stopping(sites):
        say(f"starting {len(sites)} clusters")
        # Those that must be filled first take longest.
        by_effort = sorted(sites, key=lambda site: site.row.prepare is None)
        started = await _start(by_effort, Site.start_cluster)
        say("starting the monitors")
        shifts = {row.id: position / len(rows) for position, row in enumerate(rows)}
        await _start(started, lambda site: site.start_agent(receiver, shifts[site.row.id]))
        ready = [site for site in sites if not site.trial.error]
        if not ready:
            return
        clusters = {
            site.trial.cluster: Targets(site.lab.endpoints, site.lab.certificates) for site in ready
        }
        webhook = f"{receiver}/{ALERTMANAGER}"
        async with (
            watching(clusters, programs, webhook, folder / "prometheus") as prometheus,
            background(_sample_machine(folder / results.MACHINE)),
            background(_sample_alerts(prometheus, folder / results.ALERTS)),
            asyncio.TaskGroup() as group,
        ):
            say(f"warming up for {run.warm_up_seconds:.0f} s")
            await asyncio.sleep(run.warm_up_seconds)
            await _say_how_steady(prometheus)
            for position, site in enumerate(ready):
                delay = position * SECONDS_BETWEEN_ROWS
                group.create_task(site.attempt(site.carry_out(prometheus, delay)))
        say("stopping")


def say(line: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {line}", flush=True)


async def _start(sites: Sequence[Site], step: Callable[[Site], Awaitable[None]]) -> list[Site]:
    """Take the step for each site, again if it fails once; return those where it succeeded."""
    turn = asyncio.Semaphore(STARTS_AT_ONCE)

    async def step_in_time(site: Site) -> None:
        async with asyncio.timeout(START_SECONDS):
            await step(site)

    async def start(site: Site) -> None:
        async with turn:
            try:
                await step_in_time(site)
            except (LabError, TimeoutError) as error:
                say(f"{site.row.id}: starting again after {error!r}")
                await step_in_time(site)

    await asyncio.gather(*(site.attempt(start(site)) for site in sites))
    return [site for site in sites if not site.trial.error]


@asynccontextmanager
async def _stopping(sites: Sequence[Site]) -> AsyncIterator[None]:
    """Stop all sites at the end, together. The lab's janitor removes what a failure leaves."""
    try:
        yield
    finally:
        await asyncio.gather(*(site.stack.aclose() for site in sites), return_exceptions=True)


async def _say_how_steady(prometheus: Prometheus) -> None:
    """On a machine that is too busy, alerts about slow requests are pending before any fault."""
    with suppress(LabError):
        pending = Counter(alert["labels"]["alertname"] for alert in await prometheus.alerts())
        say(f"load average {os.getloadavg()[0]:.1f}; alerts before any fault: {by_cause(pending)}")


async def _sample_machine(file: Path) -> None:
    while True:
        began, idle = time.monotonic(), idle_seconds()
        await asyncio.sleep(SAMPLE_SECONDS)
        busy = 1 - (idle_seconds() - idle) / (time.monotonic() - began)
        results.append(file, MachineLoad(time.time(), os.getloadavg()[0], round(busy, 3)))


async def _sample_alerts(prometheus: Prometheus, file: Path) -> None:
    """Keep what is pending, which explains why an alert came late or never. It is not judged."""
    while True:
        await asyncio.sleep(PERIOD.total_seconds())
        with suppress(LabError):
            results.append(file, {"at": time.time(), "alerts": await prometheus.alerts()})
