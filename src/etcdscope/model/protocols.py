"""Protocols between the packages."""

from collections.abc import Sequence
from typing import Any, Protocol, runtime_checkable

from msgspec import Struct

from etcdscope.model.evaluation import Criteria, EvaluationScope
from etcdscope.model.reading import Reading
from etcdscope.model.source import SourceName


class Clock(Protocol):
    """A clock in Unix seconds that never runs backwards."""

    def now(self) -> float: ...

    async def sleep(self, seconds: float) -> None: ...


class LoopClock(Clock, Protocol):
    """A clock that also reports the cumulative lag of the event loop in seconds."""

    def late(self) -> float:
        """Return the total lag of the event loop so far, in seconds."""
        ...

    def held_up(self) -> float:
        """Return a total whose increase is the most that lag has added to a measured duration."""
        ...


class Schedule(Struct, frozen=True):
    """The polling schedule of a source, in seconds.

    ``interval``: 0 means that the source itself waits for an event, up to ``timeout``.
    ``fast_interval``: replaces ``interval`` while a fault is suspected.
    ``stagger``: the delay between the polls of two members at the normal interval.
    ``fleet_interval``: replaces ``interval`` in an agent with many clusters.
    ``covered_interval``: the interval while a heartbeat covers the member, if that is longer than
        a round of polls. A source with 0 keeps its usual interval.
    """

    interval: float
    timeout: float
    fast_interval: float | None = None
    stagger: float = 0.0
    fleet_interval: float | None = None
    covered_interval: float | None = None


class Source(Protocol):
    """Polls endpoints. Raises nothing: a failed poll returns a reading with ``failure``."""

    @property
    def name(self) -> SourceName: ...

    @property
    def schedule(self) -> Schedule: ...

    async def read(self, endpoint: str, at: float) -> Reading: ...


@runtime_checkable
class KeepsConnections(Protocol):
    """A source with state per endpoint, such as a connection."""

    def leave(self, endpoint: str) -> None:
        """Drop the state of an endpoint that is no longer polled."""
        ...


class Sink(Protocol):
    """Sends messages, usually events, to a receiver such as Alertmanager.

    ``name`` identifies its queue.
    """

    @property
    def name(self) -> str: ...

    async def deliver(self, messages: Sequence[Any]) -> None:
        """Send the messages. Raise ``DeliveryError`` to make the outbox retry."""
        ...


class DeliveryError(Exception):
    """The receiver did not accept the events. The message says what to do."""


class Evaluation(Struct, frozen=True):
    """The input of one evaluation: its time, and the readings since the previous one.

    Files before format 5 have no ``scope`` and no ``criteria``.
    """

    now: float
    readings: tuple[Reading, ...]
    scope: EvaluationScope | None = None
    criteria: Criteria | None = None


class StoreError(Exception):
    """The history cannot be read or written. The message names the file, the reason, and a fix."""


class StoreHealth(Struct, frozen=True):
    """Whether the history can be written.

    ``failing_since``: time of the oldest evaluation that is not written yet; None while writes
    succeed. ``lost_evaluations``: dropped since the start. ``notice``: a message to the operator,
    such as a damaged file that was renamed.
    """

    failing_since: float | None = None
    last_error: str = ""
    lost_evaluations: int = 0
    notice: str = ""
