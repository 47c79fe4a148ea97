"""A server that answers without end takes neither a core nor the memory."""

import asyncio
import contextlib
import socket
import threading
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from functools import partial

import pytest
from tests.deadline import HANG_S

from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.etcd.settings import Access
from etcdscope.model.reading import Failure

pytestmark = pytest.mark.system

GREETING = b"\0\0\0\4\0\0\0\0\0" + b"\0\0\0\4\1\0\0\0\0"
RESET_OF_A_STREAM = b"\0\0\4\3\0\0\0\0\1" + b"\0\0\0\x08"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


@dataclass
class Flood:
    """A server that pours the same bytes into each connection. ``connections``: how many came."""

    begin: bytes
    endless: bytes
    connections: int = 0

    @contextlib.contextmanager
    def open(self) -> Iterator[int]:
        """Serve in threads, which are faster than a loop; gives the port."""
        listener = socket.create_server(("127.0.0.1", 0))

        def accept() -> None:
            with contextlib.suppress(OSError):
                while True:
                    connection, _ = listener.accept()
                    self.connections += 1
                    threading.Thread(target=self._pour, args=(connection,), daemon=True).start()

        thread = threading.Thread(target=accept, daemon=True)
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()
            thread.join(HANG_S)

    def _pour(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError), connection:
            connection.settimeout(5)
            connection.recv(1000)
            connection.sendall(self.begin)
            while True:
                connection.sendall(self.endless * 5_000)


async def failure_of(poll: Callable[[], Awaitable[object]]) -> Failure | None:
    """Poll with the engine's timeout; None if that ended it."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(1.25):
            try:
                await poll()
            except EtcdError as error:
                return error.failure
    return None


async def test_a_flood_is_cut_off_and_its_server_left_alone() -> None:
    with Flood(GREETING, RESET_OF_A_STREAM).open() as port:
        clients = Clients(Access(()))
        client = clients(f"http://127.0.0.1:{port}")
        async with asyncio.timeout(HANG_S):
            while await failure_of(client.status) is not Failure.TOO_LARGE:
                pass
        await clients.aclose()


@pytest.mark.parametrize(
    "flood",
    [
        pytest.param(Flood(b"", b"HTTP/1.1 100 Continue\r\n\r\n"), id="interim answers"),
        pytest.param(Flood(CHUNKED, b"1\r\nx\r\n"), id="chunks of one byte"),
    ],
)
async def test_a_server_whose_answers_take_a_core_is_left_alone(flood: Flood) -> None:
    with flood.open() as port:
        async with HttpClient() as http, asyncio.timeout(HANG_S):
            poll = partial(http.get, f"http://127.0.0.1:{port}/metrics", max_bytes=1 << 20)
            while await failure_of(poll) is not Failure.TOO_LARGE:
                pass
            before = flood.connections
            again = await failure_of(poll)

    assert again is Failure.TOO_LARGE
    assert flood.connections == before
