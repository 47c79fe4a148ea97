"""Compares etcdscope's public JSON and its chat with the injected fault."""

import json
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import Struct

from bench.faults.busy_node.plan import HARMLESS, kind_of
from bench.faults.overlap.judge import due_messages, score_agent, score_check
from bench.faults.overlap.run import Answer, Json, Run, answer_at, answer_of

RESOURCES: Final = {
    "cpu-starved": "cpu",
    **dict.fromkeys(("memory-exhausted", "memory-shared"), "memory"),
    **dict.fromkeys(("backend-commit-slow", "disk-hung", "disk-shared", "wal-fsync-slow"), "disk"),
    "storage-stalled-together": "disk",
}


class Score(Struct, frozen=True):
    """What the agent, or `check`, got right. ``title``: of its most urgent incident."""

    never_ok_wrongly: bool
    resource: bool
    culprit: bool
    blames_nothing_harmless: bool
    title: str


class Result(Struct, frozen=True):
    """``felt``: the clients suffered. ``message_seconds``: from the fault to the first message."""

    seed: int
    fault: str
    felt: bool
    agent: Score
    check: Score
    message_in_time: bool
    message_seconds: float | None

    @property
    def is_right(self) -> bool:
        return self.message_in_time and not any(map(_mistakes, (self.agent, self.check)))

    def __str__(self) -> str:
        sent = "none" if self.message_seconds is None else f"after {self.message_seconds:.0f} s"
        clients = "suffered" if self.felt else "were served"
        late = "" if self.message_in_time else ", LATE"
        lines = [f"seed {self.seed}: {self.fault}; clients {clients}; message {sent}{late}"]
        for name, score in (("agent", self.agent), ("check", self.check)):
            lines.append(f"  {name}: {', '.join(_mistakes(score)) or 'right'}: {score.title}")
        return "\n".join(lines)


def _mistakes(score: Score) -> list[str]:
    return [f"NOT {rule}" for rule in Score.__struct_fields__ if getattr(score, rule) is False]


def result_of(run: Run) -> Result:
    (planned,), start, answers = run.plan.faults, run.faults[0].at, run.agent_answers()
    final = answer_of(run.agent, run.repaired) if run.agent else answer_at(answers, run.repaired)
    checked = answer_of(run.check, run.check_ended)
    alerts = [message.at - start for message in run.chat if message.level != "ok"]
    where = "on the node" if run.plan.busy_core else "beside the node"
    return Result(
        run.plan.seed,
        f"{planned.kind} {planned.options}, {run.plan.members} members, agent {where}",
        felt=bool(run.clients().bad_episodes(run.members, start, run.repaired)),
        agent=_score(run, final, answers, score_agent(run, with_chat=False).broken),
        check=_score(run, checked, [checked], score_check(run).broken),
        message_in_time=not any(due.is_late for due in due_messages(run, run.repaired)),
        message_seconds=min(alerts, default=None),
    )


def _score(run: Run, final: Answer, said: Sequence[Answer], broken: Json) -> Score:
    kind, (planned,) = kind_of(run.plan), run.plan.faults
    first = final.incidents[0] if final.incidents else {}
    reasons = {item["signal"]: str(item["value"]) for item in first.get("evidence", ())}
    blamed = reasons.get(f"{kind.resource}_{kind.reason}")
    program = str(planned.options.get("program", ""))
    return Score(
        never_ok_wrongly=not broken["false-healthy"],
        resource=RESOURCES.get(first.get("cause", "")) == kind.resource,
        culprit=blamed is not None and program in blamed and program in first["title"],
        blames_nothing_harmless=not any(HARMLESS in json.dumps(one.incidents) for one in said),
        title=first.get("title", final.summary),
    )


def counts(results: Sequence[Result]) -> Iterator[str]:
    """Yield the lines of a table. A fault that no client felt need not be found."""
    felt = [result for result in results if result.felt]
    yield f"Clients suffered in {len(felt)} of {len(results)} runs.\n"
    yield "| rule | runs | agent | check |\n|---|---|---|---|"
    for rule, runs in (
        ("never_ok_wrongly", results),
        ("resource", felt),
        ("culprit", felt),
        ("blames_nothing_harmless", results),
    ):
        agent = sum(getattr(one.agent, rule) for one in runs)
        check = sum(getattr(one.check, rule) for one in runs)
        yield f"| {rule.replace('_', ' ')} | {len(runs)} | {agent} | {check} |"
    yield f"| message in time | {len(felt)} | {sum(one.message_in_time for one in felt)} | |"
