"""A read-only client for one etcd endpoint."""

from collections.abc import Callable, Iterator
from typing import Protocol, Self

from msgspec import Struct

from etcdscope.clients.etcd import answers, mvcc
from etcdscope.clients.etcd.answers import HashKV, Membership, ResponseHeader, Status
from etcdscope.clients.etcd.call_counts import CallCounts
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import GRPC_PROXY_MESSAGE, etcd_error
from etcdscope.clients.etcd.heartbeat import HeartbeatCall, OnReply, PrebuiltRequest
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.clients.etcd.mvcc import KeyMetadata, RangePage
from etcdscope.clients.etcd.password_policy import PasswordPolicy
from etcdscope.clients.etcd.probe_key import is_permission_error
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.cluster import Alarm
from etcdscope.model.knowledge.behaviours import LINEARIZABLE_MEMBER_LIST
from etcdscope.model.knowledge.version import Version, version_of
from etcdscope.model.reading import Failure

_NO_SECURITY = Security()
# etcd recommends at most seven members. Each member costs connections and a dozen polls.
MAX_MEMBERS = 32
# A status takes about 100 bytes, plus 100 per alarm. The agent keeps hundreds of them in memory.
_MAX_STATUS_BYTES = 8 << 10
_NOT_FOR_LEARNERS = "etcdserver: rpc not supported for learner"


class MemberProfile(Struct, frozen=True):
    """What others know about the member behind an endpoint."""

    is_learner: bool = False
    version: Version | None = None

    @property
    def has_linearizable_list(self) -> bool:
        return LINEARIZABLE_MEMBER_LIST.holds_for(self.version) and not self.is_learner


class RpcTransport(Protocol):
    """The transport of calls: ``Caller``, or ``etcdctl`` in a member's pod. Errors: EtcdError."""

    @property
    def transport(self) -> str: ...

    @property
    def withheld(self) -> str: ...

    async def aclose(self) -> None: ...

    async def unary(self, service: str, name: str, **fields: object) -> Message: ...

    async def unparsed(self, service: str, name: str, **fields: object) -> bytes: ...


