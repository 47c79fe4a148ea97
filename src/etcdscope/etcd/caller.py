"""Makes calls to one endpoint: over gRPC, or over the JSON gateway if gRPC is blocked.

All calls only read, so that they may be repeated.
"""

import asyncio
import re
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import cache

from etcdscope.etcd.answers import hex_id
from etcdscope.etcd.channel import Channel
from etcdscope.etcd.endpoint import Endpoint
from etcdscope.etcd.errors import EtcdError, PasswordWithheldError
from etcdscope.etcd.failures import etcd_error
from etcdscope.etcd.gateway import Gateway
from etcdscope.etcd.password_policy import PasswordPolicy
from etcdscope.etcd.proto import Message, Method, method
from etcdscope.etcd.settings import Security
from etcdscope.etcd.triage import second_opinion
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace

# How long the gateway is used before gRPC is tried again.
GATEWAY_SECONDS = 300.0
# Failures that do not show their reason, as when a proxy in between only supports HTTP/1.1.
_UNSURE = {
    Failure.CLOSED,
    Failure.NOT_ETCD,
    Failure.TLS_EXPIRED,  # whose certificate?
    Failure.TLS_MISMATCH,
    Failure.TLS_REJECTED,
    Failure.TLS_UNTRUSTED,
}
_LOST = {Failure.REFUSED, Failure.CLOSED, Failure.TIMEOUT}


