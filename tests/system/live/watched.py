"""A real cluster of the lab with the real app watching it, in one process."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests.deadline import HANG_S
from tests.recordings import recorded

from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.live import watch
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab, LabSpec

# Long enough for rates to have a past.
WARM_SECONDS = 7.0


@dataclass
class WatchedLab:
    """A lab, and what was reported of it so far."""

    lab: Lab
    effects: list[Event] = field(default_factory=list)
    state: State | None = None
    _news: asyncio.Event = field(default_factory=asyncio.Event)

    def publish(self, effects: Sequence[Event], state: State) -> None:
        """Take what a judgement said."""
        self.effects.extend(effects)
        self.state = state
        self._news.set()

    @property
    def serious(self) -> list[Incident]:
        """Return the open incidents of severity warning or critical."""
        incidents = self.state.incidents if self.state else ()
        return [i for i in incidents if i.severity > Severity.INFO]

    def told(self, since: int = 0, *, notes: bool = False) -> list[Incident]:
        """Return the serious incidents, oldest first; ``notes``: all of them."""
        return [
            e.incident
            for e in self.effects[since:]
            if e.incident
            and e.kind in (EventKind.OPENED, EventKind.CHANGED)
            and (notes or e.incident.severity > Severity.INFO)
        ]

    def pages(self, since=0):
        """Return, for each incident that paged, the causes under which it did."""
        causes = {}
        for incident in self.told(since):
            causes.setdefault(incident.id, {})[incident.cause] = incident.summary
        return list(causes.values())

    async def until(self, holds: Callable[[], bool], seconds: float = HANG_S) -> float | None:
        """Wait until something holds; return the seconds it took, None if it did not in time."""
        began = time.monotonic()
        try:
            async with asyncio.timeout(seconds):
                while not holds():
                    self._news.clear()
                    await self._news.wait()
        except TimeoutError:
            return None
        return time.monotonic() - began

    async def quiet(self) -> bool:
        """Wait until no serious incident is open."""
        return await self.until(lambda: not self.serious) is not None


def security_of(lab: Lab, user: str = "root") -> Security:
    given = lab.certificates
    security = Security(given.ca, given.cert, given.key) if given else Security()
    return replace(security, user=user, password=lab.password) if lab.spec.auth else security


@asynccontextmanager
async def agent_for(lab: Lab, settings: Settings) -> AsyncIterator[WatchedLab]:
    """Watch a lab, and record it."""
    watched = WatchedLab(lab)
    with recorded() as evidence:
        settings = replace(settings, record=evidence.recording)
        task = asyncio.create_task(watch(settings, watched.publish))
        try:
            yield watched
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)


@asynccontextmanager
async def watching(
    spec: LabSpec, data_dir: Path | None = None, *, warm: bool = True, **options: object
) -> AsyncIterator[WatchedLab]:
    """Bring a lab up, and watch it from one of its endpoints. ``options``: fields of Access."""
    async with Lab.start(spec) as lab:
        access = replace(Access((lab.endpoints[0],), security_of(lab)), **options)
        async with agent_for(lab, Settings(access=access, data_dir=data_dir)) as watched:
            await watched.until(lambda: watched.state is not None)
            if warm:
                await asyncio.sleep(WARM_SECONDS)
            yield watched
