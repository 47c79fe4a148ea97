"""Runs one command or sends one request, and returns what it took."""

import asyncio
import os
import pty
import shlex
import socket
from asyncio.subprocess import DEVNULL
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple

import aiohttp

from bench.monitors import ETCDSCOPE, process
from bench.width.cases import UNKNOWN, Command, Request
from etcdscope_lab.children import leash
from etcdscope_lab.process_usage import cpu_seconds, peak_mb
from etcdscope_lab.programs import RECIPES, find

TIMEOUT_SECONDS: Final = 300.0
REFRESH_SECONDS: Final = 5.0  # as in the web UI
STILL_RUNNING: Final = 124  # the exit code of timeout(1)
WRITE_TOKEN: Final = "token-of-the-benchmark"


class Usage(NamedTuple):
    cpu_seconds: float
    peak_mb: float
    unknown: bool = False


class Failed(Exception):
    """A command or request has not done its work."""


@dataclass(frozen=True)
class Agent:
    pid: int
    http: aiohttp.ClientSession

    async def get(self, path: str) -> Any:  # noqa: ANN401
        """Return the JSON of a route as soon as it has an answer."""
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while True:
                with suppress(aiohttp.ClientConnectionError):
                    async with self.http.get(path) as response:
                        if response.ok:
                            return await response.json()
                await asyncio.sleep(0.25)


@dataclass
class Subject:
    """One checkout with one size of input. ``values``: those of the placeholders."""

    code: Path
    folder: Path
    values: dict[str, str] = field(default_factory=dict)
    variables: dict[str, str] = field(default_factory=dict)
    agent: Agent | None = None

    def argv(self, *words: str) -> tuple[str, ...]:
        """Return a command that runs in the folder, and sees nothing of the user's settings."""
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "PYTHONPATH": str(self.code / "src"),
            "ETCDSCOPE_WRITE_TOKEN": WRITE_TOKEN,
            "TERM": "xterm",
            **self.variables,
        }
        return ("env", "-i", "-C", str(self.folder), *map("=".join, variables.items()), *words)

    def split(self, text: str) -> list[str]:
        return [word.format_map(self.values) for word in shlex.split(text)]


@asynccontextmanager
async def serving(subject: Subject, *flags: str) -> AsyncIterator[Agent]:
    """Run the subject's agent. Its history is in the folder `data`."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    url = subject.values["agent"] = f"http://{address}"
    argv = subject.argv(ETCDSCOPE, "serve", f"--listen={address}", "--data-dir=data", *flags)
    async with (
        process(*argv) as running,
        aiohttp.ClientSession(url, headers={"Authorization": f"Bearer {WRITE_TOKEN}"}) as http,
    ):
        subject.agent = Agent(running.pid, http)
        await subject.agent.get("/api/v1/clusters")
        yield subject.agent


async def time_request(subject: Subject, request: Request) -> Usage:
    """Return all CPU that the agent has used meanwhile, and its peak in that time."""
    assert subject.agent
    pid, http = subject.agent.pid, subject.agent.http
    method, path = subject.split(request.words)
    body = _prepare(subject, request, pid)
    headers = {"Content-Type": "application/json"} if body else {}
    if request.body == "@{lines}":
        kind = "x-ndjson" if "/logs/" in path else "octet-stream"
        headers = {"Content-Type": f"application/{kind}"}
    before = cpu_seconds(pid)
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while True:
            async with http.request(method, path, data=body, headers=headers) as response:
                await asyncio.sleep(request.seconds)
                answer = await (response.content.readany() if request.seconds else response.read())
            if not response.ok:
                raise Failed(f"status {response.status}: {answer[:300].decode(errors='replace')}")
            if not request.unfinished or request.unfinished.encode() not in answer:
                return Usage(cpu_seconds(pid) - before, peak_mb(pid))
            await asyncio.sleep(REFRESH_SECONDS)


def _prepare(subject: Subject, request: Request, pid: int) -> bytes | None:
    """Reset the agent's peak of memory, and return the body."""
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    if request.body.startswith("@"):
        return Path(request.body[1:].format_map(subject.values)).read_bytes()
    return request.body.encode() or None


async def time_command(subject: Subject, command: Command) -> Usage:
    if command.first:
        await time_program(subject, command.first)
    return await _timed(subject, (ETCDSCOPE, *subject.split(command.words)), command)


async def time_program(subject: Subject, text: str) -> Usage:
    """Run another program than etcdscope. etcd's tools get one endpoint, as a snapshot needs."""
    name, *words = subject.split(text)
    argv = (await asyncio.to_thread(find, name)).argv if name in RECIPES else (name,)
    first = subject.variables.get("ETCDCTL_ENDPOINTS", "").partition(",")[0]
    only = ("env", f"ETCDCTL_ENDPOINTS={first}") if "save" in words else ()
    return await _timed(subject, (*only, *argv, *words), Command(text))


async def _timed(subject: Subject, argv: Sequence[str], command: Command) -> Usage:
    """GNU time measures, because the peak of a child of ours would include our own memory."""
    usage, output, errors = (subject.folder / name for name in ("usage", command.output, "errors"))
    timing = ("time", "--output", str(usage), "--format", "%U %S %M")
    limit = ("timeout", str(command.seconds or TIMEOUT_SECONDS))
    with (
        output.open("wb") as printed,
        errors.open("wb") as complaints,
        _terminal() if command.terminal else nullcontext() as terminal,
    ):
        running = await asyncio.create_subprocess_exec(
            *leash(),
            *subject.argv(*timing, *limit, *argv),
            stdin=terminal or DEVNULL,
            stdout=terminal or printed,
            stderr=terminal or complaints,
            start_new_session=True,
        )
        code = await running.wait()
    # A command that is not understood prints only a complaint, and has the code of a verdict.
    has_ended_well = code in command.codes and (code == 0 or output.stat().st_size)
    if not (code == STILL_RUNNING if command.seconds else has_ended_well):
        text = (output.read_bytes() + errors.read_bytes()).decode(errors="replace")
        raise Failed(f"exit code {code}: {text[-500:].strip()}")
    user, system, peak_kib = map(float, usage.read_text().split()[-3:])
    return Usage(user + system, peak_kib * 1024 / 1e6, code == UNKNOWN)


@contextmanager
def _terminal() -> Iterator[int]:
    """Yield a terminal whose output is discarded."""
    loop, (screen, terminal) = asyncio.get_running_loop(), pty.openpty()
    loop.add_reader(screen, os.read, screen, 65_536)
    try:
        yield terminal
    finally:
        loop.remove_reader(screen)
        os.close(screen)
        os.close(terminal)
