"""Looks up the host names in the members' peer URLs.

etcd resolves a name only when it connects, so a cluster works on without its names until a member
restarts.
"""

import asyncio
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.protocols import Schedule, Source
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import PEER_NAME_STATE
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.peer_names import (
    PEER_NAMES_ENDPOINT,
    RESOLVED,
    SILENT,
    UNRESOLVED,
    peer_names,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.threads import in_thread

LOOKUP_SECONDS: Final = 2.0
# Each lookup takes a thread, and a member list may have any number of URLs.
MAX_NAMES: Final = 32


def look_up(host: str) -> str:
    """Return whether the name resolves. This blocks for as long as the resolver takes."""
    try:
        socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, ValueError):  # the latter for a name that cannot be encoded
        return UNRESOLVED
    return RESOLVED


class PeerNamesSource:
    """Asks the resolver of etcdscope's own host, which need not be that of the members.

    Returns: a Reading with the state of each name.
    Errors: never raised.
    """

    name = SourceName.PEER_NAMES
    schedule = Schedule(interval=120.0, timeout=LOOKUP_SECONDS + 1.0, fast_interval=10.0)

    def __init__(
        self,
        window: Callable[[], Window],
        look_up: Callable[[str], str],
        seconds: float = LOOKUP_SECONDS,
    ) -> None:
        self._window = window
        self._look_up = look_up
        self._seconds = seconds
        self._hosts: list[str] = []
        # A thread cannot be cancelled, so the next poll awaits a lookup that still hangs.
        self._hanging: dict[str, asyncio.Future[str]] = {}

    def when_needed(self) -> Mapping[str, Source]:
        """Return this source by its endpoint, unless all peer URLs have addresses."""
        self._hosts = [*peer_names(self._window())][:MAX_NAMES]
        return {PEER_NAMES_ENDPOINT: self} if self._hosts else {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        hanging = {host: one for host, one in self._hanging.items() if not one.done()}
        lookups = {
            host: hanging.get(host) or in_thread(partial(self._look_up, host))
            for host in self._hosts
        }
        self._hanging = hanging | lookups
        with suppress(TimeoutError):
            async with Deadline(self._seconds):
                for lookup in lookups.values():
                    await asyncio.shield(lookup)
        return poll.result(
            Observation(PEER_NAME_STATE, lookup.result() if lookup.done() else SILENT, host)
            for host, lookup in lookups.items()
        )
