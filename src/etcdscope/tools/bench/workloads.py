"""The requests of each workload, and by how much they grow the database."""

import os
import struct
from abc import ABC, abstractmethod
from collections.abc import Iterator
from math import ceil
from statistics import fmean
from typing import Final

from msgspec import Struct

from etcdscope.clients.etcd.channel import PREFIX_BYTES, decode_response, frame_message
from etcdscope.clients.etcd.proto import method
from etcdscope.tools.bench.options import LoadOptions

# Few keys, so that revoking their lease is a small transaction.
MOST_KEYS: Final = 1_000
MOST_LIVE_BYTES: Final = 16 << 20
# A watched value begins with the time at which its write was due.
STAMP: Final = struct.Struct(">d")
EVENT: Final = "watch event"

_PAGE: Final = 4096
# bbolt's element header, the revision, and the other fields of a KeyValue.
_ROW_OVERHEAD: Final = 70
# For branch pages, and pages that are free but cannot be reused yet.
_SLACK: Final = 1.15
# etcd's defaults allow 128 operations and 1.5 MiB in a transaction.
_BATCH_KEYS, _BATCH_BYTES = 100, 512 << 10


class RequestKind(Struct, frozen=True):
    """``name``: as it is reported. ``rpc``: the method of the KV service."""

    name: str
    rpc: str


PUT: Final = RequestKind("put", "Put")
SWAP: Final = RequestKind("compare-and-swap", "Txn")
READ: Final = RequestKind("linearizable read", "Range")
LOCAL_READ: Final = RequestKind("serializable read", "Range")
LIST: Final = RequestKind("list", "Range")


