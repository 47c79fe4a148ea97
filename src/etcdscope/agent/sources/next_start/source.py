"""Looks at the members' next start whenever a file, a certificate or a process has changed."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Final

from etcdscope.agent.sources.next_start.files import stamp_of
from etcdscope.agent.sources.next_start.target import start_targets
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd import tls
from etcdscope.clients.etcd.settings import Security
from etcdscope.core.detect.facts.restart import has_next_start
from etcdscope.model.protocols import Schedule, Source
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.restart import NEXT_START_ENDPOINT
from etcdscope.model.signal import NEXT_START
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.threads import Lane

if TYPE_CHECKING:
    from etcdscope.agent.sources.next_start.look import StartLook

# No file shows that another process has taken a port, or that an authority has expired.
REFRESH_SECONDS: Final = 600.0
# A repair on another host must show before a warning has lasted long enough for a message.
PROBLEM_SECONDS: Final = 15.0
# A renewal writes the certificate and the key one after the other.
SETTLE_SECONDS: Final = 1.0
_HOST_WAIT_SECONDS, _HOST_WAIT_STEPS = 0.05, 200
_TIMEOUT_SECONDS: Final = 30.0
# Their first polls show which members run here, and their versions.
_FIRST: Final = (SourceName.HOST, SourceName.STATUS)
_LANE = Lane()  # shared by all clusters


class NextStartSource:
    """Reports for each member what its next start would meet.

    ``unread``: returns the targets whose first poll has not ended.
    ``settles``: a new problem must still be there a moment later.

    Returns: a Reading with an outlook for each member.
    Errors: never raised.
    """

    name = SourceName.NEXT_START
    schedule = Schedule(interval=15.0, timeout=_TIMEOUT_SECONDS + 15.0, fleet_interval=30.0)

    def __init__(
        self,
        window: Callable[[], Window],
        security: Security,
        unread: Callable[[], Iterable[tuple[SourceName, str]]],
        *,
        settles: bool,
    ) -> None:
        self._settles = settles
        # An agent would otherwise repeat its handshakes once it has read the certificates.
        self._first = (*_FIRST, SourceName.CERTIFICATE) if settles else _FIRST
        self._unread = unread
        self._window = window
        self._security = security
        self._last: StartLook | None = None
        self._inputs: object = None
        self._due_at = 0.0
        # A thread cannot be cancelled, so no poll starts another one while a disk hangs.
        self._work: asyncio.Task[StartLook] | None = None

    def when_needed(self) -> Mapping[str, Source]:
        """Return this source by its endpoint, if a member runs here or uses TLS."""
        return {NEXT_START_ENDPOINT: self} if has_next_start(self._window()) else {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        for _ in range(0 if self._work else _HOST_WAIT_STEPS):
            if any(name in self._first for name, _ in self._unread()):
                await asyncio.sleep(_HOST_WAIT_SECONDS)
        if self._work is None or self._work.done():
            self._work = asyncio.create_task(self._current(at))
        try:
            await asyncio.wait([work := self._work], timeout=_TIMEOUT_SECONDS)
        except asyncio.CancelledError:
            self._work.cancel()
            raise
        if not work.done():
            return poll.failure(Failure.TIMEOUT, "a read of the members' files hangs.")
        outlooks = work.result().outlooks
        return poll.result(Observation(NEXT_START, one, member) for member, one in outlooks.items())

    async def _current(self, now: float) -> "StartLook":
        from etcdscope.agent.sources.next_start.look import look_at  # noqa: PLC0415 - a slow import

        targets = tuple(start_targets(self._window()))
        lasting = [replace(target, db_bytes=0.0) for target in targets]
        inputs, last = (lasting, tls.stamp(self._security)), self._last
        if last and inputs == self._inputs and now < self._due_at and await _is_unchanged(last):
            return last
        look = await look_at(targets, self._security, now)
        if self._settles and _problems(look) - _problems(last):
            await asyncio.sleep(SETTLE_SECONDS)
            look = await look_at(targets, self._security, now)
        self._last, self._inputs = look, inputs
        self._due_at = now + (PROBLEM_SECONDS - 1.0 if _problems(look) else REFRESH_SECONDS)
        return look


async def _is_unchanged(look: "StartLook") -> bool:
    stamps = look.stamps.items()
    return not stamps or await _LANE.run(lambda: all(stamp_of(p) == was for p, was in stamps))


def _problems(look: "StartLook | None") -> set[object]:
    return (
        {one for outlook in look.outlooks.values() for one in outlook.problems} if look else set()
    )
