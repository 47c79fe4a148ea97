"""Makes calls to one endpoint: over gRPC, or over the JSON gateway if gRPC is blocked.

``unary`` may retry a request, so it is only for reads. ``once`` is for writes. If ``to`` is given,
the request is sent only on a connection that is verified to reach that member.

A bulk connection is a separate HTTP/2 connection that is not shared with the regular polls.
"""

import asyncio
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, closing, contextmanager, suppress
from functools import cache
from typing import Self, TypeVar

from etcdscope.clients.etcd.answers import hex_id
from etcdscope.clients.etcd.call_counts import CallCounts
from etcdscope.clients.etcd.channel import Channel, Metadata, as_etcd_errors
from etcdscope.clients.etcd.errors import EtcdError, PasswordWithheldError
from etcdscope.clients.etcd.failures import etcd_error
from etcdscope.clients.etcd.gateway import Gateway
from etcdscope.clients.etcd.identity import MemberIdentity, connect_confirmed
from etcdscope.clients.etcd.login import EtcdLogin, retry_unknown_token
from etcdscope.clients.etcd.password_policy import PasswordPolicy
from etcdscope.clients.etcd.proto import Message, Method, method
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.etcd.streams import MessageStream
from etcdscope.clients.etcd.triage import diagnose_connection
from etcdscope.clients.net.deadline import Deadline
from etcdscope.clients.net.endpoint import Endpoint, is_endpoint, parse_endpoint
from etcdscope.clients.net.http2 import Http2Connection
from etcdscope.model.knowledge.login import LOGIN_STALLS
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.text.redact import without_secrets

# How long the gateway is used before gRPC is tried again.
GATEWAY_FALLBACK_SECONDS = 300.0
# The minimum deadline of a login, and how long calls wait for a stalled login.
LOGIN_SECONDS = 5.0
# A busy member needs this long to check a password.
SLOW_LOGIN_SECONDS = 0.9
# After so many new connections, the endpoint is taken for the learner's own.
_RECONNECTS_AT_LEARNER = 6
_FOR_LEARNER = "not supported for learner"
# Failures that need further diagnosis. The cause may be a proxy that supports only HTTP/1.1.
_AMBIGUOUS_FAILURES = {
    Failure.CLOSED,
    Failure.NOT_ETCD,
    Failure.TLS_EXPIRED,  # either side's certificate may have expired
    Failure.TLS_MISMATCH,
    Failure.TLS_REJECTED,
    Failure.TLS_UNTRUSTED,
}
_CONNECTION_FAILURES = {Failure.REFUSED, Failure.CLOSED, Failure.TIMEOUT}
_AUTH_FAILURES = {Failure.UNAUTHENTICATED, Failure.PERMISSION_DENIED}
_REJECTIONS = {Failure.REJECTED, Failure.UNSUPPORTED, *_AUTH_FAILURES}
# With these errors etcd only stops waiting: the proposal may still be committed.
_OUTCOME_UNKNOWN = re.compile(r"timed out|leader changed|server stopped|cancel|deadline")

_T = TypeVar("_T")


class OutcomeUnknownError(EtcdError):
    """A request was sent, and etcd may or may not have applied it. Check before sending another."""


