"""Monitors a cluster by its scrapes, and while it is in trouble by polling its members."""

import logging
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Final

from etcdscope.agent.monitoring.engine import Deliver
from etcdscope.agent.monitoring.fleet import RunningEngine
from etcdscope.agent.monitoring.process_budget import ProcessBudget
from etcdscope.agent.monitoring.scraped import ScrapedEngine
from etcdscope.agent.sources.prometheus.live import Poller
from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.watching import open_engine
from etcdscope.core.detect.families.agent.unseen import cluster_unobserved
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.profile import SINGLE, Profile
from etcdscope.core.scheduling.state import ClusterSchedule
from etcdscope.model.incident import warnings_and_critical
from etcdscope.model.persisted import PersistedState
from etcdscope.model.protocols import LoopClock
from etcdscope.model.reading import Observation
from etcdscope.tools.check.command import check

log = logging.getLogger(__name__)

# Seconds without trouble after which the scrapes are enough again.
CALM: Final = 300.0
# Members that did not answer are tried again after so many seconds.
TRIES_AGAIN: Final = 600.0


class ScrapedOpener:
    """Opens the engine of a scraped cluster. ``direct``: how to poll its members, if known."""

    def __init__(
        self,
        name: str,
        direct: Settings | None,
        poller: Poller,
        clock: LoopClock,
        start: State,
        own: Callable[[], Iterable[Observation]],
        budget: ProcessBudget | None = None,
        profile: Callable[[], Profile] = lambda: SINGLE,
    ) -> None:
        self._budget, self._profile = budget, profile
        self._name, self._direct = name, direct
        self._poller = poller
        self._clock = clock
        self._start = start
        self._own = own
        self._polls = False
        self._troubled = self._tried = float("-inf")

    def switches(self, state: State, schedule: ClusterSchedule) -> bool:
        """Take the newest state; return whether direct polling begins or ends."""
        if self._direct is None:
            return False
        now, polled = state.window.now, self._polls
        # Polling would end the warning about Prometheus, and each return to it would page again.
        faults = [
            i for i in warnings_and_critical(state.incidents) if i.cause != cluster_unobserved.id
        ]
        if schedule.activity.triggered or faults:
            self._troubled = now
        since = now - self._troubled
        self._polls = since < CALM if polled else not since and now > self._tried + TRIES_AGAIN
        return self._polls != polled

    @asynccontextmanager
    async def open(
        self, deliver: Deliver, persisted: PersistedState | None
    ) -> AsyncIterator[RunningEngine]:
        if self._direct and self._polls and await self._answers(self._direct):
            members = [member.id for member in persisted.members] if persisted else ()
            async with open_engine(
                self._direct,
                self._clock,
                deliver,
                profile=self._profile,
                own=self._own,
                start=self._start,
                members=members,
                budget=self._budget,
            ) as engine:
                yield engine
            self._poller.drop(self._name)
            return
        cluster = self._poller.cluster(self._name)
        spans = self._poller.spans(cluster)
        neighbours = self._poller.neighbours()
        yield ScrapedEngine(
            cluster, spans, self._start, deliver, self._own, self._profile, neighbours
        )

    async def _answers(self, direct: Settings) -> bool:
        """Return whether a member answers. Otherwise the scrapes have to do."""
        try:
            checked = await check(direct)
            self._polls, why = any(m.reachable for m in checked.verdict.members), "no answer"
        except Exception as error:  # noqa: BLE001 - Prometheus still shows the cluster
            self._polls, why = False, str(error)
        if self._polls:
            log.info("%s has a problem: polling its members.", self._name)
        else:
            self._tried = self._clock.now()
            log.warning("%s has a problem, but its members cannot be polled: %s", self._name, why)
        return self._polls
