"""Connections of aiohttp through a SOCKS5 proxy."""

import asyncio
import ssl
from typing import Any

from aiohttp import ClientConnectorSSLError
from aiohttp.client_proto import ResponseHandler
from aiohttp_socks import ProxyConnector


class SocksConnector(ProxyConnector):
    """Starts TLS itself, because the library ignores the server name that a request asks for."""

    async def _wrap_create_connection(
        self,
        *args: Any,  # noqa: ANN401
        **kwargs: Any,  # noqa: ANN401
    ) -> tuple[asyncio.Transport, ResponseHandler]:
        context = kwargs.pop("ssl", None)
        plain, protocol = await super()._wrap_create_connection(*args, **kwargs)
        if not context:
            return plain, protocol
        try:
            encrypted = await asyncio.get_running_loop().start_tls(
                plain, protocol, context, server_hostname=kwargs["server_hostname"]
            )
        except ssl.SSLError as error:  # as aiohttp reports it without a proxy
            raise ClientConnectorSSLError(kwargs["req"].connection_key, error) from error
        if encrypted is None:
            raise ConnectionResetError
        protocol.connection_made(encrypted)
        return encrypted, protocol
