"""``serve --workers``: a process for each share of the clusters, and one page for all.

Each worker is an agent on a local socket, and this process shows them as it shows other agents. It
alone notifies the receivers, so it knows which incidents are open: a worker that replaces one that
died or hangs continues with them.
"""

import asyncio
import logging
import pickle
import secrets
import time
from asyncio.subprocess import PIPE, Process
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Final

import msgspec

from etcdscope.agent.monitoring.fleet import PublishFactory, bugs_logged
from etcdscope.agent.sinks.notification import closing_event
from etcdscope.agent.sinks.relay import (
    ASSIGNMENT,
    CLOSURES,
    HEALTH,
    PRESENCE,
    Relayed,
    StillOpen,
    encode_frame,
    read_relayed,
)
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.agent.wiring.settings import Assignment, Settings, Workers
from etcdscope.agent.wiring.share import Share, balanced
from etcdscope.app.storage import make_outbox, own_data_dir, reconfigure_outbox
from etcdscope.app.web import control_of
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.ui.federation.agent import RemoteAgent
from etcdscope.ui.federation.server import serving_agents

if TYPE_CHECKING:
    from etcdscope.agent.sinks.outbox import Outbox
    from etcdscope.app.reloading import ConfigReloader
    from etcdscope.app.web import Ready

log = logging.getLogger(__name__)

ABSENT: Final = "Not monitored: its worker process is starting."
# Seconds until a worker is replaced; doubled while they die young.
FIRST_PAUSE: Final = 0.2
LONGEST_PAUSE: Final = 30.0
STOP_SECONDS: Final = 2.5  # the agent must stop within 5 s, and receivers take two of them
REPORT_SECONDS: Final = 5.0
# How long notifications wait for workers to say which incidents the previous run left open.
RESUME_SECONDS: Final = 20.0
# Heartbeats stop when a worker has evaluated none of its clusters for this long.
STALLED_SECONDS: Final = 120.0
# This process checks the tokens of clients, and passes their changes on with this one.
_WORKERS_TOKEN: Final = secrets.token_hex(32)


