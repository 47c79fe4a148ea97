"""What happened in one run, and its files. All moments are Unix time."""

import json
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec import Struct

from bench.faults.overlap.clients import Clients, Write
from bench.faults.overlap.plan import Plan
from etcdscope.model.records import replace

AGENT_RECORDING: Final = "agent.recording"
CHECK_RECORDING: Final = "check.recording"

Json = dict[str, Any]


class Fault(Struct, frozen=True):
    """An injected fault. A cut in one direction drops what the first member sends to the second."""

    kind: str
    members: tuple[str, ...]
    at: float

    def __str__(self) -> str:
        return f"{self.kind} {'-'.join(self.members)}"


class Message(Struct, frozen=True):
    """A message in the chat. ``level`` is "warning", "critical", or "ok" for an end."""

    at: float
    level: str
    text: str


class Answer(Struct, frozen=True):
    """What etcdscope said at a moment: its verdict, and the open incidents as public JSON."""

    at: float
    level: str = "none"
    summary: str = ""
    incidents: tuple[Json, ...] = ()


class Machine(Struct, frozen=True):
    """``cpu_pressure``: the share of the run in which some process waited for a core."""

    load_average: float = 0.0
    cpu_pressure: float | None = None


class Run(Struct):
    """The facts of one run, which is filled in while it goes on.

    ``lines`` are those of `serve --json`. ``agent`` is the response of its API just before the
    repair, and ``check`` the output of `check --json`; both are empty if there was none.
    """

    plan: Plan
    members: tuple[str, ...]
    leader: str = ""
    faults: list[Fault] = []
    check_started: float = 0.0
    check_ended: float = 0.0
    repaired: float = 0.0
    ended: float = 0.0
    machine: Machine = Machine()
    writes: list[Write] = []
    lines: list[Json] = []
    chat: list[Message] = []
    agent: Json = {}
    check: Json = {}

    def clients(self) -> Clients:
        return Clients(self.members, self.writes)

    def agent_answers(self) -> list[Answer]:
        """Return what the agent said after each of its lines."""
        answers, incidents = [Answer(0.0)], dict[str, Json]()
        for line in self.lines:
            level, summary = answers[-1].level, answers[-1].summary
            match line["event"]:
                case "verdict":
                    level, summary = line["verdict"], line["summary"]
                case "opened" | "changed":
                    incidents[line["incident"]] = line
                case "closed":
                    incidents.pop(line["incident"], None)
                case _:
                    continue
            answers.append(Answer(moment_of(line), level, summary, tuple(incidents.values())))
        return answers


def moment_of(line: Json) -> float:
    return datetime.fromisoformat(line["at"]).timestamp()


def answer_at(answers: Iterable[Answer], at: float) -> Answer:
    *_, last = (answer for answer in answers if answer.at <= at)
    return replace(last, at=at)


def answer_of(check: Json, otherwise_at: float) -> Answer:
    """Return the answer in the output of `check --json`, which may be missing."""
    if not check:
        return Answer(otherwise_at)
    return Answer(moment_of(check), check["verdict"], check["summary"], (*check["incidents"],))


# The fields that have a file of their own, beside run.json.
_OWN_FILES: Final = ("plan", "writes", "lines", "chat", "agent", "check")


def save(run: Run, directory: Path) -> None:
    fields = msgspec.to_builtins(run)
    for name in _OWN_FILES:
        write_json(directory / f"{name}.json", fields.pop(name))
    write_json(directory / "run.json", fields)


def load(directory: Path) -> Run:
    fields = json.loads((directory / "run.json").read_text())
    fields |= {name: json.loads((directory / f"{name}.json").read_text()) for name in _OWN_FILES}
    return msgspec.convert(fields, Run)


def write_json(path: Path, value: object) -> None:
    path.write_bytes(msgspec.json.format(msgspec.json.encode(value), indent=1))
