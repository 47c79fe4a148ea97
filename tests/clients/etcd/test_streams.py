"""Streams and send-once calls, against the h2 library, which checks the protocol, and etcd."""

import asyncio
from contextlib import asynccontextmanager

import h2.config
import h2.connection
import h2.events
import pytest
from tests.clients.etcd.servers import free_port, serving
from tests.deadline import HANG_S

from etcdscope.clients.etcd.caller import Caller, OutcomeUnknownError
from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES, frame_message
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import message
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope.clients.net.http2 import BULK_WINDOW
from etcdscope.model.reading import Failure


def caller_of(url):
    return Caller(parse_endpoint(url), Security(), HANG_S, MAX_RESPONSE_BYTES)


def blob(size):
    return frame_message(message("SnapshotResponse")(blob=bytes(size)).SerializeToString())


class StrictServer:
    """Answers one request with ``body`` and an ``end``: a status, "reset", "close" or "silence"."""

    def __init__(self, body=b"", end="0", text="", padding=None):
        self.body, self.end, self.text, self.padding = body, end, text, padding
        self.requests = self.received = self.sent = 0
        self.blocked = asyncio.Event()

    @asynccontextmanager
    async def caller(self):
        async with serving(self.talk) as port, caller_of(f"127.0.0.1:{port}") as caller:
            yield caller

    async def talk(self, reader, writer):
        peer = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        peer.initiate_connection()
        answering = False
        while data := await reader.read(1 << 16):
            for event in peer.receive_data(data):
                if isinstance(event, h2.events.DataReceived):
                    self.received += len(event.data)
                    peer.acknowledge_received_data(event.flow_controlled_length, 1)
                elif isinstance(event, h2.events.StreamEnded):
                    self.requests += 1
                    peer.send_headers(1, [(":status", "200")])
                    answering = True
            answering = answering and not self.answer(peer)
            writer.write(peer.data_to_send())
            if self.requests and self.end == "close":
                return

    def answer(self, peer):
        while piece := self.body[self.sent : self.sent + 16_000]:
            if peer.local_flow_control_window(1) < 16_384:
                self.blocked.set()
                return False
            peer.send_data(1, piece, pad_length=self.padding)
            self.sent += len(piece)
        if self.end == "reset":
            peer.reset_stream(1)
        elif self.end.isdigit():
            trailers = [("grpc-status", self.end), ("grpc-message", self.text)]
            peer.send_headers(1, trailers, end_stream=True)
        return True


async def test_a_reader_that_pauses_stops_the_server_and_then_gets_everything():
    server = StrictServer(blob(32_768) * 400)

    async with server.caller() as caller, caller.stream("Maintenance", "Snapshot") as stream:
        await server.blocked.wait()
        for _ in range(200):
            await asyncio.sleep(0)
        while_paused = server.sent
        sizes = [len(response.blob) async for response in stream]

    assert while_paused <= BULK_WINDOW
    assert sizes == [32_768] * 400


@pytest.mark.parametrize("padding", [None, 255])
async def test_messages_may_be_larger_than_both_windows(padding):
    server = StrictServer(blob(2 * BULK_WINDOW), padding=padding)

    async with server.caller() as caller:
        response = await caller.once("KV", "Put", value=bytes(300_000))

    assert server.received == 300_009
    assert response.ByteSize() > 2 * BULK_WINDOW


@pytest.mark.parametrize(
    ("rest", "end", "failure"),
    [
        (b"", "close", Failure.CLOSED),
        (b"", "reset", Failure.CLOSED),
        (b"", "14", Failure.CLOSED),
        (b"", "silence", Failure.TIMEOUT),
        (blob(9)[:-1], "0", Failure.NOT_ETCD),
        (b"\0\xff\xff\xff\xff", "silence", Failure.TOO_LARGE),
    ],
)
async def test_a_broken_stream_never_looks_complete(rest, end, failure):
    server = StrictServer(blob(9) + rest, end)

    async with server.caller() as caller, caller.stream("Maintenance", "Snapshot") as stream:
        await anext(stream)
        stream.idle_seconds = 0 if failure is Failure.TIMEOUT else HANG_S
        with pytest.raises(EtcdError) as caught:
            await anext(stream)

    assert caught.value.failure is failure


@pytest.mark.parametrize(
    ("end", "text", "unknown"),
    [
        ("close", "", True),
        ("reset", "", True),
        ("14", "etcdserver: request timed out", True),
        ("14", "etcdserver: leader changed", True),
        ("14", "etcdserver: unhealthy cluster", False),
        ("7", "etcdserver: permission denied", False),
    ],
)
async def test_a_change_is_sent_once_and_may_have_an_unknown_outcome(end, text, unknown):
    server = StrictServer(end=end, text=text)

    async with server.caller() as caller:
        with pytest.raises(EtcdError) as caught:
            await caller.once("Cluster", "MemberRemove", ID=1)

    assert server.requests == 1
    assert isinstance(caught.value, OutcomeUnknownError) == unknown


async def test_a_change_has_its_own_deadline():
    async with StrictServer(end="silence").caller() as caller:
        with pytest.raises(OutcomeUnknownError, match="in time"):
            await caller.once("Maintenance", "Defragment", deadline_seconds=0.001)


async def test_a_change_without_a_connection_was_not_applied():
    async with caller_of(f"127.0.0.1:{free_port()}") as caller:
        with pytest.raises(EtcdError) as caught:
            await caller.once("Maintenance", "Defragment")

    assert (type(caught.value), caught.value.failure) == (EtcdError, Failure.REFUSED)
