"""The loop of a cluster whose members a Prometheus reads: take its scrapes, evaluate, publish."""

from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from etcdscope.agent.sources.prometheus.cluster_tracker import ClusterTracker
from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster, why_never_scraped
from etcdscope.agent.sources.prometheus.history import Span
from etcdscope.agent.sources.prometheus.neighbours import ScrapedNeighbours
from etcdscope.core.detect.facts.scrapes import DELAYED, PARTIAL, QUERY, scrape_problem
from etcdscope.core.diagnose.culprit import members_in_doubt
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.activity import finding_keys
from etcdscope.core.scheduling.profile import FLEET, SINGLE, Profile
from etcdscope.core.scheduling.readings import state_changed
from etcdscope.core.scheduling.scheduled_step import scheduled_step
from etcdscope.core.scheduling.state import ClusterSchedule
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

# The members are scraped at different moments of an interval; trouble is judged soon.
TIMES_AN_INTERVAL = 3
# Until two scrapes of a target are known.
USUAL_INTERVAL = 60.0
# Seconds of the past that are evaluated at once while nothing changes.
SKIP = 60.0
Deliver = Callable[[Evaluation, Sequence[Event]], None]


class _Moment(NamedTuple):
    """A time to evaluate, the readings since the one before, and if all members were scraped."""

    now: float
    readings: tuple[Reading, ...]
    complete: bool


class ScrapedJudge:
    """Judges the scrapes of one cluster, in order.

    ``past``: skips through the times in which nothing changes, which takes a third of the time.
    """

    def __init__(self, cluster: ScrapedCluster, state: State, *, past: bool = False) -> None:
        self.state = state
        self.schedule = ClusterSchedule()
        self._past = past
        self._together = ClusterTracker(cluster)
        self._never_scraped = why_never_scraped(cluster)
        self._interval = 0.0
        self._now = self._empty_since = 0.0
        self._problems: dict[str, str] = {}
        self._new: tuple[Reading, ...] = ()  # not evaluated yet
        self._waiting: list[Reading] = []  # from after the last evaluation

    def add(self, *readings: Reading) -> None:
        """Add readings that no Prometheus has, such as the persisted state."""
        self._new += readings

    def judge(self, span: Span) -> Iterator[tuple[Evaluation, list[Event]]]:
        """Yield each evaluation of the span with its events."""
        if not (self._now or span.readings):
            self._empty_since = self._empty_since or span.until
            if self._past or span.until - self._empty_since < 2 * span.interval:
                return
            # A cluster without any scrape is evaluated too, so that its unknown state is reported.
            span = replace(span, readings=(Reading(SourceName.PROMETHEUS, QUERY, span.until),))
        span = replace(span, readings=[*map(self._as_setup_problem, span.readings)])
        self.state = replace(self.state, polled_at=span.until + span.delay)
        self._note_problems(span)
        self._interval = span.interval or self._interval or USUAL_INTERVAL
        if span.cluster:
            self._together.follow(span.cluster)
        past = self._past or not self._now  # the first span has some minutes
        if not self._now:
            self._together.expect(span.readings, self._interval)
        moments = deque(self._moments(span))
        careful = 0
        while moments:
            ahead = [*islice(moments, round(SKIP / self._interval) * TIMES_AN_INTERVAL)]
            if past and careful <= 0:
                careful = len(ahead)
                if skipped := self._skip(ahead):
                    yield from () if self._past else [(skipped, [])]  # for the recording
                    careful = 0
                    for _ in ahead:
                        moments.popleft()
                    continue
            careful -= 1
            now, readings, complete = moments.popleft()
            self._new += readings
            if complete and self._due(now):
                result = scheduled_step(self.schedule, self.state, self._new, now)
                self.schedule, self.state, self._new = result.schedule, result.state, ()
                yield result.evaluation, result.events

    def _as_setup_problem(self, reading: Reading) -> Reading:
        """Until some member has answered, failed scrapes say nothing about etcd."""
        if reading.source is not SourceName.METRICS:
            return reading
        if not reading.failure:
            self._never_scraped = ""
        if not self._never_scraped:
            return reading
        detail = self._never_scraped
        return replace(reading, source=SourceName.PROMETHEUS, endpoint=QUERY, detail=detail)

    def _note_problems(self, span: Span) -> None:
        """Add a reading for each problem with Prometheus' answers that begins, changes or ends."""
        if any(r.source is SourceName.PROMETHEUS and r.failure for r in span.readings):
            return
        at = self._now or span.readings[0].at
        late = f"scrapes arrive {span.delay:.0f} s late" if span.delay else ""
        self._problems[QUERY] = scrape_problem(self.state.window, QUERY)
        for kind, detail in ((QUERY, ""), (PARTIAL, span.warning), (DELAYED, late)):
            if detail != self._problems.get(kind, ""):
                self._problems[kind] = detail
                failure = Failure.REJECTED if detail else None
                self.add(Reading(SourceName.PROMETHEUS, kind, at, failure=failure, detail=detail))

    def _moments(self, span: Span) -> Iterator[_Moment]:
        now = self._now or span.readings[0].ended
        rest = iter(sorted((*self._waiting, *span.readings), key=lambda reading: reading.ended))
        late = next(rest, None)
        while now + self._interval / TIMES_AN_INTERVAL <= span.until:
            now += self._interval / TIMES_AN_INTERVAL
            new: list[Reading] = []
            while late and late.ended <= now:
                new.extend(self._together.add(late, self._interval))
                late = next(rest, None)
            yield _Moment(now, tuple(new), self._together.is_complete(now, self._interval))
        self._now = now
        self._waiting = [*([late] if late else []), *rest]

    def _due(self, now: float) -> bool:
        """Return whether to evaluate now.

        That is at every scrape. In a fleet it is once an interval, unless a state has changed or a
        problem has no named cause yet.
        """
        window, activity = self.state.window, self.schedule.activity
        in_fleet = self.schedule.profile is FLEET
        if self._new and not in_fleet:
            return True
        waited = now - window.now > 0.9 * self._interval
        urgent = activity.triggered and (activity.unexplained or not in_fleet)
        return waited or urgent or state_changed(window, self._new)

    def _skip(self, ahead: Sequence[_Moment]) -> Evaluation | None:
        """Evaluate several moments at once; return that evaluation if nothing changed in them."""
        before, triggered = self.state, self.schedule.activity.triggered
        if len(ahead) < 2 or triggered or not all(one.complete for one in ahead):
            return None
        readings = (*self._new, *(reading for one in ahead for reading in one.readings))
        if state_changed(before.window, readings):
            return None
        schedule, after, evaluation, events = scheduled_step(
            self.schedule, before, readings, ahead[-1].now
        )
        if events or schedule.activity.triggered or finding_keys(after) != finding_keys(before):
            return None
        self.schedule, self.state, self._new = schedule, after, ()
        return evaluation


