"""`check` and the agent, run as an operator would on a host of an imitation."""

import asyncio
import json
import os
import secrets
from asyncio.subprocess import PIPE
from contextlib import asynccontextmanager, suppress

import aiohttp
from tests.deadline import HANG_S
from tests.recordings import PROGRAM, recorded

from etcdscope.agent.store.recording import open_recording
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.tools.replay.recorded import Replayer
from etcdscope_lab.children import end, leash

POLL_S = 0.25


@asynccontextmanager
async def _running(host, *arguments, **options):
    argv = (*leash(), *host.prefix, PROGRAM, *arguments)
    environment = host.environment(os.environ)
    process = await asyncio.create_subprocess_exec(*argv, env=environment, **options)
    try:
        yield process
    finally:
        await end(process, grace_s=HANG_S)


async def check(host):
    """Return its JSON and its exit code."""
    async with _running(host, "check", "--json", stdout=PIPE) as process:
        output, _ = await process.communicate()
    return json.loads(output), process.returncode


class Agent:
    """``answers``: what the agent has said so far, in the JSON of `check`."""

    def __init__(self):
        self.answers = []
        self.recording = None

    def last_platform(self):
        """Return the platform of the last evaluation that the stopped agent has recorded."""
        replayer = Replayer()
        for evaluation in open_recording(self.recording):
            replayer.evaluate(evaluation)
        return detect_platform(replayer.state.window)

    async def poll(self, session):
        while True:
            async with session.get("/api/v1/check") as response:
                if response.ok:
                    self.answers.append(await response.json())
            await asyncio.sleep(POLL_S)

    async def wait_for(self, holds, seconds):
        """Return the index of the first new answer for which it holds, or else of the last one."""
        index = len(self.answers)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while True:
                    if index == len(self.answers):
                        await asyncio.sleep(POLL_S / 2)
                    elif holds(self.answers[index]):
                        return index
                    else:
                        index += 1
        return len(self.answers) - 1


async def _listening(session):
    async with asyncio.timeout(HANG_S):
        while True:
            with suppress(aiohttp.ClientConnectorError):
                async with session.get("/healthz"):
                    return
            await asyncio.sleep(POLL_S)


@asynccontextmanager
async def agent_on(host):
    agent, address, token = Agent(), f"{host.address}:2390", secrets.token_hex(16)
    headers = {"Authorization": f"Bearer {token}"}
    with recorded() as evidence:
        agent.recording = evidence.recording
        token_file = evidence.directory / "token"
        token_file.write_text(token)
        flags = ("--listen", address, "--token-file", token_file, "--record", evidence.recording)
        async with (
            _running(host, "serve", *flags),
            aiohttp.ClientSession(f"http://{address}", headers=headers) as session,
            asyncio.TaskGroup() as group,
        ):
            await _listening(session)
            polling = group.create_task(agent.poll(session))
            yield agent
            polling.cancel()
