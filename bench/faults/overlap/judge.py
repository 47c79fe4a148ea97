"""Compares what etcdscope said with what clients got and what was injected.

It reads only etcdscope's public JSON and the chat. README.md states the rules.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import Struct

from bench.faults.overlap.clients import Clients, Service, each_second
from bench.faults.overlap.naming import blames, is_named, members_in, why_hidden
from bench.faults.overlap.run import Answer, Message, Run, answer_at, answer_of

# The default waits of docs/notifications.md, and how much later a message may arrive.
WARNING_WAIT_SECONDS: Final = 60.0
CRITICAL_WAIT_SECONDS: Final = 10.0
ALLOWANCE_SECONDS: Final = 15.0
RECOVERY_SECONDS: Final = 100.0

RULES: Final = {
    "false-healthy": "never ok while a member fails its clients",
    "level": "the level agrees with what clients get",
    "false-outage": 'never "Quorum lost" while most writes succeed',
    "unnamed": "names every fault that is not hidden",
    "blamed": "blames no healthy member",
    "message-late": "bad service reaches the chat in time",
    "not-in-chat": "each lasting fault reaches the chat in time",
    "not-recovered": "healthy again after the repair",
}


class Naming(Struct, frozen=True):
    """``hidden``: why it cannot be observed. ``felt``: one of its members failed its clients."""

    fault: str
    named: bool
    hidden: str
    felt: bool


class Score(Struct, frozen=True):
    """``broken`` has each rule that was applied, with the sentences that say how it was broken."""

    level: str
    summary: str
    faults: list[Naming]
    broken: dict[str, list[str]]

    @property
    def is_right(self) -> bool:
        return not any(self.broken.values())


class DueMessage(Struct, frozen=True):
    """A period of bad service that calls for a message once it has lasted for ``wait`` seconds."""

    rule: str
    about: str
    began: float
    ended: float
    wait: float
    arrived: float | None

    @property
    def deadline(self) -> float:
        return self.began + self.wait + ALLOWANCE_SECONDS

    @property
    def is_late(self) -> bool:
        return self.ended >= self.deadline and (self.arrived or self.ended + 1) > self.deadline

    def __str__(self) -> str:
        if self.arrived is None:
            return f"{self.about}: no message in {self.ended - self.began:.0f} s"
        return f"{self.about}: after {self.arrived - self.began:.0f} s"


def score_check(run: Run) -> Score:
    answer = answer_of(run.check, run.check_ended)
    return _score(run, answer, [answer], [answer])


def score_agent(run: Run, *, with_chat: bool = True) -> Score:
    """Judge the level each second, blame until the repair, and naming just before the repair."""
    answers = run.agent_answers()
    final = answer_of(run.agent, run.repaired) if run.agent else answer_at(answers, run.repaired)
    sampled = [answer_at(answers, at) for at in each_second(run.faults[0].at, run.ended)]
    before_repair = [answer for answer in answers if answer.at <= run.repaired]
    score = _score(run, final, sampled, [*before_repair, final])
    if with_chat:
        late = [due for due in due_messages(run, run.repaired) if due.is_late]
        for rule in ("message-late", "not-in-chat"):
            score.broken[rule] = [str(due) for due in late if due.rule == rule]
        last = sampled[-1]
        score.broken["not-recovered"] = [] if last.level == "ok" else [last.summary]
    return score


def _score(run: Run, final: Answer, sampled: Sequence[Answer], said: Sequence[Answer]) -> Score:
    clients = run.clients()
    faults = namings(run, clients, final)
    blamed = (blame for answer in said for blame in blames(answer, run.faults, clients))
    healthy = [one for one in sampled if one.level == "ok" and clients.failing(one.at)]
    too_low = [one for one in sampled if not _level_agrees(one, clients)]
    lost = (one for one in sampled if "Quorum lost" in one.summary.partition("Before:")[0])
    too_grave = [one.at - run.faults[0].at for one in lost if clients.mostly_succeed(one.at)]
    broken = {
        "false-healthy": _describe(healthy, run, clients),
        "level": _describe(too_low, run, clients),
        "false-outage": [f"at {seconds:.0f} s" for seconds in too_grave[:1]],
        "unnamed": [one.fault for one in faults if not (one.named or one.hidden)],
        "blamed": list(dict.fromkeys(blamed)),
    }
    return Score(final.level, final.summary, faults, broken)


def namings(run: Run, clients: Clients, answer: Answer) -> list[Naming]:
    return [
        Naming(
            fault=str(fault),
            named=is_named(fault, answer),
            hidden=why_hidden(fault, run.faults, clients, answer.at),
            felt=any(clients.sustained(member, answer.at) for member in fault.members),
        )
        for fault in run.faults
    ]


def _level_agrees(answer: Answer, clients: Clients) -> bool:
    if clients.is_outage(answer.at):
        return answer.level == "critical"
    return answer.level in {"warning", "critical"} or not clients.failing(answer.at)


def _describe(wrong: Sequence[Answer], run: Run, clients: Clients) -> list[str]:
    if not wrong:
        return []
    first = wrong[0]
    truth = f"{', '.join(clients.failing(first.at))} failed"
    if clients.is_outage(first.at):
        truth = "no write completed"
    total = f", {len(wrong)} s in all" if len(wrong) > 1 else ""
    return [f"{first.level} at {first.at - run.faults[0].at:.0f} s while {truth}{total}"]


def due_messages(run: Run, until: float) -> Iterator[DueMessage]:
    """Yield the periods of bad service so far, each with the first message that covers it."""
    clients, start = run.clients(), run.faults[0].at
    alerts = [message for message in run.chat if message.level != "ok" and message.at >= start]
    critical = [message for message in alerts if message.level == "critical"]
    for began, ended in clients.outages(start, until):
        arrived = _first(critical)
        yield DueMessage("message-late", "outage", began, ended, CRITICAL_WAIT_SECONDS, arrived)
    for began, ended in clients.bad_episodes(run.members, start, until):
        arrived = _first(alerts)
        yield DueMessage("message-late", "bad service", began, ended, WARNING_WAIT_SECONDS, arrived)
    for fault in run.faults:
        if why_hidden(fault, run.faults, clients, until):
            continue
        arrived = _first([one for one in alerts if members_in(one.text) & {*fault.members}])
        for began, ended in clients.bad_episodes(fault.members, fault.at, until):
            yield DueMessage("not-in-chat", str(fault), began, ended, WARNING_WAIT_SECONDS, arrived)


def _first(messages: Sequence[Message]) -> float | None:
    return messages[0].at if messages else None


def awaits_message(run: Run, until: float) -> bool:
    """Return whether service is bad, and its message is neither there nor late yet."""
    return any(
        due.ended == until and due.arrived is None and until < due.deadline
        for due in due_messages(run, until)
    )


def has_reported_everything(run: Run, until: float) -> bool:
    """Return whether the agent names all faults that it can, and the chat has got a message."""
    faults = namings(run, run.clients(), answer_at(run.agent_answers(), until))
    return bool(run.chat) and all(fault.named or fault.hidden for fault in faults)


def has_recovered(run: Run, at: float) -> bool:
    clients = run.clients()
    served = all(clients.service(member, at) is Service.WELL for member in run.members)
    answered = all(clients.writes(member, at - 1.0, at) for member in run.members)
    return served and answered and run.agent_answers()[-1].level == "ok"
