"""Everything outside the agent. It follows a scenario, whether the agent runs or not."""

import asyncio
from collections import deque
from collections.abc import Callable

from tests.simulation.cluster import STEP_SECONDS, SimCluster, SimMember
from tests.simulation.kubernetes import SimKubernetes
from tests.simulation.prometheus import SimPrometheus
from tests.simulation.scenario import Scenario, ScenarioError, ScenarioEvent
from tests.simulation.truth import Truth
from tests.simulation.verbs import happen

from etcdscope.core.diagnose.closures import new_closure
from etcdscope.model.records import replace

# An agent that lags for more than a second still runs this long between two stalls.
MIN_RUN_SECONDS = 0.25
# It leads to the member on whose host the agent runs.
LOOPBACK_URL = "http://127.0.0.1:2379"


class World:
    """The cluster, and Kubernetes and Prometheus if the scenario has them.

    ``agent_stops``: the events that end the agent's process, for whoever runs it.
    ``polls``: the second, source and member of every poll.
    ``watchers``: of the cluster, one for each start of an agent.
    """

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.cluster = SimCluster(
            scenario.members,
            scenario.settings.get("leader", ""),
            int(scenario.amount("term", "2")),
            scenario.amount("writes", "50/s"),
            # No member can be behind by more entries than there are.
            index=max([1000.0, *(event.amount("behind", "0") for event in scenario.events)]),
        )
        for member in self.cluster.members.values():
            member.distance.dice.seed(f"{scenario.settings.get('seed', '')}/{member.name}")
        self.kubernetes = self.prometheus = None
        if scenario.flags & {"kubernetes", "kubernetes managed"}:
            managed = "kubernetes managed" in scenario.flags
            self.kubernetes = SimKubernetes(self.cluster, managed=managed)
        if interval := scenario.amount("scraped"):
            self.prometheus = SimPrometheus(self.cluster, interval)
        self.truth = Truth(self.cluster, scenario.settings.get("beside", ""), self.kubernetes)
        self.agent_stops: asyncio.Queue[ScenarioEvent] = asyncio.Queue()
        self.polls: list[tuple[float, str, str]] = []
        self.watchers = []
        self._events = deque(scenario.events)
        self._waiters: list[tuple[Callable[[], object], asyncio.Future[None]]] = []
        self._steps = 0
        self._next_lag_at = 0.0

    async def run(self) -> None:
        """Advance in step with the event loop until the scenario ends."""
        loop = asyncio.get_running_loop()
        while self._steps * STEP_SECONDS <= self.scenario.end + 1e-9:
            # After a stall of the agent, catch up before any of its polls can see the old state.
            if (ahead := self._steps * STEP_SECONDS - loop.time()) > 1e-9:
                self._wake_waiters()
                await asyncio.sleep(ahead)
            self.step()

    def step(self) -> None:
        now = self._steps * STEP_SECONDS
        self._steps += 1
        # Faults begin and end only with an event, with a shutdown, or through Kubernetes.
        may_change = self.kubernetes or any(m.closes_at for m in self.cluster.listed)
        while self._events and self._events[0].at <= now + 1e-9:
            self._happen(self._events.popleft())
            may_change = True
        self.cluster.advance(now)
        if self.kubernetes:
            self.kubernetes.advance(now, STEP_SECONDS)
        if self.prometheus:
            self.prometheus.advance(now)
        self.truth.service.observe()
        if may_change:
            self.truth.observe()
        if (lag := self.cluster.agent_lag) and now >= self._next_lag_at:
            self._next_lag_at = now + max(1.0, lag + MIN_RUN_SECONDS)
            self.truth.lags.append((now, now + lag))
            asyncio.get_running_loop().waited_for_cpu += self._stall(now, lag)

    def _happen(self, event: ScenarioEvent) -> None:
        if event.who != "agent":
            happen(self.cluster, event, self.kubernetes)
        elif event.verb == "stalls":
            self.truth.agent_pauses(event.at, event.amount("for", "1s"))
            self._stall(event.at, event.amount("for", "1s"))
        elif event.verb == "clock-set":
            asyncio.get_running_loop().clock_ahead = event.amount("ahead", "0s")
        elif event.verb == "closes":
            self._close(*event.words)
        elif event.verb in ("restarts", "killed"):
            self.truth.agent_pauses(event.at, event.amount("down", "0s"))
            self.agent_stops.put_nowait(event)
        else:
            raise ScenarioError(f"the agent cannot be {event.verb!r}")

    def _close(self, cause: str) -> None:
        """Do what the API does, at the agent that has started last."""
        watcher = self.watchers[-1]
        state = watcher.state
        (tracked,) = (one for one in state.tracking.open if one.incident.cause == cause)
        closure = new_closure(state.window, state.tracking, tracked)
        watcher.close_event(replace(closure, reason="planned", author="ana"))

    def _stall(self, at: float, seconds: float) -> float:
        """Block the event loop, as a paused machine or a lack of CPU does. Return for how long."""
        loop = asyncio.get_running_loop()
        before, loop.passed = loop.passed, max(loop.passed, at + seconds)
        return loop.passed - before

    async def until(self, holds: Callable[[], object]) -> None:
        if not holds():
            self._waiters.append((holds, waiter := asyncio.get_running_loop().create_future()))
            await waiter

    def _wake_waiters(self) -> None:
        for holds, waiter in self._waiters:
            if not waiter.done() and holds():
                waiter.set_result(None)
        self._waiters = [entry for entry in self._waiters if not entry[1].done()]

    def member_at(self, endpoint: str) -> SimMember | None:
        """Return the newest member with this client URL; a replacement may reuse one."""
        if endpoint == LOOPBACK_URL:
            return self.cluster.members.get(self.scenario.settings.get("beside", ""))
        return next((m for m in reversed(self.cluster.members.values()) if m.url == endpoint), None)
