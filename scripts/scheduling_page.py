"""Generates docs/scheduling.md from the rules, and the intervals in the package's docstring."""

import inspect
import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from etcdscope.agent.sources.certificates import CertificatesSource
from etcdscope.agent.sources.members import MembersSource
from etcdscope.agent.sources.metrics import MetricsSource
from etcdscope.agent.sources.ports import PortsSource
from etcdscope.agent.sources.probe import ProbeSource
from etcdscope.agent.sources.raft_status import RaftStatusSource
from etcdscope.agent.sources.status import WITH_RAFT_STATUS
from etcdscope.core.scheduling import depth, evaluations, polls
from etcdscope.core.scheduling.activity import Activity
from etcdscope.core.scheduling.profile import CHECK, FEW_CLUSTERS, FLEET, FLEET_CHECK, SINGLE
from etcdscope.core.scheduling.state import (
    SETTLED_AFTER_SECONDS,
    TRANSITIONS,
    TRIAGE_SECONDS,
    ClusterPace,
    ClusterSchedule,
    MemberEvent,
    MemberPace,
)
from etcdscope.model.records import replace
from etcdscope.model.source import (
    FLEET_HEARTBEAT_SECONDS,
    FLEET_SCRAPE_SECONDS,
    STEADY_SCRAPE_SECONDS,
    SourceName,
)

ROOT = Path(__file__).parent.parent
PAGE = ROOT / "docs/scheduling.md"
PACKAGE = ROOT / "src/etcdscope/core/scheduling/__init__.py"
ENDPOINT = "member"
INTERVALS = {
    SourceName.RAFTVARS: RaftStatusSource.schedule,
    SourceName.STATUS: WITH_RAFT_STATUS,
    SourceName.PROBE: ProbeSource.schedule,
    SourceName.METRICS: replace(MetricsSource.schedule, fleet_interval=FLEET_SCRAPE_SECONDS),
    SourceName.MEMBERS: MembersSource.schedule,
    SourceName.PORTS: PortsSource.schedule,
    SourceName.CERTIFICATE: CertificatesSource.schedule,
}
_STEADY = ClusterSchedule(members={ENDPOINT: MemberPace.COVERED})
_IN_TRIAGE = ClusterSchedule(lacks_slot=True).after_event(ENDPOINT, MemberEvent.TIMED_OUT, 0.0)
SITUATIONS = {
    "steady": _STEADY,
    "covered": replace(_STEADY, activity=Activity(has_problem=True)),
    "routine": ClusterSchedule(),
    "fast": ClusterSchedule(suspects_fault=True),
    "rationed, in triage": _IN_TRIAGE,
    "rationed, unresponsive": _IN_TRIAGE.after_event(ENDPOINT, MemberEvent.TRIAGE_ENDED, 0.0),
}

TEXT = """\
# When etcdscope polls and evaluates

`make docs` generates this document from the rules in `src/etcdscope/core/scheduling/`.
[The design notes](contributing/internals.md#the-canary-read) explain the canary read, the process
budget, and the turns for which the polls and evaluations of a fleet may have to wait.

## Seconds between two polls

The second figure is that of a fleet, which is a process with more than {few} clusters.
A *covered* member also gets its canary read every second. In a fleet, the members of a cluster
take turns, so that each gets it every {canary:g} s.
A cluster is *steady* if all its members are covered, no fault is suspected, and no warning is open.
A risk that harms no client, such as a certificate that expires, counts only for ten minutes.
A member is *impaired* if it responds but fails its clients, and an incident says that it is
isolated or has a slow disk. No other fault may harm clients, or need frequent polls.
A rationed cluster with missing or impaired members is *settled* if an incident names each of them,
and no fault has changed for {settled:g} s. It is then steady too, if its other members are covered.
[The scrape interval](usage.md#scrape-interval) can be changed.

{intervals}

## States

{clusters}

A member in triage or unresponsive is *missing*. A triage lasts at most {triage:g} s.

{members}

## The next poll

The first rule that applies decides. For a covered member, and in a rationed cluster:

{sparing}

For all others:

{full}

## The next evaluation

{profiles}

A state change, such as a failed poll or a new leader, is evaluated within half a second.
Otherwise the earliest deadline decides. A stable cluster that nobody views waits for a scrape,
so a steady one is evaluated every {steady:g} s.

{deadlines}

In a rationed cluster:

{rationed}

## What an evaluation renews

The first rule that applies decides. The result is recorded, so [a replay](replay.md) does the same.
`availability` runs the detectors of liveness, of quorum and of open findings, and `affected` also
those that [are due](contributing/internals.md#work-follows-change).
`verdict` and `readings` run none.

{depths}
"""


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    lines = (head, ("---",) * len(head), *rows)
    return "\n".join(f"| {' | '.join(map(str, line))} |" for line in lines)


