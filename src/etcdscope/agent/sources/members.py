"""Reads each member's local member list, and a linearizable list from one member."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from etcdscope.agent.sources.backoff import Backoff
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.answers import Membership, ResponseHeader
from etcdscope.clients.etcd.client import MemberProfile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.probe_key import PROBE_KEY, is_permission_error
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.cluster import MemberList
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.protocols import Schedule
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import IS_LEARNER, LONE_MEMBER_AT, MEMBER_LIST, VERSION
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# If the linearizable request takes longer than this, the member's local list is used.
CONFIRM_SECONDS = 1.0


class MemberListReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def membership(self, linearizable: bool = False) -> Membership: ...

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader: ...


class MembersSource:
    """Reads MemberList from one member.

    One working endpoint at a time also gets a linearizable request, which a quorum must confirm. If
    that request fails, another endpoint takes over in its next poll. ``extra_time`` returns the
    seconds to add to the timeouts of a high-latency endpoint.

    Returns: a Reading with one member list, which is marked ``linearizable`` if it was confirmed.
    Errors: never raised; if the confirmation fails, the member's local list is returned.
    """

    name = SourceName.MEMBERS
    # While a heartbeat covers the members, the leader's raft status shows a change of them.
    schedule = Schedule(
        interval=5.0, timeout=2.5, fast_interval=1.0, fleet_interval=10.0, covered_interval=30.0
    )

    def __init__(
        self,
        client: Callable[[str], MemberListReader],
        extra_time: Callable[[str], float] = lambda _: 0.0,
    ) -> None:
        self._extra_time = extra_time
        self._client = client
        self._backoff = Backoff(is_permission_error)
        # The number of consecutive failed confirmations of each working endpoint.
        self._failures: dict[str, int] = {}

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        client = self._client(endpoint)
        try:
            with self._backoff.attempt(endpoint, at):
                response = await client.membership()
        except EtcdError as error:
            self._failures.pop(endpoint, None)
            return poll.failed(error)
        except asyncio.CancelledError:  # the poll timed out
            self._failures.pop(endpoint, None)
            raise
        failures, members = self._failures, response.list
        failures.setdefault(endpoint, 0)
        if endpoint == min(failures, key=lambda url: (failures[url], url)):
            confirmed = await _read_confirmed_list(
                client, CONFIRM_SECONDS + self._extra_time(endpoint)
            )
            failures[endpoint] = 0 if confirmed else failures[endpoint] + 1
            members = confirmed or members
        observations = [Observation(MEMBER_LIST, members)]
        if len(members.members) == 1:  # other endpoints may be clusters of one with the same id
            observations.append(Observation(LONE_MEMBER_AT, members.members[0], endpoint))
        return poll.result(observations, response.header.member_id)

    def leave(self, endpoint: str) -> None:
        """Forget an endpoint, so that another one confirms the list."""
        self._backoff.forget(endpoint)
        self._failures.pop(endpoint, None)


async def _read_confirmed_list(
    client: MemberListReader, timeout_seconds: float
) -> MemberList | None:
    with suppress(EtcdError, TimeoutError):
        async with Deadline(timeout_seconds):
            members = (await client.membership(linearizable=True)).list
            return members if members.linearizable else await _list_after_linearizable_read(client)
    return None


async def _list_after_linearizable_read(client: MemberListReader) -> MemberList:
    """Emulate a linearizable MemberList on etcd 3.4, which returns only its local list.

    After a linearizable read, the member has applied all earlier membership changes, so its local
    list is up to date.
    """
    try:
        await client.get(PROBE_KEY)
    except EtcdError as error:
        if not is_permission_error(error):
            raise
    return replace((await client.membership()).list, linearizable=True)


def member_profile(window: Window, endpoint: str) -> MemberProfile:
    """Return what the window shows about the calls that an endpoint serves."""
    member = window.member(window.endpoints.get(endpoint, ""))
    if member is None:
        return MemberProfile()
    version = version_of(window.string(member.id, VERSION, within=VERSION.keep))
    promoted = member.is_learner and window.number(member.id, IS_LEARNER) == 0
    return MemberProfile(member.is_learner and not promoted, version)
