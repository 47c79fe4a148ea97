"""Real ``etcdscope`` processes: run to their end and measured, or begun and talked to."""

import asyncio
import contextlib
import json
import os
import re
import signal
import sys
import time
import tomllib
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

from tests.deadline import HANG_S
from tests.recordings import recorded

AGENTS = ("serve", "top", "watch")
PROGRAM = Path(sys.executable).with_name("etcdscope")
# No variable of whoever runs the tests says where etcd is or how we print.
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not name.startswith(
        ("ETCDCTL_", "ETCDSCOPE_", "COLUMNS", "LINES", "FORCE_COLOR", "STATE_DIRECTORY")
    )
}


@dataclass(frozen=True, slots=True)
class Ran:
    """How a command went. ``peak_mb``: the most memory it had, in MiB."""

    code: int
    out: str
    err: str
    seconds: float
    peak_mb: float

    @property
    def told(self) -> str:
        """Return all that it printed."""
        return self.out + self.err

    @property
    def json(self) -> dict[str, Any]:
        """Return the one object that it printed."""
        found: dict[str, Any] = json.loads(self.out)
        return found


async def run(*words: str | Path, **environ: str) -> Ran:
    """Run ``etcdscope`` to its end."""
    begin = time.monotonic()
    process = await _spawn(words, environ)
    measuring = asyncio.create_task(_peak(process.pid))
    try:
        async with asyncio.timeout(HANG_S):
            out, err = await process.communicate()
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        code = await process.wait()
        took = time.monotonic() - begin
    return Ran(code, out.decode(), err.decode(), took, await measuring)


async def _spawn(words: tuple[str | Path, ...], environ: dict[str, str]) -> Process:
    return await asyncio.create_subprocess_exec(
        PROGRAM,
        *map(str, words),
        stdin=DEVNULL,
        stdout=PIPE,
        stderr=PIPE,
        env=ENVIRONMENT | {"XDG_STATE_HOME": os.environ["XDG_STATE_HOME"]} | environ,
        limit=1 << 24,
        start_new_session=True,  # for its own share of the CPU; see ``pytest_sessionstart``
    )


async def _peak(pid: int) -> float:
    """Return the highest VmHWM until the process is gone; a child's rusage counts its parent's."""
    peak = 0.0
    while found := re.search(r"VmHWM:\s+(\d+) kB", _file(pid, "status")):
        if b"etcdscope" in _file(pid, "cmdline").encode():  # else it is still a copy of ourselves
            peak = int(found[1]) / 1024
        await asyncio.sleep(0.05)
    return peak


def _file(pid: int, name: str) -> str:
    try:
        return Path(f"/proc/{pid}/{name}").read_text()
    except OSError:
        return ""


@dataclass
class Running:
    """A command that goes on: its lines as they come. ``lines``: of standard output, parsed."""

    process: Process
    lines: list[dict[str, Any]] = field(default_factory=list)
    complaints: list[str] = field(default_factory=list)
    _news: asyncio.Event = field(default_factory=asyncio.Event)

    async def until(self, holds: Callable[[], object]) -> None:
        """Wait until something holds, looked at with every line."""
        try:
            async with asyncio.timeout(HANG_S):
                while not holds():
                    self._news.clear()
                    await self._news.wait()
        except TimeoutError:
            raise AssertionError(f"it does not come to that; it said:\n{self}") from None

    def events(self, *kinds: str, cause: str = "") -> list[dict[str, Any]]:
        """Return the lines of these kinds."""
        return [
            line
            for line in self.lines
            if line["event"] in kinds and (not cause or line.get("cause") == cause)
        ]

    async def end(self, told: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal; return the exit code."""
        with contextlib.suppress(ProcessLookupError):
            self.process.send_signal(told)
        async with asyncio.timeout(HANG_S):
            return await self.process.wait()

    def __str__(self) -> str:
        return "\n".join([*map(json.dumps, self.lines), *self.complaints])

    async def listen(self) -> None:
        """Take what it says until it says no more."""
        assert self.process.stdout
        assert self.process.stderr
        async with asyncio.TaskGroup() as group:
            group.create_task(self._each(self.process.stdout, self._line))
            group.create_task(self._each(self.process.stderr, self.complaints.append))

    async def _each(self, stream: asyncio.StreamReader, take: Callable[[str], None]) -> None:
        while raw := await stream.readline():
            take(raw.decode().rstrip("\n"))
            self._news.set()

    def _line(self, line: str) -> None:
        self.lines.append(json.loads(line))


@contextlib.contextmanager
def recording_flags(words):
    """Yield the flags with which this command leaves its readings; none if it is no agent."""
    words = [part for word in words for part in str(word).split("=", 1)]
    values = dict(pairwise(words))
    if words[0] not in AGENTS or {"--record", "--agent"} & values.keys():
        yield ()
        return
    with recorded() as evidence:
        config, data_dir = values.get("--config"), values.get("--data-dir")
        if config and data_dir:  # a reload may add clusters
            evidence.data_dir = Path(data_dir)
            yield ()
        elif "--prometheus" in values or (config and not _has_one_cluster(config)):
            evidence.data_dir = Path(data_dir or evidence.directory / "data")
            yield () if data_dir else ("--data-dir", evidence.data_dir)
        else:
            yield ("--record", evidence.recording)


def _has_one_cluster(config):
    return len(tomllib.loads(Path(config).read_text()).get("clusters", ())) == 1


@contextlib.asynccontextmanager
async def running(*words: str | Path, **environ: str) -> AsyncIterator[Running]:
    """Begin ``etcdscope … --json``; it is ended with the block if it still runs."""
    with recording_flags(words) as flags:
        process = await _spawn((*words, *flags, "--json"), environ)
        run_ = Running(process)
        listening = asyncio.create_task(run_.listen())
        try:
            yield run_
        finally:
            await stop(process, gently=words[0] in AGENTS)
            await listening


async def stop(process, *, gently):
    """End a process. ``gently``: let it complete its recording first."""
    try:
        with contextlib.suppress(ProcessLookupError, TimeoutError):
            if gently:
                process.terminate()
                async with asyncio.timeout(HANG_S):
                    await process.wait()
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()


def assert_pages(runs, causes, *clusters, exact):
    """Assert that these runs of an agent paged for each cause; ``exact``: once, and for no other.

    An incident may page under several causes in turn. The agent's warnings about itself do not
    count, because a busy test machine really does delay it. ``clusters`` selects by name.
    """
    pages = {}
    for one in runs:
        for event in one.events("opened", "changed"):
            is_page = event["severity"] != "info" and event["subject"]["kind"] != "self"
            if is_page and (not clusters or event.get("cluster_name") in clusters):
                pages.setdefault(event["incident"], {})[event["cause"]] = event["summary"]
    assert {*causes} <= {cause for page in pages.values() for cause in page}, pages
    if exact:
        assert len(pages) == len(causes), pages
        assert all(cause in page for cause, page in zip(causes, pages.values(), strict=True)), pages
