"""The commands of docs/tutorial.md, typed into real shells, do what the page says."""

import asyncio
import os
import re
import signal
import sys
from asyncio.subprocess import PIPE, STDOUT
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
from tests.deadline import HANG_S
from tests.system.e2e.commands import ENVIRONMENT

from etcdscope_lab import remote

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "docs" / "tutorial.md"
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)", re.MULTILINE)


class Shell:
    """A terminal of the reader. All shells take their commands from one list, in its order."""

    def __init__(self, process, output, commands):
        self.process, self.output, self.commands = process, output, commands

    def type(self, beginning, suffix=""):
        command = self.commands.pop(0)
        assert command.startswith(beginning)
        self.output.write_text("")
        self.process.stdin.write(f'{command}{suffix}\necho "[exit $?]"\n'.encode())

    async def run(self, beginning, suffix="", codes=(0,)):
        self.type(beginning, suffix)
        ended = await wait_for(self.output, r"\[exit (\d+)\]")
        assert int(ended[1]) in codes, ended.string
        return ended.string


@asynccontextmanager
async def shell(output, commands):
    variables = {"XDG_RUNTIME_DIR": str(output.parent), "LC_ALL": "C.UTF-8"}
    with output.open("a") as file:
        process = await asyncio.create_subprocess_exec(
            "bash",
            stdin=PIPE,
            stdout=file,
            stderr=STDOUT,
            cwd=output.parent,
            env=ENVIRONMENT | variables,
            start_new_session=True,
        )
    try:
        yield Shell(process, output, commands)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.communicate()


async def wait_for(file, pattern):
    text = ""
    with suppress(TimeoutError):
        async with asyncio.timeout(2 * HANG_S):
            while not (found := re.search(pattern, text)):
                await asyncio.sleep(0.2)
                text = file.read_text(errors="replace") if file.exists() else ""
            return found
    raise AssertionError(f"{file.name} does not show {pattern}:\n{text}")


@pytest.fixture
def clone(tmp_path_factory, monkeypatch):
    """A directory with what the tutorial uses of a clone, and with labs of its own."""
    folder = tmp_path_factory.mktemp("clone")  # a short path, for the lab's socket
    (folder / ".venv").symlink_to(sys.prefix)
    (folder / "scripts").symlink_to(ROOT / "scripts")
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(folder))
    yield folder
    for name in remote.running():
        remote.down(name=name)


@pytest.mark.etcd
async def test_the_tutorial_leads_from_a_page_to_a_post_mortem(clone, unused_tcp_port_factory):
    ports = {port: str(unused_tcp_port_factory()) for port in ("2390", "2391")}
    commands = COMMAND.findall(re.sub(r"\b239[01]\b", lambda old: ports[old[0]], PAGE.read_text()))
    work = clone / "build" / "tutorial"
    assert commands.pop(0) == "make runtime"  # the environment of this test includes that

    async with shell(clone / "first", commands) as first, shell(clone / "pager", commands) as pager:
        await first.run(". .venv/bin/activate")
        await first.run("mkdir")
        await first.run("etcdscope lab up")
        await first.run("eval", suffix=' && test -n "$ETCDCTL_ENDPOINTS"')
        # A busy machine can add a warning about its CPU or disk.
        checked = await first.run("etcdscope check", codes=(0, 1))
        assert "tolerates 1 more failure" in checked.lower()

        pager.type("python3 scripts/pager.py")
        await wait_for(pager.output, "Waiting for messages")
        await first.run("etcdscope serve")
        await wait_for(work / "agent.log", "(?i)healthy")

        await first.run("etcdscope lab fault")
        await wait_for(pager.output, "refuses writes")
        assert "quota-exhausted" in await first.run("etcdscope check", codes=(2,))

        await first.run("etcdscope lab heal")
        assert "Compact the history" in await first.run("etcdscope fix", suffix=" --yes")
        await wait_for(pager.output, "Resolved.*size limit")

        await first.run("etcdscope report")
        report = await first.run("cat post-mortem.md")
        assert "quota-exhausted" in report
        assert "## Timeline" in report

        await first.run("kill")
        await first.run("etcdscope lab down")

    assert commands == []
    assert not remote.running()
