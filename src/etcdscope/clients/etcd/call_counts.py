"""Counts the calls that etcdscope makes to one endpoint."""

from collections import Counter
from weakref import WeakValueDictionary

from msgspec import Struct, field


class CallCounts(Struct, frozen=True, weakref=True):
    """Calls by gRPC path, such as ``/etcdserverpb.KV/Range``, and the bytes of their responses."""

    started: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    pending: Counter[str] = field(default_factory=Counter)
    out_of_range: Counter[str] = field(default_factory=Counter)
    received_bytes: Counter[str] = field(default_factory=Counter)
    # The watches from old revisions that were "opened" and "closed". etcd counts them as slow.
    history_watches: Counter[str] = field(default_factory=Counter)


# A member counts the calls of the whole process, whichever pool of clients makes them.
_BY_ENDPOINT: WeakValueDictionary[str, CallCounts] = WeakValueDictionary()


def counts_of(endpoint: str) -> CallCounts:
    return _BY_ENDPOINT.setdefault(endpoint, CallCounts())
