"""Carries out a plan: a real cluster, a real agent with a chat, and a real `check`."""

import asyncio
import json
import os
import shutil
import signal
import socket
import time
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import aiohttp
from tests.agent.sinks.fakes import FakeReceiver, receiving

from bench.faults.overlap import judge
from bench.faults.overlap.clients import TIMEOUT_SECONDS, keep_writing
from bench.faults.overlap.plan import Plan
from bench.faults.overlap.run import (
    AGENT_RECORDING,
    CHECK_RECORDING,
    Fault,
    Machine,
    Message,
    Run,
)
from bench.monitors import process
from etcdscope_lab.children import leash
from etcdscope_lab.cluster import Lab, LabError, LabSpec, LoadSpec

START_SECONDS: Final = 60.0
WARM_UP_SECONDS: Final = 10.0
CHECK_SECONDS: Final = 60.0
STOP_SECONDS: Final = 10.0
# How long the faults stand after the last one began: at least, usually, and at most.
SHORTEST_SECONDS: Final = 35.0
USUAL_SECONDS: Final = judge.WARNING_WAIT_SECONDS + judge.ALLOWANCE_SECONDS
LONGEST_SECONDS: Final = 100.0
# etcdscope sees its own process in /proc, and none of the members'.
OWN_PROCESSES: Final = ("unshare", "--pid", "--fork", "--mount-proc", "--kill-child")
_LEVEL_OF_COLOR: Final = {"good": "ok", "warning": "warning", "danger": "critical"}
# Labs that share a disk would slow each other's fsyncs.
_MEMORY: Final = Path("/dev/shm")
_MEMORY_NEEDED_BYTES: Final = 4 * 2**30


@dataclass(frozen=True)
class Setup:
    """``programs``: the directory with the `etcdscope` under test and its Python.

    ``load_rate``: background requests a second, which take most of the CPU that a lane needs.
    """

    programs: Path
    load_rate: float = 15.0
    whole: bool = False
    record_check: bool = False


async def carry_out(plan: Plan, setup: Setup, directory: Path) -> Run:
    """Run the plan, with logs and recordings in ``directory``. Errors: ``LabError``."""
    began, waited = time.time(), _cpu_wait_seconds()
    async with (
        Lab.start(lab_spec(plan, setup)) as lab,
        receiving() as chat,
        AsyncExitStack() as stack,
    ):
        run = Run(plan, tuple(member.name for member in lab.members))
        trial = Trial(run, lab, setup, directory)
        await lab.network.arm()
        if plan.busy_core:
            spin = process(*trial.pinned, "sh", "-c", "while :; do :; done")
            await stack.enter_async_context(spin)
        await stack.enter_async_context(background(keep_writing(lab, run.writes)))
        await stack.enter_async_context(background(read_chat(chat, run.chat)))
        api = await stack.enter_async_context(trial.agent(chat.url))
        await trial.inject()
        await trial.hold()
        run.agent = await get_json(f"{api}/check")
        await trial.repair()
        for member in lab.members:
            shutil.copy(member.log_path, directory)
    now_waited = _cpu_wait_seconds()
    pressure = None
    if waited is not None and now_waited is not None:
        pressure = round((now_waited - waited) / (time.time() - began), 2)
    run.machine = Machine(round(os.getloadavg()[0], 1), pressure)
    return run


