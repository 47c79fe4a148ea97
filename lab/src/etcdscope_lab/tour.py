"""The demo's tour of five faults: inject one, wait until the agent names its cause, undo it."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Incident, Level
from etcdscope_lab.cluster import Fault, Lab
from etcdscope_lab.spec import LabError

# The target "a majority, preferably of members that were not killed before": a member that is
# killed twice is rightly reported as an incident of its own.
NOT_KILLED_BEFORE: Final = "not-killed-before"


@dataclass(frozen=True, slots=True)
class TourFault:
    """A fault of the lab, and the id of the cause that the agent should name for it."""

    fault: str
    target: str  # as `lab fault` takes it, or NOT_KILLED_BEFORE
    expected: str
    action: str  # {members}
    explanation: str
    options: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class TourStop:
    """One step of the tour. ``fallback``: for machines that cannot inject the first (not root)."""

    name: str
    fault: TourFault
    fallback: TourFault | None = None


@dataclass(frozen=True, slots=True)
class TourTiming:
    """Seconds: at most until the cause is named and until the incident closes; pauses to read."""

    detection: float = 20.0
    recovery: float = 60.0
    reading: float = 15.0
    pause: float = 5.0


@dataclass(frozen=True, slots=True)
class StopResult:
    """What the agent reported for one fault, and when; None: not in time.

    ``detected_after`` and ``named_after`` count from the fault, ``closed_after`` from its end.
    """

    stop: str
    fault: str
    members: tuple[str, ...]
    expected: str
    detected_after: float | None
    cause: str = ""
    named_after: float | None = None
    closed_after: float | None = None

    @property
    def correct(self) -> bool:
        return self.cause == self.expected


SLOW: Final = TourTiming()
FAST: Final = TourTiming(reading=1.5, pause=0.5)

STOPS: Final = (
    TourStop(
        "kill",
        TourFault(
            "kill",
            "leader",
            "member-down",
            "Killing the leader {members}, as a crash does",
            "Its host refuses connections at once, so the failure is detected without a timeout.",
        ),
    ),
    TourStop(
        "freeze",
        TourFault(
            "freeze",
            "follower",
            "member-frozen",
            "Freezing {members}, like a paused virtual machine",
            "Its ports accept connections but nothing answers: frozen, not down.",
        ),
    ),
    TourStop(
        "isolate",
        TourFault(
            "isolate",
            "leader",
            "member-isolated",
            "Cutting the leader {members} off from its peers",
            "It still answers clients and calls itself leader, until the others elect a new one.",
        ),
        TourFault(
            "unstarted",
            "",
            "member-never-started",
            "Adding a voter {members} that never starts",
            "Three members run as before, but the quorum is now three of four.",
        ),
    ),
    TourStop(
        "slow",
        TourFault(
            "slow-disk",
            "leader",
            "wal-fsync-slow",
            "Slowing the disk of the leader {members}",
            "Every write waits for the leader's disk. The other disks are fast.",
        ),
        TourFault(
            "fragment",
            "",
            "db-fragmented",
            "Writing many keys and deleting them again",
            "etcd keeps the free pages: the file stays large until it is defragmented.",
        ),
    ),
    TourStop(
        "quorum",
        TourFault(
            "kill",
            NOT_KILLED_BEFORE,
            "quorum-lost",
            "Killing two of three members: {members}",
            "This is one incident with one cause, not seven alerts.",
        ),
    ),
)


class IncidentTracker:
    """Follows the agent's incidents, so that the tour can wait for them. Times in Unix seconds."""

    def __init__(self) -> None:
        self.open: dict[str, Incident] = {}  # by id, without notes (severity info)
        self.level: Level | None = None
        self.detected: float | None = None  # first incident since `reset`
        self.named: dict[str, float] = {}  # cause → when an incident first had it
        self.closed: dict[str, float] = {}  # cause → when no incident had it any more
        self._changed = asyncio.Event()

    def receive(self, events: Sequence[Event]) -> None:
        """Take what one evaluation of the agent reported."""
        for event in events:
            self._take(event)
        if events:
            self._changed.set()

    def _take(self, event: Event) -> None:
        if event.verdict is not None:
            self.level = event.verdict.level
        incident = event.incident
        if incident is None:
            return
        before = self.open.pop(incident.id, None)
        if event.kind is not EventKind.CLOSED and incident.severity > Severity.INFO:
            self.open[incident.id] = incident
            self.named.setdefault(incident.cause, event.at)
            if before is None and self.detected is None:
                self.detected = event.at
        if before and self.incident(before.cause) is None:  # closed, or now has another cause
            self.closed[before.cause] = event.at

    def reset(self) -> None:
        """Forget all times; open incidents stay open."""
        self.detected = None
        self.named.clear()
        self.closed.clear()

    def incident(self, cause: str) -> Incident | None:
        """Return the open incident with that cause."""
        return next((i for i in self.open.values() if i.cause == cause), None)

    def worst(self) -> Incident | None:
        return max(self.open.values(), key=lambda i: (i.severity, i.confidence), default=None)

    async def wait(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Wait for a condition on what was reported; return False after ``timeout_s``."""
        try:
            async with asyncio.timeout(timeout_s):
                while not condition():
                    self._changed.clear()
                    await self._changed.wait()
        except TimeoutError:
            return False
        return True


ShowCaption = Callable[[str, str], None]


async def visit(
    stop: TourStop,
    lab: Lab,
    tracker: IncidentTracker,
    timing: TourTiming,
    show_caption: ShowCaption,
    killed: frozenset[str] = frozenset(),
) -> StopResult:
    """Inject the fault of this stop, wait for the agent, undo it, wait until all is healthy."""
    tracker.reset()
    planned, fault = await _inject(stop, lab, show_caption, killed)
    injected = fault.at.timestamp()
    members = " and ".join(fault.members)
    action = f"{planned.action.format(members=members)}."
    show_caption(action, planned.explanation)
    await tracker.wait(lambda: tracker.incident(planned.expected) is not None, timing.detection)
    incident = tracker.incident(planned.expected) or tracker.worst()
    detected = _since(injected, tracker.detected)
    show_caption(action, _detected(detected, incident))
    await asyncio.sleep(timing.reading)
    cause = incident.cause if incident else ""
    closed = await _heal(fault, cause, lab, tracker, timing, show_caption)
    await lab.ready()
    await asyncio.sleep(timing.pause)
    return StopResult(
        stop=stop.name,
        fault=fault.name,
        members=fault.members,
        expected=planned.expected,
        detected_after=detected,
        cause=cause,
        named_after=_since(injected, tracker.named.get(cause)),
        closed_after=closed,
    )


async def _inject(
    stop: TourStop, lab: Lab, show_caption: ShowCaption, killed: frozenset[str]
) -> tuple[TourFault, Fault]:
    async def inject(planned: TourFault) -> tuple[TourFault, Fault]:
        target = planned.target
        if target == NOT_KILLED_BEFORE:
            target = _majority(lab, killed)
        show_caption(f"Next: {planned.fault} {target}".rstrip() + " …", "")
        return planned, await lab.fault(planned.fault, target, **planned.options)

    try:
        return await inject(stop.fault)
    except LabError:
        if stop.fallback is None:
            raise
        return await inject(stop.fallback)


async def _heal(
    fault: Fault,
    cause: str,
    lab: Lab,
    tracker: IncidentTracker,
    timing: TourTiming,
    show_caption: ShowCaption,
) -> float | None:
    """Undo the fault; return the seconds until the incident closed, None if it stays open."""
    members = " and ".join(fault.members) or "the cluster"
    start = datetime.now(UTC).timestamp()
    show_caption(f"Healing {members} …", "")
    await lab.heal(fault)
    show_caption(f"Healed {members}.", "The incident closes when every member is healthy.")
    if cause:
        await tracker.wait(lambda: tracker.incident(cause) is None, timing.recovery)
    after = _since(start, tracker.closed.get(cause))
    show_caption("The incident is open." if after is None else f"Closed after {after:.1f} s.", "")
    return after


def _majority(lab: Lab, killed: frozenset[str]) -> str:
    ordered = sorted(lab.members, key=lambda member: (member.name in killed, member.name))
    return ",".join(member.name for member in ordered[: len(ordered) // 2 + 1])


def _since(start: float, at: float | None) -> float | None:
    return None if at is None else max(at - start, 0.0)


def _detected(after: float | None, incident: Incident | None) -> str:
    if after is None or incident is None:
        return "Nothing was detected."
    return f"Detected in {after:.1f} s: {incident.cause}. {incident.summary}."