def described(rule: Callable[..., object]) -> tuple[str, str]:
    """Return a rule's name, and its docstring with the values of its constants."""
    text, constants = " ".join((rule.__doc__ or "").split()), vars(inspect.getmodule(rule))
    return f"`{rule.__name__}`", re.sub(r"\w+_SECONDS", lambda m: f"{constants[m[0]]:g} s", text)


def rules(listed: Iterable[Callable[..., object]]) -> str:
    return table(("rule", "meaning"), map(described, listed))


def interval(schedule: ClusterSchedule, source: SourceName) -> str:
    last = polls.LastPoll(
        source, ENDPOINT, INTERVALS[source], started=0.0, steady=schedule.is_steady
    )
    due = (polls.next_poll(replace(schedule, profile=p), last, 0.0).at for p in (SINGLE, FLEET))
    return "; ".join(dict.fromkeys(f"{seconds:g}" for seconds in due))


def words(name: str) -> str:
    return name.lower().replace("_", " ").replace("heartbeat", "canary read")


def transitions(pace: MemberPace) -> str:
    return "<br>".join(f"{words(e.name)} → {words(to.name)}" for e, to in TRANSITIONS[pace].items())


def page() -> str:
    return TEXT.format(
        few=FEW_CLUSTERS,
        steady=STEADY_SCRAPE_SECONDS,
        triage=TRIAGE_SECONDS,
        canary=FLEET_HEARTBEAT_SECONDS,
        settled=SETTLED_AFTER_SECONDS,
        intervals=table(
            ("source", *SITUATIONS),
            ((s.reads, *(interval(one, s) for one in SITUATIONS.values())) for s in INTERVALS),
        ),
        clusters=table(("cluster", "meaning"), ((words(p.name), p.value) for p in ClusterPace)),
        members=table(
            ("member", "meaning", "transitions"),
            ((words(pace.name), pace.value, transitions(pace)) for pace in MemberPace),
        ),
        sparing=rules(polls.SPARING_RULES),
        full=rules(polls.FULL_RULES),
        profiles=table(
            ("profile", "tick, s", "between verdicts, s", "round unless steady, s"),
            (
                (p.name, p.tick, p.verdict_interval, p.round_interval)
                for p in (CHECK, FLEET_CHECK, SINGLE, FLEET)
            ),
        ),
        deadlines=rules(evaluations.DEADLINES),
        rationed=rules(evaluations.RATIONED_DEADLINES),
        depths=table(
            ("rule", "meaning", "depth"),
            ((*described(rule), f"`{result}`") for rule, result in depth.DEPTH_RULES),
        ),
    )


def package_docstring() -> str:
    rows: list[Sequence[object]] = [("source", "usual", "fleet", "fast", "covered", "timeout")]
    for source, one in INTERVALS.items():
        seconds = one.interval, one.fleet_interval, one.fast_interval, one.covered_interval
        rows.append((source.name, *seconds, one.timeout))
    lines = ("    " + "".join(f"{cell or '-':<13}" for cell in row).rstrip() for row in rows)
    return PACKAGE.read_text().partition("    source")[0] + "\n".join(lines) + '\n"""\n'


if __name__ == "__main__":
    PAGE.write_text(page())
    PACKAGE.write_text(package_docstring())
