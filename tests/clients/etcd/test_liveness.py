import asyncio
import contextlib
import select
import socket
import struct
from collections.abc import AsyncIterator

import pytest
from tests.clients.etcd.conftest import Pki
from tests.clients.etcd.servers import close_at_once, free_port, hang, saying, serving
from tests.deadline import HANG_S, until

from etcdscope.clients.etcd import liveness
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.liveness import Disconnect, LivenessConnection, connect, dial_seconds
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import Endpoint, parse_endpoint
from etcdscope.clients.net.http2 import Http2Connection
from etcdscope.clients.net.http_connection import dial
from etcdscope.model.reading import Failure

SETTINGS = b"\0\0\0\4\0\0\0\0\0"
PING = b"\0\0\x08\6\0\0\0\0\0" + b"12345678"
PING_ACK = b"\0\0\x08\6\1\0\0\0\0" + b"12345678"
GOAWAY = b"\0\0\x08\7\0\0\0\0\0" + bytes(8)
GREETING_BYTES = 24 + 21 + 13  # preface, settings, window
PLAIN = Security()
# A socket that is closed now resets its connection.
RESETS = (socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class Server:
    """Greets, then sends what it is given; ``heard``: what came after the preface."""

    def __init__(self) -> None:
        self.heard: asyncio.Queue[bytes] = asyncio.Queue()
        self.say: asyncio.Queue[bytes | None] = asyncio.Queue()

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(GREETING_BYTES)
        writer.write(SETTINGS)
        async with asyncio.TaskGroup() as group:
            listening = group.create_task(self._listen(reader))
            while (said := await self.say.get()) is not None:
                writer.write(said)
                await writer.drain()
            listening.cancel()

    async def _listen(self, reader: asyncio.StreamReader) -> None:
        while heard := await reader.read(1):
            self.heard.put_nowait(heard)

    @contextlib.asynccontextmanager
    async def serving(self) -> AsyncIterator[str]:
        async with serving(self.talk) as port:
            yield f"http://127.0.0.1:{port}"


async def _disconnect(url: str, peer_url: str = "") -> Disconnect:
    async with await connect(parse_endpoint(url), PLAIN) as connection:
        return await connection.disconnect(peer_url)


async def test_pings_and_settings_are_acknowledged() -> None:
    server = Server()
    async with server.serving() as url, await connect(parse_endpoint(url), PLAIN) as connection:
        server.say.put_nowait(PING)
        async with asyncio.timeout(HANG_S), asyncio.TaskGroup() as group:
            group.create_task(connection.disconnect())
            heard = b"".join([await server.heard.get() for _ in SETTINGS + PING_ACK])
            server.say.put_nowait(None)

    assert heard == b"\0\0\0\4\1\0\0\0\0" + PING_ACK


async def test_goaway_is_an_orderly_departure() -> None:
    server = Server()
    async with server.serving() as url:
        server.say.put_nowait(PING + GOAWAY)
        left = await _disconnect(url)

    assert left.goaway
    assert left.orderly
    assert left.peer_port == ""


async def test_goaway_counts_although_the_connection_was_reset_before_it_was_read() -> None:
    """As on a busy machine: etcd 3.4 says it and closes, and all arrives at once."""

    async def leave(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(GREETING_BYTES)
        writer.write(SETTINGS + GOAWAY)
        await writer.drain()
        writer.get_extra_info("socket").setsockopt(*RESETS)
        writer.transport.abort()
        gone.set()

    gone = asyncio.Event()
    async with serving(leave) as port, asyncio.timeout(HANG_S):
        connection = await connect(parse_endpoint(f"http://127.0.0.1:{port}"), PLAIN)
        await gone.wait()
        for _ in range(10):  # the loop notices data and reset, one after the other
            await asyncio.sleep(0)
        left = await connection.disconnect()

    assert left.goaway


async def test_waiting_can_be_taken_up_in_the_middle_of_a_frame() -> None:
    server = Server()
    async with server.serving() as url, await connect(parse_endpoint(url), PLAIN) as connection:
        server.say.put_nowait(GOAWAY[:12])
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await connection.disconnect()
        server.say.put_nowait(GOAWAY[12:])
        async with asyncio.timeout(HANG_S):
            left = await connection.disconnect()

    assert left.goaway


async def test_a_connection_that_only_ends_is_no_departure_of_the_member() -> None:
    server = Server()
    async with server.serving() as url, serving(hang) as peer:
        server.say.put_nowait(None)
        left = await _disconnect(url, f"http://127.0.0.1:{peer}")

    assert (left.goaway, left.client_port, left.peer_port) == (False, "open", "open")
    assert not left.orderly


@pytest.mark.parametrize(
    ("goaway", "client_port", "peer_port", "orderly"),
    [
        pytest.param(True, "open", "", True, id="it said so"),
        pytest.param(False, "refused", "open", True, id="first the clients, then the peers"),
        pytest.param(False, "refused", "refused", False, id="both at once: it died"),
        pytest.param(False, "open", "open", False, id="only our connection"),
        pytest.param(False, "silent", "silent", False, id="the host or the network"),
        pytest.param(False, "refused", "", False, id="peer port unknown"),
    ],
)
def test_what_is_orderly(goaway: bool, client_port: str, peer_port: str, orderly: bool) -> None:
    assert Disconnect(goaway, client_port, peer_port).orderly is orderly


class LossyLine(LivenessConnection):
    """Over which the first probe of the peer port gets lost."""

    async def _dial(self, endpoint: Endpoint) -> str:
        return "refused"

    async def _dial_peer(self, endpoint: Endpoint) -> str:
        self.probes = getattr(self, "probes", 0) + 1
        return "silent" if self.probes == 1 else "open"


async def test_a_lost_probe_does_not_make_a_shutdown_a_crash() -> None:
    async def close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(GREETING_BYTES)
        writer.close()

    async with serving(close) as port:
        ending = await dial(Http2Connection, Endpoint("http", "127.0.0.1", port), None)
        async with LossyLine(parse_endpoint("http://127.0.0.1:2379"), ending) as line:
            left = await line.disconnect("http://127.0.0.1:2380")

    assert left.orderly


@pytest.mark.parametrize("alive", [True, False])
async def test_an_open_peer_port_means_a_shutdown_only_if_a_process_serves_it(alive, monkeypatch):
    """On a busy host, a killed process loses its client port well before its peer port."""
    monkeypatch.setattr(liveness, "dial_seconds", lambda _: HANG_S)
    monkeypatch.setattr(liveness, "_MAX_DIAL_SECONDS", HANG_S)

    async def close(reader, writer):
        await reader.readexactly(GREETING_BYTES)
        writer.close()

    async with serving(close) as port:
        ending = await dial(Http2Connection, Endpoint("http", "127.0.0.1", port), None)
        await ending.ending.wait()
    with socket.create_server(("127.0.0.1", 0)) as peer:
        async with LivenessConnection(Endpoint("http", "127.0.0.1", port), ending) as connection:
            url = f"http://127.0.0.1:{peer.getsockname()[1]}"
            leaving = asyncio.create_task(connection.disconnect(url))
            await until(lambda: select.select([peer], [], [], 0)[0])
            (peer.accept()[0] if alive else peer).close()
            left = await leaving

    assert (left.client_port, left.orderly) == ("refused", alive)


async def test_a_firewall_that_resets_and_refuses_is_no_shutdown() -> None:
    async def reset(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(GREETING_BYTES)
        writer.get_extra_info("socket").setsockopt(*RESETS)
        writer.transport.abort()

    async with serving(reset) as port:
        ending = await dial(Http2Connection, Endpoint("http", "127.0.0.1", port), None)
        async with LossyLine(parse_endpoint("http://127.0.0.1:2379"), ending) as line:
            left = await line.disconnect("http://127.0.0.1:2380")

    assert (left.client_port, left.peer_port, left.orderly) == ("refused", "open", False)


@pytest.mark.parametrize(
    ("connects", "waits"),
    [
        pytest.param(0.0005, 0.2, id="near"),
        pytest.param(0.15, 0.6, id="far"),
        pytest.param(2.0, 1.0, id="never for long"),
    ],
)
def test_ports_are_given_time_by_the_distance(connects: float, waits: float) -> None:
    assert dial_seconds(connects) == pytest.approx(waits)


async def test_who_does_not_speak_http_2_cannot_be_attended() -> None:
    with pytest.raises(EtcdError) as refused:
        await _disconnect(f"http://127.0.0.1:{free_port()}")
    async with serving(close_at_once) as port:
        with pytest.raises(EtcdError) as closed:
            await _disconnect(f"http://127.0.0.1:{port}")
    async with serving(saying(b"HTTP/1.1 400 Bad Request\r\n\r\n")) as port:
        with pytest.raises(EtcdError) as other:
            await _disconnect(f"http://127.0.0.1:{port}")

    failures = [caught.value.failure for caught in (refused, closed, other)]
    assert failures == [Failure.REFUSED, Failure.CLOSED, Failure.NOT_ETCD]


def tls_arguments(pki: Pki) -> list[str]:
    return [
        f"--cert-file={pki.server.cert}",
        f"--key-file={pki.server.key}",
        f"--trusted-ca-file={pki.server.ca}",
        "--client-cert-auth",
        f"--peer-cert-file={pki.server.cert}",
        f"--peer-key-file={pki.server.key}",
        f"--peer-trusted-ca-file={pki.server.ca}",
        "--peer-client-cert-auth",
    ]


@pytest.mark.parametrize("frame", [PING, SETTINGS, b"\0\0\4\3\0\0\0\0\1" + bytes(4)])
async def test_a_flood_of_frames_ends_the_connection(frame: bytes) -> None:
    server = Server()
    async with server.serving() as url, asyncio.timeout(HANG_S):
        server.say.put_nowait(frame * 10_000)
        with pytest.raises(EtcdError, match="frames on a quiet connection") as caught:
            await _disconnect(url)

    assert caught.value.failure is Failure.NOT_ETCD