class EtcdClient:
    """Calls one endpoint over gRPC or, if that is blocked, over etcd's JSON gateway.

    ``deadline_seconds``: sent to the server with each call.
    ``max_bytes``: the maximum size of a response.
    ``policy``: decides whether the password is sent to the endpoint. By default it is.
    ``call``: a transport to use instead of a direct connection.
    ``profile``: prevents calls that the member would refuse, and count as errors.
    ``counts``: where the calls of a direct connection are counted.

    Errors: SettingsError for an invalid endpoint, EtcdError from every call.
    """

    def __init__(
        self,
        endpoint: str,
        security: Security = _NO_SECURITY,
        *,
        deadline_seconds: float = 2.0,
        max_bytes: int = MAX_RESPONSE_BYTES,
        policy: PasswordPolicy | None = None,
        call: RpcTransport | None = None,
        dial_seconds: float | None = None,
        profile: Callable[[], MemberProfile] = MemberProfile,
        counts: CallCounts | None = None,
    ) -> None:
        self.endpoint = parse_endpoint(endpoint, tls=bool(security.files))
        self._call = call or Caller(
            self.endpoint, security, deadline_seconds, max_bytes, policy, dial_seconds, counts
        )
        self._profile = profile
        self._status_denied = False
        self._is_proxy = False
        self._version: Version | None = None

    @property
    def transport(self) -> str:
        """Return ``grpc``, ``gateway`` or ``etcdctl``."""
        return self._call.transport

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        await self._call.aclose()

    async def status(self) -> Status:
        response = await self._call.unary("Maintenance", "Status")
        self._refuse_proxy()
        if response.ByteSize() > _MAX_STATUS_BYTES:
            raise self._too_large_error(f"a status of {response.ByteSize()} bytes")
        status = answers.status(response, self.transport, self._call.withheld)
        self._version = version_of(status.version)
        return status

    async def membership(self, linearizable: bool = False) -> Membership:
        """Return the member list as this member sees it, or as a quorum does (since 3.5)."""
        self._refuse_learner()
        confirmed = linearizable and LINEARIZABLE_MEMBER_LIST.holds_for(await self._known_version())
        response = await self._call.unary("Cluster", "MemberList", linearizable=confirmed)
        # The gRPC proxy lists itself, without an id and peer URLs, and without a header.
        is_member = response.header.member_id or any(
            row.ID or row.peerURLs for row in response.members
        )
        self._is_proxy = bool(response.members) and not is_member
        self._refuse_proxy()
        if len(response.members) > MAX_MEMBERS:
            count = len(response.members)
            raise self._too_large_error(f"it lists {count} members, more than {MAX_MEMBERS}")
        return answers.membership(response, linearizable=confirmed)

    async def hash_kv(self, revision: int = 0, of: MemberIdentity | None = None) -> HashKV:
        """Return the hash of all keys up to ``revision`` (0: the current one).

        With authentication enabled, this needs the root role. If ``of`` is given and another member
        responds, WrongMemberError is raised.
        """
        self._refuse_learner()
        version = await self._known_version()
        response = await self._call.unary("Maintenance", "HashKV", revision=revision)
        if of and not of.matches(answers.header(response)):
            if isinstance(self._call, Caller) and self.transport == "grpc":
                response = await self._call.once("Maintenance", "HashKV", to=of, revision=revision)
            if not of.matches(header := answers.header(response)):
                raise of.mismatch(header, self.endpoint.address)
        return answers.hash_kv(response, version)

    async def _known_version(self) -> Version | None:
        if self._version is None and not self._status_denied:
            try:
                await self.status()
            except EtcdError as error:
                if not is_permission_error(error):
                    raise
                self._status_denied = True
        return self._version or self._profile().version

    async def alarms(self) -> tuple[Alarm, ...]:
        """List the active alarms. This changes nothing, but it is a raft proposal."""
        response = await self._call.unary("Maintenance", "Alarm", action="GET")
        return answers.alarms(response)

    async def leases(self) -> tuple[str, ...]:
        """Return the hex ids of all leases."""
        response = await self._call.unary("Lease", "LeaseLeases")
        return tuple(answers.hex_id(row.ID) for row in response.leases)

    async def get(self, key: bytes, *, serializable: bool = False) -> ResponseHeader:
        """Read a key, and return only the response header."""
        if not serializable:
            self._refuse_learner()
        response = await self._call.unary(
            "KV", "Range", key=key, serializable=serializable, keys_only=True
        )
        return answers.header(response)

    def heartbeat(self, call: HeartbeatCall, on_reply: OnReply) -> PrebuiltRequest | None:
        """Prepare a request that is sent repeatedly. Return None unless the transport is gRPC."""
        if not isinstance(self._call, Caller) or self.transport != "grpc":
            return None
        return PrebuiltRequest(self._call, self.endpoint.address, call, on_reply)

    async def page(
        self,
        key: bytes,
        range_end: bytes,
        *,
        limit: int,
        revision: int = 0,
        keys_only: bool = False,
        count_only: bool = False,
    ) -> RangePage:
        """Read keys from this member, with the sizes and first bytes of their values."""
        response = await self._call.unparsed(
            "KV",
            "Range",
            key=key,
            range_end=range_end,
            serializable=True,
            limit=limit,
            revision=revision,
            keys_only=keys_only,
            count_only=count_only,
        )
        try:
            page = mvcc.parse_range_page(response)
        except mvcc.MalformedMessageError as error:
            raise self._malformed_error(error) from None
        return page._replace(keys=self._translate_errors(page.keys))

    def watching_caller(self) -> Caller:
        """Return the connection on which the history can be watched. Errors: EtcdError."""
        if not isinstance(self._call, Caller):
            raise EtcdError(Failure.UNSUPPORTED, "a watch needs a direct connection.")
        return self._call

    def _translate_errors(self, keys: Iterator[KeyMetadata]) -> Iterator[KeyMetadata]:
        try:
            yield from keys
        except mvcc.MalformedMessageError as error:
            raise self._malformed_error(error) from None

    def _refuse_learner(self) -> None:
        """Fail as a learner would: it serves only Status and serializable reads."""
        if self._profile().is_learner:
            address = self.endpoint.address
            raise etcd_error(Failure.UNSUPPORTED, address, _NOT_FOR_LEARNERS, _NOT_FOR_LEARNERS)

    def _refuse_proxy(self) -> None:
        if self._is_proxy:
            raise EtcdError(Failure.GRPC_PROXY, f"{self.endpoint.address} {GRPC_PROXY_MESSAGE}")

    def _too_large_error(self, reason: str) -> Exception:
        return etcd_error(Failure.TOO_LARGE, self.endpoint.address, reason)

    def _malformed_error(self, error: mvcc.MalformedMessageError) -> Exception:
        return etcd_error(Failure.NOT_ETCD, self.endpoint.address, f"it returned {error}")
