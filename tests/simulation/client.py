"""The agent's connections to simulated members. They stand in for the clients in `etcd/`."""

import asyncio
from email.utils import formatdate
from types import SimpleNamespace

from tests.simulation import responses
from tests.simulation.cluster import SimMember
from tests.simulation.world import World
from tests.virtual_time import T0

from etcdscope.etcd.answers import HashKV, Membership, ResponseHeader, Status
from etcdscope.etcd.clients import POLL_DEADLINE_SECONDS
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.failures import etcd_error
from etcdscope.etcd.heartbeat import HeartbeatCall, OnReply
from etcdscope.etcd.liveness import Disconnect
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

REFUSAL_SECONDS = 0.001
# The liveness connection's TCP keepalive gives up on a silent host after this time.
KEEPALIVE_SECONDS = 11.0
# How long the liveness connection dials a silent port after a disconnect.
DIAL_SECONDS = 0.2


class SimClient:
    """The requests of one source to one endpoint."""

    def __init__(self, world: World, source: SourceName, endpoint: str) -> None:
        self._world, self._cluster = world, world.cluster
        self._source, self._endpoint = source, endpoint

    async def request(self, *, linearizable: bool = False) -> SimMember:
        """Return the member when its response arrives. Like HTTP polls, it has no deadline."""
        cluster, m = self._cluster, self._world.member_at(self._endpoint)
        if m is None or m.port_state() == "refused":
            await asyncio.sleep(REFUSAL_SECONDS + (m.distance.round_trip() if m else 0.0))
            raise self._error(Failure.REFUSED)

        def responds() -> bool:
            ready = m.port_state() == "open" and m.serving(cluster.now)
            return ready and (not linearizable or m.learner or cluster.reads_linearizably(m))

        await self._world.until(lambda: m.port_state() == "refused" or responds())
        if m.port_state() == "refused":
            raise self._error(Failure.CLOSED)
        seconds = m.conditions.answers + m.distance.request_seconds()
        if linearizable:
            seconds += m.conditions.answers + m.conditions.reads + cluster.read_index(m)
        await asyncio.sleep(seconds)
        if self._source in m.blind:
            raise self._error(Failure(m.blind[self._source]), "simulated")
        if linearizable and m.learner:
            raise self._error(Failure.UNSUPPORTED, "rpc not supported for learner")
        return m

    async def _call(self, *, linearizable: bool = False) -> SimMember:
        try:
            async with asyncio.timeout(POLL_DEADLINE_SECONDS):
                return await self.request(linearizable=linearizable)
        except TimeoutError:
            raise self._error(Failure.TIMEOUT) from None

    def _error(self, failure: Failure, reason: str = "") -> EtcdError:
        return etcd_error(failure, self._endpoint.partition("://")[2], reason, reason)

    async def status(self) -> Status:
        return responses.status(await self._call())

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader:
        return responses.header(await self._call(linearizable=not serializable))

    def heartbeat(self, call: HeartbeatCall, on_reply: OnReply) -> "SimHeartbeat":
        return SimHeartbeat(self._world, self, call, on_reply)

    async def membership(self, linearizable: bool = False) -> Membership:
        m = await self._call(linearizable=linearizable)
        members = replace(self._cluster.list_of(m), linearizable=linearizable)
        return Membership(responses.header(m), members)

    async def hash_kv(self, revision: int = 0, of: object = None) -> HashKV:
        m = await self._call()
        if revision > responses.header(m).revision:
            raise self._error(Failure.REJECTED, "required revision is a future revision")
        return HashKV(responses.header(m), int(m.conditions.data) + 7, 1, None)


class SimHeartbeat:
    """Sends one request at a time, and passes on its reply. It has no deadline."""

    def __init__(
        self, world: World, client: SimClient, call: HeartbeatCall, on_reply: OnReply
    ) -> None:
        self._world, self._client, self._on_reply = world, client, on_reply
        self._linearizable = call is not HeartbeatCall.STATUS
        self._waiting: asyncio.Task[None] | None = None

    def send(self) -> None:
        self._waiting = asyncio.create_task(self._ask())

    def cancel(self) -> None:
        if self._waiting:
            self._waiting.cancel()

    async def _ask(self) -> None:
        try:
            m = await self._client.request(linearizable=self._linearizable)
            if self._linearizable and m.conditions.bursts:  # it waits for what is committed now
                index = max(other.index_committed for other in self._world.cluster.listed)
                await self._world.until(lambda: m.index_committed >= index)
            has_leader = self._linearizable or responses.status(m).leader
            reply = responses.header(m) if has_leader else EtcdError(Failure.REJECTED, "no leader")
        except EtcdError as error:
            reply = error
        self._waiting = None
        self._on_reply(reply)


class SimVersionPage:
    """Serves /version, of which the read probe needs only the ``Date`` header."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def get(self, url: str, *, max_bytes: int) -> SimpleNamespace:
        m = await SimClient(self._world, SourceName.PROBE, url.removesuffix("/version")).request()
        now = T0 + asyncio.get_running_loop().time() + m.conditions.clock
        return SimpleNamespace(headers={"date": formatdate(now, usegmt=True)})


class SimLivenessConnection:
    """An idle connection to one run of a member's process."""

    def __init__(self, world: World, member: SimMember) -> None:
        self._world, self._member = world, member
        self._started_at = member.started_at
        self._heard_at = world.cluster.now

    @classmethod
    async def connect(cls, world: World, endpoint: str) -> "SimLivenessConnection":
        return cls(world, await SimClient(world, SourceName.LIVENESS, endpoint).request())

    def close(self) -> None:
        """Nothing is held open."""

    def _has_ended(self) -> bool:
        m, now = self._member, self._world.cluster.now
        if m.port_state() == "silent":
            return now - self._heard_at > KEEPALIVE_SECONDS
        self._heard_at = now
        return m.port_state() == "refused" or m.started_at != self._started_at

    async def disconnect(self, peer_url: str = "") -> Disconnect:
        m = self._member
        await self._world.until(self._has_ended)
        client, peer = m.port_state(), m.port_state("peer") if peer_url else ""
        goaway = m.sends_goaway and client != "silent"
        await asyncio.sleep(DIAL_SECONDS if client == "silent" else 0.002 + m.distance.round_trip())
        return Disconnect(goaway, client, peer, m.resets_connections)
