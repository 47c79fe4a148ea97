import asyncio
import gzip
import tracemalloc
from itertools import count

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from tests.clients.etcd.servers import bomb, saying, serving
from tests.deadline import HANG_S

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.model.reading import Failure


def packed(body: bytes, cut: int = 0) -> bytes:
    small = gzip.compress(body)
    small = small[: len(small) - cut]
    head = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: %d\r\n\r\n"
    return head % len(small) + small


async def test_an_answer_is_read_with_its_headers() -> None:
    answer = b"HTTP/1.1 503 Unavailable\r\nX-Etcd: Yes\r\nContent-Length: 2\r\n\r\nno"
    async with serving(saying(answer)) as port, HttpClient() as http:
        got = await http.get(f"http://127.0.0.1:{port}/health", max_bytes=2)

    assert (got.status, got.headers["x-etcd"], got.body) == (503, "Yes", b"no")
    assert 0 < got.begins <= got.seconds < HANG_S


async def test_gzip_is_unpacked() -> None:
    body = b"metric 1\n" * 40_000
    async with serving(saying(packed(body))) as port, HttpClient() as http:
        got = await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=len(body))

    assert got.body == body


async def test_a_body_over_the_bound_is_too_large() -> None:
    body = b"metric 1\n" * 1000
    async with serving(saying(packed(body))) as port, HttpClient() as http:
        with pytest.raises(EtcdError) as caught:
            await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=len(body) - 1)

    assert caught.value.failure is Failure.TOO_LARGE


async def test_a_bomb_is_not_unpacked() -> None:
    async with serving(bomb) as port, HttpClient() as http:
        url = f"http://127.0.0.1:{port}/metrics"
        with pytest.raises(EtcdError):
            await http.get(url, max_bytes=1000)
        tracemalloc.start()
        try:
            with pytest.raises(EtcdError) as caught:
                await http.get(url, max_bytes=1 << 20)
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()

    assert caught.value.failure is Failure.TOO_LARGE
    assert peak < 8 << 20


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(packed(b"x" * 1000, cut=5), id="cut off"),
        pytest.param(packed(b"x").replace(b"Length: 21", b"Length: 22") + b"!", id="a tail"),
        pytest.param(
            b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 4\r\n\r\nnope", id="none"
        ),
    ],
)
async def test_broken_gzip_is_not_etcds(answer: bytes) -> None:
    async with serving(saying(answer)) as port, HttpClient() as http:
        with pytest.raises(EtcdError) as caught:
            await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=1 << 20)

    assert caught.value.failure is Failure.NOT_ETCD


async def test_a_body_that_ends_early_is_closed() -> None:
    answer = b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nshort"
    async with serving(saying(answer)) as port, HttpClient() as http:
        with pytest.raises(EtcdError) as caught:
            await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=1 << 20)

    # Looking again finds something that is no etcd; either would be true.
    assert caught.value.failure in {Failure.CLOSED, Failure.NOT_ETCD}


async def test_a_redirect_is_an_answer_like_any_other() -> None:
    answer = b"HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: 0\r\n\r\n"
    async with serving(saying(answer)) as port, HttpClient() as http:
        got = await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=10)

    assert got.status == 302


