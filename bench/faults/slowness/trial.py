"""Carries out a plan under two agents, of which only one sees the members' host."""

import asyncio
import os
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final

from tests.agent.sinks.fakes import receiving

from bench.faults.busy_node.trial import TrialOnHost
from bench.faults.overlap.clients import keep_writing
from bench.faults.overlap.plan import Plan
from bench.faults.overlap.run import Machine, Run
from bench.faults.overlap.trial import (
    LONGEST_SECONDS,
    Setup,
    Trial,
    background,
    lab_spec,
    read_chat,
)
from etcdscope_lab.cluster import Lab

WITH_HOST, WITHOUT_HOST = "with-host", "without-host"
_VIEWS: Final = {WITH_HOST: TrialOnHost, WITHOUT_HOST: Trial}


async def carry_out(plan: Plan, setup: Setup, directory: Path) -> dict[str, Run]:
    """Return what each agent said, once both have sent a message. Errors: ``LabError``."""
    async with Lab.start(lab_spec(plan, setup)) as lab, AsyncExitStack() as stack:
        await lab.network.arm()
        first = Run(plan, tuple(member.name for member in lab.members))
        await stack.enter_async_context(background(keep_writing(lab, first.writes)))
        trials = []
        for view, kind in _VIEWS.items():
            (directory / view).mkdir()
            run = Run(plan, first.members, faults=first.faults, writes=first.writes)
            trials.append(kind(run, lab, setup, directory / view))
            chat = await stack.enter_async_context(receiving())
            await stack.enter_async_context(background(read_chat(chat, run.chat)))
            await stack.enter_async_context(trials[-1].agent(chat.url))
        await trials[0].inject()
        runs = [trial.run for trial in trials]
        await _messages(runs)
        for run in runs:
            run.repaired = run.ended = time.time()
            run.leader, run.machine = runs[0].leader, Machine(round(os.getloadavg()[0], 1))
    return dict(zip(_VIEWS, runs, strict=True))


async def _messages(runs: Sequence[Run]) -> None:
    faults = runs[0].faults
    while time.time() < faults[-1].at + LONGEST_SECONDS:
        if all(any(message.at > faults[0].at for message in run.chat) for run in runs):
            return
        await asyncio.sleep(1.0)
