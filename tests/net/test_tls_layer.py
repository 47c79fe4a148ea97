"""Our TLS layer, against OpenSSL's server side in memory."""

import asyncio
import gc
import ssl
import weakref
from contextlib import suppress
from datetime import timedelta

import pytest

from etcdscope.net.tls_layer import RECORD_BYTES, TlsLayer
from etcdscope_lab.certificates import Authority

HOST = "127.0.0.1"
LONG = bytes(range(256)) * (RECORD_BYTES // 100)


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("pki") / "ours")
    return authority.issue("server", [HOST], timedelta(days=1))


class Speaker(asyncio.Protocol):
    def __init__(self):
        self.transport, self.received, self.ends = None, b"", []

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.received += data

    def connection_lost(self, exc):
        self.ends.append(exc)


class Wire(asyncio.Transport):
    """Joins a layer to a server. The server's records wait until they are delivered."""

    def __init__(self, files, host=HOST, version=ssl.TLSVersion.TLSv1_3, *, wants_client=False):
        super().__init__()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(files.cert, files.key)
        context.maximum_version = version
        if wants_client:
            context.verify_mode = ssl.CERT_REQUIRED
        self.to_server, self.to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.server = context.wrap_bio(self.to_server, self.to_client, server_side=True)
        self.speaker, self.aborted = Speaker(), False
        self.layer = TlsLayer(self.speaker, ssl.create_default_context(cafile=files.ca), host)
        self.layer.connection_made(self)

    def write(self, data):
        self.to_server.write(data)

    def is_closing(self):
        return self.aborted

    def abort(self):
        if not self.aborted:
            self.aborted = True
            asyncio.get_running_loop().call_soon(self.layer.connection_lost, None)

    async def deliver(self, packet_bytes=1 << 20):
        while self.to_client.pending and not self.aborted:
            self.layer.data_received(self.to_client.read(packet_bytes))
        await asyncio.sleep(0)

    async def shake_hands(self):
        for _ in range(2):
            with suppress(ssl.SSLError):
                self.server.do_handshake()
            await self.deliver()
        return self.layer.established.result()


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("packet_bytes", [3, 1_400, 1 << 20])
async def test_records_arrive_whole_however_they_are_cut(files, version, packet_bytes):
    wire = Wire(files, version=version)
    assert await wire.shake_hands() is None

    wire.speaker.transport.write(b"question")
    wire.server.write(LONG)
    wire.server.write(b"end")
    await wire.deliver(packet_bytes)

    assert wire.server.read() == b"question"
    assert (wire.speaker.received, wire.speaker.ends) == (LONG + b"end", [])


async def test_a_certificate_for_another_host_fails_the_handshake(files):
    wire = Wire(files, host="127.9.9.9")

    assert isinstance(await wire.shake_hands(), ssl.SSLCertVerificationError)
    assert (wire.speaker.transport, wire.speaker.ends) == (None, [])


async def test_a_server_that_hangs_up_fails_the_handshake(files):
    wire = Wire(files)

    wire.layer.eof_received()

    assert isinstance(await wire.layer.established, ConnectionResetError)


async def test_a_rejection_after_the_handshake_reaches_the_speaker(files):
    wire = Wire(files, wants_client=True)

    assert await wire.shake_hands() is None
    assert [error.reason for error in wire.speaker.ends] == ["TLSV13_ALERT_CERTIFICATE_REQUIRED"]


async def test_what_precedes_the_servers_close_is_delivered(files):
    wire = Wire(files)
    await wire.shake_hands()

    wire.server.write(b"last words")
    with suppress(ssl.SSLWantReadError):
        wire.server.unwrap()
    await wire.deliver()

    assert (wire.speaker.received, wire.speaker.ends) == (b"last words", [None])


async def test_a_damaged_record_ends_the_connection(files):
    wire = Wire(files)
    await wire.shake_hands()

    wire.server.write(b"answer")
    record = wire.to_client.read()
    wire.to_client.write(record[:-1] + bytes([record[-1] ^ 1]))
    await wire.deliver()

    assert wire.speaker.received == b""
    assert [type(error) for error in wire.speaker.ends] == [ssl.SSLError]


async def test_an_ended_connection_is_freed_without_the_garbage_collector(files):
    wire = Wire(files)
    await wire.shake_hands()
    layer = weakref.ref(wire.layer)

    gc.disable()
    try:
        wire.abort()
        await asyncio.sleep(0)
        del wire.layer, wire.speaker  # all that a socket's transport and a pool would hold
        assert layer() is None
    finally:
        gc.enable()
