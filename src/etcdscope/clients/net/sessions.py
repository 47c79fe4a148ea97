"""HTTP sessions of aiohttp, direct or through an HTTP or SOCKS5 proxy."""

from typing import TYPE_CHECKING

from etcdscope.model.text.addresses import split_url

if TYPE_CHECKING:
    import aiohttp

PROXY_SCHEMES = ("http", "https", "socks5", "socks5h")


def new_session(
    idle_seconds: float = 15.0,
    connect_seconds: float | None = None,
    proxy: str = "",
    connector: "aiohttp.BaseConnector | None" = None,
) -> "aiohttp.ClientSession":
    """Return a session without cookies and a total timeout; bodies stay compressed.

    ``connector``: replaces the one that ``idle_seconds`` and a SOCKS5 proxy would configure.
    """
    import aiohttp  # noqa: PLC0415

    return aiohttp.ClientSession(
        connector=connector or _connector(idle_seconds, proxy),
        proxy=None if _is_socks(proxy) else proxy or None,
        timeout=aiohttp.ClientTimeout(total=None, connect=None, sock_connect=connect_seconds),
        auto_decompress=False,  # it would unpack a zip bomb before it can be measured
        trust_env=False,
        middlewares=(_without_redirect,),
        cookie_jar=aiohttp.DummyCookieJar(),
        headers={"User-Agent": "etcdscope", "Accept-Encoding": "identity"},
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


def _connector(idle_seconds: float, proxy: str) -> "aiohttp.TCPConnector":
    import aiohttp  # noqa: PLC0415

    if not _is_socks(proxy):
        return aiohttp.TCPConnector(limit=0, keepalive_timeout=idle_seconds)
    from etcdscope.clients.net.socks import SocksConnector  # noqa: PLC0415

    parts = split_url(proxy)
    url = f"socks5://{parts.netloc}{'' if parts.port else ':1080'}"
    # As in Go, the proxy resolves host names with either scheme.
    return SocksConnector.from_url(url, rdns=True, limit=0, keepalive_timeout=idle_seconds)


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
