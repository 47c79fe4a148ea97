"""Our HTTP/2 client: frame by frame, and against gRPC's own server."""

import asyncio
import struct
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from itertools import pairwise

import grpc.aio
import hpack
import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.clients.etcd.servers import Answer, counting, grpc_server
from tests.deadline import HANG_S

from etcdscope.clients.etcd.channel import Channel
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import Message, method
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import Endpoint
from etcdscope.clients.net.http2 import (
    HEADER_BYTES,
    Http2Answer,
    Http2Connection,
    frame,
    header_block,
)
from etcdscope.clients.net.http_connection import FragmentedAnswerError, LongAnswerError
from etcdscope.model.reading import Failure

DATA, HEADERS, RST_STREAM, SETTINGS, PUSH, PING, GOAWAY, WINDOW, CONTINUATION = 0, 1, *range(3, 10)
END_STREAM, END_HEADERS, PADDED, PRIORITY = 0x1, 0x4, 0x8, 0x20
LAST = END_STREAM | END_HEADERS
OK = b"\x88"  # :status 200
RANGE = method("KV", "Range")
Context = grpc.aio.ServicerContext[Message, Message]


class Wire(asyncio.Transport):
    """A greeted connection without a socket."""

    def __init__(self, settings: bytes = b"") -> None:
        super().__init__()
        self.written = bytearray()
        self.connection = Http2Connection()
        self.connection.connection_made(self)
        self.say(frame(SETTINGS, 0, 0, settings))
        self.written.clear()

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.written += data

    def get_write_buffer_size(self) -> int:
        return len(self.written)

    def is_closing(self) -> bool:
        return False

    def abort(self) -> None:
        pass

    def say(self, *frames: bytes) -> None:
        self.connection.data_received(b"".join(frames))

    async def ask(self, body: bytes = b"?", max_bytes: int = 100) -> asyncio.Task[Http2Answer]:
        headers = header_block([(":method", "POST")])
        asking = asyncio.create_task(self.connection.ask(headers, body, max_bytes))
        await asyncio.sleep(0)
        return asking

    def sent(self) -> Iterator[tuple[int, int, int, bytes]]:
        """Yield type, flags, stream and payload of what was written since the last call."""
        while self.written:
            end = 9 + int.from_bytes(self.written[:3])
            yield (*struct.unpack_from(">BBL", self.written, 3), bytes(self.written[9:end]))
            del self.written[:end]


def number(*values: int) -> bytes:
    return b"".join(value.to_bytes(4) for value in values)


@given(st.lists(st.integers(0, 140), max_size=20))
def test_packets_may_end_anywhere(cuts: list[int]) -> None:
    table = hpack.Encoder()
    head = table.encode([(":status", "200"), ("a", "b")])
    said = b"".join(
        (
            frame(HEADERS, PADDED | PRIORITY, 3, b"\2" + bytes(5) + head[:2] + bytes(2)),
            frame(CONTINUATION, END_HEADERS, 3, head[2:]),
            frame(DATA, PADDED, 3, b"\3thr\0\0\0"),
            frame(0x42, 0, 0, b"an extension"),
            frame(HEADERS, LAST, 1, table.encode([("a", "b")])),
            frame(DATA, 0, 3, b"ee"),
            frame(HEADERS, LAST, 3, table.encode([("c", "d")])),
        )
    )

    async def answers() -> list[Http2Answer]:
        wire = Wire()
        asked = [await wire.ask(), await wire.ask()]
        for start, end in pairwise([0, *sorted(cuts), len(said)]):
            wire.say(said[start:end])
        return [await one for one in asked]

    with closing(asyncio.new_event_loop()) as loop:
        first, second = loop.run_until_complete(answers())

    assert first == Http2Answer({"a": "b"})
    assert second == Http2Answer({":status": "200", "a": "b", "c": "d"}, bytearray(b"three"))


async def test_the_same_bytes_mean_other_headers_once_the_table_has_changed() -> None:
    wire, table, found = Wire(), hpack.Encoder(), []
    statuses = ["0", "0", "0", "14", "14", "0", "7", "7", "14"]

    for turn, status in enumerate(statuses):
        asking = await wire.ask()
        wire.say(frame(HEADERS, LAST, 2 * turn + 1, table.encode([("grpc-status", status)])))
        found.append((await asking).headers["grpc-status"])

    assert found == statuses


async def test_a_cancelled_request_is_reset_and_its_late_answer_still_fills_the_table() -> None:
    wire, table = Wire(), hpack.Encoder()
    given_up, wanted = await wire.ask(), await wire.ask()

    given_up.cancel()
    await asyncio.wait((given_up,))
    wire.say(*(frame(HEADERS, LAST, stream, table.encode([("a", "b")])) for stream in (1, 3)))

    assert [*wire.sent()][-1] == (RST_STREAM, 0, 1, number(8))
    assert (await wanted).headers == {"a": "b"}


