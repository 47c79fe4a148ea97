"""Writes to a real etcd without TLS, which etcdscope itself never does."""

from collections.abc import Iterable
from itertools import islice
from typing import Self

import grpc.aio

from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES
from etcdscope.clients.etcd.proto import Message, message, method
from etcdscope.clients.net.endpoint import parse_endpoint


class Writer:
    """Errors: grpc.aio.AioRpcError."""

    def __init__(self, url: str) -> None:
        options = [("grpc.max_receive_message_length", MAX_RESPONSE_BYTES)]
        self._channel = grpc.aio.insecure_channel(parse_endpoint(url).address, options)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._channel.close(None)

    async def call(self, service: str, name: str, **fields: object) -> Message:
        rpc = method(service, name)
        made = self._channel.unary_unary(
            rpc.path, rpc.request.SerializeToString, rpc.answer.FromString
        )
        return await made(rpc.request(**fields))

    async def put(self, key: bytes, value: bytes, lease: int = 0) -> int:
        """Return the revision."""
        answer = await self.call("KV", "Put", key=key, value=value, lease=lease)
        return int(answer.header.revision)

    async def put_all(self, keys: Iterable[tuple[bytes, bytes]]) -> None:
        """Write keys, a hundred in a transaction."""
        op, put = message("RequestOp"), message("PutRequest")
        left = iter(keys)
        while some := [op(request_put=put(key=k, value=v)) for k, v in islice(left, 100)]:
            await self.call("KV", "Txn", success=some)

    async def delete(self, key: bytes, range_end: bytes = b"") -> None:
        await self.call("KV", "DeleteRange", key=key, range_end=range_end)

    async def compact(self, revision: int) -> None:
        await self.call("KV", "Compact", revision=revision, physical=True)

    async def snapshot(self) -> bytes:
        rpc = method("Maintenance", "Snapshot")
        stream = self._channel.unary_stream(
            rpc.path, rpc.request.SerializeToString, rpc.answer.FromString
        )
        return b"".join([answer.blob async for answer in stream(rpc.request())])