async def test_a_proxy_of_the_environment_is_not_used(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    answer = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
    async with serving(saying(answer)) as port, HttpClient() as http:
        got = await http.get(f"http://127.0.0.1:{port}/", max_bytes=10)

    assert got.body == b"ok"


async def test_a_connection_that_nobody_uses_any_more_is_closed() -> None:
    async def answer(_: web.Request) -> web.Response:
        return web.Response(text="metric 1\n")

    app = web.Application()
    app.router.add_get("/metrics", answer)
    async with TestServer(app) as server, HttpClient(idle_seconds=0.1) as http:
        await http.get(str(server.make_url("/metrics")), max_bytes=100)
        assert server.runner
        web_server = server.runner.server
        assert web_server
        assert len(web_server.connections) == 1

        async with asyncio.timeout(HANG_S):
            while web_server.connections:  # noqa: ASYNC110  # nobody tells
                await asyncio.sleep(0.02)


PACKED = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n"
# Blocks of deflate that hold nothing.
NOTHING = gzip.compress(b"")[:10] + b"\0\0\0\xff\xff" * 100_000


@pytest.mark.parametrize(
    ("answer", "failure"),
    [
        pytest.param(PACKED + gzip.compress(b"x") + bytes(500_000), Failure.TOO_LARGE, id="a tail"),
        pytest.param(PACKED + NOTHING, Failure.TOO_LARGE, id="packed nothing"),
        pytest.param(b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 50_000, Failure.NOT_ETCD, id="headers"),
    ],
)
async def test_an_answer_without_end_is_left_after_a_while(answer: bytes, failure: Failure) -> None:
    """The server goes on for as long as somebody reads."""

    async def pour(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(answer)
        await writer.drain()
        await asyncio.Event().wait()

    async with serving(pour) as port, HttpClient() as http, asyncio.timeout(HANG_S):
        with pytest.raises(EtcdError) as caught:
            await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=100_000)

    assert caught.value.failure is failure


async def test_other_tasks_run_while_a_body_is_unpacked() -> None:
    """All of it is here already: nothing waits for the network."""
    turns = 0

    async def others() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    async with serving(saying(packed(bytes(8 << 20)))) as port, HttpClient() as http:
        beside = asyncio.create_task(others())
        await http.get(f"http://127.0.0.1:{port}/metrics", max_bytes=8 << 20)
        beside.cancel()

    assert turns >= (8 << 20) // (1 << 16)


CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(CHUNKED + b"1\r\no\r\n1\r\nk\r\n0\r\n\r\n", id="in chunks"),
        pytest.param(b"HTTP/1.0 200 OK\r\n\r\nok", id="until the connection ends"),
        pytest.param(b"HTTP/1.1 103 Early Hints\r\n\r\n" + OK, id="after an interim answer"),
        pytest.param(OK + OK.replace(b"ok", b"no"), id="before one that nobody asked for"),
    ],
)
async def test_a_body_is_read_however_it_ends(answer: bytes) -> None:
    async with serving(saying(answer)) as port, HttpClient() as http:
        got = [await http.get(f"http://127.0.0.1:{port}/", max_bytes=2) for _ in range(2)]

    assert [(one.status, one.body) for one in got] == [(200, b"ok")] * 2


async def test_a_connection_is_used_again_and_replaced_when_the_server_drops_it() -> None:
    numbers = count(10)

    async def twice(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answer = OK.replace(b"ok", b"%d" % next(numbers))
        for sent in (answer, answer, b""):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(sent)

    async with serving(twice) as port, HttpClient() as http:
        got = [await http.get(f"http://127.0.0.1:{port}/", max_bytes=2) for _ in range(3)]

    assert [one.body for one in got] == [b"10", b"10", b"11"]


async def test_the_answer_to_a_cancelled_request_is_not_taken_for_the_next() -> None:
    asked, cancelled = asyncio.Event(), asyncio.Event()

    async def late(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        path = (await reader.readuntil(b"\r\n\r\n")).split()[1]
        asked.set()
        await cancelled.wait()
        writer.write(OK.replace(b"ok", path))
        await reader.read()

    async with serving(late) as port, HttpClient() as http:
        first = asyncio.create_task(http.get(f"http://127.0.0.1:{port}/a", max_bytes=2))
        await asked.wait()
        first.cancel()
        await asyncio.wait([first])
        cancelled.set()

        assert (await http.get(f"http://127.0.0.1:{port}/b", max_bytes=2)).body == b"/b"


async def test_a_url_gives_path_host_and_password() -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + await reader.readuntil(b"\r\n\r\n"))

    async with serving(echo) as port, HttpClient() as http:
        got = await http.get(f"http://jo:p%40ss@127.0.0.1:{port}/a b?c=%20ü", max_bytes=1000)

    lines = got.body.decode().split("\r\n")
    assert lines[0] == "GET /a%20b?c=%20%C3%BC HTTP/1.1"
    assert {f"Host: 127.0.0.1:{port}", "Authorization: Basic am86cEBzcw=="} < {*lines}


async def test_a_token_cannot_add_a_header_and_is_not_shown() -> None:
    headers = {"Authorization": "secret\r\nX-Admin: yes"}
    async with serving(saying(OK)) as port, HttpClient() as http:
        with pytest.raises(EtcdError) as caught:
            await http.get(f"http://127.0.0.1:{port}/", max_bytes=2, headers=headers)

    assert "secret" not in caught.value.detail