@dataclass(slots=True, eq=False)
class WorkerProcess:
    """One share of the clusters, and the process that monitors it.

    ``take``: gets every event, and every part of the history. ``incidents``: the open ones, by
    cluster name and id; None until the first process has sent those of the previous run.
    """

    assignment: Assignment
    agent: RemoteAgent
    command: Sequence[str]
    take: Callable[[Relayed], None]
    incidents: defaultdict[str, dict[str, Incident]] | None = None
    resumed: asyncio.Event = field(default_factory=asyncio.Event)
    process: Process | None = None
    evaluated_at: float = field(default_factory=time.monotonic)

    @property
    def stalled(self) -> bool:
        silent = time.monotonic() - self.evaluated_at > STALLED_SECONDS
        return silent and bool(self.assignment.settings.clusters)

    async def run(self) -> None:
        """Keep a process running until cancelled."""
        loop, pause = asyncio.get_running_loop(), FIRST_PAUSE
        while True:
            began = loop.time()
            try:
                end = await self._run_once()
            except OSError as error:  # no memory or no descriptor
                end = f"did not start: {error.strerror}"
            if loop.time() - began > LONGEST_PAUSE:
                pause = FIRST_PAUSE
            log.error(
                "%s %s; restarting it. Until then %d clusters are not monitored.",
                self.agent.address.name, end, len(self.assignment.settings.clusters),
            )  # fmt: skip
            await asyncio.sleep(pause)
            pause = min(2 * pause, LONGEST_PAUSE)

    async def _run_once(self) -> str:
        """Run one process to its end; return how it ended."""
        self.agent.hangs.clear()
        self.process = process = await asyncio.create_subprocess_exec(
            *self.command, stdin=PIPE, stdout=PIPE, start_new_session=True
        )
        assert process.stdin
        assert process.stdout
        process.stdin.write(encode_frame(pickle.dumps(self._assigned())))
        reading = asyncio.create_task(self._read(process.stdout))
        hangs = asyncio.create_task(self.agent.hangs.wait())
        hung = False
        try:
            await asyncio.wait({reading, hangs}, return_when=asyncio.FIRST_COMPLETED)
            hung = not reading.done()
            self.agent.patience *= 1 + hung  # it may have had too much to do
        finally:
            hangs.cancel()
            await _ended(process, reading, 0.0 if hung else STOP_SECONDS)
        return "did not respond any more" if hung else f"ended with code {process.returncode}"

    def _assigned(self) -> Assignment:
        if self.incidents is None:
            return self.assignment
        incidents = {name: tuple(open_.values()) for name, open_ in self.incidents.items()}
        return replace(self.assignment, open_incidents=incidents)

    async def _read(self, pipe: asyncio.StreamReader) -> None:
        async for one in read_relayed(pipe):
            if isinstance(one, tuple):
                self._resume(one)
            else:
                if isinstance(one, Event) and one.incident:
                    self._remember(one.incident)
                elif isinstance(one, ClusterLabels):
                    self._rename(one)
                elif isinstance(one, StillOpen) and one.evaluated:
                    self.evaluated_at = time.monotonic()
                with bugs_logged():
                    self.take(one)

    def _resume(self, incidents: Sequence[Incident]) -> None:
        if self.incidents is None:
            self.incidents = defaultdict(dict)
            for incident in incidents:
                self._remember(incident)
        # A reload may have removed clusters while no process ran. Scraped ones are found again.
        removed = self.incidents.keys() - {one.cluster_name for one in incidents}
        for name in () if self.assignment.settings.prometheus else removed:
            for incident in self.incidents.pop(name).values():
                self.take(closing_event(incident, time.time()))
        self.resumed.set()

    def _rename(self, cluster: ClusterLabels) -> None:
        if self.incidents is None:
            return
        for name in cluster.former_names:
            for incident in self.incidents.pop(name, {}).values():
                self._remember(replace(incident, cluster_name=cluster.name))

    def _remember(self, incident: Incident) -> None:
        assert self.incidents is not None
        of_cluster = self.incidents[incident.cluster_name]
        of_cluster.pop(incident.id, None)
        if incident.open:
            of_cluster[incident.id] = incident

    def reassign(self, assignment: Assignment) -> None:
        self.assignment = replace(assignment, notified=self.assignment.notified)
        self.send(ASSIGNMENT + pickle.dumps(assignment))

    def send(self, data: bytes) -> None:
        if self.process and self.process.stdin and self.process.returncode is None:
            self.process.stdin.write(encode_frame(data))


async def _ended(process: Process, reading: "asyncio.Task[None]", patience: float) -> None:
    """End a process if it still runs, and take the last events that it has passed on."""
    ends = {reading, asyncio.ensure_future(process.wait())}
    if patience and not reading.done():
        process.terminate()
    # Its output may end while it hangs in its exit.
    await asyncio.wait(ends, timeout=patience, return_when=asyncio.FIRST_EXCEPTION)
    if reading.done() and (bug := reading.exception()):
        log.error("the events of a worker cannot be read", exc_info=bug)
    if process.returncode is None:
        process.kill()
    await asyncio.wait(ends)


async def supervise(
    settings: Settings,
    split: Workers,
    clock: Clock,
    named: PublishFactory,
    ready: "Ready | None" = None,
    reloader: "ConfigReloader | None" = None,
) -> None:
    """Run the agent with several workers until cancelled."""
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(own_data_dir(settings))
        outbox = make_outbox(settings, clock, serves=True)
        folder = Path(stack.enter_context(TemporaryDirectory(prefix="etcdscope-")))
        pool = _Pool(settings, split, folder, outbox, named)
        agents = [worker.agent for worker in pool.workers]
        control = stack.enter_context(control_of(settings, outbox, reloader))
        served = await stack.enter_async_context(
            serving_agents(settings.listen, settings.token, agents, clock.now, ready, control)
        )
        log.info("listening on %s with %d workers", served.url, split.count)
        async with asyncio.TaskGroup() as group:
            if reloader:
                group.create_task(reloader.run(pool.reload))
            await _run_workers(pool.workers, outbox)