class Caller:
    """Makes calls, with a token if there is a user whose password the endpoint may get.

    ``withheld``: why it does not get it; then calls go without a token, as far as etcd allows.
    Errors: EtcdError.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        security: Security,
        deadline_seconds: float,
        most_bytes: int,
        policy: PasswordPolicy | None = None,
    ) -> None:
        self.withheld = ""
        self._endpoint = endpoint
        self._security = security
        self._policy = policy or PasswordPolicy((endpoint.url,))
        self._proven = False  # it has shown to be a member of the cluster
        self._deadline = deadline_seconds
        self._channel = Channel(endpoint, security, most_bytes)
        self._gateway = Gateway(endpoint, security, most_bytes)
        self._gateway_until = 0.0
        self._token = ""
        self._authenticating = asyncio.Lock()

    @property
    def transport(self) -> str:
        """Return ``grpc`` or ``gateway``."""
        return "gateway" if time.monotonic() < self._gateway_until else "grpc"

    async def aclose(self) -> None:
        await self._channel.aclose()
        await self._gateway.aclose()

    async def unary(self, service: str, name: str, **fields: object) -> Message:
        answer = await self._call(method(service, name), fields)
        if name == "MemberList" and self._policy.trusts(self._endpoint):
            self._policy.learn(hex_id(member.ID) for member in answer.members)
        return answer

    async def unparsed(self, service: str, name: str, **fields: object) -> bytes:
        """Make a call, and return the answer's bytes."""
        answer = await self._call(_unparsed(service, name), fields)
        # The gateway's answer comes from JSON.
        return answer if isinstance(answer, bytes) else bytes(answer.SerializeToString())

    async def _call(self, wanted: Method, fields: dict[str, object]) -> Message:
        request = wanted.request(**fields)
        if not self._security.user:
            return await self._send(wanted, request)
        await self._ensure_token()
        used = self._token
        try:
            return await self._send(wanted, request)
        except EtcdError as error:
            if self.withheld and error.failure is Failure.UNAUTHENTICATED:
                raise PasswordWithheldError(self._endpoint.url, self.withheld, error.code) from None
            if error.failure in _LOST and self._proven:  # whoever answers next may be another
                self._token, self._proven = "", False
            # Tokens expire, also when etcd restarts.
            if not _token_is_old(error):
                raise
        self._proven = False  # another host may have taken over the address
        await self._ensure_token(other_than=used)
        return await self._send(wanted, request)

    async def _send(self, wanted: Method, request: Message) -> Message:
        if self.transport == "gateway":
            return await self._through_gateway(wanted, request)
        try:
            return await self._through_grpc(wanted, request)
        except EtcdError as error:
            if error.failure not in _UNSURE:
                raise
        # Over HTTP/2 an HTTP/1.1 proxy, a wrong scheme and a web server look the same.
        async with self._timeout():
            if (why := await second_opinion(self._endpoint, self._security)) is not None:
                raise why
        return await self._try_both(wanted, request)

    async def _try_both(self, wanted: Method, request: Message) -> Message:
        """Call an etcd that answers HTTP/1.1: it has just started, or something blocks gRPC."""
        self._channel.renew()
        try:
            return await self._through_grpc(wanted, request)
        except EtcdError as error:
            if error.failure not in _UNSURE:
                raise
            by_grpc = error
        try:
            answer = await self._through_gateway(wanted, request)
        except EtcdError as error:
            raise (error if error.code else by_grpc) from None
        self._gateway_until = time.monotonic() + GATEWAY_SECONDS
        return answer

    async def _through_grpc(self, wanted: Method, request: Message) -> Message:
        metadata = (("token", self._token),) if self._token else ()
        return await self._channel.unary(wanted, request, metadata, self._deadline)

    async def _through_gateway(self, wanted: Method, request: Message) -> Message:
        async with self._timeout():
            return await self._gateway.unary(wanted, request, self._token)

    @asynccontextmanager
    async def _timeout(self) -> AsyncIterator[None]:
        """Apply the deadline to what is not gRPC."""
        try:
            async with asyncio.timeout(self._deadline):
                yield
        except TimeoutError:
            raise etcd_error(Failure.TIMEOUT, self._endpoint.address) from None

    async def _ensure_token(self, other_than: str = "") -> None:
        if self._token and self._token != other_than:
            return
        async with self._authenticating:
            if self._token and self._token != other_than:
                return
            self._token = ""
            self._token = await self._authenticate()

    async def _authenticate(self) -> str:
        """Return a token; "" if etcd needs none, or if the endpoint may not get the password."""
        self.withheld = await self._objection()
        if self.withheld:
            return ""
        wanted = method("Auth", "Authenticate")
        request = wanted.request(name=self._security.user, password=self._security.password)
        try:
            answer = await self._send(wanted, request)
        except EtcdError as error:
            if "authentication is not enabled" in error.code:  # then no token is needed
                return ""
            raise _without(self._security.password, error) from None
        return str(answer.token)

    async def _objection(self) -> str:
        """Return why the endpoint does not get the password, "" if it does."""
        endpoint, security = self._endpoint, self._security
        if self._policy.trusts(endpoint):
            return ""
        if self._policy.refuses_scheme(endpoint):
            return "it is not encrypted, unlike the configured endpoints"
        if endpoint.tls and security.cacert and not security.insecure_skip_tls_verify:
            return ""  # its certificate comes from the cluster's authority
        self._proven = self._proven or self._policy.knows(await self._member_id())
        return "" if self._proven else "it does not prove to be a member of the cluster"

    async def _member_id(self) -> str:
        """Ask who answers, as far as etcd says that without a user; "" if it does not."""
        with suppress(EtcdError):
            async with self._timeout():
                return await self._gateway.member_id()
        try:  # which needed no user in older releases
            status = method("Maintenance", "Status")
            return hex_id((await self._send(status, status.request())).header.member_id)
        except EtcdError as error:
            if error.failure is Failure.UNAUTHENTICATED:
                return ""
            raise


class _Unparsed:
    """Replaces a message class, to get the answer's bytes."""

    FromString = staticmethod(bytes)

    def __init__(self, parsed: Message) -> None:
        self._parsed = parsed

    def __call__(self) -> Message:
        return self._parsed()


@cache
def _unparsed(service: str, name: str) -> Method:
    parsed = method(service, name)
    return replace(parsed, answer=_Unparsed(parsed.answer))


def _token_is_old(error: EtcdError) -> bool:
    return any(
        text in error.code
        for text in ("invalid auth token", "revision of auth store is old", "user name is empty")
    )


def _without(password: str, error: EtcdError) -> EtcdError:
    """Return the error without the password, which a server may repeat as a word of its own."""
    if not password or error.code.endswith("invalid user ID or password"):  # etcd's own
        return error
    word = re.compile(rf"(?<!\w){re.escape(password)}(?!\w)")
    if not word.search(f"{error.code} {error.detail}"):
        return error
    return EtcdError(error.failure, word.sub("***", error.detail), word.sub("***", error.code))
