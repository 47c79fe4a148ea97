"""TCP keepalive, by which a quiet connection notices that the other host is gone."""

import asyncio
import socket
from contextlib import suppress
from typing import Final

# After 5 s of silence, three probes are sent.
_OPTIONS: Final = ((socket.TCP_KEEPIDLE, 5), (socket.TCP_KEEPINTVL, 2), (socket.TCP_KEEPCNT, 3))


def enable_keepalive(transport: asyncio.BaseTransport) -> None:
    if (connection := transport.get_extra_info("socket")) is None:
        return
    with suppress(OSError):  # the connection is already closed
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in _OPTIONS:
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
