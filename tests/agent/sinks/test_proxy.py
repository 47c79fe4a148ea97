"""Receivers behind a proxy. Only the proxy, which listens on loopback, is ever connected to."""

import asyncio
from contextlib import asynccontextmanager, closing

import pytest
from tests.agent.sinks.fakes import AT, garbling, receiving

from etcdscope.agent.sinks.http import Post, Receiver
from etcdscope.model.protocols import DeliveryError

GRANTED, FORBIDDEN = b"\x00", b"\x02"


@pytest.fixture(autouse=True)
def no_exceptions(monkeypatch):
    monkeypatch.delenv("NO_PROXY", raising=False)
    monkeypatch.delenv("no_proxy", raising=False)


async def post_to(url):
    post = Post(Receiver(url))
    try:
        await post.send(b"{}", {}, AT)
    finally:
        await post.close()


async def test_a_request_goes_through_the_proxy_with_its_login(monkeypatch):
    async with receiving() as proxy:
        monkeypatch.setenv("HTTP_PROXY", proxy.url.replace("//", "//user:secret@"))
        await post_to("http://chat.invalid/hook")

    (request,) = proxy.requests
    assert request.headers["Host"] == "chat.invalid"
    assert request.headers["Proxy-Authorization"] == "Basic dXNlcjpzZWNyZXQ="


async def test_a_refused_tunnel_names_the_proxy_but_not_its_password(monkeypatch):
    async with garbling(b"HTTP/1.1 407 Wrong hunter22\r\nContent-Length: 0\r\n\r\n") as proxy:
        monkeypatch.setenv("HTTPS_PROXY", proxy.replace("//", "//user:hunter22@"))
        with pytest.raises(DeliveryError) as error:
            await post_to("https://chat.invalid/hook")

    assert str(error.value).endswith(f"through the proxy {proxy}: Wrong ***")


@asynccontextmanager
async def socks_proxy(reply: bytes, response: bytes = b""):
    """Run a SOCKS5 proxy that answers in place of the receiver; yield its URL and what it reads."""
    requests = []

    async def respond(reader, writer):
        with closing(writer):
            await reader.readexactly((await reader.readexactly(2))[1])
            writer.write(b"\x05\x00")
            requests.append(await reader.readexactly((await reader.readexactly(5))[4] + 2))
            writer.write(b"\x05" + reply + b"\x00\x01" + bytes(6))
            requests.append(await reader.read(10_000))
            writer.write(response)

    async with await asyncio.start_server(respond, "127.0.0.1") as server:
        yield f"socks5://127.0.0.1:{server.sockets[0].getsockname()[1]}", requests


async def test_a_request_goes_through_a_socks_proxy(monkeypatch):
    async with socks_proxy(GRANTED, b"HTTP/1.1 204 No Content\r\n\r\n") as (proxy, requests):
        monkeypatch.setenv("HTTP_PROXY", proxy)
        await post_to("http://chat.invalid/hook")

    assert requests[0] == b"chat.invalid" + (80).to_bytes(2)
    assert requests[1].startswith(b"POST /hook HTTP/1.1")
    assert b"Accept-Encoding: identity" in requests[1]  # or its errors could not be read


async def test_a_socks_proxy_that_refuses_is_named_without_its_password(monkeypatch):
    async with socks_proxy(FORBIDDEN) as (proxy, _):
        monkeypatch.setenv("HTTPS_PROXY", proxy.replace("//", "//user:hunter22@"))
        with pytest.raises(DeliveryError, match=f"through the proxy {proxy}: ") as error:
            await post_to("https://chat.invalid/hook")

    assert "hunter22" not in str(error.value)


async def test_a_failed_handshake_behind_a_socks_proxy_is_named(monkeypatch):
    async with socks_proxy(GRANTED, b"HTTP/1.1 400 Bad Request\r\n\r\n") as (proxy, _):
        monkeypatch.setenv("HTTPS_PROXY", proxy)
        with pytest.raises(DeliveryError, match="TLS failed"):
            await post_to("https://chat.invalid/hook")


async def test_another_kind_of_proxy_is_named_as_the_problem(monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "socks4://127.0.0.1:1")

    with pytest.raises(DeliveryError, match="need an HTTP or SOCKS5 proxy"):
        await post_to("https://chat.invalid/hook")