async def test_a_request_is_sent_only_as_far_as_both_windows_allow() -> None:
    wire = Wire(struct.pack(">HL", 4, 10))

    def data() -> list[tuple[int, int]]:
        return [(len(payload), flags) for kind, flags, _, payload in wire.sent() if kind == DATA]

    asking = await wire.ask(bytes(70_000))
    first = data()
    wire.say(frame(SETTINGS, 0, 0, struct.pack(">HL", 4, 30)))
    after_settings = data()
    wire.say(frame(WINDOW, 0, 1, number(100_000)))
    of_the_connection = data()
    wire.say(frame(WINDOW, 0, 0, number(100_000)), frame(HEADERS, LAST, 1, OK))
    await asking

    assert (first, after_settings) == ([(10, 0)], [(20, 0)])
    assert of_the_connection == [(16_384, 0)] * 3 + [(65_535 - 30 - 3 * 16_384, 0)]
    assert data() == [(70_000 - 65_535, END_STREAM)]


async def test_the_window_of_the_connection_is_opened_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("etcdscope.clients.net.http2._WINDOW", 100)
    wire = Wire()

    wire.say(*[frame(DATA, 0, 1, bytes(30))] * 5)

    assert [*wire.sent()] == [(WINDOW, 0, 0, number(60))] * 2


async def test_after_goaway_only_what_the_server_has_taken_is_answered() -> None:
    wire = Wire()
    taken, refused = await wire.ask(), await wire.ask()

    wire.say(frame(GOAWAY, 0, 0, number(1, 0)), frame(HEADERS, LAST, 1, OK))

    assert (await taken).headers == {":status": "200"}
    for failing in (refused, await wire.ask()):
        with pytest.raises(EOFError):
            await failing


@pytest.mark.parametrize(
    ("said", "error"),
    [
        pytest.param(frame(RST_STREAM, 0, 1, number(7)), EOFError, id="reset"),
        pytest.param(frame(DATA, 0, 1, bytes(60)) * 3, LongAnswerError, id="too long"),
    ],
)
async def test_what_ends_one_request_leaves_the_others(said: bytes, error: type[Exception]) -> None:
    wire = Wire()
    failing, other = await wire.ask(), await wire.ask()

    wire.say(said, frame(HEADERS, LAST, 3, OK))

    assert (await other).headers
    with pytest.raises(error):
        await failing


@pytest.mark.parametrize(
    "said",
    [
        pytest.param(frame(DATA, 0, 1, bytes(16_385))[:9], id="a frame too long"),
        pytest.param(frame(DATA, PADDED, 1, b"\5abc"), id="more padding than frame"),
        pytest.param(frame(HEADERS, 0, 1, OK) + frame(PING, 0, 0), id="interrupted headers"),
        pytest.param(frame(CONTINUATION, END_HEADERS, 0, OK), id="nothing to continue"),
        pytest.param(frame(HEADERS, LAST, 1, b"\xfe"), id="no such entry in the table"),
        pytest.param(frame(HEADERS, LAST, 1, OK * 1_000), id="headers that unpack to many"),
        pytest.param(
            frame(HEADERS, 0, 1, bytes(HEADER_BYTES)) + frame(CONTINUATION, 0, 1, OK),
            id="headers without end",
        ),
        pytest.param(frame(WINDOW, 0, 0, b"\1"), id="a short number"),
        pytest.param(frame(SETTINGS, 0, 0, bytes(7)), id="half a setting"),
        pytest.param(frame(PUSH, END_HEADERS, 1, number(2)), id="push"),
    ],
)
async def test_a_broken_protocol_ends_the_connection(said: bytes) -> None:
    wire = Wire()
    asking = await wire.ask()

    wire.say(said)

    assert wire.connection.ending.is_set()
    with pytest.raises(ValueError, match=r"HTTP/2|headers|pushes"):
        await asking


@pytest.mark.parametrize(
    "packets",
    [
        pytest.param([frame(PING, 0, 0, bytes(8)) * 2_000], id="pings"),
        pytest.param([frame(DATA, 0, 1, b"x") * 2_000], id="tiny frames"),
        pytest.param([frame(DATA, 0, 9, bytes(16_384))] * 600, id="data for nobody"),
        pytest.param([frame(HEADERS, 0, 1) + frame(CONTINUATION, 0, 1) * 2_000], id="no headers"),
        pytest.param(
            [frame(DATA, 0, 1, bytes(16_384)) + frame(HEADERS, END_HEADERS, 1, b" " * 9_000)] * 5,
            id="headers between data",
        ),
        pytest.param([frame(SETTINGS, 0, 0, bytes(16_380))] * 5, id="long settings"),
        pytest.param([frame(DATA, 0, 1, bytes(2_000))[:9], *[b"x"] * 1_999], id="tiny packets"),
    ],
)
async def test_what_costs_more_than_it_says_ends_the_connection(packets: list[bytes]) -> None:
    wire = Wire()
    asking = await wire.ask(max_bytes=1 << 20)

    for packet in packets:
        wire.say(packet)

    assert wire.connection.ending.is_set()
    with pytest.raises(FragmentedAnswerError):
        await asking


