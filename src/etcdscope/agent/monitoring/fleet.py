"""Monitors several clusters in one agent, so that a failure of one does not affect the others."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Protocol

from etcdscope.agent.monitoring.criteria import criteria_of
from etcdscope.agent.monitoring.engine import Deliver
from etcdscope.agent.sinks.past_events import PastEvents
from etcdscope.agent.store.persisted import PersistedStates
from etcdscope.core.diagnose.lifecycle.flapping import SOON_SECONDS
from etcdscope.core.diagnose.step import State, step
from etcdscope.core.diagnose.unavailable import failed_start, unavailable_state
from etcdscope.core.scheduling.state import ClusterSchedule
from etcdscope.model.closure import Closure
from etcdscope.model.evaluation import EvaluationScope
from etcdscope.model.incident import Event, Incident, warnings_and_critical
from etcdscope.model.protocols import Evaluation, LoopClock
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CLOSURE, PERSISTED, RESUMED
from etcdscope.model.source import SourceName
from etcdscope.runtime.outlet import is_of_output

if TYPE_CHECKING:
    from etcdscope.agent.sinks.outbox import Outbox
    from etcdscope.agent.sinks.relay import Relay
    from etcdscope.agent.store.history import History
    from etcdscope.agent.store.reader import HistoryReader
    from etcdscope.agent.store.recording import Recorder
    from etcdscope.agent.store.remote_write import HistoryExporter
    from etcdscope.model.persisted import PersistedState

Publish = Callable[[Sequence[Event], State], None]
PublishFactory = Callable[[str], Publish]  # makes the ``publish`` of a cluster by its name
log = logging.getLogger(__name__)

# Seconds until a failed cluster is retried; doubled after each failure.
FIRST_RETRY_SECONDS: Final = 2.0
MAX_RETRY_SECONDS: Final = 60.0
# The next cluster starts once so many short sleeps in a row were hardly late, or after a while.
LAG_SAMPLES: Final = 4
LAG_SAMPLE_SECONDS: Final = 0.02
MAX_LAG_RATIO: Final = 0.3
MAX_START_DELAY_SECONDS: Final = 2.0
# Seconds between two reports to the outbox that a cluster is still evaluated.
REPORT_INTERVAL_SECONDS: Final = 5.0


class RunningEngine(Protocol):
    """What monitors one cluster: an ``Engine``, or a ``ScrapedEngine``."""

    state: State

    @property
    def given(self) -> tuple[str, ...]: ...
    @property
    def notices(self) -> tuple[str, ...]: ...
    def restore(self, readings: Sequence[Reading]) -> None: ...
    @property
    def schedule(self) -> ClusterSchedule: ...
    def receive(self, *observations: Observation) -> None: ...
    async def run(self) -> None: ...


# (callback for every evaluation, persisted state) → the running engine
EngineFactory = Callable[
    [Deliver, "PersistedState | None"], AbstractAsyncContextManager[RunningEngine]
]


@dataclass(frozen=True, slots=True)
class SharedParts:
    """Parts that all clusters of one agent share."""

    clock: LoopClock
    history: "History | None" = None
    outbox: "Outbox | Relay | None" = None
    recorder: "Recorder | None" = None
    exporter: "HistoryExporter | None" = None
    reader: "HistoryReader | None" = None


class ClusterWatcher:
    """Monitors one cluster and restarts its engine after a failure.

    - ``key``: its permanent name in the history, if it is one of several clusters.
    - ``fallback_key``: its name in the history until its id is known.
    - ``failure_is_fatal``: a failure ends the agent. True for the only cluster, until a reload.
    - ``on_failure``: receives the reason, and empty text once the cluster is monitored again.
    - ``should_switch``: returns whether another engine must take over from this state.
    - ``has_viewers``: returns whether the web UI or `top` shows its measurements.
    """

    def __init__(
        self,
        *,
        name: str,
        fallback_key: str,
        shared: SharedParts,
        open_engine: EngineFactory,
        resolve_endpoints: Callable[[], Awaitable[tuple[str, ...]]],
        publish: Publish,
        is_only_cluster: bool,
        start: State,
        on_failure: Callable[[str], None] | None = None,
        should_switch: Callable[[State, ClusterSchedule], bool] | None = None,
        former_names: tuple[str, ...] = (),
    ) -> None:
        self.former_names = former_names
        self.failure = ""
        self.failure_is_fatal = is_only_cluster
        self.labels: dict[str, str] = {}
        self._reported_at = float("-inf")
        self._configured: State | None = None
        self._criteria = criteria_of(start)
        self.has_viewers: Callable[[], bool] = lambda: False
        self.keys_viewed_at = float("-inf")
        self.incidents: tuple[Incident, ...] = ()
        self.name, self._fallback_key = name, fallback_key
        self._shared = shared
        self._open_engine = open_engine
        self._resolve_endpoints = resolve_endpoints
        self._publishers = [publish]
        self._is_only_cluster = is_only_cluster
        self._on_failure = on_failure or (lambda _: None)
        self._should_switch = should_switch
        self._switched = asyncio.Event()
        self._state = start
        self._engine: RunningEngine | None = None
        self._unavailable: State | None = None  # while no engine can be opened
        # etcd derives a cluster id from the peer URLs, so that sites built alike have the same.
        self.key = "" if is_only_cluster else fallback_key
        self._persisted_states = PersistedStates(shared.history, name, self.key)
        self._persisted: PersistedState | None = None
        self._restored_readings: tuple[Reading, ...] = ()
        self._closed: tuple[Incident, ...] = ()
        self._claimed: tuple[str, ...] = ()
        self._ended_earlier: set[str] = set()
        self._logged_notices: set[str] = set()
        self._taken_closures: set[Closure] = set()
        self._past_events: PastEvents | None = None  # until an engine has reached the present

    @property
    def state(self) -> State:
        """Return the current state, or the last one before a failure."""
        return self._engine.state if self._engine else self._state

    @property
    def stored_as(self) -> tuple[str, ...]:
        """Return the names of this cluster in the history, the newest first."""
        persisted = self.state.window.persisted
        known = (
            self._cluster(),
            persisted.cluster,
            persisted.home,
            *self._claimed,
            self._fallback_key,
        )
        remote = () if self._shared.history else self.former_names
        return tuple(dict.fromkeys(name for name in (self.key, *known, *remote) if name))

    @property
    def availability_target(self) -> float | None:
        return self._persisted_states.availability_target

    @availability_target.setter
    def availability_target(self, target: float | None) -> None:
        self._persisted_states.availability_target = target

    def store_context(self, context: str) -> None:
        """Store the kubeconfig's context, by which reports call a cluster without a name."""
        self._persisted_states.context = context

    def view_keys(self) -> None:
        """Note that somebody looks at the count of the keys."""
        self.keys_viewed_at = self._shared.clock.now()

    def add_publisher(self, publish: Publish) -> None:
        self._publishers.append(publish)

    def configure(self, start: State, labels: Mapping[str, str]) -> None:
        """Use these labels, and the detectors and thresholds of ``start``, without a restart."""
        self._configured, self._criteria = start, criteria_of(start)
        self.labels.clear()  # the page shares this dictionary
        self.labels.update(labels)
        if self._engine:
            self._engine.state = self._as_configured(self._engine.state)

    def _as_configured(self, state: State) -> State:
        new = self._configured or state
        return replace(
            state,
            detectors=new.detectors,
            limits=new.limits,
            accepted=new.accepted,
        )

    def adopt(self, incidents: Iterable[Incident]) -> None:
        """Also continue these incidents, which the history may lack; call before ``run``."""
        by_id = {one.id: self._named(one) for one in (*self.incidents, *incidents)}
        self.incidents = tuple(one for one in by_id.values() if one.id not in self._ended_earlier)

    def close_event(self, closure: Closure) -> bool:
        """Pass a closure to the next evaluation. Return False if no engine runs."""
        if self._engine:
            self._engine.receive(Observation(CLOSURE, closure))
        return self._engine is not None

    def _take_closures(self, outbox: "Outbox | Relay") -> None:
        """Apply what a person has closed at the other agent of a pair."""
        name = "" if self._is_only_cluster else self.name
        for one in outbox.closures():
            is_ours = (one.name, one.closure.cluster) == (name, self._cluster())
            if is_ours and one.closure not in self._taken_closures:
                self._taken_closures.add(one.closure)
                self.close_event(one.closure)

    def inherit_members(self, previous: "ClusterWatcher") -> None:
        """Continue with the members that the stopped watcher of the same cluster knew."""
        if previous.state.window.persisted.home:
            self._persisted = previous.state.window.persisted

    def retire(self, reason: str = "") -> None:
        """End the incidents and series of a cluster that was removed; call after ``run``."""
        from etcdscope.agent.sinks.notification import closing_event

        shared, now = self._shared, self._shared.clock.now()
        note = f"The cluster is no longer monitored. {reason}".rstrip()
        events = [closing_event(self._named(incident), now, note) for incident in self.incidents]
        for publish in self._publishers:
            publish(events, self.state)
        if shared.outbox:
            shared.outbox.put(events)
        if shared.history:
            shared.history.append(self.stored_as[0], Evaluation(now, ()), events)
        self.end_series()

    def end_series(self) -> None:
        """Mark the series that remote write has sent under this name as stale."""
        if self._shared.exporter:
            self._shared.exporter.remove(self.name or self._cluster() or self._fallback_key)

    async def restore(self, clusters: Sequence[str]) -> None:
        """Restore the state saved by the previous run. ``clusters``: all names in the history."""
        reader = self._shared.reader
        if reader is None:
            return
        from etcdscope.agent.store.long_series import restored

        self._claimed = await self._persisted_states.claim(self.former_names)
        addresses = await self._addresses()
        self._persisted = await self._persisted_states.recall(addresses, self._claimed)
        saved_ids = (self._persisted.home, self._persisted.cluster) if self._persisted else ()
        own_keys = {*self._claimed, *saved_ids, self._fallback_key} & {*clusters}
        # A Prometheus has the clusters of other agents too.
        if self._is_only_cluster and (history := self._shared.history):
            others = await self._persisted_states.elsewhere(addresses, self._claimed) - own_keys
            own_keys = {*clusters} - others
            for key in sorted(others):
                self._end_earlier(history, key, await reader.open_incidents(key))
        found = [await reader.open_incidents(cluster) for cluster in sorted(own_keys)]
        # One etcd cluster may be monitored under several names.
        names = ("", self.name, *self.former_names)
        same = (i for one in found for i in one if i.cluster_name in names)
        self.incidents = tuple(map(self._named, same))
        now = self._shared.clock.now()
        self._restored_readings = await restored(reader, now, sorted(own_keys))
        if self._shared.history:  # a fault that has just paged may be about to recur
            spans = [
                await reader.incidents(name, now - SOON_SECONDS, now) for name in sorted(own_keys)
            ]
            closed = (i for one in spans for i in one if i.state in ("resolved", "closed"))
            self._closed = tuple(i for i in closed if i.cluster_name in names)

    def _end_earlier(self, history: "History", key: str, incidents: Sequence[Incident]) -> None:
        """End the incidents of another cluster, which an earlier run has monitored."""
        from etcdscope.agent.sinks.notification import closing_event

        if incidents:
            now = self._shared.clock.now()
            history.append(key, Evaluation(now, ()), [closing_event(one, now) for one in incidents])
            self._ended_earlier |= {one.id for one in incidents}

    async def _addresses(self) -> tuple[str, ...]:
        try:
            return await self._resolve_endpoints()
        except Exception:
            if self.failure_is_fatal:
                raise
            return ()  # ``run`` reports the error

    # --- monitoring ------------------------------------------------------------------------------

    async def run(self) -> None:
        """Monitor until cancelled. With ``failure_is_fatal``, raise every error except a bug."""
        clock, retry_delay = self._shared.clock, FIRST_RETRY_SECONDS
        while True:
            began = clock.now()
            try:
                await self._watch()
                if self._switched.is_set():
                    self._switched.clear()
                    continue
            except Exception as error:  # a failure of one cluster must not affect the others
                if self.failure_is_fatal and not _is_bug(error):
                    raise
                self._report(error)
                self._evaluate_failure(error)
            if clock.now() - began > MAX_RETRY_SECONDS:
                retry_delay = FIRST_RETRY_SECONDS
            await clock.sleep(retry_delay)
            retry_delay = min(2 * retry_delay, MAX_RETRY_SECONDS)

    def _report(self, error: Exception) -> None:
        """Log the failure once, a bug always and with its traceback."""
        failure = f"etcdscope cannot monitor this cluster: {_error_message(error)}"
        bug = _is_bug(error)
        if bug or failure != self.failure:
            log.error("%s: %s", self.name, failure, exc_info=error if bug else None)
        self.failure = failure
        self._on_failure(failure)

    def _evaluate_failure(self, error: Exception) -> None:
        """Open a warning once the attempts to monitor the cluster have failed for a minute."""
        shared, now = self._shared, self._shared.clock.now()
        readings = [failed_start(_first_error(error), now)]
        scope = EvaluationScope(first=self._unavailable is None)
        if scope.first and self.incidents:  # a replay needs them too
            resumed = Observation(RESUMED, (now, self.incidents))
            readings.insert(0, Reading(SourceName.SELF, "", now, observations=(resumed,)))
        with bugs_logged():
            before = self._unavailable or unavailable_state(self._state, self.incidents, now)
            evaluation = Evaluation(now, tuple(readings), scope, criteria_of(before))
            state, events = step(before, readings, now, scope)
            self._unavailable = state
            changes = [self._with_cluster_name(e) for e in events if e.incident]
            if shared.history:
                shared.history.append(self.key or self._fallback_key, evaluation, changes)
            if changes:
                self._state, self.incidents = state, state.incidents
                if shared.outbox:
                    shared.outbox.put(changes)
                for publish in self._publishers:
                    publish(changes, state)
            if shared.outbox:
                shared.outbox.refresh(self._faults(state))

    async def _watch(self) -> None:
        async with self._open_engine(self._deliver, self._persisted) as engine:
            # Discovery may have found the endpoints only now.
            self._persisted = self._persisted or await self._persisted_states.recall(
                engine.given, self._claimed
            )
            self._engine, self._unavailable = engine, None
            incidents, now = (*self.incidents, *self._closed), self._shared.clock.now()
            self._past_events = self._past_events or PastEvents(now, self.incidents)
            resumed = engine.state.resumed(incidents, now)
            engine.state = replace(self._as_configured(resumed), blind=self._state.blind)
            engine.restore(self._restored_readings)
            if incidents:  # a replay needs them too
                engine.receive(Observation(RESUMED, (now, incidents)))
            if self._persisted:
                engine.receive(Observation(PERSISTED, self._persisted))
            self.failure = ""
            self._on_failure("")
            try:
                await self._run(engine)
            finally:
                self._persisted_states.keep(engine.state.window, last=True)
                # The next engine continues with this state.
                self._engine, self._state = None, engine.state
                self.incidents, self._restored_readings = engine.state.incidents, ()
                self._closed = engine.state.tracking.closed
                self._persisted = engine.state.window.persisted

    async def _run(self, engine: RunningEngine) -> None:
        """Run the engine until another one must take over."""
        if self._should_switch is None:
            await engine.run()
            return
        async with asyncio.TaskGroup() as group:
            running = group.create_task(engine.run())
            await self._switched.wait()
            running.cancel()

    def _deliver(self, evaluation: Evaluation, events: Sequence[Event]) -> None:
        engine, shared = self._engine, self._shared
        assert engine is not None
        evaluation = replace(evaluation, criteria=self._criteria)
        for publish in self._publishers:
            with bugs_logged():
                publish(events, engine.state)
        notices = {*engine.notices, *(engine.state.notices if events else ())}
        for notice in notices - self._logged_notices:
            self._logged_notices.add(notice)
            log.warning("%s", notice if self._is_only_cluster else f"{self.name}: {notice}")
        events = tuple(map(self._with_cluster_name, events))
        if shared.outbox:
            with bugs_logged():
                self._notify(shared.outbox, evaluation.now, events)
                self._take_closures(shared.outbox)
        if shared.history:
            with bugs_logged():
                self._persisted_states.keep(engine.state.window)
                key = self.key or self._cluster() or self._fallback_key
                shared.history.keep_record(key, engine.state.window.persisted.record)
                shared.history.append(key, evaluation, events, steady=engine.schedule.is_steady)
        if shared.exporter and shared.outbox and shared.outbox.wants_history:
            with bugs_logged():
                name = self.name or self._cluster() or self._fallback_key
                shared.exporter.append(name, evaluation, engine.state.incidents, self.labels)
        if shared.recorder:
            with bugs_logged():
                self._record(shared.recorder, evaluation)
        if self._should_switch and self._should_switch(engine.state, engine.schedule):
            self._switched.set()

    def _notify(self, outbox: "Outbox | Relay", at: float, events: Sequence[Event]) -> None:
        if held := self._past_events:
            if self.state.window.through_prometheus and at < held.until:
                outbox.put(held.hold(events))
                return
            events, self._past_events = (*held.outcome(), *events), None
        outbox.put(events)
        now, state = self._shared.clock.now(), self.state
        if now - self._reported_at >= REPORT_INTERVAL_SECONDS:
            self._reported_at = now
            outbox.evaluated(self._faults(state))
        elif state.tracking.at == at and (faults := self._faults(state)):
            outbox.refresh(faults)  # one of them may have lasted long enough now

    def _faults(self, state: State) -> list[Incident]:
        return [*map(self._named, warnings_and_critical(state.incidents))]

    def _named(self, incident: Incident) -> Incident:
        """Add the cluster's configured name, if there are several clusters."""
        return incident if self._is_only_cluster else replace(incident, cluster_name=self.name)

    def _with_cluster_name(self, event: Event) -> Event:
        if self._is_only_cluster:
            return event
        incident = event.incident and self._named(event.incident)
        return replace(event, incident=incident, cluster_name=self.name)

    def _record(self, recorder: "Recorder", evaluation: Evaluation) -> None:
        failed = bool(recorder.error)
        # The recorder writes the name with its first frame.
        recorder.cluster = self._cluster() or self._fallback_key
        recorder.append(evaluation)
        if recorder.error and not failed:
            log.error("%s", recorder.error)

    def _cluster(self) -> str:
        """Return the cluster's id. Until a member responds, it is that of the previous run."""
        verdict = self.state.verdict
        return (verdict.cluster if verdict else "") or self.state.window.persisted.cluster


