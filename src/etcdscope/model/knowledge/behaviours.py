"""The one table of what differs between the versions of etcd, and of what may differ in the next.

etcd promises its API, and nothing else. A count of bytes, the order of its interceptors or a field
of ``/debug/vars`` is known only for the series whose source was read, and whose output the tests
replay. Whatever is inferred from such a detail is a blind spot on any other series.
"""

from collections.abc import Mapping
from typing import Final, Generic, TypeVar

from msgspec import Struct

from etcdscope.model.knowledge.version import Version

T = TypeVar("T")
NEWEST_KNOWN_SERIES: Final = (3, 7)


class Behaviour(Struct, Generic[T], frozen=True):
    """``values``: how etcd behaves from each of these versions on, until the next one.

    ``source``: the file of etcd that decides it.
    ``is_promised``: it is part of the API, so it also holds for a series that we do not know.
    """

    about: str
    source: str
    values: Mapping[Version, T]
    is_promised: bool = False

    def of(self, version: Version | None) -> T | None:
        """Return None if it is not known how that version behaves."""
        if version is None or (version[:2] > NEWEST_KNOWN_SERIES and not self.is_promised):
            return None
        since = max((one for one in self.values if one <= version), default=None)
        return None if since is None else self.values[since]


KEEPALIVE_BYTES: Final = Behaviour(
    "the bytes that a member counts for each keepalive on a stream to or from a peer",
    "server/etcdserver/api/rafthttp/stream.go",
    {(3, 0, 0): 30, (3, 6, 0): 20, (3, 7, 0): 2},
)
KEEPALIVE_BYTES_FROM_OLDER: Final = Behaviour(
    "the same for one of the two streams from a peer that runs the series before",
    "server/etcdserver/api/rafthttp/msg_codec.go",
    {(3, 0, 0): 30, (3, 6, 0): 32, (3, 7, 0): 20},
)
