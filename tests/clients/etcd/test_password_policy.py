"""Who gets the user's password."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence

import grpc.aio
import pytest
from tests.clients.etcd.conftest import Pki
from tests.clients.etcd.servers import grpc_server

from etcdscope.agent.sources.kubernetes.discovery import DiscoveredEtcd
from etcdscope.agent.wiring.access import EtcdRoute
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError, PasswordWithheldError
from etcdscope.clients.etcd.password_policy import PasswordPolicy
from etcdscope.clients.etcd.proto import Message, method
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.reading import Failure

TLS, PLAIN = "https://10.0.0.1:2379", "http://10.0.0.2:2379"


@pytest.mark.parametrize(
    ("given", "found", "endpoint", "trusted", "refused"),
    [
        pytest.param((TLS,), False, TLS, True, False, id="the configured endpoint"),
        pytest.param((TLS, PLAIN), False, PLAIN, True, False, id="the user wrote http:// too"),
        pytest.param(("https://M1:2379",), False, "https://m1:2379", True, False, id="capitals"),
        pytest.param((TLS, PLAIN), True, PLAIN, False, True, id="DNS names http:// beside TLS"),
        pytest.param((PLAIN,), True, PLAIN, True, False, id="DNS names http:// only"),
        pytest.param((TLS,), False, PLAIN, False, True, id="a member without TLS"),
        pytest.param((TLS,), False, "https://10.0.0.2:2379", False, False, id="a member"),
        pytest.param((PLAIN,), False, "http://10.0.0.3:2379", False, False, id="no TLS at all"),
    ],
)
def test_the_configured_endpoints_say_which_scheme_is_enough(
    given: tuple[str, ...], found: bool, endpoint: str, trusted: bool, refused: bool
) -> None:
    policy = PasswordPolicy(given, found=found)

    assert policy.trusts(parse_endpoint(endpoint)) is trusted
    assert policy.refuses_scheme(parse_endpoint(endpoint)) is refused


class Member:
    """An etcd with authentication; ``heard``: passwords that it was sent.

    ``lists``: ids in its member list.
    """

    def __init__(self, ident: int, lists: Sequence[int] = ()) -> None:
        self.heard: list[str] = []
        self._header = {"cluster_id": 0xCAFE, "member_id": ident}
        self._lists = lists

    async def authenticate(self, request: Message, _: object) -> Message:
        self.heard.append(request.password)
        return method("Auth", "Authenticate").answer(token="token")

    async def status(self, _: Message, __: object) -> Message:
        return method("Maintenance", "Status").answer(header=self._header, version="3.5.30")

    async def members(self, _: Message, __: object) -> Message:
        rows = [{"ID": ident} for ident in self._lists]
        return method("Cluster", "MemberList").answer(header=self._header, members=rows)

    async def range(
        self, _: Message, context: grpc.aio.ServicerContext[Message, Message]
    ) -> Message:
        if ("token", "token") not in (context.invocation_metadata() or ()):
            await context.abort(grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: user name is empty")
        return method("KV", "Range").answer(header=self._header)

    @contextlib.asynccontextmanager
    async def serving(
        self, credentials: grpc.ServerCredentials | None = None
    ) -> AsyncIterator[str]:
        answers = {
            ("Auth", "Authenticate"): self.authenticate,
            ("Maintenance", "Status"): self.status,
            ("KV", "Range"): self.range,
            ("Cluster", "MemberList"): self.members,
        }
        async with grpc_server(answers, credentials=credentials) as port:
            yield f"{'https' if credentials else 'http'}://127.0.0.1:{port}"


async def test_a_member_without_tls_never_hears_the_password(pki: Pki) -> None:
    given, listed = Member(1), Member(2)
    pair = (pki.server.key.read_bytes(), pki.server.cert.read_bytes())
    async with (
        given.serving(grpc.ssl_server_credentials([pair])) as url,
        listed.serving() as plain,
        contextlib.aclosing(
            Clients(Access((url,), Security(pki.server.ca, user="root", password="secret")))
        ) as clients,
    ):
        await clients(url).get(b"k")
        seen = [await clients(plain).status() for _ in range(3)]
        with pytest.raises(EtcdError) as refused:
            await clients(plain).get(b"k")

    assert (given.heard, listed.heard) == (["secret"], [])
    assert seen[0].version  # it is watched all the same
    assert "not encrypted" in seen[0].password_withheld
    assert refused.value.failure is Failure.UNAUTHENTICATED
    assert f"sends no password to {plain}" in refused.value.detail


async def test_an_address_proves_to_be_a_member_before_it_hears_the_password() -> None:
    given, member, stranger = Member(1, lists=[1, 2]), Member(2, lists=[2, 3]), Member(3, lists=[3])
    security = Security(user="root", password="secret")
    async with (
        given.serving() as url,
        member.serving() as near,
        stranger.serving() as far,
        contextlib.aclosing(Clients(Access((url,), security))) as clients,
    ):
        with pytest.raises(PasswordWithheldError, match="does not prove to be a member"):
            await clients(near).get(b"k")
        await clients(far).membership()  # whatever it says of itself
        await clients(url).membership()
        await asyncio.gather(*(clients(near).get(b"k") for _ in range(3)))
        with pytest.raises(PasswordWithheldError, match="does not prove to be a member"):
            await clients(far).get(b"k")

    assert (given.heard, member.heard, stranger.heard) == (["secret"], ["secret"], [])


async def test_a_certificate_of_the_clusters_authority_is_proof(pki: Pki) -> None:
    member = Member(2)
    pair = (pki.server.key.read_bytes(), pki.server.cert.read_bytes())
    own, theirs = (
        Security(ca, user="root", password="secret") for ca in (pki.server.ca, pki.stranger.ca)
    )
    async with member.serving(grpc.ssl_server_credentials([pair])) as url:
        async with contextlib.aclosing(Clients(Access((TLS,), theirs))) as clients:
            with pytest.raises(EtcdError):
                await clients(url).get(b"k")
        assert member.heard == []
        async with contextlib.aclosing(Clients(Access((TLS,), own))) as clients:
            await clients(url).get(b"k")

    assert member.heard == ["secret"]


async def test_only_a_configured_endpoint_says_who_belongs() -> None:
    given, member, stranger = Member(1, lists=[1, 2]), Member(2, lists=[1, 2, 3]), Member(3)
    security = Security(user="root", password="secret")
    async with (
        given.serving() as url,
        member.serving() as near,
        stranger.serving() as far,
        contextlib.aclosing(Clients(Access((url,), security))) as clients,
    ):
        await clients(url).membership()
        await clients(near).membership()
        with pytest.raises(PasswordWithheldError):
            await clients(far).get(b"k")

    assert stranger.heard == []


@pytest.mark.parametrize("beside", [(), (TLS,)])
async def test_a_pod_without_tls_hears_no_password(pki: Pki, beside: tuple[str, ...]) -> None:
    pod, security = Member(2), Security(pki.server.ca, user="root", password="secret")
    async with pod.serving() as url:
        route = EtcdRoute(Access((*beside, url), security), found=DiscoveredEtcd((*beside, url)))
        async with contextlib.aclosing(route.clients(route.access.endpoints)) as clients:
            with pytest.raises(PasswordWithheldError, match="not encrypted"):
                await clients(url).get(b"k")

    assert pod.heard == []


@pytest.mark.parametrize("words", ["etcdserver: bad", "a proxy says bad"])
async def test_an_error_that_repeats_the_password_is_shown_without_it(words: str) -> None:
    async def repeat(
        request: Message, context: grpc.aio.ServicerContext[Message, Message]
    ) -> Message:
        await context.abort(grpc.StatusCode.UNAUTHENTICATED, f"{words} {request.password}")

    async with grpc_server({("Auth", "Authenticate"): repeat}) as port:
        url, security = f"http://127.0.0.1:{port}", Security(user="root", password="secret")
        async with contextlib.aclosing(Clients(Access((url,), security))) as clients:
            with pytest.raises(EtcdError, match=r"bad \*\*\*") as raised:
                await clients(url).get(b"k")

    assert "secret" not in repr(raised.value)
