"""What an agent tells its partner."""

from typing import Annotated

from msgspec import Meta, Struct

from etcdscope.agent.sinks.pair.log import LoggedMessage
from etcdscope.agent.sinks.silences import Silence
from etcdscope.agent.sinks.uptime import ObservedPeriod
from etcdscope.model.closure import ClusterClosure


class PairCursor(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The ``cursor`` of the previous response, whose messages and silences are then left out."""

    process: Annotated[str, Meta(max_length=64)] = ""
    messages: Annotated[int, Meta(ge=0)] = 0
    silences: Annotated[int, Meta(ge=0)] = 0


class PairStatus(Struct, frozen=True, kw_only=True):
    """One agent of a pair. Times are on its own clock, which shows ``now``.

    ``observed``: its latest runs. ``open_threads``: those whose end it will send. ``queued``:
    hashes of the working chats for which it has messages; ``sending``: with a request under way.
    ``chats``: hashes of all its chats. ``closures``: those of the last hour.
    """

    host: str
    now: float
    started_at: float
    partner_responds: bool
    cursor: PairCursor
    observed: tuple[ObservedPeriod, ...]
    open_threads: frozenset[str]
    queued: frozenset[str]
    sending: frozenset[str]
    messages: tuple[LoggedMessage, ...]
    silences: tuple[Silence, ...]
    chats: frozenset[str]
    closures: tuple[ClusterClosure, ...]