class Workload(ABC):
    """An endless sequence of requests for a fixed set of keys, all of which are on one lease.

    ``judged``: the operations whose latency must meet the target. ``watches``: whether each member
    also gets a watch on the keys.
    """

    judged: tuple[str, ...]
    watches = False
    write_share = 1.0

    def __init__(self, options: LoadOptions) -> None:
        self.prefix = options.prefix.encode()
        self.range_end = self.prefix[:-1] + bytes([self.prefix[-1] + 1])
        self.sizes = self._value_sizes(options.value_bytes)
        self._keys = [b"%s%03d" % (self.prefix, index) for index in range(len(self.sizes))]
        self._value = bytes(STAMP.size) + os.urandom(max(self.sizes))
        self._lease: dict[str, int] = {}
        self._revisions = dict.fromkeys(self._keys, 0)

    @abstractmethod
    def request(self, number: int, due: float) -> tuple[RequestKind, bytes]:
        """Return a request's kind and its gRPC message."""

    def wrote(self, kind: RequestKind, _number: int, _response: bytes, /) -> bool:
        """Take a successful response, and return whether the request created a revision."""
        return kind is PUT

    def use_lease(self, lease: int, *, authenticated: bool) -> None:
        # With authentication, etcd checks the permission for every key of the lease that a put
        # names. ignore_lease keeps the key's lease without that, and fails if the key is gone.
        self._lease = {"ignore_lease": True} if authenticated else {"lease": lease}

    def initial_values(self) -> Iterator[dict[bytes, bytes]]:
        """Yield all keys with a value, in batches that fit into a transaction."""
        step = max(min(_BATCH_KEYS, _BATCH_BYTES // (max(self.sizes) + len(self.prefix))), 1)
        for first in range(0, len(self._keys), step):
            indexes = range(first, min(first + step, len(self._keys)))
            yield {self._keys[index]: self._value[: self.sizes[index]] for index in indexes}

    def created(self, key: bytes, revision: int) -> None:
        self._revisions[key] = revision

    @property
    def setup_bytes(self) -> int:
        """Return the growth of the database from creating and deleting the keys."""
        return ceil(sum(self._stored(size) + self._stored(0) for size in self.sizes))

    def growth(self, requests: float) -> int:
        """Return the growth of the database from so many requests: etcd keeps every revision."""
        return ceil(requests * self.write_share * fmean(map(self._stored, self.sizes)))

    def _stored(self, value_bytes: int) -> float:
        row = _ROW_OVERHEAD + len(self._keys[0]) + value_bytes
        rows = max(int(0.9 * _PAGE / row), 2)  # etcd fills leaves to 90 %, with at least two rows
        return _SLACK * ceil(rows * row / _PAGE) * _PAGE / rows

    def _value_sizes(self, value_bytes: int) -> list[int]:
        return [value_bytes] * min(MOST_KEYS, MOST_LIVE_BYTES // value_bytes)

    def _put(self, index: int, due: float) -> dict[str, object]:
        value = STAMP.pack(due) + self._value[STAMP.size : self.sizes[index]]
        return {"key": self._keys[index], "value": value, **self._lease}


def _encoded(kind: RequestKind, /, **fields: object) -> tuple[RequestKind, bytes]:
    return kind, frame_message(method("KV", kind.rpc).request(**fields).SerializeToString())


class _Puts(Workload):
    judged = (PUT.name,)

    def use_lease(self, lease: int, *, authenticated: bool) -> None:
        super().use_lease(lease, authenticated=authenticated)
        self._requests = [_encoded(PUT, **self._put(i, 0.0)) for i in range(len(self._keys))]

    def request(self, number: int, due: float) -> tuple[RequestKind, bytes]:  # noqa: ARG002
        return self._requests[number % len(self._requests)]


class _Reads(Workload):
    judged = (READ.name, LOCAL_READ.name)
    write_share = 0.0

    def __init__(self, options: LoadOptions) -> None:
        super().__init__(options)
        self._requests = [
            _encoded(kind, key=key, serializable=kind is LOCAL_READ)
            for key in self._keys
            for kind in (READ, LOCAL_READ)
        ]

    def request(self, number: int, due: float) -> tuple[RequestKind, bytes]:  # noqa: ARG002
        return self._requests[number % len(self._requests)]


class _WatchedPuts(Workload):
    judged = (EVENT,)
    watches = True

    def request(self, number: int, due: float) -> tuple[RequestKind, bytes]:
        return _encoded(PUT, **self._put(number % len(self._keys), due))


class _Kubernetes(Workload):
    """Updates as kube-apiserver makes them, with some reads and lists."""

    _MIX: Final = (*(SWAP, SWAP, SWAP, SWAP, READ) * 9, SWAP, SWAP, SWAP, SWAP, LIST)
    _LIST_LIMIT: Final = 100
    judged = (SWAP.name, READ.name, LIST.name, EVENT)
    watches = True
    write_share = _MIX.count(SWAP) / len(_MIX)

    def _value_sizes(self, value_bytes: int) -> list[int]:  # noqa: ARG002
        return [2_000 + 1_000 * (index % 7) for index in range(MOST_KEYS)]

    def request(self, number: int, due: float) -> tuple[RequestKind, bytes]:
        kind, index = self._MIX[number % len(self._MIX)], number % len(self._keys)
        key = self._keys[index]
        if kind is READ:
            return _encoded(READ, key=key)
        if kind is LIST:
            return _encoded(LIST, key=self.prefix, range_end=self.range_end, limit=self._LIST_LIMIT)
        return _encoded(
            SWAP,
            compare=[{"key": key, "target": "MOD", "mod_revision": self._revisions[key]}],
            success=[{"request_put": self._put(index, due)}],
            failure=[{"request_range": {"key": key}}],
        )

    def wrote(self, kind: RequestKind, number: int, response: bytes, /) -> bool:
        if kind is not SWAP:
            return False
        result = decode_response(method("KV", "Txn"), response[PREFIX_BYTES:])
        found = [kv.mod_revision for one in result.responses for kv in one.response_range.kvs]
        revision = result.header.revision if result.succeeded else max(found, default=0)
        key = self._keys[number % len(self._keys)]
        self._revisions[key] = max(revision, self._revisions[key])
        return bool(result.succeeded)


def workload_of(options: LoadOptions) -> Workload:
    kinds: dict[str, type[Workload]] = {
        "put": _Puts,
        "read": _Reads,
        "watch": _WatchedPuts,
        "kubernetes": _Kubernetes,
    }
    return kinds[options.workload](options)
