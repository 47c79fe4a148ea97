"""HTTP sessions of aiohttp, direct or through an HTTP or SOCKS5 proxy."""

from typing import TYPE_CHECKING

from etcdscope.model.text.addresses import split_url

if TYPE_CHECKING:
    import aiohttp

PROXY_SCHEMES = ("http", "https", "socks5", "socks5h")


def new_session(
    idle_seconds: float, connect_seconds: float | None = None, proxy: str = ""
) -> "aiohttp.ClientSession":
    """Return a session without cookies and a total timeout; bodies stay compressed."""
    import aiohttp  # noqa: PLC0415

    connector: aiohttp.TCPConnector
    if _is_socks(proxy):
        from etcdscope.net.socks import SocksConnector  # noqa: PLC0415

        parts = split_url(proxy)
        url = f"socks5://{parts.netloc}{'' if parts.port else ':1080'}"
        # As in Go, the proxy resolves host names with either scheme.
        connector = SocksConnector.from_url(url, rdns=True, limit=0, keepalive_timeout=idle_seconds)
    else:
        connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=idle_seconds)
    return aiohttp.ClientSession(
        connector=connector,
        proxy=None if _is_socks(proxy) else proxy or None,
        timeout=aiohttp.ClientTimeout(total=None, connect=None, sock_connect=connect_seconds),
        auto_decompress=False,  # it would unpack a zip bomb before it can be measured
        trust_env=False,
        middlewares=(_without_redirect,),
        cookie_jar=aiohttp.DummyCookieJar(),
        headers={"User-Agent": "etcdscope"},
    )


def proxy_errors(proxy: str) -> tuple[type[Exception], ...]:
    """Return the exceptions for which the proxy is to blame, not the server behind it."""
    import aiohttp  # noqa: PLC0415

    if _is_socks(proxy):
        import aiohttp_socks as socks  # noqa: PLC0415

        return socks.ProxyError, socks.ProxyConnectionError, socks.ProxyTimeoutError
    return aiohttp.ClientHttpProxyError, aiohttp.ClientProxyConnectionError


def proxy_failure(error: Exception, proxy: str, server: str) -> str:
    """Describe one of ``proxy_errors``, without the proxy's password."""
    where = split_url(proxy).netloc.rpartition("@")[2]
    status = getattr(error, "status", 0)
    why = f" (HTTP status {status})" if status else ""
    return (
        f"cannot reach {server} through the proxy {where}{why}; check the proxy and its settings."
    )


def _is_socks(proxy: str) -> bool:
    return split_url(proxy).scheme.startswith("socks5")


async def _without_redirect(
    request: "aiohttp.ClientRequest", send: "aiohttp.ClientHandlerType"
) -> "aiohttp.ClientResponse":
    """Refuse the redirect of a WebSocket, which aiohttp would follow with the token."""
    import aiohttp  # noqa: PLC0415

    answer = await send(request)
    if "Upgrade" in request.headers and 300 <= answer.status < 400:
        answer.close()
        raise aiohttp.WSServerHandshakeError(answer.request_info, (), status=answer.status)
    return answer
