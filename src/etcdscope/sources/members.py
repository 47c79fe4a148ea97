"""Reads the member list: as each member sees it, and from one of them confirmed by a quorum."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from etcdscope.etcd.answers import Membership, ResponseHeader
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.cluster import MemberList
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import MEMBER_LIST
from etcdscope.model.source import SourceName
from etcdscope.sources.poll import Poll
from etcdscope.sources.probe_key import KEY, path_works

# If a quorum needs longer, the member's own view is used.
CONFIRM_SECONDS = 1.0


class MemberListReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def membership(self, linearizable: bool = False) -> Membership: ...

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader: ...


class MembersSource:
    """Reads MemberList of one member.

    One working endpoint at a time is also asked for a list that a quorum confirms. If that fails,
    the next endpoint is asked in its next poll.
    ``extra_time``: returns the seconds by which the timeouts of a distant endpoint are longer.
    Returns: a Reading with one member list, ``linearizable`` if it is confirmed.
    Errors:  none leave; a list without confirmation is the member's own view.
    """

    name = SourceName.MEMBERS
    schedule = Schedule(interval=5.0, timeout=2.5, fast_interval=1.0)

    def __init__(
        self,
        client: Callable[[str], MemberListReader],
        extra_time: Callable[[str], float] = lambda _: 0.0,
    ) -> None:
        self._extra_time = extra_time
        self._client = client
        self._failures: dict[str, int] = {}  # failed confirmations in a row, by working endpoint

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        client = self._client(endpoint)
        try:
            answer = await client.membership()
        except EtcdError as error:
            self._failures.pop(endpoint, None)
            return poll.failed(error)
        except asyncio.CancelledError:  # by the poll's timeout
            self._failures.pop(endpoint, None)
            raise
        known, members = self._failures, answer.list
        known.setdefault(endpoint, 0)
        if endpoint == min(known, key=lambda url: (known[url], url)):
            confirmed = await _confirmed(client, CONFIRM_SECONDS + self._extra_time(endpoint))
            known[endpoint] = 0 if confirmed else known[endpoint] + 1
            members = confirmed or members
        return poll.result([Observation(MEMBER_LIST, members)], answer.header.member_id)

    def leave(self, endpoint: str) -> None:
        """Forget an endpoint, so that another one confirms the list."""
        self._failures.pop(endpoint, None)


async def _confirmed(client: MemberListReader, within: float) -> MemberList | None:
    with suppress(EtcdError, TimeoutError):
        async with asyncio.timeout(within):
            members = (await client.membership(linearizable=True)).list
            return members if members.linearizable else await _caught_up(client)
    return None


async def _caught_up(client: MemberListReader) -> MemberList:
    """Confirm the list of etcd 3.4, which returns only its own view.

    After a linearizable read, the member has applied all earlier membership changes, so the list
    that follows is up to date.
    """
    try:
        await client.get(KEY)
    except EtcdError as error:
        if not path_works(error):
            raise
    return replace((await client.membership()).list, linearizable=True)
