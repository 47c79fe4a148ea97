"""The clients of a cluster."""

from collections.abc import Callable

from etcdscope.etcd.caller import Caller
from etcdscope.etcd.channel import MAX_ANSWER_BYTES
from etcdscope.etcd.client import Calls, EtcdClient
from etcdscope.etcd.password_policy import PasswordPolicy
from etcdscope.etcd.settings import Access
from etcdscope.net.endpoint import parse_endpoint

# A poll's deadline, unless the user sets a timeout.
LONGEST_SECONDS = 1.0
# What polls ask for has a few hundred bytes for each member.
MOST_BYTES = 64 << 10


class Clients:
    """The clients of one cluster by endpoint, opened on demand.

    ``policy`` decides which endpoints get the password: by default the configured ones and the
    members of their cluster. ``through``: returns what makes the calls to an endpoint, None for a
    connection of our own.
    """

    def __init__(
        self,
        access: Access,
        policy: PasswordPolicy | None = None,
        longest_seconds: float = LONGEST_SECONDS,
        through: Callable[[str], Calls | None] | None = None,
    ) -> None:
        self._through = through
        self._security = access.security
        self._policy = policy or PasswordPolicy(access.endpoints)
        self._deadline = access.deadline(longest_seconds)
        self._dial = access.dial_timeout if access.dial_timeout_given else None
        self._open: dict[str, EtcdClient] = {}

    def __call__(self, endpoint: str) -> EtcdClient:
        """Return the endpoint's client. Errors: SettingsError, for an invalid endpoint."""
        if endpoint not in self._open:
            self._open[endpoint] = EtcdClient(
                endpoint,
                self._security,
                deadline_seconds=self._deadline,
                most_bytes=MOST_BYTES,
                policy=self._policy,
                dial_seconds=self._dial,
                call=self._through(endpoint) if self._through else None,
            )
        return self._open[endpoint]

    def separate(self, endpoint: str, deadline_seconds: float) -> EtcdClient:
        """Return a client that the caller closes, with a deadline of its own."""
        return EtcdClient(
            endpoint,
            self._security,
            deadline_seconds=deadline_seconds,
            policy=self._policy,
            dial_seconds=self._dial,
        )

    def caller(self, endpoint: str, deadline_seconds: float) -> Caller:
        """Return a new Caller for any method of etcd's API. It must be closed after use."""
        parsed = parse_endpoint(endpoint, tls=bool(self._security.files))
        return Caller(
            parsed, self._security, deadline_seconds, MAX_ANSWER_BYTES, self._policy, self._dial
        )

    async def leave(self, endpoint: str) -> None:
        if client := self._open.pop(endpoint, None):
            await client.aclose()

    async def aclose(self) -> None:
        for endpoint in tuple(self._open):
            await self.leave(endpoint)
