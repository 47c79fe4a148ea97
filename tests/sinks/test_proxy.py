"""Receivers behind a proxy. Only the proxy, which listens on loopback, is ever connected to."""

import pytest
from tests.sinks.fakes import AT, garbling, receiving

from etcdscope.model.protocols import DeliveryError
from etcdscope.sinks.http import Post, Receiver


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


async def test_a_socks_proxy_is_named_as_the_problem(monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "socks5://127.0.0.1:1")

    with pytest.raises(DeliveryError, match="need an http:// or https:// proxy"):
        await post_to("https://chat.invalid/hook")
