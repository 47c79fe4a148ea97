"""Injects one fault into all clusters at once, and scores what the agent reports."""

import asyncio
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from bench.capacity.fleet import FleetAgent, cluster_of
from bench.watcher import Line
from etcdscope_lab.cluster import Fault
from etcdscope_lab.process_usage import cpu_seconds, idle_seconds, resident_mb

RECOVERY_TIMEOUT_SECONDS: Final = 60.0
CAUSE_GOAL_SECONDS: Final = 6.0
# A request of the lab's own load has stalled if it took this long.
STALL_SECONDS: Final = 0.2
# The cost of a lasting fault is measured after this time, in which it is named and settles.
LASTING_AFTER_SECONDS: Final = 20.0


@dataclass(frozen=True)
class ZoneFault:
    """A fault of the lab, the members that it hits, and the right cause."""

    fault: str
    members: str
    cause: str


# A zone holds the same member of each cluster, whether that leads or follows.
ZONE_FAULTS: Final = {
    "killed": ZoneFault("kill", "m1", "member-down"),
    "frozen": ZoneFault("freeze", "m2", "member-frozen"),
    "isolated": ZoneFault("isolate", "m3", "member-isolated"),
    "unreachable": ZoneFault("client-cut", "m3", "member-unreachable"),
    "host-down": ZoneFault("host-cut", "m1", "member-down"),
    "slow-disk": ZoneFault("slow-disk", "m3", "wal-fsync-slow"),
    "quorum": ZoneFault("freeze", "m1,m2", "quorum-lost"),
}


@dataclass
class Score:
    """What an agent reported about one fault in each of its clusters.

    ``page_delays``, ``cause_delays``: seconds until the first page about the fault and until the
    right cause, for each cluster that got one. ``provisional``: the causes that the right incident
    gave for a faulty member before the right one. ``other_pages``: all else, by cause.
    """

    clusters: int
    page_delays: list[float] = field(default_factory=list)
    cause_delays: list[float] = field(default_factory=list)
    provisional: Counter[str] = field(default_factory=Counter)
    other_pages: Counter[str] = field(default_factory=Counter)

    @property
    def met(self) -> bool:
        return (
            len(self.cause_delays) == self.clusters
            and max(self.cause_delays) <= CAUSE_GOAL_SECONDS
            and not self.other_pages
        )


@dataclass(frozen=True)
class OutageResult:
    """The agent's CPU during the fault, the use of etcd's cores, and the agent's RSS at the end.

    ``lasting_cpu_percent``: from LASTING_AFTER_SECONDS on, or None if the fault ended sooner.
    ``stalls``: the seconds of the load's slow requests after the fault. Each real cluster gets the
    polls of many names, which can make it really slow.
    """

    cpu_percent: float
    lasting_cpu_percent: float | None
    etcd_cores_percent: float
    memory_mb: float
    score: Score
    recovered: bool
    stalls: Sequence[float]


async def run_outage(
    agent: FleetAgent, kind: ZoneFault, seconds: float, after_seconds: float
) -> OutageResult:
    """Keep the fault for this long, then heal it and wait for the recovery.

    Pages count until ``after_seconds`` after the recovery.
    """
    labs = [*dict.fromkeys(agent.clusters.values())]
    began, cpu_before, idle_before = time.time(), cpu_seconds(agent.pid), idle_seconds()
    injected = await asyncio.gather(*(lab.fault(kind.fault, kind.members) for lab in labs))
    await asyncio.sleep(min(seconds, LASTING_AFTER_SECONDS))
    remaining = seconds - LASTING_AFTER_SECONDS
    lasting = await agent.cpu_percent(remaining) if remaining > 0 else None
    passed = time.time() - began
    cpu = 100 * (cpu_seconds(agent.pid) - cpu_before) / passed
    busy = 100 * (1 - (idle_seconds() - idle_before) / passed)
    memory = resident_mb(agent.pid)
    await asyncio.gather(*(lab.heal() for lab in labs))
    healed = time.time()
    recovered = await agent.watcher.until(agent.all_healthy, RECOVERY_TIMEOUT_SECONDS)
    await asyncio.sleep(after_seconds)
    faults = {name: injected[labs.index(lab)] for name, lab in agent.clusters.items()}
    scored = score(agent.pages(began), faults, kind.cause)
    requests = (one for lab in labs if lab.load for one in lab.load.requests())
    stalls = [took for sent, took in requests if sent > healed and took > STALL_SECONDS]
    return OutageResult(cpu, lasting, busy, memory, scored, recovered, stalls)


def score(pages: Sequence[Line], faults: Mapping[str, Fault], cause: str) -> Score:
    """Score the pages against the fault of each cluster.

    A second incident is another page. So is a page that blames a healthy member or the whole
    cluster, and a wrong cause that follows the right one.
    """
    result = Score(len(faults))
    for name, fault in faults.items():
        at = fault.at.timestamp()
        distinct = _distinct([page for page in pages if cluster_of(page) == name])
        since = [page for page in distinct if page.at >= at]
        about_fault = [page for page in since if _member(page) in fault.members]
        rights = (
            page
            for page in since
            if page.body["cause"] == cause and _member(page) in (None, *fault.members)
        )
        right = next(rights, None)
        accepted = []
        if lead := right or next(iter(about_fault), None):
            accepted = [
                page
                for page in about_fault
                if page.body["incident"] == lead.body["incident"]
                and (right is None or since.index(page) < since.index(right))
            ]
            result.provisional.update(page.body["cause"] for page in accepted)
            result.page_delays.append([*accepted, lead][0].at - at)
        if right:
            accepted.append(right)
            result.cause_delays.append(right.at - at)
        result.other_pages.update(page.body["cause"] for page in distinct if page not in accepted)
    return result


def _distinct(pages: Sequence[Line]) -> list[Line]:
    """Drop the pages that repeat an incident's cause and member."""
    first: dict[tuple[str, str, str | None], Line] = {}
    for page in pages:
        first.setdefault((page.body["incident"], page.body["cause"], _member(page)), page)
    return [*first.values()]


def _member(page: Line) -> str | None:
    member: str | None = page.body["subject"].get("member")
    return member