class Caller:
    """Makes calls, and logs in if a user is configured and the password policy allows it.

    ``withheld`` is the reason if the password is not sent. Calls are then made without a token. All
    calls may raise EtcdError.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        security: Security,
        deadline_seconds: float,
        max_bytes: int,
        policy: PasswordPolicy | None = None,
        dial_seconds: float | None = None,
        counts: CallCounts | None = None,
    ) -> None:
        self.counts = counts or CallCounts()
        self.withheld = ""
        self._endpoint = endpoint
        self._security = security
        self._policy = policy or PasswordPolicy((endpoint.url,))
        self._membership_verified = False  # the endpoint reported a known member id
        self._deadline = deadline_seconds
        self._max_bytes = max_bytes
        self._channel = Channel(endpoint, security, max_bytes, dial_seconds)
        self._gateway = Gateway(endpoint, security, max_bytes)
        self._gateway_until = 0.0
        self._reconnects_left = _RECONNECTS_AT_LEARNER
        self._login = EtcdLogin(self._authenticate)
        self._token_from_voter = False

    @property
    def url(self) -> str:
        return self._endpoint.url

    @property
    def transport(self) -> str:
        """Return ``grpc`` or ``gateway``."""
        return "gateway" if time.monotonic() < self._gateway_until else "grpc"

    @property
    def connection(self) -> Http2Connection | None:
        """Return the shared connection, if it was opened. Its requests start with ``head``."""
        return self._channel.connection

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        await self._login.aclose()
        await self._channel.aclose()
        await self._gateway.aclose()

    async def unary(self, service: str, name: str, **fields: object) -> Message:
        return await self.within(self._deadline, service, name, **fields)

    async def within(
        self, deadline_seconds: float, service: str, name: str, **fields: object
    ) -> Message:
        """Make a call that only reads, with its own deadline."""
        response = await self._call(method(service, name), fields, deadline_seconds)
        if name == "MemberList" and self._policy.trusts(self._endpoint):
            self._policy.learn(hex_id(member.ID) for member in response.members)
        return response

    async def unparsed(self, service: str, name: str, **fields: object) -> bytes:
        """Make a call, and return the serialized response."""
        response = await self._call(_raw_method(service, name), fields, self._deadline)
        # The gateway returns a message that was already parsed from JSON.
        return response if isinstance(response, bytes) else bytes(response.SerializeToString())

    async def once(
        self,
        service: str,
        name: str,
        *,
        to: MemberIdentity | None = None,
        deadline_seconds: float | None = None,
        **fields: object,
    ) -> Message:
        """Make a call that etcd applies at most once, over a new gRPC connection.

        Errors: OutcomeUnknownError if etcd may have applied it; any other EtcdError if it has not.
        """
        deadline = deadline_seconds or self._deadline

        async def attempt() -> Message:
            with closing(await self._open(method(service, name), fields, deadline, to)) as stream:
                try:
                    async with self._timeout(deadline):
                        return await stream.only()
                except EtcdError as error:
                    if error.failure in _REJECTIONS and not _OUTCOME_UNKNOWN.search(error.code):
                        raise
                    raise OutcomeUnknownError(error.failure, error.detail, error.code) from None

        return await self._call_with_auth(attempt)

    @asynccontextmanager
    async def stream(
        self,
        service: str,
        name: str,
        *,
        to: MemberIdentity | None = None,
        idle_seconds: float | None = None,
        **fields: object,
    ) -> AsyncIterator[MessageStream]:
        """Open a streaming call, over a new gRPC connection, and wait for its first message.

        ``idle_seconds``: the longest wait for more data; None for no limit after the first message.
        """

        async def attempt() -> MessageStream:
            stream = await self._open(method(service, name), fields, None, to)
            try:
                stream.idle_seconds = idle_seconds or self._deadline
                await stream.wait()
            except BaseException:
                stream.close()
                raise
            stream.idle_seconds = idle_seconds
            return stream

        with closing(await self._call_with_auth(attempt)) as opened:
            yield opened

    async def renew_token(self) -> bool:
        """Log in again before the token expires, and return whether there is a new one."""
        if not self._login.token:
            return False
        self._login.discard(self._login.token)
        self._login.start()
        await self._login.wait()
        return bool(self._login.token)

    async def connect_bulk(self) -> Http2Connection:
        """Open a separate connection, which must be closed. Its requests start with ``head``."""
        try:
            return await self._channel.connect_bulk(self._deadline)
        except EtcdError as error:
            if error.failure not in _AMBIGUOUS_FAILURES:
                raise
            async with self._timeout(self._deadline):
                raise await diagnose_connection(self._endpoint, self._security) or error from None

    async def connect_to(self, member: MemberIdentity) -> Http2Connection:
        """Like ``connect_bulk``, but raise WrongMemberError unless it reaches ``member``."""
        return await self._call_with_auth(lambda: self._connect_verified(member, None))

    def head(self, rpc: Method, deadline_seconds: float | None = None) -> bytes:
        """Return the encoded headers of a request, with the token of the latest call."""
        with as_etcd_errors(self._endpoint.address):
            return self._channel.head(rpc.path, tuple(self._metadata), deadline_seconds)

    @property
    def token(self) -> str:
        return self._login.token or ""

    @property
    def _metadata(self) -> Metadata:
        return (("token", self.token),) if self.token else ()

    async def _open(
        self,
        rpc: Method,
        fields: dict[str, object],
        deadline: float | None,
        to: MemberIdentity | None,
    ) -> MessageStream:
        head, request = self.head(rpc, deadline), rpc.request(**fields)
        connection = await (self._connect_verified(to, deadline) if to else self.connect_bulk())
        stream = MessageStream(
            connection, rpc, self._endpoint.address, self._max_bytes, self.counts
        )
        stream.start(head, request)
        return stream

    async def _connect_verified(
        self, member: MemberIdentity, deadline: float | None
    ) -> Http2Connection:
        head = self.head(method("Maintenance", "Status"))
        async with self._timeout(deadline or self._deadline):
            return await connect_confirmed(member, self.connect_bulk, head, self._endpoint.address)

    async def _call(self, rpc: Method, fields: dict[str, object], deadline: float) -> Message:
        request = rpc.request(**fields)
        return await self._call_with_auth(lambda: self._send(rpc, request, deadline), deadline)

    async def _call_with_auth(
        self, attempt: Callable[[], Awaitable[_T]], read_deadline: float | None = None
    ) -> _T:
        """Make a call with a token. If etcd refuses the token, make it again with a new one.

        A call with a ``read_deadline`` is also tried without a token while the login stalls.
        """
        if not (self._security.user or self._security.token):
            return await attempt()
        login = self._login
        if (token := login.token) is not None:
            try:
                return await attempt()
            except EtcdError as error:
                # Tokens expire, also when etcd restarts. An empty token means that authentication
                # was disabled at the last login.
                expired = _is_stale_token_error(error) or (
                    not token and error.failure in _AUTH_FAILURES
                )
                if expired or (error.failure in _CONNECTION_FAILURES and self._membership_verified):
                    login.discard(token)
                    self._membership_verified = (
                        False  # another host may have taken over the address
                    )
                if not expired:
                    raise _redact_error(token, error) from None
        if login.paused:
            await self._check_connection()
        login.start()
        await login.wait(None if read_deadline is None else read_deadline / 2 - login.age)
        if login.stalled and read_deadline is not None:
            return await self._call_during_stalled_login(attempt, read_deadline)
        return await self._call_after_login(attempt)

    async def _call_after_login(self, attempt: Callable[[], Awaitable[_T]]) -> _T:
        if login_error := self._login.error:
            raise EtcdError(login_error.failure, login_error.detail, login_error.code)
        try:
            if self._token_from_voter:
                return await retry_unknown_token(attempt, self._deadline / 2)
            return await attempt()
        except EtcdError as error:
            if self.withheld and error.failure is Failure.UNAUTHENTICATED:
                raise PasswordWithheldError(self._endpoint.url, self.withheld, error.code) from None
            raise _redact_error(self.token, error) from None

    async def _call_during_stalled_login(
        self, attempt: Callable[[], Awaitable[_T]], deadline: float
    ) -> _T:
        """Try a read without a token: many releases need none for Status and MemberList."""
        login, code = self._login, ""
        give_up_age = min(login.age + deadline / 2, max(LOGIN_SECONDS, deadline))
        # Without a token, etcd takes a certificate's name for a user, and logs that it is none.
        if self._security.cert:
            await login.wait(min(SLOW_LOGIN_SECONDS, give_up_age) - login.age)
        if login.stalled:
            try:
                return await attempt()
            except EtcdError as error:
                if error.failure not in _AUTH_FAILURES:
                    raise
                code = error.code
        await login.wait(give_up_age - login.age)
        if not login.stalled:
            return await self._call_after_login(attempt)
        reason = "etcd needs a quorum to check a password"
        detail = f"{self._endpoint.address} answers, but {LOGIN_STALLS}: {reason}."
        raise EtcdError(Failure.REJECTED, detail, code)

    async def _check_connection(self) -> None:
        """Raise if the endpoint is down, so that a wrong password does not mask an outage."""
        status = method("Maintenance", "Status")
        try:
            await self._send(status, status.request(), self._deadline)
        except EtcdError as error:
            if error.failure not in _REJECTIONS:
                raise

    async def _send(self, rpc: Method, request: Message, deadline: float) -> Message:
        response = await self._send_past_learner(rpc, request, deadline)
        size = len(response) if isinstance(response, bytes) else response.ByteSize()
        self.counts.received_bytes[rpc.path] += size
        return response

    async def _send_past_learner(self, rpc: Method, request: Message, deadline: float) -> Message:
        """Connect again if a learner refuses a first call: a load balancer also has voters."""
        while True:
            try:
                response = await self._send_by_transport(rpc, request, deadline)
            except EtcdError as error:
                is_first_call = rpc.path.endswith(("/MemberList", "/Authenticate"))
                if not (is_first_call and _FOR_LEARNER in error.code and self._reconnects_left):
                    raise
                self._reconnects_left -= 1
                self._channel.renew()
            else:
                return response

    async def _send_by_transport(self, rpc: Method, request: Message, deadline: float) -> Message:
        if self.transport == "gateway":
            return await self._send_gateway(rpc, request, deadline)
        try:
            return await self._send_grpc(rpc, request, deadline)
        except EtcdError as error:
            if error.failure not in _AMBIGUOUS_FAILURES:
                raise
        # Over HTTP/2 an HTTP/1.1 proxy, a wrong scheme and a web server look the same.
        async with self._timeout(deadline):
            if (reason := await diagnose_connection(self._endpoint, self._security)) is not None:
                raise reason
        return await self._send_with_fallback(rpc, request, deadline)

    async def _send_with_fallback(self, rpc: Method, request: Message, deadline: float) -> Message:
        """Retry gRPC in case etcd has just started, then fall back to the JSON gateway."""
        self._channel.renew()
        try:
            return await self._send_grpc(rpc, request, deadline)
        except EtcdError as error:
            if error.failure not in _AMBIGUOUS_FAILURES:
                raise
            grpc_error = error
        try:
            response = await self._send_gateway(rpc, request, deadline)
        except EtcdError as error:
            raise (error if error.code else grpc_error) from None
        self._gateway_until = time.monotonic() + GATEWAY_FALLBACK_SECONDS
        return response

    async def _send_grpc(self, rpc: Method, request: Message, deadline: float) -> Message:
        with self._counted(rpc):
            return await self._channel.unary(rpc, request, self._metadata, deadline)

    async def _send_gateway(self, rpc: Method, request: Message, deadline: float) -> Message:
        with self._counted(rpc):
            async with self._timeout(deadline):
                return await self._gateway.unary(rpc, request, self.token)

    @contextmanager
    def _counted(self, rpc: Method) -> Iterator[None]:
        """Count each attempt, as etcd does. A call whose deadline etcd enforces is sent twice."""
        self.counts.started[rpc.path] += 1
        self.counts.pending[rpc.path] += 1
        try:
            yield
        except EtcdError as error:
            self.counts.failed[rpc.path] += 1
            if "mvcc: required revision" in error.code:
                self.counts.out_of_range[rpc.path] += 1
            raise
        except asyncio.CancelledError:  # as by a probe's timeout; etcd counts that as an error
            self.counts.failed[rpc.path] += 1
            raise
        finally:
            self.counts.pending[rpc.path] -= 1

    @asynccontextmanager
    async def _timeout(self, deadline: float) -> AsyncIterator[None]:
        try:
            async with Deadline(deadline):
                yield
        except TimeoutError:
            raise etcd_error(Failure.TIMEOUT, self._endpoint.address) from None

    async def _authenticate(self) -> str | None:
        self._token_from_voter = False
        try:
            return await self._request_token()
        except EtcdError as error:
            if _FOR_LEARNER not in error.code:
                raise
        self._token_from_voter = True
        return await self._request_token_from_voter()

    async def _request_token(self) -> str | None:
        """Return a token, "" if authentication is disabled, or None if it is unsafe to log in."""
        self.withheld = await self._reason_to_withhold_password()
        if self.withheld:
            return None
        if self._security.token:
            return self._security.token
        rpc, password = method("Auth", "Authenticate"), self._security.current_password()
        request = rpc.request(name=self._security.user, password=password)
        try:
            response = await self._send(rpc, request, max(self._deadline, LOGIN_SECONDS))
        except EtcdError as error:
            if "authentication is not enabled" in error.code:
                return ""
            raise _redact_error(password, error) from None
        self._policy.logged_in(self._endpoint)
        return str(response.token)

    async def _request_token_from_voter(self) -> str:
        """Log in at a voter. A learner rejects logins, but accepts the tokens of its cluster."""
        for endpoint in map(parse_endpoint, filter(is_endpoint, self._policy.login_urls)):
            if endpoint == self._endpoint:
                continue
            voter = Caller(endpoint, self._security, self._deadline, self._max_bytes, self._policy)
            try:
                async with voter:
                    if (token := await voter._request_token()) is not None:
                        return token
            except EtcdError as error:
                if error.failure is Failure.UNAUTHENTICATED:
                    raise
        raise EtcdError(
            Failure.UNAUTHENTICATED,
            f"{self._endpoint.address} is a learner, which accepts no login, and no voter issued a"
            " token; add a voter to --endpoints.",
        )

    async def _reason_to_withhold_password(self) -> str:
        """Return why the password must not be sent to the endpoint, or "" if it may be."""
        endpoint, security = self._endpoint, self._security
        if self._policy.trusts(endpoint):
            return ""
        if self._policy.refuses_scheme(endpoint):
            return "it is not encrypted, unlike the configured endpoints"
        if endpoint.tls and security.cacert and not security.insecure_skip_tls_verify:
            return ""  # its certificate comes from the cluster's authority
        self._membership_verified = self._membership_verified or self._policy.knows(
            await self._member_id()
        )
        return (
            "" if self._membership_verified else "it does not prove to be a member of the cluster"
        )

    async def _member_id(self) -> str:
        """Return the endpoint's member id, or "" if reading it requires authentication."""
        with suppress(EtcdError):
            async with self._timeout(self._deadline):
                return await self._gateway.member_id()
        try:  # older releases serve Status without authentication
            status = method("Maintenance", "Status")
            return hex_id(
                (await self._send(status, status.request(), self._deadline)).header.member_id
            )
        except EtcdError as error:
            if error.failure is Failure.UNAUTHENTICATED:
                return ""
            raise


class _Unparsed:
    """A stand-in for a message class that leaves the response serialized."""

    FromString = staticmethod(bytes)

    def __init__(self, parsed: Message) -> None:
        self._parsed = parsed

    def __call__(self) -> Message:
        return self._parsed()


@cache
def _raw_method(service: str, name: str) -> Method:
    parsed = method(service, name)
    return replace(parsed, answer=_Unparsed(parsed.answer))


def _is_stale_token_error(error: EtcdError) -> bool:
    return any(
        text in error.code
        for text in ("invalid auth token", "revision of auth store is old", "user name is empty")
    )


def _redact_error(secret: str, error: EtcdError) -> EtcdError:
    """Return a copy of the error with the secret masked, in case the server echoed it."""
    if error.code.endswith("invalid user ID or password"):  # etcd's own message
        return error
    detail, code = (without_secrets(text, (secret,)) for text in (error.detail, error.code))
    return type(error)(error.failure, detail, code)
