"""A pool with one etcd client for each endpoint of a cluster."""

from collections.abc import Callable

from etcdscope.clients.etcd.call_counts import CallCounts, counts_of
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES
from etcdscope.clients.etcd.client import EtcdClient, MemberProfile, RpcTransport
from etcdscope.clients.etcd.password_policy import PasswordPolicy
from etcdscope.clients.etcd.settings import Access
from etcdscope.clients.net.endpoint import parse_endpoint

# A poll's deadline, unless the user sets a timeout.
POLL_DEADLINE_SECONDS = 1.0
# The response to a poll has a few hundred bytes per member.
MAX_POLL_RESPONSE_BYTES = 64 << 10


class Clients:
    """The clients of one cluster by endpoint, opened on demand.

    ``policy``: decides which endpoints get the password. By default, these are the configured
        endpoints and the members of their cluster.
    ``through``: returns the transport for an endpoint, or None for a direct connection.
    """

    def __init__(
        self,
        access: Access,
        policy: PasswordPolicy | None = None,
        deadline_seconds: float = POLL_DEADLINE_SECONDS,
        through: Callable[[str], RpcTransport | None] | None = None,
    ) -> None:
        self._transport_for = through
        self._security = access.security
        self._policy = policy or PasswordPolicy(access.endpoints)
        self._deadline = access.deadline(deadline_seconds)
        self._dial = access.dial_timeout if access.dial_timeout_given else None
        self._clients: dict[str, EtcdClient] = {}
        self._counts: dict[str, CallCounts] = {}
        self._profile: Callable[[str], MemberProfile] = lambda _: MemberProfile()

    def use_profiles(self, profile: Callable[[str], MemberProfile]) -> None:
        """Let the pooled clients look up what is known about their endpoints."""
        self._profile = profile

    def counts(self, endpoint: str) -> CallCounts:
        """Return the running count of all calls to an endpoint."""
        return self._counts.setdefault(endpoint, counts_of(endpoint))

    def __call__(self, endpoint: str) -> EtcdClient:
        """Return the endpoint's client. Errors: SettingsError, for an invalid endpoint."""
        if endpoint not in self._clients:
            self._clients[endpoint] = EtcdClient(
                endpoint,
                self._security,
                deadline_seconds=self._deadline,
                max_bytes=MAX_POLL_RESPONSE_BYTES,
                policy=self._policy,
                dial_seconds=self._dial,
                call=self._transport_for(endpoint) if self._transport_for else None,
                profile=lambda: self._profile(endpoint),
                counts=self.counts(endpoint),
            )
        return self._clients[endpoint]

    def separate(self, endpoint: str, deadline_seconds: float) -> EtcdClient:
        """Return a client that the caller closes, with a deadline of its own."""
        return EtcdClient(
            endpoint,
            self._security,
            deadline_seconds=deadline_seconds,
            policy=self._policy,
            dial_seconds=self._dial,
            counts=self.counts(endpoint),
        )

    def caller(self, endpoint: str, deadline_seconds: float) -> Caller:
        """Return a new Caller for any method of etcd's API. It must be closed after use."""
        parsed = parse_endpoint(endpoint, tls=bool(self._security.files))
        return Caller(
            parsed,
            self._security,
            deadline_seconds,
            MAX_RESPONSE_BYTES,
            self._policy,
            self._dial,
            self.counts(endpoint),
        )

    async def leave(self, endpoint: str) -> None:
        self._counts.pop(endpoint, None)
        if client := self._clients.pop(endpoint, None):
            await client.aclose()

    async def aclose(self) -> None:
        for endpoint in tuple(self._clients):
            await self.leave(endpoint)
