"""Streaming gRPC calls: Snapshot, Watch and LeaseKeepAlive.

A bulk connection is a separate HTTP/2 connection that is not shared with the regular polls.
"""

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Self

from msgspec import field

from etcdscope.clients.etcd.call_counts import CallCounts
from etcdscope.clients.etcd.channel import (
    PREFIX_BYTES,
    as_etcd_errors,
    check_status,
    decode_response,
    frame_message,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import etcd_error
from etcdscope.clients.etcd.proto import Message, Method
from etcdscope.clients.net.http2 import BULK_WINDOW, Http2Connection, Http2Stream
from etcdscope.clients.net.http_connection import LongAnswerError
from etcdscope.model.reading import Failure
from etcdscope.model.text import formatting


class _Inbox(Http2Stream):
    """A receive buffer. ``used_window`` counts the bytes since the last WINDOW_UPDATE."""

    data: bytearray = field(default_factory=bytearray)
    changed: asyncio.Event = field(default_factory=asyncio.Event)
    used_window: int = 0
    ended: bool = False
    error: BaseException | None = None

    def on_data(self, data: bytes) -> None:
        self.used_window += len(data)
        if self.used_window > BULK_WINDOW:
            raise ValueError("it ignores the flow control of HTTP/2")
        self.data += data
        self.changed.set()

    def on_end(self, error: BaseException | None) -> None:
        self.ended, self.error = True, error
        self.changed.set()


class MessageStream:
    """The responses of one call, as an asynchronous iterator. It owns its bulk connection.

    A slow reader slows the server down. The iteration ends only if the server reports success;
    any other end raises EtcdError. ``idle_seconds``: the longest wait for more data.
    ``max_bytes``: the size of the largest message that is accepted.
    """

    def __init__(
        self,
        connection: Http2Connection,
        method: Method,
        address: str,
        max_bytes: int,
        counts: CallCounts | None = None,
    ) -> None:
        self.idle_seconds: float | None = None
        self._connection = connection
        self._method = method
        self._address = address
        self.max_bytes = max_bytes
        self._counts = counts or CallCounts()
        self._received = self._remaining = 0
        self._inbox = _Inbox(duplex=method.duplex)

    def start(self, head: bytes, request: Message) -> None:
        """Send the first request. The next read raises any error."""
        try:
            self._connection.start(self._inbox, head, frame_message(request.SerializeToString()))
        except ValueError as error:
            self._inbox.on_end(error)
        self._connection.flush()

    def send(self, **fields: object) -> None:
        """Send another request of a duplex method. The next read raises any error."""
        self.send_all([fields])

    def send_all(self, requests: Iterable[Mapping[str, object]]) -> None:
        """Send several requests with one write, so that they arrive together."""
        if not self._method.duplex:
            raise TypeError(f"{self._method.name} takes only one request")
        messages = (self._method.request(**fields).SerializeToString() for fields in requests)
        self._connection.send(self._inbox, b"".join(map(frame_message, messages)))
        self._connection.flush()

    def close(self) -> None:
        self._connection.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        if not (size := await self.wait()):
            raise StopAsyncIteration
        message = bytes(memoryview(self._inbox.data)[PREFIX_BYTES:size])
        del self._inbox.data[:size]
        self._counts.received_bytes[self._method.path] += len(message)
        with as_etcd_errors(self._address):
            response = decode_response(self._method, message)
        self._received += len(message)
        self._remaining = getattr(response, "remaining_bytes", 0)  # only a snapshot tells that
        return response

    async def only(self) -> Message:
        """Return the response of a method that has exactly one."""
        response = await anext(self, None)
        if response is None or await self.wait():
            raise etcd_error(Failure.NOT_ETCD, self._address, "its answer is not one plain message")
        return response

    async def readable(self) -> None:
        """Wait until the next message begins to arrive, or the call ends."""
        with as_etcd_errors(self._address):
            while not (self._inbox.data or self._inbox.ended):
                await self._wait_for_data()

    async def wait(self) -> int:
        """Wait for a complete message and return its size with the prefix, or 0 at the end."""
        inbox = self._inbox
        with self._naming_a_break(), as_etcd_errors(self._address, self.max_bytes):
            while not (size := self._buffered_message_size()) and not inbox.ended:
                await self._wait_for_data()
            if size:
                return size
            if inbox.error:
                raise inbox.error
            check_status(inbox.all_headers, self._address)
            if inbox.data:
                raise ValueError("its last message is incomplete")
            return 0

    @contextmanager
    def _naming_a_break(self) -> Iterator[None]:
        """A port that has begun to answer is the right one, so the usual advice would mislead."""
        try:
            yield
        except EtcdError as error:
            if error.failure is not Failure.CLOSED or not (self._received or self._inbox.data):
                raise
            got, whole = self._received + len(self._inbox.data), self._received + self._remaining
            total = f" of {formatting.size(whole)}" if self._remaining else ""
            detail = (
                f"the connection to {self._address} broke after"
                f" {formatting.size(got)}{total}; check proxies and load"
                " balancers, and whether etcd has restarted."
            )
            raise EtcdError(error.failure, detail, error.code) from None

    def _buffered_message_size(self) -> int:
        data = self._inbox.data
        if len(data) < PREFIX_BYTES:
            return 0
        if data[0]:
            raise ValueError("its answer is not a plain message")
        if (length := int.from_bytes(data[:PREFIX_BYTES])) > self.max_bytes:
            raise LongAnswerError
        return PREFIX_BYTES + length if len(data) >= PREFIX_BYTES + length else 0

    async def _wait_for_data(self) -> None:
        inbox = self._inbox
        if inbox.used_window >= BULK_WINDOW // 4:
            self._connection.consumed(inbox, inbox.used_window)
            self._connection.flush()
            inbox.used_window = 0
        inbox.changed.clear()
        async with asyncio.timeout(self.idle_seconds):
            await inbox.changed.wait()