class _Pool:
    """The workers of an agent, connected to its outbox and its standard output."""

    def __init__(
        self,
        settings: Settings,
        split: Workers,
        folder: Path,
        outbox: "Outbox",
        named: PublishFactory,
    ) -> None:
        self._folder, self._outbox, self._named = folder, outbox, named
        shares = assignments(settings, split.count, folder, exports=outbox.wants_history)
        notified = outbox.router.open_incidents()
        self.workers = [
            WorkerProcess(
                replace(one, notified=notified), _agent(one, n), split.command, self._take
            )
            for n, one in enumerate(shares)
        ]

    async def reload(self, settings: Settings) -> None:
        reconfigure_outbox(self._outbox, settings)
        shares = assignments(
            settings,
            len(self.workers),
            self._folder,
            exports=self._outbox.wants_history,
            places=self.workers[0].assignment.settings.shares[-1].places,
        )
        for worker, share in zip(self.workers, shares, strict=True):
            worker.reassign(share)

    def _take(self, one: Relayed) -> None:
        if isinstance(one, Event):
            self._named(one.cluster_name)([one], State(()))
            self._outbox.put([one])
        elif isinstance(one, bytes):
            self._outbox.put_history(one)
        elif isinstance(one, ClusterLabels):
            self._outbox.describe(one)
        elif not one.evaluated or any(worker.stalled for worker in self.workers):
            self._outbox.refresh(one.incidents)
        else:
            self._outbox.evaluated(one.incidents)


async def _run_workers(workers: Sequence[WorkerProcess], outbox: "Outbox") -> None:
    """Run the workers until cancelled; the receivers still get their last events."""
    async with asyncio.TaskGroup() as group:
        sending = group.create_task(_deliver(outbox, workers))
        try:
            async with asyncio.TaskGroup() as running:
                for worker in workers:
                    running.create_task(worker.run())
        finally:
            await outbox.flush()
            sending.cancel()


def assignments(
    settings: Settings,
    count: int,
    folder: Path,
    *,
    exports: bool = False,
    places: Mapping[str, int] | None = None,
) -> list[Assignment]:
    """Split the clusters evenly. ``folder``: for the workers' sockets.

    ``places``: the worker of each cluster before a reload, where it stays.
    """
    new_names = {old: one.name for one in settings.clusters for old in one.former_names}
    before = {new_names.get(name, name): place for name, place in (places or {}).items()}
    places = balanced([one.name for one in settings.clusters], count, before)
    first = min(places.values(), default=0)
    return [
        Assignment(
            settings=replace(
                settings,
                shares=(*settings.shares, Share(number, count, places)),
                listen=f"unix:{folder / str(number)}",
                token="",
                write_token=_WORKERS_TOKEN,
                listen_tls=None,
                receivers=(),
                own_health=number == first,
            ),
            exports=exports,
        )
        for number in range(count)
    ]


def _agent(assignment: Assignment, number: int) -> RemoteAgent:
    settings = assignment.settings
    return RemoteAgent(
        AgentAddress(
            f"worker {number}",
            token=settings.write_token,
            socket=settings.listen.removeprefix("unix:"),
            clusters=tuple(one.name for one in settings.clusters),
            absent=ABSENT,
        )
    )


async def _deliver(outbox: "Outbox", workers: Sequence[WorkerProcess]) -> None:
    """Notify the receivers until cancelled, and report their health to the first worker."""
    with suppress(TimeoutError):
        async with asyncio.timeout(RESUME_SECONDS):
            for worker in workers:
                await worker.resumed.wait()
    known = [worker.incidents.values() for worker in workers if worker.incidents]
    outbox.resume(
        [one for clusters in known for open_ in clusters for one in open_.values()],
        complete=all(worker.resumed.is_set() for worker in workers),
    )
    async with asyncio.TaskGroup() as group:
        group.create_task(outbox.run())
        while True:
            for worker in workers:
                if closures := outbox.closures():
                    worker.send(CLOSURES + msgspec.msgpack.encode(closures))
                if worker.assignment.settings.own_health:
                    worker.send(HEALTH + msgspec.msgpack.encode(outbox.health()))
                    worker.send(PRESENCE + msgspec.msgpack.encode(outbox.presence()))
            await asyncio.sleep(REPORT_SECONDS)