async def test_only_the_bandwidth_probe_of_grpc_is_acknowledged_with_the_next_request() -> None:
    wire, probe = Wire(), bytes((2, 4, 16, 16, 9, 14, 7, 7))

    wire.say(frame(PING, 0, 0, probe), frame(PING, 0, 0, bytes(8)))
    at_once = [*wire.sent()]
    (await wire.ask()).cancel()

    assert at_once == [(PING, 1, 0, bytes(8))]
    assert next(wire.sent()) == (PING, 1, 0, probe)


async def test_a_server_that_does_not_read_is_given_up() -> None:
    wire = Wire()
    asking = await wire.ask()

    wire.written += bytes(5 << 20)
    wire.say(frame(PING, 0, 0, bytes(8)))

    with pytest.raises(FragmentedAnswerError):
        await asking


async def test_the_rest_of_a_cancelled_answer_is_no_flood() -> None:
    wire = Wire()
    asking = await wire.ask(max_bytes=64 << 20)
    asking.cancel()
    await asyncio.wait((asking,))
    rest = frame(DATA, 0, 1, bytes(16_384)) * 200

    for start in range(0, len(rest), 1_448):
        wire.say(rest[start : start + 1_448])

    assert wire.connection.error is None


async def test_requests_wait_while_the_server_allows_no_further_stream() -> None:
    wire = Wire(struct.pack(">HL", 3, 1))
    first, second = await wire.ask(), await wire.ask()
    before = {stream for _, _, stream, _ in wire.sent()}

    wire.say(frame(HEADERS, LAST, 1, OK))
    await first
    await asyncio.sleep(0)
    wire.say(frame(HEADERS, LAST, 3, OK))

    assert before == {1}
    assert (await second).headers


def test_our_headers_need_no_table_and_reach_no_log(caplog: pytest.LogCaptureFixture) -> None:
    server = hpack.Decoder()
    server.max_allowed_table_size = 0

    with caplog.at_level("DEBUG"):
        block = header_block([("token", "secret")])

    assert dict(server.decode(block, raw=True)) == {b"token": b"secret"}
    assert "secret" not in caplog.text


# --- against gRPC's own server -------------------------------------------------------------------


async def echo(request: Message, _: Context) -> Message:
    return RANGE.answer(kvs=[{"key": request.key, "value": bytes(request.limit)}])


@asynccontextmanager
async def calling(answer: Answer) -> AsyncIterator[Channel]:
    async with grpc_server({("KV", "Range"): answer}) as port:
        channel = Channel(Endpoint("http", "127.0.0.1", port), Security())
        try:
            yield channel
        finally:
            await channel.aclose()


@pytest.mark.parametrize(("asked", "answered"), [(0, 0), (3 << 20, 1), (1, 40 << 20)])
async def test_messages_of_any_size(asked: int, answered: int) -> None:
    async with calling(echo) as channel:
        request = RANGE.request(key=b"k" * asked, limit=answered)
        (found,) = (await channel.unary(RANGE, request, (), HANG_S)).kvs

    assert (len(found.key), len(found.value)) == (asked, answered)


async def test_many_calls_share_one_connection_and_each_gets_its_own_answer() -> None:
    keys = [f"{n}".encode() for n in range(600)]
    async with grpc_server({("KV", "Range"): echo}) as port, counting(port) as (own, held):
        channel, found = Channel(Endpoint("http", "127.0.0.1", own), Security()), []
        for start in range(0, len(keys), 30):
            some = (RANGE.request(key=key, limit=20_000) for key in keys[start : start + 30])
            found += await asyncio.gather(*(channel.unary(RANGE, r, (), HANG_S) for r in some))
        connections = held()
        await channel.aclose()

    assert [answer.kvs[0].key for answer in found] == keys
    assert connections == 1


async def test_the_server_learns_of_token_deadline_and_cancellation() -> None:
    heard: asyncio.Queue[object] = asyncio.Queue()

    async def wait(_: Message, context: Context) -> Message:
        heard.put_nowait(dict(context.invocation_metadata() or ())["token"])
        heard.put_nowait(round(context.time_remaining(), -2))
        try:
            await asyncio.Event().wait()
        finally:
            heard.put_nowait("cancelled")

    async with calling(wait) as channel, asyncio.timeout(HANG_S):
        call = asyncio.create_task(channel.unary(RANGE, RANGE.request(), [("token", "t.1")], 900))
        told = [await heard.get(), await heard.get()]
        call.cancel()
        told.append(await heard.get())

    assert told == ["t.1", 900, "cancelled"]


async def test_what_is_no_message_is_not_etcd() -> None:
    async def garble(_: Message, __: Context) -> Message:
        return b"\xff\xff"

    async with calling(garble) as channel:
        with pytest.raises(EtcdError) as caught:
            await channel.unary(RANGE, RANGE.request(), (), HANG_S)

    assert caught.value.failure is Failure.NOT_ETCD
