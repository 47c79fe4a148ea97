"""Replays a story through the real core, tick by tick, and writes down what it tells."""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import cache

from tests.scenarios.looking import GRAIN, T0, Poll
from tests.simulation.cluster import SimCluster
from tests.simulation.kubernetes import SimKubernetes
from tests.simulation.prometheus import events_of
from tests.simulation.scenario import Story, StoryEvent, amount
from tests.simulation.verbs import happen

from etcdscope.detect.catalog import DETECTORS
from etcdscope.diagnose.step import State, step
from etcdscope.model.finding import Subject
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE

TICK = 5  # grains of the simulation that make one tick of the engine (250 ms)
CALM = 5.0  # stories share the time before their first event, in spans of so many seconds


def told(story: Story) -> list[str]:
    """Return what the core reports in a story, a line for each event."""
    wanted = {k for k in EventKind if k is not EventKind.VERDICT or "verdicts" in story.flags}
    return [_line(e) for e in effects(story) if e.kind in wanted]


def effects(story: Story) -> list[Event]:
    """Return every event of a story."""
    if "scraped" in story.settings:
        return list(events_of(story, _cluster(story.members, story.settings)))
    first = story.events[0].at if story.events else story.end
    settings = tuple(story.settings.items())
    replay = _calm(story.members, settings, story.flags - {"verdicts"}, int(first / CALM)).forked()
    replay.run(round(story.end / GRAIN) + 1, story.events)
    return replay.reported


@dataclass
class Replay:
    """A story up to ``grain``: the simulation, the core, and what that has reported."""

    cluster: SimCluster
    kubernetes: SimKubernetes | None
    looking: Poll
    state: State
    reported: list[Event]
    grain: int = 0

    def forked(self) -> "Replay":
        """Return a replay that goes on by itself. States are immutable, signals are unique."""
        shared = {id(signal): signal for signal in TABLE.values()}
        simulation = deepcopy((self.cluster, self.kubernetes, self.looking), shared)
        return Replay(*simulation, self.state, [*self.reported], self.grain)

    def run(self, grains: int, events: Sequence[StoryEvent] = ()) -> None:
        """Go on until so many grains have passed since the story began."""
        waiting = list(events)
        for grain in range(self.grain, grains):
            now = grain * GRAIN
            while waiting and waiting[0].at <= now + 1e-9:
                self._happen(waiting.pop(0), now)
            self.cluster.advance(now)
            if self.kubernetes:
                self.kubernetes.advance(now, GRAIN)
            self.looking.look(now, self.state.fast_polling)
            if grain and grain % TICK == 0:
                state = _no_longer_looked_at(self.state, self.looking.endpoints())
                self.state, seen = step(state, self.looking.arrived(now), T0 + now)
                self.reported += seen
        self.grain = grains

    def _happen(self, event: StoryEvent, now: float) -> None:
        if event.verb != "monitor-restarts":
            happen(self.cluster, event, self.kubernetes)
            return
        self.looking = Poll(self.cluster, self.kubernetes)
        self.looking.remember(self.state.window.persisted, now)
        self.state = State(DETECTORS).resumed(self.state.incidents, T0 + now)


@cache
def _calm(
    members: tuple[str, ...],
    settings: tuple[tuple[str, str], ...],
    flags: frozenset[str],
    spans: int,
) -> Replay:
    """Return a cluster to which nothing happened for so many times ``CALM``. Fork it to go on."""
    if spans:
        replay = _calm(members, settings, flags, spans - 1).forked()
        replay.run(round(spans * CALM / GRAIN))
        return replay
    cluster, kubernetes = _cluster(members, dict(settings)), None
    if flags & {"kubernetes", "kubernetes managed"}:
        kubernetes = SimKubernetes(cluster, managed="kubernetes managed" in flags)
    return Replay(cluster, kubernetes, Poll(cluster, kubernetes), State(DETECTORS), [])


def _cluster(members: tuple[str, ...], settings: Mapping[str, str]) -> SimCluster:
    cluster = SimCluster(
        members,
        settings.get("leader", ""),
        int(settings.get("term", "2")),
        amount(settings.get("writes", "50/s")),
    )
    for m in cluster.members.values():
        m.line.dice.seed(f"{settings.get('seed', '')}/{m.name}")
    return cluster


def _no_longer_looked_at(state: State, endpoints: frozenset[str]) -> State:
    """Drop looks as the engine does when an endpoint is not looked at any more."""
    window = state.window
    gone = {at for at in window.targets if "://" in at[1] and at[1] not in endpoints}
    if not gone:
        return state
    targets = {at: look for at, look in window.targets.items() if at not in gone}
    return replace(state, window=replace(window, targets=targets))


def _line(event: Event) -> str:
    at = f"{event.at - T0:.2f}".rstrip("0").rstrip(".")
    return f"{at + 's':>7} {event.kind.value} {_about(event)}"


def _about(event: Event) -> str:
    if incident := event.incident:
        what = f"{incident.cause} {_who(incident.subject, event)}".strip()
        if event.kind is EventKind.CLOSED:
            return f"{what}: {incident.note}"
        also = f" (explains {', '.join(incident.effects)})" if incident.effects else ""
        return f"{what} {incident.severity}: {incident.summary}{also}"
    if spot := event.blind_spot:
        why = f": {spot.why}" if event.kind is EventKind.BLIND_SPOT else ""
        return f"{spot.detector} {spot.source} of {_who(spot.subject, event)}{why}"
    assert event.verdict is not None
    return f"{event.verdict.level.value}: {event.verdict.sentence}"


def _who(subject: Subject, event: Event) -> str:
    ends = [event.names.get(end, end) for end in (subject.name, subject.to) if end]
    return "→".join(ends) or subject.kind
