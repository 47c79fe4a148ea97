"""What etcdscope relies on in asyncio's TLS, against OpenSSL's server side on loopback."""

import asyncio
import gc
import socket
import ssl
import tracemalloc
import weakref
from asyncio import sslproto
from contextlib import asynccontextmanager, suppress
from datetime import timedelta

import pytest

from etcdscope.cli.process.running import run
from etcdscope.clients.etcd.failures import to_etcd_error
from etcdscope.clients.net import http2
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.clients.net.http_connection import FragmentedAnswerError, HttpConnection, dial
from etcdscope.model.reading import Failure
from etcdscope_lab.certificates import Authority

HOST = "127.0.0.1"
HANG_S = 60
REQUEST = b"GET / HTTP/1.1\r\n\r\n"
LONG = bytes(range(256)) * 1_000
VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("pki") / "ours")
    return authority.issue("server", [HOST], timedelta(days=1))


class Client(ssl.SSLContext):
    """Knows which of its sessions are still in memory."""

    def __init__(self, _):
        self.sessions = weakref.WeakSet()

    def wrap_bio(self, *args, **options):
        self.sessions.add(session := super().wrap_bio(*args, **options))
        return session


@pytest.fixture
def client(files):
    context = Client(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(files.ca)
    return context


@pytest.fixture
def server(files):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    return context


@asynccontextmanager
async def serving(handle, connections=1):
    """Call ``handle`` in a thread with each socket. The sockets stay open until the end."""
    loop, accepted = asyncio.get_running_loop(), []

    def serve():
        for _ in range(connections):
            accepted.append(raw := listener.accept()[0])
            raw.settimeout(HANG_S)
            accepted.append(handle(raw) or raw)

    with socket.create_server((HOST, 0)) as listener:
        listener.settimeout(HANG_S)
        served = loop.run_in_executor(None, serve)
        try:
            async with asyncio.timeout(HANG_S):
                yield Endpoint("https", HOST, listener.getsockname()[1])
        finally:
            await served
            for one in accepted:
                one.close()


def answering(context, answer=b""):
    """Return a handler that shakes hands, sends the answer to a request, and reads no more."""

    def handle(raw):
        secure = context.wrap_socket(raw, server_side=True, do_handshake_on_connect=False)
        with suppress(OSError):
            secure.do_handshake()
            if answer:
                secure.recv(1_000)
                secure.sendall(answer)
        return secure

    return handle


async def failure_of(handle, client, connect):
    async with serving(handle) as endpoint:
        with pytest.raises((OSError, EOFError)) as error:
            await connect(endpoint, client)
    return to_etcd_error(error.value, endpoint.address).failure


async def get(endpoint, client):
    connection = await dial(HttpConnection, endpoint, client)
    try:
        return await connection.ask(REQUEST, len(LONG))
    finally:
        connection.close()


PROTOCOLS = pytest.mark.parametrize("connect", [get, http2.connect])


@pytest.mark.parametrize("version", VERSIONS)
async def test_an_answer_that_ends_with_the_connection_arrives_whole(client, server, version):
    server.maximum_version = version

    def handle(raw):
        secure = answering(server, b"HTTP/1.1 200 OK\r\n\r\n" + LONG)(raw)
        with suppress(OSError):
            secure.unwrap()
        return secure

    async with serving(handle) as endpoint:
        assert (await get(endpoint, client)).body == LONG


@PROTOCOLS
@pytest.mark.parametrize("version", VERSIONS)
async def test_a_missing_client_certificate_is_a_rejection(client, server, version, connect):
    server.maximum_version, server.verify_mode = version, ssl.CERT_REQUIRED

    assert await failure_of(answering(server), client, connect) is Failure.TLS_REJECTED


@PROTOCOLS
async def test_an_unknown_authority_is_not_trusted(server, connect):
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

    assert await failure_of(answering(server), client, connect) is Failure.TLS_UNTRUSTED


@PROTOCOLS
@pytest.mark.parametrize(
    ("handle", "failure"),
    [
        (lambda raw: raw.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n"), Failure.TLS_MISMATCH),
        (lambda raw: raw.shutdown(socket.SHUT_WR), Failure.CLOSED),
    ],
    ids=["plain HTTP", "it hangs up"],
)
async def test_a_server_without_tls_fails_the_handshake(client, handle, failure, connect):
    assert await failure_of(handle, client, connect) is failure


async def test_only_the_caller_limits_a_handshake(client, monkeypatch):
    monkeypatch.setattr(asyncio.constants, "SSL_HANDSHAKE_TIMEOUT", 0.001)

    async with serving(lambda _: None) as endpoint:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await dial(HttpConnection, endpoint, client)


async def test_requests_that_the_server_never_reads_do_not_pile_up(client, server):
    async with serving(answering(server)) as endpoint:
        connection = await dial(http2.Http2Connection, endpoint, client)
        for _ in range(4_000):
            stream = http2.Http2Stream()
            connection.start(stream, bytes(16_000), b"?")
            connection.flush()

    assert isinstance(connection.error, FragmentedAnswerError)


@pytest.fixture
def no_collection():
    gc.disable()
    yield
    gc.enable()


async def is_freed(client):
    """Return whether all sessions are gone after the few turns in which the loop closes sockets."""
    for _ in range(5):
        await asyncio.sleep(0)
    return not client.sessions


@pytest.mark.usefixtures("no_collection")
async def test_a_connection_to_a_frozen_server_is_freed_at_once(client, server):
    async with serving(answering(server)) as endpoint:
        (await dial(HttpConnection, endpoint, client)).close()

        assert await is_freed(client)


@pytest.mark.usefixtures("no_collection")
async def test_so_is_a_handshake_that_is_given_up(client):
    async with serving(lambda _: None) as endpoint:
        dialling = asyncio.create_task(dial(HttpConnection, endpoint, client))
        while not client.sessions:  # noqa: ASYNC110
            await asyncio.sleep(0)
        dialling.cancel()
        await asyncio.wait([dialling])
        del dialling

        assert await is_freed(client)


@pytest.mark.usefixtures("no_collection")
async def test_so_is_a_handshake_that_is_given_up_as_it_ends(client, server):
    class Late(HttpConnection):
        def connection_made(self, _):
            dialling.pop().cancel()

    async with serving(answering(server)) as endpoint:
        dialling = [asyncio.create_task(dial(Late, endpoint, client))]
        await asyncio.wait(dialling)

        assert await is_freed(client)


@pytest.mark.usefixtures("no_collection")
async def test_so_is_a_failed_handshake(server):
    client = Client(ssl.PROTOCOL_TLS_CLIENT)
    async with serving(answering(server)) as endpoint:
        with suppress(ssl.SSLCertVerificationError):
            await dial(HttpConnection, endpoint, client)

        assert await is_freed(client)


def test_an_open_connection_of_a_command_takes_little_memory(client, server, monkeypatch):
    """The setting is undocumented, so a Python that ignores it must fail here."""
    monkeypatch.setattr(sslproto.SSLProtocol, "max_size", 256 << 10)
    count = 20

    async def bytes_each():
        async with serving(answering(server), count) as endpoint:
            tracemalloc.start()
            connections = [await dial(HttpConnection, endpoint, client) for _ in range(count)]
            used = tracemalloc.get_traced_memory()[0]
            tracemalloc.stop()
            for connection in connections:
                connection.close()
        return used / count

    assert run(bytes_each()) < 48 << 10
