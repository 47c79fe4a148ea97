"""The results as text: a line for each seed, a timeline of a run, and the counts."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec import Struct

from bench.faults.overlap.clients import TIMEOUT_SECONDS, Service, each_second
from bench.faults.overlap.judge import RULES, Naming, Score, score_agent, score_check
from bench.faults.overlap.run import Machine, Run, answer_of, moment_of
from bench.markdown import table

_SERVICE: Final = {Service.WELL: "well", Service.BADLY: "badly", Service.NOT_AT_ALL: "not at all"}
_FAULT_GROUPS: Final[dict[str, Callable[[Naming], bool]]] = {
    "faults that clients felt: named": lambda one: one.felt and not one.hidden,
    "faults that clients did not feel: named": lambda one: not one.felt and not one.hidden,
    "hidden faults: named": lambda one: bool(one.hidden),
}


class Result(Struct, frozen=True):
    """``clients``: the service just before the repair. ``scores``: by "agent" and "check"."""

    seed: int
    cluster: str
    faults: str
    clients: str
    scores: dict[str, Score]
    fault_seconds: float
    recovery_seconds: float
    check_seconds: float
    machine: Machine

    @property
    def is_right(self) -> bool:
        return all(score.is_right for score in self.scores.values())

    def __str__(self) -> str:
        parts = [f"seed {self.seed}: {self.cluster}", self.faults, f"clients: {self.clients}"]
        for observer, score in self.scores.items():
            wrong = (f"{rule} ({'; '.join(how)})" for rule, how in score.broken.items() if how)
            hidden = "".join(f" [hidden: {one.fault}]" for one in score.faults if one.hidden)
            parts.append(f"{observer}: {', '.join(wrong) or 'right'}{hidden}")
        load, pressure = self.machine.load_average, self.machine.cpu_pressure
        parts.append(f"load {load}" + (f", CPU pressure {pressure:.0%}" if pressure else ""))
        return " | ".join(parts)


def result_of(run: Run, *, replayed: bool = False) -> Result:
    """Judge a run. A replay has only the agent's verdicts and incidents."""
    plan, clients = run.plan, run.clients()
    scores = {"agent": score_agent(run, with_chat=not replayed)}
    if not replayed:
        scores["check"] = score_check(run)
    unrepaired = run.repaired - TIMEOUT_SECONDS  # the repair lets later writes complete
    faults = (
        " ".join((str(fault), *(f"{name}={value}" for name, value in planned.options.items())))
        for fault, planned in zip(run.faults, plan.faults, strict=True)
    )
    return Result(
        seed=plan.seed,
        cluster=f"{plan.members} x {plan.etcd}, {plan.heartbeat_ms}/{plan.election_ms} ms,"
        f" {plan.rights or 'no auth'}{', busy core' if plan.busy_core else ''}",
        faults=f"{' + '.join(faults)} (leader {run.leader})",
        clients=_describe({name: clients.sustained(name, unrepaired) for name in run.members}),
        scores=scores,
        fault_seconds=round(run.repaired - run.faults[-1].at, 1),
        recovery_seconds=round(run.ended - run.repaired, 1),
        check_seconds=round(run.check_ended - run.check_started, 1),
        machine=run.machine,
    )


def _describe(services: dict[str, Service]) -> str:
    groups = {
        words: [member for member, its in services.items() if its is service]
        for service, words in _SERVICE.items()
    }
    return ", ".join(f"{' '.join(names)} {words}" for words, names in groups.items() if names)


def counts(results: Sequence[Result]) -> str:
    """Return a table with the runs that kept each rule, and the faults that were named."""
    observers = [*results[0].scores]
    columns = [dict(_count([result.scores[name] for result in results])) for name in observers]
    rows = ((title, *(column.get(title, "") for column in columns)) for title in columns[0])
    return table((f"{len(results)} runs", *observers), rows)


def _count(scores: Sequence[Score]) -> Iterator[tuple[str, object]]:
    for rule in scores[0].broken:
        yield RULES[rule], sum(not score.broken[rule] for score in scores)
    yield "right in all of these", sum(score.is_right for score in scores)
    all_named = (all(fault.named for fault in score.faults) for score in scores)
    yield "names every fault, hidden ones too", sum(all_named)
    for title, belongs in _FAULT_GROUPS.items():
        faults = [fault for score in scores for fault in score.faults if belongs(fault)]
        yield title, f"{sum(fault.named for fault in faults)} of {len(faults)}"


def timeline(run: Run) -> str:
    """Return all that happened in order, in seconds from the first fault."""
    check = answer_of(run.check, run.check_ended)
    events = [
        *((fault.at, f"FAULT   {fault}") for fault in run.faults),
        *_service_changes(run),
        *_agent_lines(run),
        *((one.at, f"chat    {one.text.replace(chr(10), ' / ')}") for one in run.chat),
        (run.check_started, "check   starts"),
        (check.at, f"check   {check.level}: {check.summary}"),
        *((check.at, f"check   {one['cause']}: {one['summary']}") for one in check.incidents),
        (run.repaired, "REPAIR"),
    ]
    events.sort(key=lambda event: event[0])
    start = run.faults[0].at
    return "".join(f"{at - start:6.1f}  {text}\n" for at, text in events)


def _service_changes(run: Run) -> Iterator[tuple[float, str]]:
    clients, before = run.clients(), ""
    for at in each_second(min(write.sent for write in run.writes), run.ended):
        now = _describe({member: clients.service(member, at) for member in run.members})
        if now != before:
            yield at, f"clients {now}"
        before = now


def _agent_lines(run: Run) -> Iterator[tuple[float, str]]:
    for line in run.lines:
        if line["event"] == "verdict":
            yield moment_of(line), f"agent   {line['verdict']}: {line['summary']}"
        elif "incident" in line:
            what = f"{line['event']} {line['cause']} {line['severity']}"
            yield moment_of(line), f"agent   {what}: {line['summary']}"
