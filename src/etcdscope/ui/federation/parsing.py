"""Limits the CPU time that parsing the HTTP answers of one server takes.

aiohttp parses interim answers and chunks as fast as they come. Endless ``100 Continue``, or pages
in chunks of one byte, would take a core until the timeout, and again at the next request.
"""

import asyncio
import time
from typing import Any, cast

import aiohttp
from aiohttp.connector import Connection

from etcdscope.runtime.budget import CpuBudget

# So much at once is fine: Python may collect its garbage in the midst of a small answer.
MOST_SECONDS = 0.5


class CostlyAnswersError(aiohttp.ClientError):
    """The server's answers take too much time to parse."""


class _MeteredProtocol(asyncio.Protocol):
    """Sits between a transport and aiohttp, and aborts the connection when the budget is spent."""

    def __init__(self, transport: asyncio.Transport, budget: CpuBudget) -> None:
        self._transport = transport
        self._parser = cast("asyncio.Protocol", transport.get_protocol())
        self._budget = budget
        self._error: CostlyAnswersError | None = None

    def data_received(self, data: bytes) -> None:
        now = time.monotonic()
        with self._budget.spending(now):
            self._parser.data_received(data)
        if self._budget.rest(now):
            self._error = CostlyAnswersError()
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._parser.connection_lost(self._error or exc)

    def eof_received(self) -> bool | None:
        return self._parser.eof_received()

    def pause_writing(self) -> None:
        self._parser.pause_writing()

    def resume_writing(self) -> None:
        self._parser.resume_writing()


class MeteredConnector(aiohttp.TCPConnector):
    """Connects to one server, and limits the parsing of its answers to ``share`` of a core."""

    def __init__(self, share: float) -> None:
        super().__init__(limit=0)
        self.budget = CpuBudget(share, MOST_SECONDS)

    async def connect(self, *args: Any, **kwargs: Any) -> Connection:  # noqa: ANN401  # passed on
        connection = await super().connect(*args, **kwargs)
        transport = connection.transport
        if transport and not isinstance(transport.get_protocol(), _MeteredProtocol):
            transport.set_protocol(_MeteredProtocol(transport, self.budget))
        return connection
