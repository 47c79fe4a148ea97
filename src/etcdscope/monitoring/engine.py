"""The loops of one cluster: poll the sources, evaluate the readings, deliver the events.

A healthy cluster gets a heartbeat, and is otherwise polled once for each scrape. A cluster polls
fast while a fault is suspected. If too many clusters of the process want that at once, the process
budget refuses it; such a cluster is called *rationed*.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing

from etcdscope.diagnose.polling import (
    NON_TRIGGERING_FAILURES,
    falls_silent_at,
    is_unusual,
    state_changed,
    without_own_delay,
)
from etcdscope.diagnose.step import STABLE_INTERVAL_SECONDS, State, step
from etcdscope.model.incident import Event
from etcdscope.model.protocols import Evaluation, KeepsConnections, LoopClock, Source
from etcdscope.model.reading import CONNECTION_FAILURES, Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import LOOP_LAG
from etcdscope.model.source import FAST_POLL_SOURCES, SourceName
from etcdscope.runtime.clock import TimedEvent
from etcdscope.scheduling.coverage import heartbeat_endpoints
from etcdscope.scheduling.guarded_poll import failed_by_bug, poll_once
from etcdscope.scheduling.heartbeat import Heartbeats, Surprise
from etcdscope.scheduling.pacing import MAX_SLOWDOWN_FACTOR, OVERDUE_SECONDS, Pacer
from etcdscope.scheduling.process_budget import Demand, ProcessBudget
from etcdscope.scheduling.urgency import (
    MIN_RATIONED_PAUSE_SECONDS,
    awaits_triage,
    demand_of,
    priority_of,
    rationed_pause,
)
from etcdscope.sources.discover import choose_from_window, normalise_url, proxy_notices
from etcdscope.sources.heartbeat import HeartbeatSource
from etcdscope.sources.precedence import Precedence

log = logging.getLogger(__name__)

# The shortest time between two evaluations, unless a member reaches the silence threshold sooner.
TICK_SECONDS = 0.25
# A lag of the event loop above this is a stall, as when the machine was paused or had no CPU.
STALL_SECONDS = 1.0
# The first polls after a stall have their responses within this time, even from distant members.
REFRESH_AFTER_STALL_SECONDS = 0.5
# Within this time after one poll fails, the other targets have been polled again.
REPOLL_SECONDS = 0.15
PAUSE_AFTER_BUG_SECONDS = 1.0
# A fleet's evaluations can be many seconds apart. The lag is sampled this often in between, because
# the sum of many short lags would otherwise look like one stall.
LAG_SAMPLE_SECONDS = 1.5
# Timers may fire a little early, and a member is silent only once it is past the threshold.
SILENCE_MARGIN_SECONDS = 0.02
# The time between two checks of whether a duplicate URL still leads to the same member.
RECHECK_DUPLICATES_SECONDS = 60.0
# A lagging agent trusts a member's timeouts after this many responses from one of its peers.
MIN_PEER_RESPONSES = 3

Deliver = Callable[[Evaluation, Sequence[Event]], None]
TargetKey = tuple[SourceName, str]  # source, endpoint


class Engine:
    """Monitors one cluster: one polling loop per (source, endpoint), and one evaluation loop.

    ``given``: the configured endpoints.
    ``deliver``: receives every evaluation with its events, and must not block.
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
        tick: float = TICK_SECONDS,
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
        self.notices: tuple[str, ...] = ()
        self.connecting = extra_time > 0
        self._extra_time = extra_time
        self._clock = clock
        self._deliver = deliver
        self._tick = tick
        self._agent_observations = agent_observations
        self._auxiliary = auxiliary
        self._close_endpoint = close_endpoint
        self._is_shown = shown
        self._budget = budget or ProcessBudget()
        self._pacer = Pacer(clock, phase, lambda: self.state.in_fleet)
        self._heartbeats = Heartbeats(
            heartbeat, clock, self._pacer, phase, self._on_heartbeat, self._on_surprise
        )
        self._precedence = Precedence()
        self._inbox: list[Reading] = []
        self._has_unusual_reading = False
        self._state_changed = TimedEvent(clock)
        self._timer = TimedEvent(clock)  # never set
        self._polls: dict[TargetKey, asyncio.Task[None]] = {}
        self._proxy_notices: dict[str, str] = {}  # by endpoint
        self._stopped_at: dict[str, float] = {}  # by endpoint
        # By unresponsive endpoint: how often each other endpoint has responded since.
        self._peer_responses: dict[str, Counter[str]] = {}
        self._lag_recorded_at, self._recorded_lag = 0.0, 0.0

    async def run(self) -> None:
        """Poll and evaluate until cancelled."""
        self._recorded_lag = self._clock.late()
        with self._budget.including(self), closing(self._heartbeats):
            async with asyncio.TaskGroup() as group:
                self._update_polls(group)
                while True:
                    await self._wait_for_evaluation()
                    priority = priority_of(self.state, self._pacer, self._clock.now())
                    await self._budget.wait_for_turn(priority)
                    self._record_lag()
                    self.evaluate(now := self._clock.now())
                    if self.state.detectors_ran_at == now:  # else the endpoints are unchanged
                        self._update_polls(group)
                    self._update_heartbeats()

    async def _wait_for_evaluation(self) -> None:
        while True:
            lag_before = self._clock.late()
            await (self._wait_rationed() if self._pacer.rationed else self._wait_for_tick())
            lag = self._clock.late() - lag_before
            self._adapt_to_lag()
            if stalled := lag > STALL_SECONDS:  # all readings are old, so poll before evaluating
                await self._clock.sleep(REFRESH_AFTER_STALL_SECONDS)
            now = self._clock.now()
            wanted = stalled or self._has_unusual_reading or self._pacer.fast or self._is_shown()
            verdict_is_fresh = (
                bool(self._pacer.covered) or now - self.state.verdict_at < STABLE_INTERVAL_SECONDS
            )
            if self.state.is_stable(now) and verdict_is_fresh and not wanted:
                if not self._pacer.covered:
                    self._update_heartbeats()
                continue
            if not self._awaits_connections() and not self._awaits_responses(now):
                return

    async def _wait_for_tick(self) -> None:
        """Wait for a state change, for a member to become silent, or for the idle interval."""
        window, slowdown = self.state.window, self._pacer.slowdown
        # The short tick of `check` grows with time, so that evaluations leave CPU for the polls.
        tick = max(self._tick, min((window.now - window.began) / 8, TICK_SECONDS))
        earliest = self._clock.now() + tick
        idle_seconds = self.state.idle_interval - self._tick
        if self.state.fast_polling:  # an overloaded agent must not add to its own lag
            idle_seconds *= (slowdown - 1.0) / (MAX_SLOWDOWN_FACTOR - 1.0)
        if self._pacer.fast:  # a silent member produces no reading that would end the wait
            silent_at = max(falls_silent_at(window), self._clock.now()) + SILENCE_MARGIN_SECONDS
            if slowdown == 1.0:  # lag would postpone that moment again and again
                earliest = min(earliest, silent_at)
            idle_seconds = min(idle_seconds, silent_at - earliest)
        elif self._pacer.covered:
            idle_seconds = min(idle_seconds, self._pacer.end_of_round(earliest) - earliest)
        if idle_seconds <= 0.0:
            await self._clock.sleep(earliest - self._clock.now())
        elif await self._state_changed.wait(latest := earliest + idle_seconds):
            await self._timer.wait(min(max(self._clock.now(), earliest) + REPOLL_SECONDS, latest))
        self._state_changed.clear()

    async def _wait_rationed(self) -> None:
        now = self._clock.now()
        latest = now + rationed_pause(self.state, self._pacer, now, shown=self._is_shown())
        if await self._state_changed.wait(latest):
            await self._timer.wait(min(self._clock.now() + MIN_RATIONED_PAUSE_SECONDS, latest))
        self._state_changed.clear()

    def _awaits_connections(self) -> bool:
        """Return whether first polls are still within a timeout that the user has raised.

        Until then a distant member cannot be distinguished from one that is down.
        """
        if not self.connecting:
            return False
        first = {key for key in self._polls if key[0].proves_alive and self._awaits_first(key)}
        self.connecting = bool(first)
        return bool(first - {(reading.source, reading.endpoint) for reading in self._inbox})

    def _awaits_responses(self, now: float) -> bool:
        """Return whether `check` should leave the CPU to first polls that are still running.

        It ticks fast to learn the members, and needs every response for a verdict anyway.
        """
        window = self.state.window
        if self._tick >= TICK_SECONDS or now - window.now >= TICK_SECONDS or self._pacer.fast:
            return False
        finished = {(reading.source, reading.endpoint) for reading in self._inbox}
        return bool(window.members) and any(map(self._awaits_first, self._polls.keys() - finished))

    def restore(self, readings: Sequence[Reading]) -> None:
        """Add readings of the previous run to the first evaluation."""
        self._inbox.extend(readings)

    @property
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
        rationed = self._pacer.rationed
        in_triage = rationed and awaits_triage(self.state, self._pacer, now)
        self.state = replace(self.state, rationed=rationed, in_triage=in_triage)
        try:
            self.state, events = step(self.state, readings, now)
        except Exception:  # a bug that one reading uncovers must not stop the evaluation
            log.exception("the evaluation failed")
            readings = tuple(self._evaluable(reading, now) for reading in readings)
            self.state, events = step(self.state, readings, now)
        for finding in self.state.judged.findings:
            if finding.traceback:
                log.error("%s\n%s", finding.summary, finding.traceback)
        self._pacer.after_evaluation(
            fast_polling=self.state.fast_polling,
            unexplained=self.state.unexplained,
            needs_peer_metrics=self.state.needs_peer_metrics,
            in_triage=awaits_triage(self.state, self._pacer, now),
        )
        self._request(demand_of(self.state, self._pacer, now))
        self._deliver(Evaluation(now, readings), events)

    def _request(self, demand: Demand) -> None:
        self._pacer.set_rationed(rationed=self._budget.rations(self, demand, self._clock.now()))

    def _evaluable(self, reading: Reading, now: float) -> Reading:
        """Return the reading, or a failed one if it cannot be evaluated."""
        try:
            step(self.state, (reading,), now)
        except Exception:  # noqa: BLE001 - logged by the caller
            return failed_by_bug(reading.source, reading.endpoint, reading.at)
        return reading

    def receive(self, *observations: Observation) -> None:
        """Add observations that no source polls, such as the persisted state."""
        self._inbox.append(
            Reading(SourceName.SELF, "", self._clock.now(), observations=observations)
        )

    def _adapt_to_lag(self) -> None:
        # `check`, which has a shorter tick, lags only while it starts and must not shed load.
        if self._tick >= TICK_SECONDS:
            self._pacer.shed_load(self._clock.late())
        self._record_lag()

    def _sample_lag(self, now: float) -> None:
        if self.state.in_fleet and now - self._lag_recorded_at > LAG_SAMPLE_SECONDS:
            self._adapt_to_lag()

    def _record_lag(self) -> None:
        """Record the event loop's lag once a second, and immediately if it exceeds 0.1 s."""
        now, total_lag = self._clock.now(), self._clock.late()
        lag = max(total_lag - self._recorded_lag, 0.0)
        if now - self._lag_recorded_at >= 0.8 or lag >= 0.1:
            self.receive(Observation(LOOP_LAG, lag), *self._agent_observations())
            self._lag_recorded_at, self._recorded_lag = now, total_lag

    # --- polling -------------------------------------------------------------------------------

    def _update_polls(self, group: asyncio.TaskGroup) -> None:
        """Start and stop polls as endpoints appear and disappear."""
        wanted = {(s.name, e): s for e in self._endpoints() for s in self.sources}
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

    def _endpoints(self) -> Mapping[str, str]:
        recently = self._clock.now() - RECHECK_DUPLICATES_SECONDS
        dropped = [e for e in self.given if self._stopped_at.get(e, 0.0) > recently]
        self._proxy_notices |= proxy_notices(self.state.window)
        direct = [e for e in self.given if normalise_url(e) not in self._proxy_notices]
        choice = choose_from_window(self.state.window, direct or self.given, dropped)
        self.notices = (*choice.notices, *(self._proxy_notices.values() if direct else ()))
        return choice.endpoints

    def _stop(self, key: TargetKey) -> asyncio.Task[None]:
        """Cancel a poll and drop its health; return the task that is ending."""
        task = self._polls.pop(key)
        task.cancel()
        window, endpoint = self.state.window, key[1]
        self._stopped_at[endpoint] = self._clock.now()
        self._pacer.unresponsive.pop(endpoint, None)
        self._peer_responses.pop(endpoint, None)
        dropped = key, (SourceName.HEARTBEAT, endpoint)
        targets = {
            other: target for other, target in window.targets.items() if other not in dropped
        }
        self.state = replace(self.state, window=replace(window, targets=targets))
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
            if self._close_endpoint:
                await self._close_endpoint(endpoint)

    async def _keep_polling(self, source: Source, endpoint: str) -> None:
        previous: Reading | None = None
        while True:
            started, lag_before = self._clock.now(), self._clock.late()
            overdue_timer = self._start_overdue_timer(source, previous, lag_before)
            try:
                reading = await self.read(source, endpoint, started)
            finally:
                if overdue_timer:
                    overdue_timer.cancel()
            self._track_responses(reading, previous)
            duration = max(self._clock.now() - started, 1.0)  # a poll for hashes waits a minute
            lag_ratio = (self._clock.late() - lag_before) / duration
            peers_respond = self._only_peers_respond(endpoint)
            if trusted := without_own_delay(reading, lag_ratio, peers_respond=peers_respond):
                self._enqueue(self._precedence.apply(trusted), previous)
            previous = reading
            self._sample_lag(started)
            if reading.failure is Failure.BUG:  # an event-driven source would fail in a tight loop
                await self._clock.sleep(PAUSE_AFTER_BUG_SECONDS)
            offset, failed = self._stagger(source, endpoint), reading.failure in CONNECTION_FAILURES
            await self._pacer.wait(source, endpoint, started, offset, failed=failed)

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
            self._pacer.mark_responsive(endpoint)
            self._peer_responses.pop(endpoint, None)
            for responses in self._peer_responses.values():
                responses[endpoint] += 1
        elif (
            failure in CONNECTION_FAILURES
            and reading.source in (*FAST_POLL_SOURCES, SourceName.LIVENESS)
            and (previous is None or previous.failure is None)
        ):
            self._mark_unresponsive(endpoint, refused=failure is not Failure.TIMEOUT)

    def _mark_unresponsive(self, endpoint: str, *, refused: bool = False) -> None:
        self._peer_responses.setdefault(endpoint, Counter())
        self._pacer.mark_unresponsive(endpoint, refused=refused)

    def _only_peers_respond(self, endpoint: str) -> bool:
        responses = self._peer_responses.get(endpoint)
        return responses is not None and max(responses.values(), default=0) >= MIN_PEER_RESPONSES

    def _enqueue(self, reading: Reading, previous: Reading | None) -> None:
        """Keep a reading for the next evaluation, which a state change brings forward."""
        self._inbox.append(reading)
        window = self.state.window
        if not state_changed(window, (reading,)):
            if not self._has_unusual_reading:
                self._has_unusual_reading = is_unusual(window, previous, reading)
            return
        self._has_unusual_reading = True
        self._state_changed.set()
        if reading.source is SourceName.PORTS:
            self._pacer.restart_triage(reading.endpoint)
        if reading.failure not in NON_TRIGGERING_FAILURES:
            self._suspect_fault()

    def _start_overdue_timer(
        self, source: Source, previous: Reading | None, lag_before: float
    ) -> asyncio.TimerHandle | None:
        """Start a timer that polls all other targets, unless the delay is the agent's own lag."""
        if source.name not in FAST_POLL_SOURCES or previous is None or previous.failure:
            return None

        def on_overdue() -> None:
            if self._clock.late() - lag_before < OVERDUE_SECONDS / 2:
                self._mark_unresponsive(previous.endpoint)
                self._suspect_fault()
                self._state_changed.set()

        delay = OVERDUE_SECONDS + 2 * previous.took
        return asyncio.get_running_loop().call_later(delay, on_overdue)

    def _suspect_fault(self) -> None:
        self._pacer.suspect_fault()
        self._request(demand_of(self.state, self._pacer, self._clock.now()))
        self._heartbeats.keep_only(self._heartbeat_endpoints())

    # --- the heartbeat -------------------------------------------------------------------------

    def _heartbeat_endpoints(self) -> Collection[str]:
        if self._is_shown():
            return ()
        polled = [endpoint for name, endpoint in self._polls if name is SourceName.STATUS]
        return heartbeat_endpoints(self.state, self._pacer, polled, self._clock.now())

    def _update_heartbeats(self) -> None:
        endpoints, state = self._heartbeat_endpoints(), self.state
        self._heartbeats.send_to(endpoints, state.window, in_fleet=state.in_fleet)

    def _on_heartbeat(self, reading: Reading) -> None:
        self._inbox.append(reading)
        for responses in self._peer_responses.values():
            responses[reading.endpoint] += 1
        self._sample_lag(reading.at)

    def _on_surprise(self, endpoints: Collection[str], surprise: Surprise) -> None:
        self._has_unusual_reading = True
        self._state_changed.set()
        if surprise in (Surprise.OVERDUE, Surprise.DISCONNECTED):
            for endpoint in endpoints:
                self._mark_unresponsive(endpoint, refused=surprise is Surprise.DISCONNECTED)
        if surprise is Surprise.SLOW:
            self._heartbeats.keep_only(self._heartbeat_endpoints())
        else:
            self._suspect_fault()
