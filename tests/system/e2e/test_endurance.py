"""What may neither end nor blind an agent: floods of connections, its output, odd answers."""

import asyncio
import os
import signal
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path

import pytest
from tests.clients.etcd.servers import free_port, saying, serving
from tests.deadline import HANG_S
from tests.system.e2e.agents import Agent, agent
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM, Running

pytestmark = pytest.mark.system

NOWHERE = "127.0.0.1:1"
# More than the agent accepts, and less than this process may open.
FLOOD = 700


async def _is_judged_again(served: Agent) -> None:
    """Wait until the agent has evaluated its cluster once more."""

    async def judged_at() -> object:
        return (await served.ask("/clusters/default"))["judged_at"]

    async with asyncio.timeout(HANG_S):
        before = await judged_at()
        while await judged_at() == before:  # noqa: ASYNC110 - another process evaluates
            await asyncio.sleep(0.05)


def descriptors(served: Agent) -> int:
    return len([*Path(f"/proc/{served.run.process.pid}/fd").iterdir()])


# --- connections -----------------------------------------------------------------------------


@pytest.mark.parametrize("words", [b"", b"GET /healthz HTTP/1.1\r\nHost: 127"])
@pytest.mark.live
async def test_flood_of_unfinished_requests_keeps_nobody_out(words: bytes) -> None:
    async with agent(NOWHERE) as served:
        port = int(served.url.rpartition(":")[2])
        with ExitStack() as flood:
            for _ in range(FLOOD):
                one = flood.enter_context(socket.create_connection(("127.0.0.1", port)))
                one.sendall(words)
            await _is_judged_again(served)
            opened = descriptors(served)
        assert await served.run.end() == 0

    assert opened < FLOOD - 100
    assert len(served.run.complaints) < 10


# --- output ----------------------------------------------------------------------------------


@contextmanager
def without_reader() -> Iterator[int]:
    """Yield the end of a pipe that nobody reads any more."""
    reading, writing = os.pipe()
    os.close(reading)
    yield writing
    os.close(writing)


@contextmanager
def full_pipe() -> Iterator[int]:
    """Yield the end of a pipe that has no more room."""
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    with suppress(BlockingIOError):
        while os.write(writing, b"x" * 4096):
            pass
    os.set_blocking(writing, True)
    yield writing
    os.close(writing)
    os.close(reading)


@contextmanager
def full_disk() -> Iterator[int]:
    with Path("/dev/full").open("wb", buffering=0) as file:
        yield file.fileno()


@asynccontextmanager
async def printing_to(output: int) -> AsyncIterator[Agent]:
    """Run an agent whose standard output and standard error go there."""
    port = free_port()
    words = ("serve", "--listen", f"127.0.0.1:{port}", "--endpoints", NOWHERE)
    process = await asyncio.create_subprocess_exec(
        PROGRAM, *words, stdout=output, stderr=output, env=ENVIRONMENT
    )
    try:
        served = Agent(Running(process), f"http://127.0.0.1:{port}")
        async with asyncio.timeout(HANG_S):
            while True:
                try:
                    if (await served.get("/api/v1/check"))[0] == 200:
                        break
                except OSError:
                    assert process.returncode is None
                await asyncio.sleep(0.05)
        yield served
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


@pytest.mark.parametrize("output", [without_reader, full_pipe, full_disk])
async def test_agent_outlives_its_output(output: object) -> None:
    assert callable(output)
    with output() as descriptor:
        async with printing_to(descriptor) as served:  # by now it has printed a verdict
            await _is_judged_again(served)
            assert await served.run.end() == 0


@pytest.mark.parametrize(
    ("words", "code"), [(("check", "--endpoints", NOWHERE), 3), (("explain", "quorum-lost"), 1)]
)
async def test_full_disk_is_reported_by_commands(words: tuple[str, ...], code: int) -> None:
    with full_disk() as descriptor:
        process = await asyncio.create_subprocess_exec(
            PROGRAM, *words, stdout=descriptor, stderr=asyncio.subprocess.PIPE, env=ENVIRONMENT
        )
        _, complaint = await process.communicate()

    assert complaint.decode() == (
        "etcdscope: the output cannot be written: no space left on device.\n"
    )
    assert process.returncode == code


async def test_closed_terminal_ends_the_agent_in_order(tmp_path: Path) -> None:
    async with agent(NOWHERE, "--data-dir", tmp_path) as served:
        assert await served.run.end(signal.SIGHUP) == 129

    assert not (tmp_path / "history.db-wal").exists()  # the history was closed


# --- answers ---------------------------------------------------------------------------------

# Both have more digits than a float holds.
NUMBER = "9" * 400
VARS = f"""{{"cmdline": [], "raft.status": {{"id": "a1", "term": {NUMBER}, "vote": "a1",
 "commit": {NUMBER}, "lead": "a1", "raftState": "StateLeader", "applied": 1,
 "progress": {{"a1": {{"match": {NUMBER}, "next": 2, "state": "StateReplicate"}}}},
 "leadtransferee": "0"}}}}"""


async def test_number_of_400_digits_does_not_end_the_agent() -> None:
    head = f"HTTP/1.1 200 OK\r\nContent-Length: {len(VARS)}\r\nConnection: close\r\n\r\n"
    async with (
        serving(saying((head + VARS).encode())) as port,
        agent(f"127.0.0.1:{port}") as served,
    ):
        await served.run.until(lambda: "out of all bounds" in str(served.run))
        await _is_judged_again(served)
        assert await served.run.end() == 0

    assert "Traceback" not in str(served.run)
