"""Carries out a plan on a small host, with a harmless busy process beside the fault."""

import asyncio
import shutil
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path

from tests.agent.sinks.fakes import receiving

from bench.faults.busy_node.plan import HARMLESS
from bench.faults.overlap.clients import keep_writing
from bench.faults.overlap.plan import Plan
from bench.faults.overlap.run import Fault, Run
from bench.faults.overlap.trial import Setup, Trial, background, get_json, lab_spec, read_chat
from etcdscope_lab.cluster import Lab
from etcdscope_lab.faults.neighbours import beside


@dataclass(frozen=True)
class TrialOnHost(Trial):
    """``node``: the command prefix that puts etcdscope on the member's node, if it runs there."""

    node: tuple[str, ...] = ()

    @property
    def prefix(self) -> tuple[str, ...]:
        """etcdscope sees the host's processes in either case, or it could name nobody."""
        return self.node


async def carry_out(plan: Plan, setup: Setup, directory: Path, *, brief: bool = False) -> Run:
    """Run the plan, with logs and recordings in ``directory``. Errors: ``LabError``.

    ``brief``: the run ends with `check`, before a message is due.
    """
    async with Lab.start(lab_spec(plan, setup)) as lab, receiving() as chat:
        run = Run(plan, tuple(member.name for member in lab.members))
        target = run.members[0]
        await lab.fault("small-host", target)
        await lab.fault("busy-process", target, program=HARMLESS)
        await make_leader(lab, target)
        trial = TrialOnHost(run, lab, setup, directory, beside(lab, target) * plan.busy_core)
        async with AsyncExitStack() as stack:
            await stack.enter_async_context(background(keep_writing(lab, run.writes)))
            await stack.enter_async_context(background(read_chat(chat, run.chat)))
            api = await stack.enter_async_context(trial.agent(chat.url))
            (planned,), run.leader = plan.faults, target
            fault = await lab.fault(planned.kind, target, **planned.options)
            run.faults.append(Fault(planned.kind, (target,), fault.at.timestamp()))
            await (trial.check_in_time() if brief else trial.hold())
            run.agent = await get_json(f"{api}/check")
            run.repaired = run.ended = time.time()
            await lab.heal(fault)
        await asyncio.to_thread(shutil.copy, lab.member(target).log_path, directory)
    return run


async def make_leader(lab: Lab, name: str) -> None:
    if (leader := await lab.leader()) != name:
        target_id = str(int(lab.member(name).member_id, 16))
        await lab.call("maintenance/transfer-leadership", member=leader, targetID=target_id)
