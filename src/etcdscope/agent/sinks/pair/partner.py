"""The other agent of a pair, as far as this one knows."""

import asyncio
import logging
from typing import Final, Protocol
from uuid import uuid4

from etcdscope.agent.sinks.pair.log import NotificationLog
from etcdscope.agent.sinks.pair.status import PairCursor, PairStatus
from etcdscope.agent.sinks.silences import SilenceStore
from etcdscope.agent.sinks.uptime import ObservedPeriod
from etcdscope.model.protocols import Clock
from etcdscope.model.text.printable import one_line

log = logging.getLogger(__name__)

ANSWER_SECONDS: Final = 3.0
# No message waits for a partner that has not responded for this long.
AWAY_SECONDS: Final = 10.0


class PartnerError(Exception):
    """The partner gave no usable response. The message says why."""


class PartnerClient(Protocol):
    name: str

    def use_token(self, token: str) -> None: ...

    async def status(self, cursor: PairCursor) -> PairStatus:
        """Errors: ``PartnerError``."""

    async def close(self) -> None: ...


class Partner:
    """``status``: its last response, from ``heard_at``. ``process``, ``started_at``: our own."""

    def __init__(
        self, client: PartnerClient, clock: Clock, messages: NotificationLog, silences: SilenceStore
    ) -> None:
        self.client = client
        self.process = uuid4().hex
        self.started_at = self.heard_at = clock.now()
        self.status: PairStatus | None = None
        self._clock = clock
        self._messages = messages
        self._silences = silences
        self._error = ""

    @property
    def responds(self) -> bool:
        return self.status is not None and not self._error

    @property
    def is_away(self) -> bool:
        return bool(self._error) and self._clock.now() - self.heard_at >= AWAY_SECONDS

    @property
    def goes_first(self) -> bool:
        """The agent that has run longer sends first, because it has seen more."""
        if self.status is None:
            return True
        theirs = self.status.started_at, self.status.cursor.process
        return theirs < (self.started_at, self.process)

    @property
    def observed(self) -> list[ObservedPeriod]:
        """Return its latest runs, on our clock."""
        if self.status is None:
            return []
        offset = self.heard_at - self.status.now
        return [ObservedPeriod(p.since + offset, p.until + offset) for p in self.status.observed]

    def is_about_to_send(self, chat: str) -> bool:
        if self.status is None:
            return False
        return chat in (self.status.queued if self.goes_first else self.status.sending)

    async def refresh(self) -> None:
        """Ask the partner, and copy its new messages and silences."""
        try:
            status = await self._ask()
        except PartnerError as error:
            if str(error) != self._error:
                log.warning("notifying without the partner: %s", one_line(str(error)))
            self._error = str(error)
            return
        if not self.responds:
            log.info("paired with the agent on %s", one_line(status.host))
        self.status, self.heard_at, self._error = status, self._clock.now(), ""
        self._messages.merge(status.messages, self.heard_at - status.now)
        self._silences.merge(status.silences)

    async def _ask(self) -> PairStatus:
        name = self.client.name
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                status = await self.client.status(
                    self.status.cursor if self.status else PairCursor()
                )
        except TimeoutError:
            raise PartnerError(f"{name} did not respond within {ANSWER_SECONDS:g} s.") from None
        if status.cursor.process == self.process:
            raise PartnerError(f"{name} is this agent itself. Set --partner to the other one.")
        return status
