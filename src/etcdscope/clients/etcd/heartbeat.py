"""A prebuilt request that is sent again and again over the connection of the regular polls.

It needs no task, future or timer, which are most of the cost of a regular call.
"""

from collections.abc import Callable, Mapping
from enum import Enum
from functools import cache
from typing import Final

from msgspec import field

from etcdscope.clients.etcd import answers
from etcdscope.clients.etcd.answers import ResponseHeader
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.channel import (
    as_etcd_errors,
    decode_response,
    frame_message,
    message_of,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.failures import etcd_error
from etcdscope.clients.etcd.probe_key import PROBE_KEY
from etcdscope.clients.etcd.proto import Method, method
from etcdscope.clients.net.http2 import Http2Answer, Http2Connection, Http2Stream
from etcdscope.clients.net.http_connection import LongAnswerError
from etcdscope.model.reading import Failure

# The longest reply is a member list, with a few hundred bytes per member.
MAX_REPLY_BYTES: Final = 64 << 10

OnReply = Callable[[ResponseHeader | EtcdError], None]


class HeartbeatCall(Enum):
    """What a heartbeat asks. The reply to each has the member's term."""

    READ = "a linearizable read"
    MEMBER_LIST = "a linearizable member list"  # needs no right to read keys; since etcd 3.5
    STATUS = "the status"  # a learner rejects the other two


_REQUESTS: Final[Mapping[HeartbeatCall, tuple[str, str, Mapping[str, object]]]] = {
    HeartbeatCall.READ: ("KV", "Range", {"key": PROBE_KEY, "keys_only": True}),
    HeartbeatCall.MEMBER_LIST: ("Cluster", "MemberList", {"linearizable": True}),
    HeartbeatCall.STATUS: ("Maintenance", "Status", {}),
}


@cache
def _prebuilt(call: HeartbeatCall) -> tuple[Method, bytes]:
    service, name, fields = _REQUESTS[call]
    rpc = method(service, name)
    return rpc, frame_message(rpc.request(**fields).SerializeToString())


class _BeatStream(Http2Stream):
    ended: Callable[["_BeatStream", BaseException | None], None]
    body: bytearray = field(default_factory=bytearray)

    def on_data(self, data: bytes) -> None:
        self.body += data
        if len(self.body) > MAX_REPLY_BYTES:
            raise LongAnswerError

    def on_end(self, error: BaseException | None) -> None:
        self.ended(self, error)


class PrebuiltRequest:
    """Sends one request at a time, and passes the header of its reply or the error to ``on_reply``.

    It neither connects nor logs in. The regular polls do that, and explain every failure.
    """

    def __init__(
        self, caller: Caller, address: str, call: HeartbeatCall, on_reply: OnReply
    ) -> None:
        self._caller, self._address, self._call, self._on_reply = caller, address, call, on_reply
        self._rpc, self._body = _prebuilt(call)
        self._token: str | None = None
        self._head = b""
        self._pending: tuple[Http2Connection, _BeatStream] | None = None

    def send(self) -> None:
        connection = self._caller.connection
        try:
            if connection is None or not connection.free_streams:
                raise etcd_error(Failure.CLOSED, self._address)
            if self._token != self._caller.token:
                self._head, self._token = self._caller.head(self._rpc), self._caller.token
            with as_etcd_errors(self._address):
                connection.start(stream := _BeatStream(self._ended), self._head, self._body)
        except EtcdError as error:
            self._on_reply(error)
            return
        self._pending = connection, stream
        self._caller.counts.started[self._rpc.path] += 1
        connection.flush()

    def cancel(self) -> None:
        """Stop waiting for the reply."""
        if self._pending:
            (connection, stream), self._pending = self._pending, None
            connection.cancel(stream, MAX_REPLY_BYTES)
            self._caller.counts.failed[self._rpc.path] += 1
            connection.flush()

    def _ended(self, stream: _BeatStream, error: BaseException | None) -> None:
        self._pending = None
        reply: ResponseHeader | EtcdError
        try:
            reply = etcd_error(Failure.CLOSED, self._address) if error else self._header(stream)
        except EtcdError as rejection:
            reply = rejection
            self._caller.counts.failed[self._rpc.path] += 1
        self._on_reply(reply)

    def _header(self, stream: _BeatStream) -> ResponseHeader:
        with as_etcd_errors(self._address):
            answer = Http2Answer(stream.all_headers, stream.body)
            message = decode_response(self._rpc, message_of(answer, self._address))
        if self._call is HeartbeatCall.STATUS and not message.leader:
            raise EtcdError(Failure.REJECTED, f"{self._address} has no leader.")
        return answers.header(message)
