"""The loops of one cluster: poll the sources, evaluate the readings, deliver the events.

The engine has the tasks and the inbox. The rules of ``scheduling`` say when each task runs.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing
from functools import cached_property

from etcdscope.agent.monitoring.endpoints import PolledEndpoints
from etcdscope.agent.monitoring.guarded_poll import failed_by_bug, poll_once
from etcdscope.agent.monitoring.heartbeat import Heartbeats, Surprise
from etcdscope.agent.monitoring.lag_samples import LagSamples
from etcdscope.agent.monitoring.own_lag import with_ranges
from etcdscope.agent.monitoring.process_budget import ProcessBudget
from etcdscope.agent.monitoring.timers import Timers
from etcdscope.agent.monitoring.turns import Turn
from etcdscope.agent.monitoring.unanswered import Unanswered
from etcdscope.agent.sources.heartbeat import HeartbeatSource
from etcdscope.agent.sources.precedence import Precedence
from etcdscope.core.diagnose.anomalies import NON_TRIGGERING_FAILURES
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.coverage import heartbeat_endpoints
from etcdscope.core.scheduling.evaluations import (
    MIN_RATIONED_PAUSE_SECONDS,
    ROUND_SECONDS,
    Waiting,
    can_wait,
    next_evaluation,
)
from etcdscope.core.scheduling.polls import LastPoll
from etcdscope.core.scheduling.profile import FLEET, SINGLE, Profile
from etcdscope.core.scheduling.readings import (
    as_steady_scrape,
    hashes_agree,
    is_unusual,
    state_changed,
)
from etcdscope.core.scheduling.scheduled_step import scheduled_step
from etcdscope.core.scheduling.state import (
    OVERDUE_SECONDS,
    ClusterSchedule,
    MemberEvent,
    MemberPace,
)
from etcdscope.core.scheduling.urgency import demand_of, priority_of
from etcdscope.model.evaluation import TargetKey
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation, KeepsConnections, LoopClock, Source
from etcdscope.model.reading import CONNECTION_FAILURES, Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CLOSURE, LOOP_LAG, READ_INTERVAL
from etcdscope.model.source import FAST_POLL_SOURCES, FLEET_HEARTBEAT_SECONDS, SourceName

log = logging.getLogger(__name__)

# A lag of the event loop above this is a stall, as when the machine was paused or had no CPU.
STALL_SECONDS = 1.0
# The first polls after a stall have their responses within this time, even from distant members.
REFRESH_AFTER_STALL_SECONDS = 0.5
PAUSE_AFTER_BUG_SECONDS = 1.0

Deliver = Callable[[Evaluation, Sequence[Event]], None]


class Engine:
    """Monitors one cluster: one polling loop per (source, endpoint), and one evaluation loop.

    ``given``: the configured endpoints.
    ``deliver``: receives every evaluation with its events, and must not block.
    ``profile``: returns the profile, which changes as the agent gains and loses clusters.
    ``agent_observations``: returns observations of etcdscope itself, which are read once a second.
    ``auxiliary``: returns the sources without a member URL, such as logs, by endpoint.
    ``close_endpoint``: closes the connections to an endpoint that is no longer polled.
    ``phase``: seconds by which polls are shifted, so that clusters are not all polled at once.
    ``shown``: returns whether a user is viewing the cluster. If not, the readings of a stable
        cluster are evaluated with the next scrape.
    ``extra_time``: seconds that the user has added to the timeouts of polls.
    ``budget``: shared with the other clusters of the process.
    ``heartbeat``: replaces the frequent polls of a healthy cluster that is not shown.
    """

    def __init__(
        self,
        *,
        clock: LoopClock,
        state: State,
        sources: Sequence[Source],
        given: Sequence[str],
        deliver: Deliver,
        profile: Callable[[], Profile] = lambda: SINGLE,
        agent_observations: Callable[[], Iterable[Observation]] = tuple,
        auxiliary: Callable[[], Mapping[str, Source]] = dict,
        close_endpoint: Callable[[str], Awaitable[None]] | None = None,
        phase: float = 0.0,
        shown: Callable[[], bool] = lambda: True,
        extra_time: float = 0.0,
        budget: ProcessBudget | None = None,
        heartbeat: HeartbeatSource | None = None,
    ) -> None:
        self.state = state
        self.sources = sources
        self.given = tuple(given)
        self.connecting = extra_time > 0
        self._extra_time = extra_time
        self._clock = clock
        self._deliver = deliver
        self._profile = profile
        self._agent_observations = agent_observations
        self._auxiliary = auxiliary
        self._close_endpoint = close_endpoint
        self._is_shown = shown
        self._budget = budget or ProcessBudget()
        self._timers = Timers(clock, ClusterSchedule(profile(), phase))
        self._turn = Turn(self._budget.turns, clock.late)
        self._unanswered = Unanswered()
        self._heartbeats = Heartbeats(
            heartbeat, clock, self._timers, self._unanswered, self._on_heartbeat, self._on_surprise
        )
        self._precedence = Precedence()
        self._inbox: list[Reading] = []
        self._has_unusual_reading = False
        self._dropped: tuple[TargetKey, ...] = ()
        self._polls: dict[TargetKey, asyncio.Task[None]] = {}
        self._endpoints = PolledEndpoints(self.given)
        self._lag = LagSamples(clock, self._turn)
        self._lag_while_awake = 0.0  # the total lag when the agent was last known to be running

    @property
    def schedule(self) -> ClusterSchedule:
        return self._timers.schedule

    @property
    def notices(self) -> tuple[str, ...]:
        return self._endpoints.notices

    async def run(self) -> None:
        """Poll and evaluate until cancelled."""
        self._lag.begin()
        with self._budget.including(self), closing(self._heartbeats):
            async with asyncio.TaskGroup() as group:
                self._update_polls(group)
                while True:
                    await self._wait_for_evaluation()
                    await self._wait_for_cpu()
                    self._record_lag()
                    self._record_requests()
                    self.evaluate(now := self._clock.now())
                    if self.schedule.activity.detectors_ran_at == now:  # else no endpoint is new
                        self._update_polls(group)
                    self._update_heartbeats()

    async def _wait_for_evaluation(self) -> None:
        while True:
            self._lag_while_awake = self._clock.late()
            await self._timers.wait_for_evaluation(next_evaluation(self._waiting()))
            lag = self._clock.late() - self._lag_while_awake
            self._adapt_to_lag()
            if stalled := lag > STALL_SECONDS:  # all readings are old, so poll before evaluating
                await self._clock.sleep(REFRESH_AFTER_STALL_SECONDS)
            has_news = stalled or self._has_unusual_reading or self._turn.is_awaited
            if not has_news and can_wait(self._waiting()):
                if not self.schedule.has_member(MemberPace.COVERED):
                    self._update_heartbeats()
            elif not self._awaits_connections() and not self._awaits_responses():
                return

    async def _wait_for_cpu(self) -> None:
        """Wait for the other clusters. Polls that have waited too must return first."""
        await self._take_turn()
        awaits_silence = self.schedule.awaits_silence(self._clock.now())
        polls_take = MIN_RATIONED_PAUSE_SECONDS if awaits_silence else ROUND_SECONDS
        if seconds := self._turn.seconds_until_refreshed(polls_take):
            await self._clock.sleep(seconds)
        if awaits_silence and (lag := self._lag.recent()):  # which does not count as silence
            await self._clock.sleep(min(lag, MIN_RATIONED_PAUSE_SECONDS))
        await self._budget.wait_to_evaluate(priority_of(self.schedule, self._clock.now()))

    async def _take_turn(self) -> None:
        if self.schedule.profile is FLEET:
            await self._turn.take(priority_of(self.schedule, self._clock.now()))

    def _waiting(self) -> Waiting:
        return Waiting(self.schedule, self.state, self._clock.now(), self._is_shown())

    def _awaits_connections(self) -> bool:
        """Return whether first polls are still within a timeout that the user has raised.

        Until then a distant member cannot be distinguished from one that is down.
        """
        if not self.connecting:
            return False
        first = {key for key in self._polls if key[0].proves_alive and self._awaits_first(key)}
        self.connecting = bool(first)
        return bool(first - {(reading.source, reading.endpoint) for reading in self._inbox})

    def _awaits_responses(self) -> bool:
        """Return whether `check` should leave the CPU to first polls that are still running.

        It ticks fast to learn the members, and needs every response for a verdict anyway.
        """
        window = self.state.window
        waited = self._clock.now() - window.now >= SINGLE.tick
        if not self.schedule.profile.is_check or waited or self.schedule.suspects_fault:
            return False
        finished = {(reading.source, reading.endpoint) for reading in self._inbox}
        return bool(window.members) and any(map(self._awaits_first, self._polls.keys() - finished))

    def restore(self, readings: Sequence[Reading]) -> None:
        """Add readings of the previous run to the first evaluation."""
        self._inbox.extend(readings)

    @cached_property
    def _event_driven(self) -> set[SourceName]:
        """Return the sources whose polls wait for an event, and so may never end."""
        return {s.name for s in self.sources if s.schedule.interval == 0}

    @property
    def complete(self) -> bool:
        """Return whether every target was polled at least once."""
        return bool(self._polls) and not self.unread

    @property
    def unread(self) -> list[TargetKey]:
        """Return the targets whose first poll has not been evaluated."""
        return [key for key in self._polls if self._awaits_first(key)]

    def evaluate(self, now: float) -> None:
        """Evaluate the new readings and deliver the events."""
        readings, self._inbox, self._has_unusual_reading = tuple(self._inbox), [], False
        dropped, self._dropped = self._dropped, ()
        schedule = replace(self.schedule, profile=self._profile())
        try:
            result = scheduled_step(schedule, self.state, readings, now, dropped)
        except Exception:  # a bug that one reading uncovers must not stop the evaluation
            log.exception("the evaluation failed")
            readings = tuple(self._evaluable(reading, now) for reading in readings)
            result = scheduled_step(schedule, self.state, readings, now, dropped)
        self.state = result.state
        for finding in self.state.judged.findings:
            if finding.traceback:
                log.error("%s\n%s", finding.summary, finding.traceback)
        self._apply(result.schedule)
        self._deliver(result.evaluation, result.events)

    def _apply(self, schedule: ClusterSchedule) -> None:
        """Use a new schedule, at the pace that the process budget allows."""
        now = self._clock.now()
        rationed = self._budget.rations(self, demand_of(schedule, self.state, now), now)
        self._timers.update(replace(schedule, lacks_slot=rationed))

    def _evaluable(self, reading: Reading, now: float) -> Reading:
        """Return the reading, or a failed one if it cannot be evaluated."""
        try:
            scheduled_step(self.schedule, self.state, (reading,), now)
        except Exception:  # noqa: BLE001 - logged by the caller
            return failed_by_bug(reading.source, reading.endpoint, reading.at)
        return reading

    def receive(self, *observations: Observation) -> None:
        """Add observations that no source polls, such as the persisted state."""
        self._inbox.append(
            Reading(SourceName.SELF, "", self._clock.now(), observations=observations)
        )
        if any(one.signal is CLOSURE for one in observations):  # a person waits for the result
            self._has_unusual_reading = True
            self._timers.state_changed.set()

    def _adapt_to_lag(self) -> None:
        if not self.schedule.profile.is_check:  # which lags only while it starts
            overload = self.schedule.overload.measured(self._clock.late(), self._clock.now())
            self._timers.update(replace(self.schedule, overload=overload))
        self._record_lag()

    def _sample_lag(self, now: float) -> None:
        if self._lag.is_overdue(now) and (
            self.schedule.profile is FLEET or self.schedule.is_steady
        ):
            self._adapt_to_lag()

    def _record_lag(self) -> None:
        if (lag := self._lag.take()) is not None:
            self.receive(Observation(LOOP_LAG, lag), *self._agent_observations())

    def _record_requests(self) -> None:
        """Record how rarely the members of a fleet are asked, so that none seems silent."""
        if self.schedule.profile is FLEET:
            members, now = self.state.window.endpoints, self._clock.now()
            interval = Observation(READ_INTERVAL, FLEET_HEARTBEAT_SECONDS)
            self.receive(interval, *self._unanswered.observations(members, now))

    # --- polling -------------------------------------------------------------------------------

    def _update_polls(self, group: asyncio.TaskGroup) -> None:
        """Start and stop polls as endpoints appear and disappear."""
        endpoints = self._endpoints.choose(self.state.window, self._clock.now())
        wanted = {(s.name, e): s for e in endpoints for s in self.sources}
        wanted |= {(s.name, e): s for e, s in self._auxiliary().items()}
        obsolete = [key for key in self._polls if key not in wanted and not self._awaits_first(key)]
        if obsolete:
            group.create_task(self._release({key: self._stop(key) for key in obsolete}))
        for key, source in wanted.items():
            if key not in self._polls:
                self._polls[key] = group.create_task(self._keep_polling(source, key[1]))

    def _awaits_first(self, key: TargetKey) -> bool:
        """Return whether the first poll is still running: its response may reveal a new member."""
        return key not in self.state.window.targets and key[0] not in self._event_driven

    def _stop(self, key: TargetKey) -> asyncio.Task[None]:
        """Cancel a poll and drop its health; return the task that is ending."""
        task = self._polls.pop(key)
        task.cancel()
        _, endpoint = key
        self._endpoints.stopped(endpoint, self._clock.now())
        self._timers.update(self.schedule.without(endpoint))
        self._dropped += key, (SourceName.HEARTBEAT, endpoint)
        self.state = self.state.without_targets(self._dropped)
        return task

    async def _release(self, ending: Mapping[TargetKey, asyncio.Task[None]]) -> None:
        """Once the polls have ended, close connections and drop state of unused endpoints."""
        await asyncio.wait(ending.values())
        by_name: Mapping[str, object] = {s.name: s for s in self.sources}
        for name, endpoint in ending.keys() - self._polls.keys():
            if isinstance(source := by_name.get(name), KeepsConnections):
                source.leave(endpoint)
        for endpoint in {e for _, e in ending} - {e for _, e in self._polls}:
            self._precedence.leave(endpoint)
            self._unanswered.leave(endpoint)
            if self._close_endpoint:
                await self._close_endpoint(endpoint)

    async def _keep_polling(self, source: Source, endpoint: str) -> None:
        previous: Reading | None = None
        while True:
            if source.schedule.interval and not source.name.auxiliary:
                await self._take_turn()
            started = self._clock.now()
            reading = await self._timed_poll(source, endpoint, started, previous)
            self._track_responses(reading, previous)
            steady = source.schedule.covered_interval != 0 and self.schedule.is_steady_member(
                endpoint
            )
            if steady and source.name is SourceName.METRICS:
                reading = as_steady_scrape(reading)
            self._enqueue(self._precedence.apply(reading), previous)
            previous = reading
            self._sample_lag(started)
            if reading.failure is Failure.BUG:  # an event-driven source would fail in a tight loop
                await self._clock.sleep(PAUSE_AFTER_BUG_SECONDS)
            stagger = self._stagger(source, endpoint)
            failed = reading.failure in CONNECTION_FAILURES or endpoint in self.schedule.missing
            last = LastPoll(
                source.name, endpoint, source.schedule, started, stagger, failed, steady
            )
            await self._timers.wait_for_poll(source, last)

    async def _timed_poll(
        self, source: Source, endpoint: str, started: float, previous: Reading | None
    ) -> Reading:
        held_before, answered = self._clock.held_up(), False
        overdue_timer = self._start_overdue_timer(source, previous)
        if source.name.proves_alive:
            self._unanswered.asked(endpoint, started)
        try:
            reading = await self.read(source, endpoint, started)
            answered = reading.failure is None
        finally:
            if overdue_timer:
                overdue_timer.cancel()
            if source.name.proves_alive:
                self._unanswered.ended(endpoint, self._clock.now(), answered=answered)
        return with_ranges(reading, self._clock.held_up() - held_before)

    async def read(self, source: Source, endpoint: str, at: float) -> Reading:
        """Poll once. Failures become readings."""
        return await poll_once(source, endpoint, at, self._clock, self._extra_time)

    def _stagger(self, source: Source, endpoint: str) -> float:
        step_seconds = source.schedule.stagger
        earlier = (name is source.name and other < endpoint for name, other in self._polls)
        return step_seconds * sum(earlier) if step_seconds else 0.0

    def _track_responses(self, reading: Reading, previous: Reading | None) -> None:
        """Record which endpoints respond to the polls that show liveness."""
        endpoint, failure = reading.endpoint, reading.failure
        if failure is None and reading.source in FAST_POLL_SOURCES:
            self._timers.report(endpoint, MemberEvent.RESPONDED)
        elif (
            failure in CONNECTION_FAILURES
            and reading.source in (*FAST_POLL_SOURCES, SourceName.LIVENESS)
            and (previous is None or previous.failure is None)
        ):
            self._mark_missing(endpoint, refused=failure is not Failure.TIMEOUT)

    def _mark_missing(self, endpoint: str, *, refused: bool = False) -> None:
        self._timers.report(endpoint, MemberEvent.REFUSED if refused else MemberEvent.TIMED_OUT)

    def _enqueue(self, reading: Reading, previous: Reading | None) -> None:
        """Keep a reading for the next evaluation, which a state change brings forward."""
        self._inbox.append(reading)
        if self._is_routine_hash(reading, previous) or self._is_expected_failure(reading):
            return
        window = self.state.window
        if not state_changed(window, (reading,)):
            if not (self._has_unusual_reading or self.schedule.is_known_impaired(reading.endpoint)):
                self._has_unusual_reading = is_unusual(window, previous, reading)
            return
        self._has_unusual_reading = True
        self._timers.state_changed.set()
        if reading.source is SourceName.PORTS:
            self._timers.report(reading.endpoint, MemberEvent.PORT_CHANGED)
        if reading.failure not in NON_TRIGGERING_FAILURES:
            self._suspect_fault()

    def _is_expected_failure(self, reading: Reading) -> bool:
        """A lost liveness connection is news even then: a frozen member has exited."""
        is_poll = reading.failure in CONNECTION_FAILURES and reading.failure is not Failure.CLOSED
        return is_poll and self.schedule.is_known_missing(reading.endpoint)

    def _is_routine_hash(self, reading: Reading, previous: Reading | None) -> bool:
        """Every hash is a new value. In a steady cluster, equal hashes wait for the next round."""
        is_steady = self.schedule.is_steady_member(reading.endpoint)
        if reading.source is not SourceName.HASHES or not is_steady:
            return False
        worked = previous is not None and previous.failure is None and reading.failure is None
        return worked and hashes_agree(self._inbox)

    def _start_overdue_timer(
        self, source: Source, previous: Reading | None
    ) -> asyncio.TimerHandle | None:
        """Start a timer that polls all other targets, unless the delay is the agent's own lag."""
        if source.name not in FAST_POLL_SOURCES or previous is None or previous.failure:
            return None
        lag_before = self._clock.late()

        def on_overdue() -> None:
            if self._clock.late() - lag_before < OVERDUE_SECONDS / 2:
                self._mark_missing(previous.endpoint)
                self._suspect_fault()
                self._timers.state_changed.set()

        delay = OVERDUE_SECONDS + 2 * previous.took
        return asyncio.get_running_loop().call_later(delay, on_overdue)

    def _suspect_fault(self) -> None:
        self._apply(self.schedule.after_failure(self._clock.now()))
        self._turn.raise_urgency(priority_of(self.schedule, self._clock.now()))
        self._heartbeats.keep_only(self._heartbeat_endpoints())

    # --- the heartbeat -------------------------------------------------------------------------

    def _heartbeat_endpoints(self) -> Collection[str]:
        if self._is_shown():
            return ()
        polled = [endpoint for name, endpoint in self._polls if name is SourceName.STATUS]
        return heartbeat_endpoints(self.schedule, self.state, polled, self._clock.now())

    def _update_heartbeats(self) -> None:
        self._heartbeats.send_to(self._heartbeat_endpoints(), self.state.window)

    def _on_heartbeat(self, reading: Reading) -> None:
        self._inbox.append(reading)
        self._sample_lag(reading.at)
        if self.schedule.is_steady:
            self._wake_if_needed()

    def _wake_if_needed(self) -> None:
        """The evaluation loop of a steady cluster sleeps until the next round, unless woken."""
        lag = self._clock.late()
        stalled = lag - self._lag_while_awake > STALL_SECONDS
        if not stalled:
            self._lag_while_awake = lag
        if stalled or self._has_unusual_reading or self._is_shown():
            self._timers.state_changed.set()

    def _on_surprise(self, endpoints: Collection[str], surprise: Surprise) -> None:
        self._has_unusual_reading = True
        self._timers.state_changed.set()
        if surprise in (Surprise.OVERDUE, Surprise.DISCONNECTED):
            for endpoint in endpoints:
                self._mark_missing(endpoint, refused=surprise is Surprise.DISCONNECTED)
        if surprise is Surprise.SLOW:
            self._heartbeats.keep_only(self._heartbeat_endpoints())
        else:
            self._suspect_fault()
