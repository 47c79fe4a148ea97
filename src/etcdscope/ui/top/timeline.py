"""The recent past of one cluster: a snapshot every second, and the events between them."""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from etcdscope.agent.views.shapes import TrafficObject
from etcdscope.agent.views.traffic import traffic
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import BlindSpot
from etcdscope.model.incident import Event, EventKind, Incident, Verdict
from etcdscope.model.public.retrospect import at_its_worst
from etcdscope.ui.top.keyspace import KeyspaceQuery, KeyspaceStatus, latest_count

if TYPE_CHECKING:
    from etcdscope.model.timeseries.window import Window

# One hour; a snapshot of three members takes 2 kB.
KEPT = 3600
# Events of incidents, including closed ones.
REMEMBERED = 500


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """The state of a cluster at one time. ``stale``: it is only the last one that is known."""

    at: float
    verdict: Verdict
    incidents: tuple[Incident, ...] = ()
    blind_spots: tuple[BlindSpot, ...] = ()
    traffic: TrafficObject | None = None
    stale: bool = False


@dataclass(frozen=True, slots=True)
class IncidentEvent:
    """A change of an incident. ``incident``: its state after the change."""

    at: float
    kind: EventKind
    incident: Incident


class Timeline:
    """Snapshots and events of one cluster.

    ``keys``: returns the number and size of its keys. ``counts``: the command that counts them.
    """

    def __init__(
        self, name: str = "", kept: int = KEPT, *, counts: str = "etcdscope registry"
    ) -> None:
        self.name = name
        self.now: ClusterSnapshot | None = None
        self.trouble = ""  # why there are no updates at the moment
        self.clock_offset = 0.0  # seconds by which our clock is ahead of that of the snapshots
        self._traffic: tuple[int, TrafficObject] | None = None  # with its second
        self.keys: KeyspaceQuery = self._counted
        self._counts = counts
        self._window: Window | None = None
        self.events: deque[IncidentEvent] = deque(maxlen=REMEMBERED)
        self._snapshots: deque[ClusterSnapshot] = deque(maxlen=kept)

    def publish(self, events: Sequence[Event], state: State) -> None:
        self._window = state.window
        if state.verdict is not None:
            now, spots = state.window.now, state.judged.blind_spots
            if self._traffic is None or self._traffic[0] != int(now):
                self._traffic = int(now), traffic(state)
            self.add(ClusterSnapshot(now, state.verdict, state.incidents, spots, self._traffic[1]))
        self.add_events(events)

    async def _counted(self) -> KeyspaceStatus:
        return latest_count(self._window, self._counts)

    def add(self, snapshot: ClusterSnapshot) -> None:
        """Add the current state. One snapshot a second is kept, and one for each change."""
        while self._snapshots and self._snapshots[-1].at > snapshot.at:  # the clock was set back
            self._snapshots.pop()
        last = self._snapshots[-1] if self._snapshots else None
        if (
            last is None
            or int(last.at) != int(snapshot.at)
            or _without_numbers(last) != _without_numbers(snapshot)
        ):
            self._snapshots.append(snapshot)
        self.now = snapshot

    def add_events(self, events: Iterable[Event]) -> None:
        """Add the events of incidents. A closed incident is kept at its worst."""
        for event in events:
            if (incident := event.incident) is None:
                continue
            if not incident.open:
                earlier = (one.incident for one in self.events_of(incident.id, event.at))
                incident = at_its_worst([*earlier, incident])
            self.events.append(IncidentEvent(event.at, event.kind, incident))

    def at(self, when: float | None) -> ClusterSnapshot | None:
        """Return the snapshot at a time, or the current one."""
        if when is None or not self._snapshots:
            return self.now
        after = bisect_right(self._snapshots, when, key=lambda m: m.at)
        return self._snapshots[max(after - 1, 0)]

    @property
    def began(self) -> float:
        """Return the time of the first snapshot; unix seconds."""
        return self._snapshots[0].at if self._snapshots else 0.0

    def between(self, begin: float, end: float) -> list[ClusterSnapshot]:
        first = bisect_left(self._snapshots, begin, key=lambda m: m.at)
        last = bisect_right(self._snapshots, end, key=lambda m: m.at)
        found = [self._snapshots[i] for i in range(first, last)]
        if self.now and (not found or found[-1].at < self.now.at <= end):
            found.append(self.now)
        return found

    def resolved(self, when: float) -> list[Incident]:
        """Return the incidents that were closed at that time, newest first."""
        closed = [e for e in self.events if e.kind is EventKind.CLOSED and e.at <= when]
        return [event.incident for event in reversed(closed)]

    def events_of(self, incident: str, until: float) -> list[IncidentEvent]:
        return [e for e in self.events if e.incident.id == incident and e.at <= until]

    def event_times(self) -> list[float]:
        """Return the times at which incidents opened or closed."""
        edges = [e for e in self.events if e.kind is not EventKind.CHANGED]
        return sorted({e.at for e in edges if e.at >= self.began})


def _without_numbers(snapshot: ClusterSnapshot) -> tuple[object, ...]:
    members = tuple((m.id, m.role, m.reachable) for m in snapshot.verdict.members)
    opened = tuple((i.id, i.cause, i.severity, i.accepted) for i in snapshot.incidents)
    return snapshot.verdict.level, snapshot.verdict.leader, members, opened