@dataclass(frozen=True)
class Trial:
    """The steps of a run, which fill in ``run``."""

    run: Run
    lab: Lab
    setup: Setup
    directory: Path

    @property
    def pinned(self) -> tuple[str, ...]:
        """The command prefix for the busy core, if the plan has one."""
        cores = sorted(os.sched_getaffinity(0))
        core = cores[self.run.plan.seed % len(cores)]
        return ("taskset", "--cpu-list", str(core)) if self.run.plan.busy_core else ()

    @property
    def prefix(self) -> tuple[str, ...]:
        """The command prefix of etcdscope."""
        return (*self.pinned, *OWN_PROCESSES)

    @asynccontextmanager
    async def agent(self, chat_url: str) -> AsyncIterator[str]:
        """Run `serve` until it has watched the healthy cluster for a while; yield its API's URL."""
        address = _free_address()
        argv = (self.setup.programs / "etcdscope", "serve", "--listen", address)
        flags = ("--slack", chat_url, "--record", self.directory / AGENT_RECORDING)
        data = self.directory / "data"
        shutil.rmtree(data, ignore_errors=True)  # of an earlier trial
        async with (
            self._etcdscope((*argv, *flags, "--data-dir", data), "agent.log") as agent,
            background(self._read_lines(agent)),
        ):
            if not await _until(lambda: self.run.agent_answers()[-1].level == "ok", START_SECONDS):
                said = self.run.agent_answers()[-1].summary or "nothing; see agent.log"
                raise LabError(f"before any fault, the agent said: {said}")
            await asyncio.sleep(WARM_UP_SECONDS)
            yield f"http://{address}/api/v1"

    async def inject(self) -> None:
        run = self.run
        run.leader = await self.lab.leader()
        by_position = sorted(run.members, key=lambda member: member != run.leader)
        for planned in run.plan.faults:
            await asyncio.sleep(planned.seconds_after_previous)
            members = tuple(by_position[position] for position in planned.positions)
            fault = await self.lab.fault(planned.kind, members, **planned.options)
            run.faults.append(Fault(planned.kind, members, fault.at.timestamp()))

    async def check_in_time(self) -> None:
        await asyncio.sleep(self.run.plan.check_after_seconds)
        await self._check()

    async def hold(self) -> None:
        """Run `check`, and keep the faults until no message is awaited any more."""
        run, last = self.run, self.run.faults[-1].at
        await self.check_in_time()

        def is_decided() -> bool:
            known = time.time() - TIMEOUT_SECONDS  # later writes may still be waiting
            stood = known - last
            if stood < (USUAL_SECONDS if self.setup.whole else SHORTEST_SECONDS):
                return False
            is_over = stood >= USUAL_SECONDS or judge.has_reported_everything(run, known)
            return is_over and not judge.awaits_message(run, known)

        await _until(is_decided, last + LONGEST_SECONDS - time.time())

    async def repair(self) -> None:
        run = self.run
        run.repaired = time.time()
        await self.lab.heal()
        await asyncio.sleep(TIMEOUT_SECONDS)
        await _until(
            lambda: judge.has_recovered(run, time.time()),
            run.repaired + judge.RECOVERY_SECONDS - time.time(),
        )
        run.ended = time.time()

    async def _check(self) -> None:
        command: tuple[str | Path, ...] = (self.setup.programs / "etcdscope",)
        if self.setup.record_check:
            script = Path(__file__).with_name("recorded_check.py")
            recording = self.directory / CHECK_RECORDING
            command = (self.setup.programs / "python", "-P", script, recording)
        self.run.check_started = time.time()
        async with self._etcdscope((*command, "check"), "check.log") as check:
            with suppress(TimeoutError, json.JSONDecodeError):  # no answer is a wrong answer
                async with asyncio.timeout(CHECK_SECONDS):
                    output, _ = await check.communicate()
                self.run.check = json.loads(output)
        self.run.check_ended = time.time()

    @asynccontextmanager
    async def _etcdscope(self, argv: Sequence[str | Path], log: str) -> AsyncIterator[Process]:
        user, _, password = self.lab.login.partition(":")
        environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("ETCD", "PYTHONPATH"))
        }
        with (self.directory / log).open("wb") as errors:
            running = await asyncio.create_subprocess_exec(
                *(*leash(), *self.prefix, *argv),
                *("--json", "--endpoints", ",".join(self.lab.endpoints)),
                *(("--user", user) if user else ()),
                env=environment | ({"ETCDCTL_PASSWORD": password} if user else {}),
                stdout=PIPE,
                stderr=errors,
                limit=1 << 22,
                start_new_session=True,  # Linux shares the CPU fairly among sessions
            )
        try:
            yield running
        finally:
            await stop_group(running)

    async def _read_lines(self, agent: Process) -> None:
        assert agent.stdout
        async for line in agent.stdout:
            self.run.lines.append(json.loads(line))


def memory_directory() -> Path | None:
    """Return a directory in memory for a lab's data, if there is one with enough room."""
    has_room = _MEMORY.is_dir() and shutil.disk_usage(_MEMORY).free > _MEMORY_NEEDED_BYTES
    return _MEMORY if has_room else None


def lab_spec(plan: Plan, setup: Setup) -> LabSpec:
    return LabSpec(
        members=plan.members,
        version=plan.etcd,
        network="namespaces",
        load=LoadSpec(rate=setup.load_rate, reads=0.2, workers=2, watches=5, leases=0),
        directory=memory_directory(),
        heartbeat_ms=plan.heartbeat_ms,
        election_ms=plan.election_ms,
        auth=plan.rights is not None,
        rights=plan.rights or "root",
    )


async def read_chat(chat: FakeReceiver, messages: list[Message]) -> None:
    while True:
        for request in chat.requests[len(messages) :]:
            body = json.loads(request.body)
            (details,) = body["attachments"]
            text = f"{body['text']}\n{details['text']}"
            messages.append(Message(time.time(), _LEVEL_OF_COLOR[details["color"]], text))
        await asyncio.sleep(0.2)


async def get_json(url: str) -> dict[str, Any]:
    """Return the JSON of a successful response, and an empty object otherwise."""
    with suppress(aiohttp.ClientError, TimeoutError):
        async with asyncio.timeout(TIMEOUT_SECONDS), aiohttp.request("GET", url) as response:
            return dict(await response.json()) if response.ok else {}
    return {}


async def stop_group(running: Process) -> None:
    """End the process group, because `unshare` does not pass a signal on."""
    for signal_number in (signal.SIGTERM, signal.SIGKILL):
        if running.returncode is None:
            with suppress(ProcessLookupError, TimeoutError):
                os.killpg(running.pid, signal_number)
                async with asyncio.timeout(STOP_SECONDS):
                    await running.communicate()


@asynccontextmanager
async def background(work: Coroutine[Any, Any, None]) -> AsyncIterator[None]:
    task = asyncio.create_task(work)
    try:
        yield
    finally:
        task.cancel()
        (result,) = await asyncio.gather(task, return_exceptions=True)
        if isinstance(result, Exception):
            raise result


async def _until(holds: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(1.0)
    return True


def _free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


def _cpu_wait_seconds() -> float | None:
    """Return for how long some process has waited for a core, if the kernel counts that."""
    with suppress(OSError):
        some = Path("/proc/pressure/cpu").read_text().splitlines()[0]
        return int(some.rpartition("total=")[2]) / 1e6
    return None
