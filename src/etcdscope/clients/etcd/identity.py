"""Confirms which member is at the other end of a connection.

An address is not an identity: it may be a load balancer, or another cluster may have taken it over.
So the ids are read on the connection that then carries the request. That connection is never
replaced: if it ends, the request fails.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec import Struct

from etcdscope.clients.etcd import answers
from etcdscope.clients.etcd.answers import ResponseHeader, Status
from etcdscope.clients.etcd.channel import (
    as_etcd_errors,
    decode_response,
    frame_message,
    message_of,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.proto import method
from etcdscope.clients.net.http2 import Http2Connection
from etcdscope.model.reading import Failure

# This many attempts let a round-robin load balancer select each of seven members twice.
MAX_CONNECTIONS: Final = 14
# An HTTP/2 load balancer spreads the requests of one connection, so one response is not enough.
STATUS_REQUESTS: Final = 8
_MAX_STATUS_BYTES: Final = 64 << 10
_ADVICE: Final = "Give each member's own address in --endpoints."


class WrongMemberError(EtcdError):
    """An address does not lead to the intended member or cluster. Nothing was changed."""


class MemberIdentity(Struct, frozen=True):
    """Cluster and member ids in hex. Without ``member_id``, any member of the cluster matches."""

    cluster_id: str
    member_id: str = ""

    def matches(self, response: ResponseHeader | Status) -> bool:
        return response.cluster_id == self.cluster_id and self.member_id in ("", response.member_id)

    def mismatch(self, response: ResponseHeader | Status, address: str) -> WrongMemberError:
        """Return the error for a response from another member or cluster."""
        if response.cluster_id != self.cluster_id:
            actual = f"cluster {response.cluster_id}, not to {self.cluster_id}"
        else:
            actual = f"member {response.member_id}, not to {self.member_id}"
        return WrongMemberError(Failure.REJECTED, f"{address} leads to {actual}. {_ADVICE}")


async def connect_confirmed(
    expected: MemberIdentity,
    connect: Callable[[], Awaitable[Http2Connection]],
    status_head: bytes,
    address: str,
) -> Http2Connection:
    """Reconnect until the expected member responds. The caller closes the returned connection.

    ``status_head`` holds the encoded headers of a Status request, and ``address`` is host:port.
    Errors: WrongMemberError, EtcdError.
    """
    requests = STATUS_REQUESTS if expected.member_id else 1
    for _ in range(MAX_CONNECTIONS):
        connection = await connect()
        try:
            actual = await _identify(connection, status_head, address, requests)
        except BaseException:
            connection.close()
            raise
        if expected.matches(actual):
            return connection
        connection.close()
        if actual.cluster_id != expected.cluster_id:
            break
    raise expected.mismatch(actual, address)


async def _identify(
    connection: Http2Connection, status_head: bytes, address: str, requests: int
) -> ResponseHeader:
    status = method("Maintenance", "Status")
    with as_etcd_errors(address, _MAX_STATUS_BYTES):
        replies = await asyncio.gather(
            *(
                connection.ask(status_head, frame_message(b""), _MAX_STATUS_BYTES)
                for _ in range(requests)
            )
        )
        headers = [
            answers.header(decode_response(status, message_of(reply, address))) for reply in replies
        ]
        if not connection.free_streams:
            raise EOFError
    if len({(header.cluster_id, header.member_id) for header in headers}) > 1:
        problem = f"{address} spreads the requests of one connection over several members."
        raise WrongMemberError(Failure.REJECTED, f"{problem} {_ADVICE}")
    return headers[0]
