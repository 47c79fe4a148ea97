"""Every call against real releases of etcd."""

import asyncio
from collections.abc import AsyncIterator

import pytest
from tests.clients.etcd.conftest import Etcd, Pki, Start, security
from tests.clients.etcd.test_liveness import tls_arguments
from tests.deadline import HANG_S
from tests.system.clients.etcd.writer import Writer
from tests.system.lab.looks import eventually

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.certificates import presented_certificate
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.clients.etcd.proto import method
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.model.reading import Failure
from etcdscope_lab.certificates import Certificates

pytestmark = pytest.mark.etcd


@pytest.fixture
async def client(etcd: Etcd) -> AsyncIterator[EtcdClient]:
    async with EtcdClient(etcd.client_url) as client:
        yield client


async def test_what_a_member_is(client: EtcdClient, etcd: Etcd) -> None:
    status = await client.status()
    listed = await client.membership()

    assert status.version == etcd.version
    assert status.leader == status.member_id == listed.header.member_id
    assert status.db_bytes > 0
    assert 0 < (status.raft_applied_index or 0) <= status.raft_index
    assert [member.id for member in listed.list.members] == [status.member_id]
    assert listed.list.members[0].client_urls == (etcd.client_url,)
    assert not listed.list.linearizable


async def test_a_member_list_is_confirmed_where_the_version_can(
    client: EtcdClient, series: str
) -> None:
    assert (await client.membership(linearizable=True)).list.linearizable is (series != "3.4")


async def test_keys_are_counted_and_read_by_the_page(client: EtcdClient, etcd: Etcd) -> None:
    async with Writer(etcd.client_url) as writer:
        lease = (await writer.call("Lease", "LeaseGrant", TTL=60)).ID
        await writer.put(b"/a/1", b"one", lease)
        await writer.put(b"/a/2", b"\0\xff")

    page = await client.page(b"/a/", prefix_end(b"/a/"), limit=1)

    (key,) = page.keys
    assert (page.total, page.more, page.last) == (2, True, b"/a/1")
    assert (key.start, key.value_bytes, key.lease) == (b"one", 3, lease)
    assert await client.leases() == (f"{lease:x}",)
    status = await client.status()
    assert (await client.get(b"/none")).member_id == status.member_id


async def test_a_compacted_revision_is_refused_in_etcds_words(
    client: EtcdClient, etcd: Etcd
) -> None:
    async with Writer(etcd.client_url) as writer:
        revisions = [await writer.put(b"k", b"%d" % number) for number in range(5)]
        await writer.compact(revisions[-1])

    with pytest.raises(EtcdError, match="has been compacted") as caught:
        await client.page(b"k", b"", limit=1, revision=2)
    assert caught.value.failure is Failure.REJECTED
    assert caught.value.code == "etcdserver: mvcc: required revision has been compacted"


async def test_the_keys_are_hashed(client: EtcdClient, etcd: Etcd) -> None:
    async with Writer(etcd.client_url) as writer:
        await writer.put(b"k", b"v")

    hashed = await client.hash_kv()

    assert hashed.hash
    assert hashed.compact_revision in {-1, 0}
    assert hashed.hash_revision is None


async def test_an_alarm_is_seen(start_etcd: Start) -> None:
    etcd = start_etcd("--quota-backend-bytes=65536")
    async with EtcdClient(etcd.client_url) as client, Writer(etcd.client_url) as writer:
        puts = (writer.put(b"k%d" % number, b"x" * 10_000) for number in range(50))
        await asyncio.gather(*puts, return_exceptions=True)

        async def refuses_writes():
            """etcd checks the file, which grows only with the next commit."""
            await asyncio.gather(writer.put(b"k", b"x"), return_exceptions=True)
            return (await client.status()).errors

        await eventually(refuses_writes)
        assert any("NOSPACE" in error for error in (await client.status()).errors)


async def test_the_gateway_answers_the_same(client: EtcdClient, etcd: Etcd, series: str) -> None:
    async with Writer(etcd.client_url) as writer:
        await writer.put(b"\0k\xff", b"v" * 1000)
    assert isinstance(client._call, Caller)
    gateway = client._call._gateway
    calls: tuple[tuple[str, str, dict[str, object]], ...] = (
        ("Maintenance", "Status", {}),
        ("KV", "Range", {"key": b"\0k\xff"}),
        ("Cluster", "MemberList", {}),
        ("Lease", "LeaseLeases", {}),
        ("Maintenance", "HashKV", {}),
    )
    for service, name, fields in calls[:-1] if series == "3.4" else calls:
        rpc = method(service, name)
        async with asyncio.timeout(HANG_S):
            while True:  # a new cluster still changes: it applies its version, and commits
                direct = await client._call.unary(service, name, **fields)
                through_gateway = await gateway.unary(rpc, rpc.request(**fields), "")
                if await client._call.unary(service, name, **fields) == direct:
                    break
        assert through_gateway == direct, name
    if series == "3.4":  # whose gateway has no way to HashKV
        hashed = method("Maintenance", "HashKV")
        with pytest.raises(EtcdError) as unknown:
            await gateway.unary(hashed, hashed.request(), "")
        assert unknown.value.failure is Failure.UNSUPPORTED
    wrong = method("KV", "Range")
    with pytest.raises(EtcdError) as caught:
        await gateway.unary(wrong, wrong.request(key=b"k", revision=99), "")
    assert caught.value.code == "etcdserver: mvcc: required revision is a future revision"