def _error_message(error: BaseException) -> str:
    """Return the error message as a sentence."""
    error = _first_error(error)
    return f"{str(error) or type(error).__name__}".rstrip(".") + "."


def _first_error(error: BaseException) -> BaseException:
    """Return the error, or the first one of a group."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


def _is_bug(error: BaseException) -> bool:
    """Return whether the error is unexpected. Our own exceptions tell the user what to do."""
    error = _first_error(error)
    ours = type(error).__module__.startswith("etcdscope")
    return not (ours or is_of_output(error) or (isinstance(error, OSError) and error.filename))


@contextmanager
def bugs_logged() -> Iterator[None]:
    """Log a bug in one consumer of an evaluation, so that the others still get it."""
    try:
        yield
    except Exception as error:
        if is_of_output(error):  # `watch` ends with its reader
            raise
        log.exception("an evaluation was not delivered everywhere")


async def wait_for_idle_loop() -> None:
    """Wait until the event loop has time to spare, but not for long.

    A cluster begins with thirty TLS handshakes, and with its fastest polls. If many did so at once,
    their handshakes would time out and be repeated without end.
    """
    loop = asyncio.get_running_loop()
    until = loop.time() + MAX_START_DELAY_SECONDS
    while (began := loop.time()) < until:
        for _ in range(LAG_SAMPLES):
            await asyncio.sleep(LAG_SAMPLE_SECONDS)
        if loop.time() - began < (1 + MAX_LAG_RATIO) * LAG_SAMPLES * LAG_SAMPLE_SECONDS:
            return
