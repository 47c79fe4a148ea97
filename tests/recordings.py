"""A pytest plugin: a failed test leaves its agents' recordings, and the commands to replay them.

An agent with several clusters cannot record, so its history is converted into recordings.
"""

import asyncio
import shlex
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from etcdscope.model.protocols import StoreError

DIRECTORY = Path(__file__).parents[1] / "build" / "recordings"
PROGRAM = Path(sys.executable).with_name("etcdscope")


@dataclass
class Evidence:
    """The directory for the recordings of one agent. ``data_dir``: its history, if it has many."""

    directory: Path
    data_dir: Path | None = None
    running: bool = True
    kept: bool = False

    @property
    def recording(self):
        return self.directory / "agent.recording"

    def keep(self):
        """Return the recordings, which now outlast the test."""
        if self.data_dir:
            # A failing fixture may be reported while this thread's event loop is set.
            with ThreadPoolExecutor() as thread, suppress(StoreError):
                thread.submit(asyncio.run, self._convert_history()).result()
        recordings = sorted(self.directory.glob("*.recording"))
        self.kept = bool(recordings)
        return recordings

    async def _convert_history(self):
        # Their libraries take a second to import, and only a failure needs them.
        from etcdscope.agent.store.archive import Archive  # noqa: PLC0415
        from etcdscope.agent.store.recording import Recorder  # noqa: PLC0415

        async with Archive.open(self.data_dir) as archive:
            for number, cluster in enumerate(await archive.clusters(), 1):
                name = "".join(filter(str.isalnum, cluster))
                with Recorder(self.directory / f"{number}-{name}.recording", cluster) as recorder:
                    async for evaluation in archive.evaluations(cluster, 0, 1e12):
                        recorder.append(evaluation)


# Of the agents that ran during this test. That of a fixture may outlive the test.
_current: list[Evidence] = []


@contextmanager
def recorded():
    """Yield the evidence of an agent that runs for the length of the block."""
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    evidence = Evidence(Path(tempfile.mkdtemp(dir=DIRECTORY, prefix="agent-")))
    _current.append(evidence)
    try:
        yield evidence
    finally:
        evidence.running = False


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(call):
    report = yield
    if report.failed:
        # Agents that follow each other on one data directory have one history.
        agents = {one.data_dir or one.directory: one for one in _current}.values()
        paths = [path for one in agents for path in one.keep()]
        if paths:
            commands = (shlex.join((str(PROGRAM), "replay", str(path))) for path in paths)
            report.sections.append(("Replay what the agents saw", "\n".join(commands)))
    if call.when == "teardown":
        for one in [one for one in _current if not one.running]:
            _current.remove(one)
            if not one.kept:
                shutil.rmtree(one.directory)
    return report