class ScrapedEngine:
    """Monitors one cluster through a Prometheus; to its watcher it is an ``Engine``.

    ``spans``: the newest scrapes, again and again. ``own``: observations of etcdscope itself.
    """

    def __init__(
        self,
        cluster: ScrapedCluster,
        spans: AsyncIterator[Span],
        state: State,
        deliver: Deliver,
        own: Callable[[], Iterable[Observation]] = tuple,
        profile: Callable[[], Profile] = lambda: SINGLE,
        neighbours: ScrapedNeighbours | None = None,
    ) -> None:
        self._cluster, self._neighbours = cluster, neighbours
        self.notices: tuple[str, ...] = ()
        self.given = tuple(target.instance for target in cluster.targets)
        self._judge = ScrapedJudge(cluster, state)
        self._spans = spans
        self._deliver = deliver
        self._own = own
        self._profile = profile

    @property
    def schedule(self) -> ClusterSchedule:
        return self._judge.schedule

    @property
    def state(self) -> State:
        return self._judge.state

    @state.setter
    def state(self, state: State) -> None:
        self._judge.state = state

    def restore(self, readings: Sequence[Reading]) -> None:
        """Add readings of the previous run to the first evaluation."""
        self._judge.add(*readings)

    def receive(self, *observations: Observation) -> None:
        """Add observations that no Prometheus has."""
        now = self.state.window.now
        self._judge.add(Reading(SourceName.SELF, "", now, observations=observations))

    async def run(self) -> None:
        """Evaluate until cancelled."""
        async for span in self._spans:
            self._judge.schedule = replace(self.schedule, profile=self._profile())
            if own := tuple(self._own()):
                self._judge.add(Reading(SourceName.SELF, "", span.until, observations=own))
            for evaluation, events in self._judge.judge(span):
                self._deliver(evaluation, events)
            self._cluster = span.cluster or self._cluster
            if self._neighbours:
                self._judge.add(*await read_neighbours(self._neighbours, self._cluster, self.state))


async def read_neighbours(
    neighbours: ScrapedNeighbours, cluster: ScrapedCluster, state: State
) -> list[Reading]:
    """Return who uses the nodes of the members that are slow in this state."""
    window = state.window
    slow = members_in_doubt(window, state.judged.findings)
    return await neighbours.read(cluster.targets, window, slow, window.now)
