"""An agent that is none: it costs little, and nothing of it runs in a browser."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from itertools import repeat

import aiohttp
import pytest
from tests.deadline import HANG_S

from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.ui.federation.agent import RemoteAgent, parsed, whole
from etcdscope.ui.federation.metrics import merged

CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


@asynccontextmanager
async def answering(head: bytes, rest: Iterable[bytes]) -> AsyncIterator[RemoteAgent]:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(head)
            for piece in rest:
                writer.write(piece)
                await writer.drain()
                await asyncio.sleep(0)
        writer.transport.abort()
        ended.set()

    ended = asyncio.Event()
    async with await asyncio.start_server(answer, "127.0.0.1") as server, asyncio.timeout(HANG_S):
        port = server.sockets[0].getsockname()[1]
        agent = RemoteAgent(AgentAddress("other", f"http://127.0.0.1:{port}"))
        yield agent
        await agent.close()
        await ended.wait()


@pytest.mark.exhaustive
async def test_an_answer_in_chunks_of_one_byte_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    # A busy machine may give this test less of a core than an agent may take.
    monkeypatch.setattr("etcdscope.ui.federation.agent.MOST_SHARE", 0.001)

    async with (
        answering(CHUNKED, repeat(b"1\r\nx\r\n" * 5_000)) as agent,
        await agent.request("GET", "/api/v1/clusters") as answer,
    ):
        with pytest.raises(aiohttp.ClientPayloadError, match="CostlyAnswersError"):
            await whole(answer)


def test_an_event_cannot_hide_another_behind_a_carriage_return() -> None:
    with pytest.raises(ValueError, match="carriage return"):
        parsed(b'event: incident\ndata: {"key":"own"}\r\revent: cluster\rdata: {"key":"other"}')


@pytest.mark.parametrize(("series", "shown"), [(3, True), (200_000, False)])
def test_metrics_without_end_are_left_out(series: int, shown: bool) -> None:
    lines = (b'many{cluster="c%d"} 1\n' % number for number in range(series))
    page = b"# HELP many Series.\n# TYPE many gauge\n" + b"".join(lines)

    assert ("many{" in merged({"other": page})) is shown
