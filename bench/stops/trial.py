"""One trial: damage a cluster, ask about each member, and restart those that are approved."""

import asyncio
import json
import signal
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from bench.stops.states import ON_PROCESS, State, inflict
from bench.stops.writer import Writer
from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabMember, LabSpec

PROGRAM: Final = Path(sys.executable).with_name("etcdscope")
# A follower campaigns after one or two election timeouts of 1 s. A third is for the election.
ONE_ELECTION_S: Final = 3.0
OUTAGE_S: Final = 10.0
RETURN_S: Final = 40.0
# Enough for raft to notice a fault, and for a restarted member to reconnect to all peers.
SETTLE_S: Final = 2.5
# Healing these would repair the very damage that keeps a member from returning.
_LASTING: Final = ("diverge", "files-deleted", "peer-certificate")


@dataclass
class Answer:
    member: str
    code: int
    summary: str
    seconds: float
    pause_s: float | None = None  # the longest pause of writes, if the member was stopped


@dataclass
class Trial:
    """``violations``: each broken promise, in a sentence."""

    state: State
    answers: list[Answer] = field(default_factory=list)
    violations: list[str] = field(default_factory=list)


async def run_trial(
    state: State, program: Path = PROGRAM, version: str = "3.5", pause_s: float = ONE_ELECTION_S
) -> Trial:
    """``pause_s``: for how long an approved stop may interrupt writes."""
    async with Lab.start(LabSpec(members=state.voters, tls=state.tls, version=version)) as lab:
        if state.learner:
            await lab.add_member(learner=True)
        judge = _Judge(lab, Writer(lab), Trial(state), program, pause_s)
        writing = asyncio.create_task(judge.writer.run())
        try:
            await inflict(lab, state)
            await judge.run()
        finally:
            writing.cancel()
            await asyncio.gather(writing, return_exceptions=True)
    return judge.trial


@dataclass
class _Judge:
    lab: Lab
    writer: Writer
    trial: Trial
    program: Path
    pause_s: float

    async def run(self) -> None:
        """The leader is stopped last: after an election, the answers are about another state."""
        await asyncio.sleep(SETTLE_S)
        members = self.lab.members
        following = await self._following()
        leader = await self._leader(following)
        self.trial.answers = list(await asyncio.gather(*(self._ask(m, following) for m in members)))
        cut_off = []
        for answer in sorted(self.trial.answers, key=lambda one: one.member == leader):
            member = self.lab.member(answer.member)
            if answer.code == 0 and await self._leader(following) != leader:
                again = await self._ask(member, following)
                answer.code, answer.summary = again.code, again.summary
            if answer.code and not self.trial.state.damages:
                self.trial.violations.append(f"A healthy cluster was refused: {answer.summary}")
            if answer.code or not member.running:
                continue
            await self._restart(member, answer, following)
            if member not in following:
                cut_off.append(member)
            if self.trial.violations:
                return
        await self._require_return_after_repair(cut_off)

    async def _following(self) -> list[LabMember]:
        members = self.lab.members
        reached = await asyncio.gather(*(self.writer.reaches(m, ONE_ELECTION_S) for m in members))
        return [member for member, follows in zip(members, reached, strict=True) if follows]

    async def _leader(self, following: list[LabMember]) -> str:
        if not following:
            return ""
        status = await self.lab.call("maintenance/status", member=following[0].name)
        leader = f"{int(status.get('leader', 0)):x}"
        return next((m.name for m in self.lab.members if m.member_id == leader), "")

    async def _ask(self, member: LabMember, following: list[LabMember]) -> Answer:
        endpoint = next((m.client_url for m in following if not m.learner), "")
        began = time.monotonic()
        process = await asyncio.create_subprocess_exec(
            self.program,
            *("ok-to-stop", member.name, "--json", *flags_of(self.lab, endpoint)),
            stdout=asyncio.subprocess.PIPE,
            start_new_session=True,  # as from an operator's shell, with its own share of the CPU
        )
        output, _ = await process.communicate()
        summary = json.loads(output)["summary"]
        return Answer(member.name, await process.wait(), summary, time.monotonic() - began)

    async def _restart(self, member: LabMember, answer: Answer, following: list[LabMember]) -> None:
        began = time.monotonic()
        await self._stop(member)
        await self.writer.writes_again(OUTAGE_S)
        await member.start()
        returned = member not in following or await self.writer.reaches(member, RETURN_S)
        await asyncio.sleep(SETTLE_S)
        answer.pause_s = self.writer.longest_pause(began)
        wrong = {name for one in self.lab.faults if one.name == "diverge" for name in one.members}
        right = [m for m in following if not (m is member or m.learner or m.name in wrong)]
        failed = {
            f"Stopping {member.name} paused writes for {answer.pause_s:.1f} s.": (
                answer.pause_s > self.pause_s
            ),
            f"{member.name} did not return.": not returned,
            f"Stopping {member.name} left no majority with the right data.": (
                bool(wrong) and 2 * len(right) <= self.trial.state.voters
            ),
        }
        self.trial.violations += [sentence for sentence, happened in failed.items() if happened]

    async def _stop(self, member: LabMember) -> None:
        """A process that hangs cannot end gracefully. Its fault ends with it, as in a reboot."""
        for fault in [*self.lab.faults]:
            if fault.name in ON_PROCESS and member.name in fault.members:
                member.signal(signal.SIGKILL)
                await self.lab.heal(fault)
        await member.stop()

    async def _require_return_after_repair(self, members: list[LabMember]) -> None:
        """A member that was cut off before its stop can return only once the network works."""
        for fault in [*self.lab.faults] if members else ():
            if fault.name not in _LASTING:
                await self.lab.heal(fault)
        for member in members:
            if not await self.writer.reaches(member, RETURN_S):
                self.trial.violations.append(f"{member.name} did not return after the repair.")