async def test_a_plain_etcd_called_with_tls_and_back(start_etcd: Start, pki: Pki) -> None:
    plain = start_etcd()
    secret = start_etcd(*tls_arguments(pki), scheme="https")
    ours = security(pki.client)
    for url in (plain.client_url.replace("http:", "https:"), secret.client_url.replace("s:", ":")):
        async with EtcdClient(url, ours) as client, HttpClient(ours) as http:
            with pytest.raises(EtcdError) as over_grpc:
                await client.status()
            with pytest.raises(EtcdError) as over_http:
                await http.get(f"{url}/metrics", max_bytes=1 << 20)
        failures = [over_grpc.value.failure, over_http.value.failure]
        assert failures == [Failure.TLS_MISMATCH] * 2, url


async def test_etcd_that_wants_a_certificate(start_etcd: Start, pki: Pki) -> None:
    etcd = start_etcd(*tls_arguments(pki), scheme="https")
    ca = pki.server.ca

    async def outcome(how: Security) -> object:
        async with EtcdClient(etcd.client_url, how) as client:
            try:
                return (await client.status()).transport
            except EtcdError as error:
                return error.failure

    def showing(certificates: Certificates, ca: object = ca) -> Security:
        return security(certificates, ca=ca)  # type: ignore[arg-type]

    assert await outcome(showing(pki.client)) == "grpc"
    assert await outcome(Security(ca)) is Failure.TLS_REJECTED
    assert await outcome(showing(pki.stranger)) is Failure.TLS_REJECTED
    assert await outcome(showing(pki.expired_client)) is Failure.TLS_EXPIRED
    assert await outcome(showing(pki.client, pki.stranger.ca)) is Failure.TLS_UNTRUSTED
    for url in (etcd.client_url, etcd.peer_url):
        at = parse_endpoint(url)
        assert (await presented_certificate(at.host, at.port, Security())).subject == "server"


async def test_an_expired_certificate_can_be_skipped(start_etcd: Start, pki: Pki) -> None:
    shown = pki.expired_server
    files = (f"--cert-file={shown.cert}", f"--key-file={shown.key}")
    etcd = start_etcd(*files, scheme="https", peer_scheme="http")
    async with EtcdClient(etcd.client_url, Security(insecure_skip_tls_verify=True)) as client:
        assert (await client.status()).transport == "grpc"
    async with EtcdClient(etcd.client_url, Security(shown.ca)) as client:
        with pytest.raises(EtcdError) as caught:
            await client.status()
    assert caught.value.failure is Failure.TLS_EXPIRED


async def test_users_are_distinguished(etcd: Etcd) -> None:
    etcd.post("auth/user/add", {"name": "root", "password": "hunter2"})
    etcd.post("auth/user/add", {"name": "guest", "password": "guest"})
    etcd.post("auth/role/add", {"name": "root"})
    etcd.post("auth/user/grant", {"user": "root", "role": "root"})
    async with EtcdClient(etcd.client_url, Security(user="root", password="hunter2")) as root:
        await root.get(b"k")  # without authentication
        etcd.post("auth/enable", {})
        await root.get(b"k")  # with it
        assert (await root.hash_kv()).hash
        assert await _failure_of(etcd, Security()) is Failure.UNAUTHENTICATED
        wrong = Security(user="root", password="hunter3")
        assert await _failure_of(etcd, wrong) is Failure.UNAUTHENTICATED
        guest = Security(user="guest", password="guest")
        assert await _failure_of(etcd, guest) is Failure.PERMISSION_DENIED
        await root.get(b"k")


async def _failure_of(etcd: Etcd, how: Security) -> Failure:
    async with EtcdClient(etcd.client_url, how) as client:
        with pytest.raises(EtcdError) as caught:
            await client.get(b"k")
    assert "hunter" not in repr(caught.value)
    return caught.value.failure


async def test_a_token_outlives_a_restart_of_auth(etcd: Etcd) -> None:
    """Any change of users makes etcd call older tokens old."""
    etcd.post("auth/user/add", {"name": "root", "password": "hunter2"})
    etcd.post("auth/role/add", {"name": "root"})
    etcd.post("auth/user/grant", {"user": "root", "role": "root"})
    etcd.post("auth/enable", {})
    how = Security(user="root", password="hunter2")
    async with EtcdClient(etcd.client_url, how) as client:
        await client.get(b"k")
        token = str(
            etcd.post("auth/authenticate", {"name": "root", "password": "hunter2"})["token"]
        )
        etcd.post("auth/user/add", {"name": "new", "password": "new"}, token)
        await asyncio.gather(*(client.get(b"k") for _ in range(5)))
