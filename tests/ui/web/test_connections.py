"""Inbound connections: a flood of them keeps nobody out, and leaves descriptors for polls."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import aiohttp
from tests.deadline import until
from tests.ui.web.test_web import state
from tests.virtual_time import VirtualLoop

from etcdscope.ui.web.connections import UNAUTHORIZED_TIMEOUT_SECONDS, Connections
from etcdscope.ui.web.control import AgentControl
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.history import MAX_WAITING_REQUESTS
from etcdscope.ui.web.server import serving


class Greeter(asyncio.Protocol):
    """Allows whoever says "token", as the server does once a request had one."""

    def __init__(self, connections: Connections) -> None:
        self.connections = connections

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.write(b"hello")

    def data_received(self, data: bytes) -> None:
        if data == b"token":
            self.connections.allow(self.transport)
            self.transport.write(b"welcome")


@dataclass
class Client:
    """One end of a connection."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def says(self, words: bytes, answer: bytes) -> None:
        self.writer.write(words)
        assert await self.reader.readexactly(len(answer)) == answer

    async def is_closed(self) -> bool:
        """Wait until it is; an open one would wait for ever."""
        try:
            return not await self.reader.read()
        except ConnectionError:
            return True


@dataclass
class Port:
    """An open port with room for so many."""

    port: int
    clients: list[Client] = field(default_factory=list)

    async def join(self, address: str = "127.0.0.1") -> Client:
        client = Client(
            *await asyncio.open_connection("127.0.0.1", self.port, local_addr=(address, 0))
        )
        self.clients.append(client)
        await client.says(b"", b"hello")
        return client


@asynccontextmanager
async def accepting(most: int) -> AsyncIterator[Port]:
    connections = Connections(most)
    async with connections.listen(lambda: Greeter(connections), "127.0.0.1", 0) as address:
        port = Port(address[1])
        try:
            yield port
        finally:
            for client in port.clients:
                client.writer.close()


async def test_oldest_silent_connection_makes_room_for_a_newcomer() -> None:
    async with accepting(3) as port:
        client = await port.join()
        await client.says(b"token", b"welcome")
        silent = [await port.join() for _ in range(10)]

        assert [await one.is_closed() for one in silent[:8]] == [True] * 8
        for one in (client, *silent[8:]):
            await one.says(b"token", b"welcome")


async def test_address_with_the_most_connections_makes_room() -> None:
    async with accepting(4) as port:
        patient = await port.join("127.0.0.2")
        flood = [await port.join("127.0.0.3") for _ in range(9)]

        assert [await one.is_closed() for one in flood[:6]] == [True] * 6
        await patient.says(b"token", b"welcome")


def test_silent_connection_ends_by_itself() -> None:
    async def story() -> float:
        async with accepting(3) as port:
            client = await port.join()
            await client.says(b"token", b"welcome")
            silent = await port.join()
            silent.writer.write(b"GET / HT")
            assert await silent.is_closed()
            await client.says(b"token", b"welcome")
        return asyncio.get_running_loop().time()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        assert (
            UNAUTHORIZED_TIMEOUT_SECONDS <= runner.run(story()) < UNAUTHORIZED_TIMEOUT_SECONDS + 5
        )


async def test_kernel_ends_a_connection_whose_client_reads_nothing() -> None:
    made = asyncio.get_running_loop().create_future()

    class Noting(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            made.set_result(transport.get_extra_info("socket"))

    async with Connections(3).listen(Noting, "127.0.0.1", 0) as address:
        with socket.create_connection(address):
            ours = await made

            assert ours.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 30_000


# --- work for those who asked ----------------------------------------------------------------


class SlowArchive:
    """A history that answers nobody; ``asked`` and ``left`` count who asked and who gave up."""

    asked = left = 0

    async def clusters(self) -> list[str]:
        self.asked += 1
        try:
            await asyncio.Event().wait()
        finally:
            self.left += 1
        return []


@asynccontextmanager
async def slow() -> AsyncIterator[tuple[SlowArchive, str]]:
    archive = SlowArchive()
    handle = ClusterHandle("default", state, archive=archive)  # type: ignore[arg-type]
    async with serving("127.0.0.1:0", "", [handle], lambda: 1e9) as (url, *_):
        yield archive, f"{url}/api/v1/clusters/default/charts/commits"


async def test_expensive_requests_take_turns_and_end_with_their_clients() -> None:
    async with slow() as (archive, url), aiohttp.ClientSession() as session:
        waiting = [asyncio.ensure_future(session.get(url)) for _ in range(MAX_WAITING_REQUESTS)]
        await until(lambda: archive.asked)
        async with session.get(url) as answer:
            assert answer.status == 503
            assert "Too many requests" in await answer.text()

        assert archive.asked == 1
        for one in waiting:
            one.cancel()
        await asyncio.wait(waiting)
        await until(lambda: archive.left == archive.asked)


def test_body_that_does_not_arrive_is_given_up() -> None:
    async def story() -> bytes:
        handle = ClusterHandle("default", state, take=lambda _, lines: len(lines))
        control = AgentControl("write")
        async with serving("127.0.0.1:0", "", [handle], lambda: 1e9, control=control) as (url, *_):
            reader, writer = await asyncio.open_connection("127.0.0.1", int(url.split(":")[2]))
            writer.write(
                b"POST /api/v1/logs/m1 HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\n"
                b"Authorization: Bearer write\r\nContent-Type: application/x-ndjson\r\n\r\n{"
            )
            answer = await reader.read()  # until the server closes the connection
            writer.close()
            return answer

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        assert runner.run(story()).startswith(b"HTTP/1.1 408")
