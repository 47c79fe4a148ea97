"""The pages that a receiver got, and the real problems that can account for them."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf

from tests.simulation.truth import OF_NODES, Fault, Kind, Truth

from etcdscope.agent.sinks.notification import Notification
from etcdscope.model.finding import SELF
from etcdscope.model.incident import EventKind, Incident

# The documented times for which planned work does not page.
SHUTDOWN_GRACE_SECONDS, START_GRACE_SECONDS = 300.0, 60.0
# So many graceful stops of one member are a loop, and no longer planned.
RESTART_LOOP_STOPS = 3
# Planned work may page if another fault is this near, since that ends its grace.
NEAR_SECONDS = 30.0
APISERVER_RESTART_SECONDS = 45.0
SPACE = (Kind.NEARLY_FULL, Kind.NOSPACE)


@dataclass
class Thread:
    """The notifications of one incident, from its page until it is resolved."""

    updates: list[tuple[float, Incident]] = field(default_factory=list)
    closed_at: float = inf
    merged: bool = False

    def pages(self) -> Iterator[tuple[float, Incident]]:
        """Yield the first notification, and each escalation to another cause."""
        yield self.updates[0]
        for (_, before), (at, after) in pairwise(self.updates):
            if after.severity > before.severity and after.cause != before.cause:
                yield at, after

    def between(self, start: float, end: float) -> Iterator[Incident]:
        """Yield the versions that the receiver had open at some time in this span."""
        ends = [*(at for at, _ in self.updates[1:]), self.closed_at]
        for (at, incident), until in zip(self.updates, ends, strict=True):
            if at <= end and start < until:
                yield incident


def threads_of(notifications: Sequence[tuple[float, Notification]]) -> list[Thread]:
    """Return the threads about the cluster; those about the agent itself are left out."""
    threads: list[Thread] = []
    open_threads: dict[str, Thread] = {}
    for at, notification in notifications:
        incident = notification.about
        if incident.subject.kind == SELF.kind and incident.cause != "cluster-unobserved":
            continue
        if notification.kind is EventKind.CLOSED:
            if thread := open_threads.pop(incident.id, None):
                thread.closed_at, thread.merged = at, not notification.resolved
            continue
        if incident.id not in open_threads:
            threads.append(open_threads.setdefault(incident.id, Thread()))
        open_threads[incident.id].updates.append((at, incident))
    return threads


def blamed_members(incident: Incident) -> set[str]:
    """Return the ids of the members that an incident is about. Of a link, these are both ends."""
    subject = incident.subject
    ends = {subject.name, subject.to} - {""} if subject.kind in ("member", "link") else set()
    return ends | {*incident.failed_together}


def names(incident: Incident, fault: Fault) -> bool:
    """Return whether a page leads its reader to this fault."""
    if fault.kind in (Kind.NO_QUORUM, Kind.REQUESTS_FAIL):
        return incident.severity.name == "CRITICAL"
    if fault.kind in SPACE:
        return incident.cause.startswith("quota-")
    is_of_disk = fault.kind in (Kind.SLOW_DISK, Kind.HUNG_DISK)
    if not fault.members or (is_of_disk and incident.cause == "storage-stalled-together"):
        return True
    # All members that the agent cannot reach share one incident, whose summary lists them.
    if (blamed := blamed_members(incident)) and incident.cause != "member-unreachable":
        return bool(blamed & fault.members)
    listed = incident.summary.partition(", but ")[0] if blamed else incident.summary
    return any(re.search(rf"\b{name}\b", listed) for name in fault.member_names)


@dataclass
class Problem:
    """All episodes of one fault. ``allowed_pages`` is 0 for planned work."""

    episodes: list[Fault]
    allowed_pages: int

    def accounts_for(self, incident: Incident, start: float, end: float) -> bool:
        """Return whether it can be the reason for a page, by its episodes within this span."""
        fault = self.episodes[0]
        if not any(episode.overlaps(start, end) for episode in self.episodes):
            return False
        if fault.kind in OF_NODES:
            is_about_it = incident.subject.name in ("", *fault.members)
            return is_about_it and incident.cause.startswith(("apiserver-", "node-"))
        if incident.cause == "quorum-lost":
            return fault.kind is Kind.NO_QUORUM
        if fault.kind in SPACE or incident.cause.startswith("quota-"):
            return fault.kind in SPACE and incident.cause.startswith("quota-")
        blamed = blamed_members(incident)
        # Reads through a healthy member wait for its leader, too.
        return not blamed or incident.cause == "read-index-slow" or bool(blamed & fault.members)


def problems_of(truth: Truth) -> list[Problem]:
    by_fault: dict[object, list[Fault]] = {}
    for fault in truth.faults:
        if fault.kind is not Kind.AGENT_PAUSED:
            by_fault.setdefault((fault.kind, fault.members), []).append(fault)
    unplanned = [
        fault for faults in by_fault.values() for fault in faults if not is_planned(fault, truth)
    ]

    def may_page(fault: Fault) -> bool:
        near = fault.start - NEAR_SECONDS, fault.end + NEAR_SECONDS
        return any(other.overlaps(*near) for other in unplanned)

    return [Problem(faults, min(sum(map(may_page, faults)), 2)) for faults in by_fault.values()]


def is_planned(fault: Fault, truth: Truth) -> bool:
    duration = min(fault.end, truth.now) - fault.start
    if fault.kind is Kind.NEVER_STARTED:
        return duration < START_GRACE_SECONDS
    if fault.kind is Kind.APISERVER_DOWN:
        return duration < APISERVER_RESTART_SECONDS
    stops = truth.of(Kind.STOPPED)
    if fault.kind is Kind.NO_QUORUM:  # the restart of a single member
        during = [stop for stop in stops if stop.overlaps(fault.start, fault.start)]
        brief = truth.has_one_voter and duration < START_GRACE_SECONDS
        return brief and any(is_planned(stop, truth) for stop in during)
    if any(pause.overlaps(fault.start, fault.start + 1) for pause in truth.of(Kind.AGENT_PAUSED)):
        return False  # an agent that has not seen the shutdown must take it for a crash
    so_far = sum(stop.members == fault.members and stop.start <= fault.start for stop in stops)
    return fault in stops and duration < SHUTDOWN_GRACE_SECONDS and so_far < RESTART_LOOP_STOPS


def is_stop_of_the_only_voter(fault: Fault, truth: Truth) -> bool:
    """Until its grace is over, nothing tells this outage from a restart."""
    stops = (stop for stop in truth.of(Kind.STOPPED) if stop.overlaps(fault.start, fault.start))
    return fault.kind is Kind.NO_QUORUM and truth.has_one_voter and any(stops)


def unaccounted(candidates: Sequence[Sequence[Problem]]) -> list[int]:
    """Assign each page to one of its candidates, and return the numbers of the pages left over."""
    assigned: dict[tuple[int, int], int] = {}  # by problem and place: the page

    def assign(page: int, tried: set[tuple[int, int]]) -> bool:
        for place in ((id(p), n) for p in candidates[page] for n in range(p.allowed_pages)):
            if place not in tried:
                tried.add(place)
                if place not in assigned or assign(assigned[place], tried):
                    assigned[place] = page
                    return True
        return False

    return [page for page in range(len(candidates)) if not assign(page, set())]
