"""The agent's connections to simulated members. They carry the calls of its real client."""

import asyncio

from tests.simulation import responses
from tests.simulation.cluster import SimMember
from tests.simulation.rights import denial
from tests.simulation.world import World

from etcdscope.clients.etcd.answers import version_of
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.clients import POLL_DEADLINE_SECONDS
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import error_from_status, etcd_error
from etcdscope.clients.etcd.heartbeat import _REQUESTS, HeartbeatCall, OnReply
from etcdscope.clients.etcd.liveness import Disconnect
from etcdscope.clients.etcd.proto import Message, method
from etcdscope.clients.net.deadline import Deadline
from etcdscope.model.reading import Failure

REFUSAL_SECONDS = 0.001
# The liveness connection's TCP keepalive gives up on a silent host after this time.
KEEPALIVE_SECONDS = 11.0
# How long the liveness connection dials a silent port after a disconnect.
DIAL_SECONDS = 0.2
# The source whose failure in a scenario's `blind` applies to a call.
_SOURCES = {
    "Status": "status",
    "Range": "probe",
    "MemberList": "members",
    "Alarm": "members",
    "HashKV": "hashes",
}


class SimConnection:
    """The transport of the real ``EtcdClient`` to one endpoint."""

    transport, withheld = "grpc", ""

    def __init__(self, world: World, endpoint: str) -> None:
        self._world, self._cluster = world, world.cluster
        self._endpoint, self._address = endpoint, endpoint.partition("://")[2]

    async def aclose(self) -> None:
        """Nothing is held open."""

    async def request(self, source: str, *, linearizable: bool = False) -> SimMember:
        """Return the member when its response arrives. Like HTTP polls, it has no deadline."""
        cluster, m = self._cluster, self._world.member_at(self._endpoint)
        if m is None or m.port_state() == "refused":
            await asyncio.sleep(REFUSAL_SECONDS + (m.distance.round_trip() if m else 0.0))
            raise self._error(Failure.REFUSED)

        def responds() -> bool:
            ready = m.port_state() == "open" and (m.serving(cluster.now) or m.disk_hangs)
            return ready and (not linearizable or m.learner or cluster.reads_linearizably(m))

        await self._world.until(lambda: m.port_state() == "refused" or responds())
        if m.port_state() == "refused":
            raise self._error(Failure.CLOSED)
        seconds = m.conditions.responds_in + m.distance.request_seconds()
        if linearizable:
            seconds += m.conditions.responds_in + m.conditions.reads + cluster.read_index(m)
        await asyncio.sleep(seconds)
        if source in m.blind:
            raise self._error(Failure(m.blind[source]), "simulated")
        if linearizable and m.learner:
            raise self._error(Failure.UNSUPPORTED, "rpc not supported for learner")
        return m

    async def unary(self, service: str, name: str, **fields) -> Message:
        linearizable = (
            name == "Alarm"  # a proposal, even to list the alarms
            or fields.get("linearizable", False)
            or (name == "Range" and not fields.get("serializable"))
        )
        try:
            async with Deadline(POLL_DEADLINE_SECONDS):
                m = await self.request(_SOURCES[name], linearizable=linearizable)
        except TimeoutError:
            raise self._error(Failure.TIMEOUT) from None
        self.authorize(m, name)
        if fields.get("revision", 0) > responses.header(m).revision:
            raise self._error(Failure.REJECTED, "required revision is a future revision")
        return method(service, name).answer(**responses.rpc_fields(self._cluster, m, name))

    def authorize(self, m: SimMember, name: str) -> None:
        if denied := denial(m.user, name):
            raise error_from_status(denied.code, denied.message, self._address)

    def _error(self, failure: Failure, reason: str = "") -> EtcdError:
        return etcd_error(failure, self._address, reason, reason)


class SimClient(EtcdClient):
    """The real client, except for its heartbeat, which needs an HTTP/2 connection."""

    def __init__(self, world: World, endpoint: str, *arguments, **options) -> None:
        self._world, self._connection = world, SimConnection(world, endpoint)
        super().__init__(endpoint, *arguments, **options | {"call": self._connection})
        # The first poll of Status would tell the version, unless it is denied.
        if (m := world.member_at(endpoint)) and not denial(m.user, "Status"):
            self._version = version_of(m.version)

    def heartbeat(self, call: HeartbeatCall, on_reply: OnReply) -> "SimHeartbeat":
        return SimHeartbeat(self._world, self._connection, call, on_reply)


class SimHeartbeat:
    """Sends one request at a time, and passes on its reply. It has no deadline."""

    def __init__(
        self, world: World, connection: SimConnection, call: HeartbeatCall, on_reply: OnReply
    ) -> None:
        self._world, self._connection, self._on_reply = world, connection, on_reply
        _, self._method, _ = _REQUESTS[call]
        self._linearizable = call is not HeartbeatCall.STATUS
        self._waiting: asyncio.Task[None] | None = None

    def send(self) -> None:
        self._waiting = asyncio.create_task(self._ask())

    def cancel(self) -> None:
        if self._waiting:
            self._waiting.cancel()

    async def _ask(self) -> None:
        try:
            m = await self._connection.request("probe", linearizable=self._linearizable)
            self._connection.authorize(m, self._method)
            if self._linearizable and m.conditions.bursts:  # it waits for what is committed now
                index = max(other.index_committed for other in self._world.cluster.listed)
                await self._world.until(lambda: m.index_committed >= index)
            has_leader = self._linearizable or m.lead
            reply = responses.header(m) if has_leader else EtcdError(Failure.REJECTED, "no leader")
        except EtcdError as error:
            reply = error
        self._waiting = None
        self._on_reply(reply)


class SimLivenessConnection:
    """An idle connection to one run of a member's process."""

    def __init__(self, world: World, member: SimMember) -> None:
        self._world, self._member = world, member
        self._started_at = member.started_at
        self._heard_at = world.cluster.now

    @classmethod
    async def connect(cls, world: World, endpoint: str) -> "SimLivenessConnection":
        return cls(world, await SimConnection(world, endpoint).request("presence"))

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
