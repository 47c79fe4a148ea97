"""The outcome of a drill, and how to get it from a process with a network of its own."""

import asyncio
import sys
from asyncio.subprocess import PIPE
from pathlib import Path

import msgspec
from tests.system.drill import programs

from etcdscope_lab.children import end, leash, which

ROOT = Path(__file__).parents[3]
TRANSCRIPTS = ROOT / "build" / "drill"
LANES = 3
# Clusters that start at the same moment starve each other.
STAGGER_S = 8.0


class Outcome(msgspec.Struct):
    """``message_s``: from the fault to the first message. ``repair_s``: from there to health."""

    name: str
    complaints: list[str] = []
    chat_complaints: list[str] = []
    commands: int = 0
    messages: int = 0
    message_s: float | None = None
    repair_s: float | None = None
    written: int = 0
    lost: int = 0

    @property
    def all_complaints(self):
        return [*self.complaints, *self.chat_complaints]


async def outcomes_of(drills, lanes=LANES):
    """Run so many drills side by side, and yield each outcome as soon as it is known."""
    free, starting = asyncio.Semaphore(lanes), asyncio.Lock()

    async def run(drill):
        async with free:
            async with starting:
                work = asyncio.create_task(_outcome_of(drill))
                await asyncio.wait([work], timeout=STAGGER_S)
            return await work

    for outcome in asyncio.as_completed([asyncio.create_task(run(one)) for one in drills]):
        yield await outcome


async def _outcome_of(drill):
    """Run a drill. A printed command that lacks its address cannot reach anything outside it."""
    TRANSCRIPTS.mkdir(parents=True, exist_ok=True)
    await asyncio.to_thread(programs.fetch, drill.setup)
    argv = (sys.executable, "-m", "tests.system.drill.run", drill.name, str(TRANSCRIPTS))
    process = await asyncio.create_subprocess_exec(
        *leash(),
        which("unshare"),
        "--net",
        *argv,
        stdout=PIPE,
        stderr=PIPE,
        cwd=ROOT,
        start_new_session=True,
    )
    try:
        out, errors = await process.communicate()
    finally:
        await end(process)
    if process.returncode:
        return Outcome(drill.name, [f"The drill has crashed:\n{errors.decode()[-3_000:]}"])
    return msgspec.json.decode(out, type=Outcome)
